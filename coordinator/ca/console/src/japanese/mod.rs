//! Orders in Japanese. An officer must be able to decide from this alone, because her page folds the English text away.

mod changes;
mod reader;
mod summary;

pub(crate) use reader::{Reader, Reading};
pub(crate) use summary::title;
