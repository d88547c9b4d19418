//! The directory: searches and lists over applied state. Equal states give equal answers, so that a coordinator can
//! compare those of several nodes.

mod facts;
mod folding;
mod index;
mod keys;
mod queries;
mod rows;
mod slots;

pub use facts::answer_all;
pub use folding::{bare_number, fold, fold_romaji, has_words};
pub use index::{HolderIndex, changed_credentials};
pub use keys::{key_histories, known_key};
pub use queries::{answer, needs_index};
