//! Background work on the audit archive. None of it is on the signing path: if the archive fails, entries stay in the
//! local store.

mod archiver;
mod check;
mod erase;

pub use archiver::Archiver;
pub(crate) use archiver::describe;
