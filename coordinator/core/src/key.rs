//! The public half of a credential's threshold key.

use std::collections::BTreeSet;

use warifu_protocol::{NodeId, Threshold};
use warifu_threshold::{PublicKeyBytes, Suite};

/// A credential's public key, the public data of its shares, and the nodes that hold them. It is cached, because
/// parsing costs one check for each node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupKey {
    public: warifu_threshold::GroupKey,
    threshold: Threshold,
    share_nodes: BTreeSet<NodeId>,
}

/// Bytes that are not a group key of this cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupKeyError {
    /// The bytes are not a group key at all.
    #[error(transparent)]
    Malformed(#[from] warifu_threshold::GroupKeyError),
    /// Fewer than t nodes have shares.
    #[error("fewer nodes hold shares of the key than a signature needs")]
    TooFewShareNodes,
    /// Made for another threshold.
    #[error("the key was generated for {found:?} signers, but the cluster's threshold is {threshold}")]
    Threshold {
        /// Number in the package.
        found: Option<u16>,
        /// The cluster's.
        threshold: u8,
    },
}

impl GroupKey {
    /// Parses the key as the nodes' state stores it.
    ///
    /// # Errors
    /// Fails if the bytes are malformed, have another threshold, or name fewer than t nodes with shares.
    pub fn parse(bytes: &[u8], threshold: Threshold) -> Result<Self, GroupKeyError> {
        let public = warifu_threshold::GroupKey::decode(bytes)?;
        let found = public.threshold();
        if found != Some(u16::from(threshold.0)) {
            return Err(GroupKeyError::Threshold { found, threshold: threshold.0 });
        }
        let share_nodes: BTreeSet<NodeId> = public.sites().iter().filter_map(NodeId::new).collect();
        if share_nodes.len() < usize::from(threshold.0) {
            Err(GroupKeyError::TooFewShareNodes)
        } else {
            Ok(Self { public, threshold, share_nodes })
        }
    }

    /// Returns the public key as it appears in the CSR and the certificate.
    #[must_use]
    pub fn public_key(&self) -> PublicKeyBytes {
        self.public.public_key()
    }

    /// Returns the key's suite.
    #[must_use]
    pub fn suite(&self) -> Suite {
        self.public.suite()
    }

    #[must_use]
    pub const fn threshold(&self) -> Threshold {
        self.threshold
    }

    /// The same key while only these of the nodes that the package names have their shares: the others are not asked.
    ///
    /// # Errors
    /// [`GroupKeyError::TooFewShareNodes`] when fewer than the threshold are left.
    pub fn held_by(mut self, nodes: &[NodeId]) -> Result<Self, GroupKeyError> {
        self.share_nodes.retain(|node| nodes.contains(node));
        if self.share_nodes.len() < usize::from(self.threshold.0) {
            Err(GroupKeyError::TooFewShareNodes)
        } else {
            Ok(self)
        }
    }

    /// The nodes that hold a share.
    #[must_use]
    pub const fn share_nodes(&self) -> &BTreeSet<NodeId> {
        &self.share_nodes
    }

    pub(crate) const fn public(&self) -> &warifu_threshold::GroupKey {
        &self.public
    }
}
