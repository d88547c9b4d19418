//! Durable storage: one redb file, written by a thread of its own.

mod acknowledged;
mod changes;
mod database;
mod error;
mod lock;
mod verify;
mod write_watch;
mod writer;

pub(crate) use changes::{QUIET_MAX, StoreChanges, quiet_if};
pub use database::{Database, DatabaseOptions, compact};
pub use error::StoreError;
pub use lock::StoreLock;
pub use verify::{open_unchanged, verify};
pub(crate) use write_watch::{STALL, WriteWatch};
pub use writer::{JOBS_PER_COMMIT_MAX, JOBS_WAITING_MAX, StoreHealth};
