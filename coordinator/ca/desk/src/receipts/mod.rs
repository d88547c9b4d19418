//! Receipts of a stop: stored in a file, completed from the cluster, and verified offline.

mod proof;
#[cfg(test)]
mod tests;

pub use proof::{Proof, ProofLevel, ReceiptsFile, prove};
