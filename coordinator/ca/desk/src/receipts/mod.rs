//! Receipts of a stop, or of one key's destruction: stored in a file, completed from the cluster, and verified offline.

mod key;
mod proof;
#[cfg(test)]
mod tests;

pub use key::{KeyProof, KeyProofLevel, KeyReceiptsFile};
pub use proof::{Proof, ProofLevel, ReceiptsFile, prove};
