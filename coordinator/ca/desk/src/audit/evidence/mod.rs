//! Evidence for one signed document: which card authorized it, who bound that card, and which sites took part.
//!
//! [`prove()`] collects the evidence from a cluster or from copies of archives. [`verify()`] checks it against the genesis
//! alone. `evidence.md` beside this crate's manifest specifies the file and the checks.

mod absence;
mod card;
mod checks;
mod document;
mod file;
mod flaw;
mod handover;
mod logs;
mod prove;
mod reconcile;
mod revocation;
mod testimonies;
#[cfg(test)]
mod tests;
mod verify;

pub use absence::{Absence, verify_either};
pub(super) use card::BINDINGS;
pub(super) use checks::{INSTALLATIONS, installed_by};
pub use file::{EVIDENCE_BYTES_MAX, Evidence, LogExcerpt, ProvedEntry};
pub use prove::{ProveError, prove, prove_either};
pub use reconcile::{Reconciled, SignatureStatus, reconcile};
pub use verify::verify;
pub use warifu_report::{Check, ReportVerdict, Verification};
