//! What batches and imports of keys both read from a list.

mod names;
mod reading;

pub use names::JapaneseNames;
pub(crate) use names::{KANA, KANJI, japanese_names, listed_names};
pub use reading::Reading;
