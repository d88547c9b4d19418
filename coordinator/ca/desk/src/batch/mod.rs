//! Batches: one change for each line of a list or each file of a directory.
//!
//! [`Desk::plan_batch`](crate::Desk::plan_batch) compares every line with the cluster's state, and drafts orders only
//! for what is still missing. A batch can therefore be run again after any failure, and a dry run stops there. Each
//! officer then approves the whole batch once, and [`Batch::run`] reports the result of every line.

mod bindings;
mod certificates;
mod columns;
mod csrs;
mod dealing;
mod draft;
mod enrolment;
mod error;
mod identity;
mod input;
mod licences;
mod line;
mod names;
mod next_keys;
mod places;
mod platforms;
mod reason;
mod request;
mod run;
mod selection;
mod single_certificate;
mod stops;
#[cfg(test)]
mod tests;

pub use csrs::{CsrKey, fetch_csrs, plan_csrs};
pub use dealing::Dealing;
pub use enrolment::EnrolmentPlan;
pub use error::BatchError;
pub use input::{CERTIFICATE_EXTENSIONS, Input, List, read_inputs};
pub use licences::LicenceNote;
pub use line::{Line, Report, Status};
pub use names::name_requests;
pub use next_keys::await_ordered_keys;
pub use reason::{Mention, Reason};
pub use request::BatchRequest;
pub use run::Batch;
pub use selection::Holders;
pub use single_certificate::NewCertificate;

pub use crate::lists::{JapaneseNames, Reading};
