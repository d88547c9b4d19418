//! The search index of one audit log, in SQLite. It holds nothing that the log and its records do not, so it can be
//! deleted at any time.

mod crls;
mod database;
mod names;
mod reading;
mod spans;
mod subjects;
mod term;
mod writing;

pub(crate) use database::Index;
pub use database::IndexError;
pub(crate) use subjects::Subjects;
