//! The officers' side of applications: decisions, and the orders that follow from them.
//!
//! Nothing records how far an application has come. [`warifu_facts::applications`] derives that from the cluster, and a [`ApprovalBatch`] compares
//! it with the inbox, so an interrupted run is simply repeated.
//!
//! # Security
//! An approval batch acts on the file that the applicant signed, on officers' signed decisions, and on the sites'
//! facts. It has only the registrar's word for the licence register's answer, for the signature certificate's
//! revocation, and for the absence of a refusal.

mod agenda_sender;
mod approval_batch;
mod checks;
mod choice;
mod duplicates;
mod error;
mod grounds;
mod orders;
mod outcome;
mod parts;
mod registrar;
mod resumption;
mod signing;
mod survey;
mod terms;

pub use approval_batch::ApprovalBatch;
pub use checks::{Unchecked, hold_back, hold_back_unchecked, hold_back_unverified};
pub use choice::Choice;
pub use error::ApplicationError;
pub use grounds::purpose;
pub(crate) use orders::may_be_replayed;
pub use outcome::{LeftOut, Outcome, Row, RowState};
