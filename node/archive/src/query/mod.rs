//! Answers to auditors' calls, from a node's logs or from a copy of its archive.

mod answers;
mod examination;
mod hash_cache;
mod indexed_log;
#[cfg(test)]
mod tests;

pub use answers::{count, last_signatures, prove, search};
pub use examination::Examination;
pub use indexed_log::{IndexedLog, LogView};
