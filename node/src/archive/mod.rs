//! Background work on the audit archive. None of it is on the signing path: if the archive fails, entries stay in the
//! local store.

mod archiver;
mod backfill;
mod check;
mod erase;
mod origins;

pub use archiver::Archiver;
pub(crate) use archiver::describe;
pub use backfill::Backfill;
pub use origins::OriginProofs;
pub(crate) use origins::read_proofs;
