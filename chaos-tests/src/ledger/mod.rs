//! `years --ledger`: a cluster's history is written down as it is made, and the audit is compared with that.

mod book;
mod comparison;
mod outside;
mod phases;

pub(crate) use phases::{Extent, run};
