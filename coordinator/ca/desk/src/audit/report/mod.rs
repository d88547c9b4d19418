//! Reads the facts of an assessment report from the sites, and signs reports with officers' keys. The crate
//! `warifu_report` judges and renders them.

mod bindings;
mod endings;
mod error;
mod events;
mod holders;
mod listings;
mod prepare;
mod reader;
mod renewals;
mod sample;
mod scope;
mod signing;
mod state;
mod stops;

pub use error::ReportError;
pub use prepare::{annex_csv, prepare, prepare_for};
pub use scope::Selection;
pub use signing::{attest, sign_as_preparer};
