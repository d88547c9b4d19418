//! `mutants`: weakens a copy of the product, one guard at a time, and requires that simulator seeds or a test detect
//! it.
//!
//! The program itself knows nothing of this. A weakening is a file in `chaos-tests/weakenings` that names a piece of
//! source, what stands in its place, and what must notice. All of them are put into one copy of the tree, each behind a
//! switch of its own, so that one build serves all.

mod options;
mod programs;
mod report;
mod run;
mod seeds;
mod tree;
mod weakening;

pub use options::{By, Options};
pub use report::Report;
pub use run::run;
