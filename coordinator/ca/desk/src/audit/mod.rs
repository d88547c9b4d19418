//! The auditor's tools. An [`Auditor`] queries the sites' audit logs, in a running cluster or in copies of archives, and
//! verifies every answer.

mod acts;
mod auditor;
mod changes;
mod copies;
mod coverage;
mod entries;
mod error;
pub mod evidence;
mod pinned;
mod remote;
pub mod report;
mod revisions;
mod search;
#[cfg(test)]
mod tests;
mod whom;

pub use acts::Act;
pub use auditor::{Auditor, Counted};
pub use copies::ArchiveCopy;
pub use coverage::{Answers, Coverage, HeardLog, UnheardLog};
pub use entries::{Found, FoundEntry};
pub use error::{AuditError, HolderFault};
pub use pinned::add_pin_check;
pub use search::{EventRow, SearchResult, Source};
pub use whom::may_be_number;
