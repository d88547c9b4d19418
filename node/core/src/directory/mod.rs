//! The directory: searches and lists over applied state. Equal states give equal answers, so that a coordinator can
//! compare those of several nodes.

mod changes;
mod duties;
mod facts;
mod histories;
mod index;
mod keys;
mod queries;
mod rows;
mod slots;
mod views;

pub use changes::changed_credentials;
pub use facts::{answer_all, due_page};
pub use index::HolderIndex;
pub use keys::{key_histories, keys_of_credentials, known_key};
pub use queries::{answer, needs_index};
pub use rows::next_key_view;
pub use views::view;
pub use warifu_pki::folding::{bare_number, fold, fold_romaji, has_words};
