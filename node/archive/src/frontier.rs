//! The frontier of a Merkle tree: the roots of its largest complete subtrees. It is all that is needed of earlier
//! entries to append to the log and to prove later entries.

use serde::{Deserialize, Serialize};
use tlog_tiles::tlog::{Hash, node_hash, record_hash, sub_tree_index};
use warifu_protocol::Sha256;
use warifu_protocol::canonical::sha256;

use crate::error::ArchiveError;
use crate::log::AuditLog;

/// Returns the stored indexes of the frontier of a log of this size, from left to right.
#[must_use]
pub fn frontier_indexes(size: u64) -> Vec<u64> {
    sub_tree_index(0, size, Vec::new())
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Frontier {
    size: u64,
    hashes: Vec<Sha256>,
}

impl Frontier {
    pub(crate) fn of(log: &dyn AuditLog, size: u64) -> Result<Self, ArchiveError> {
        Ok(Self { size, hashes: log.hashes(&frontier_indexes(size))? })
    }

    pub(crate) const fn size(&self) -> u64 {
        self.size
    }

    /// Whether it has a hash for each subtree, and a size whose stored indexes cannot overflow.
    pub(crate) const fn is_well_formed(&self) -> bool {
        self.size < 1 << 56 && self.hashes.len() == self.size.count_ones() as usize
    }

    /// Returns the hash with this stored index, if it is part of the frontier.
    pub(crate) fn hash(&self, index: u64) -> Option<Sha256> {
        frontier_indexes(self.size).into_iter().zip(&self.hashes).find(|(at, _)| *at == index).map(|(_, hash)| *hash)
    }

    /// Appends an entry. Returns its hash, followed by the hash of each subtree that it completes.
    pub(crate) fn push(&mut self, entry: &[u8]) -> Vec<Sha256> {
        let mut hash = leaf_hash(entry);
        let mut stored = vec![hash];
        for _ in 0..self.size.trailing_ones() {
            hash = parent(self.hashes.pop().expect("a frontier has a hash for each set bit of its size"), hash);
            stored.push(hash);
        }
        self.hashes.push(hash);
        self.size += 1;
        stored
    }

    pub(crate) fn root(&self) -> Sha256 {
        let root = self.hashes.iter().rev().copied().reduce(|right, left| parent(left, right));
        root.unwrap_or_else(|| Sha256::new(sha256(&[])))
    }
}

pub(crate) fn leaf_hash(entry: &[u8]) -> Sha256 {
    Sha256::new(record_hash(entry).0)
}

fn parent(left: Sha256, right: Sha256) -> Sha256 {
    Sha256::new(node_hash(Hash(*left.as_bytes()), Hash(*right.as_bytes())).0)
}
