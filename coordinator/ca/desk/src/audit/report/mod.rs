//! Reads the facts of an assessment report from the sites, and signs reports with officers' keys. The crate
//! `warifu_report` judges and renders them.

mod endings;
mod error;
mod events;
mod listings;
mod prepare;
mod reader;
mod renewals;
mod sample;
mod signing;
mod state;

pub use error::ReportError;
pub use prepare::{annex_csv, prepare};
pub use signing::{attest, sign_as_preparer};
