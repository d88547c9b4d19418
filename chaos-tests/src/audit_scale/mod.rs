//! `audit-scale`: measures one node of a real cluster with a short audit log, and again with a long one.

mod history;
mod report;
mod run;

pub use report::Report;
pub use run::{Options, run};
