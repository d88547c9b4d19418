//! A node's local decisions outside the log: whether it may sign, what it signs, and which stops it enforces.
//!
//! The daemon and the simulator are the two *shells* of this code. They supply time, disk and network, and must carry
//! out the actions that it returns in the given order.

mod admission;
mod applied;
mod audit_write;
mod ceremonies;
mod confirming;
pub mod gate;
mod held_handovers;
mod hold_record;
mod hold_schedule;
pub mod holds;
mod journal_check;
mod jump_watch;
mod own_shares;
mod pending_starts;
mod query_guard;
mod rate_bound;
mod receipt_issuer;
mod share_batch;
mod shred_watch;
mod snapshot;
mod start_record;
mod terminal_requests;
mod write_waits;

pub use admission::{Admission, AdmissionError};
pub use applied::{OwnStart, Watcher, applied_event};
pub use audit_write::{AuditWrite, SpendOutcome};
pub use ceremonies::{Ceremonies, CeremoniesStep, DELIVERY_MILLIS, Parcel, SHARES_REST_MILLIS, Scans, StepBudget};
pub use confirming::{ANSWER_MILLIS, ConfirmStep, Confirming, RETRY_MILLIS};
pub use hold_record::{HoldEnd, HoldRecord};
pub use journal_check::{JournalCheck, JournalFinding, JournalStep, JournalTally, TooFewJournals};
pub use jump_watch::{Doubt, JumpWatch, Reading};
pub use own_shares::OwnShares;
pub use query_guard::QueryGuard;
pub use rate_bound::RateBound;
pub use receipt_issuer::ReceiptIssuer;
pub use share_batch::{REFUSALS_AUDITED_PER_SECOND, ShareBatch, ShareIssuer, unconfirmed};
pub use shred_watch::ShredWatch;
pub use snapshot::{SnapshotSummary, mark};
pub use start_record::{BOOTS_KEPT_MAX, StartRecord};
pub use terminal_requests::TerminalRequests;
pub use write_waits::{DurableFile, STALL_MILLIS, WriteWaits};
