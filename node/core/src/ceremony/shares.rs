//! The source of this node's own shares for a ceremony.

use warifu_protocol::{CredentialId, Epoch};
use warifu_threshold::ed25519::KeyPackage;

use crate::signer::ShareRecord;

/// The node's sealed shares.
pub trait OpenShare {
    /// Opens this node's share of an Ed25519 key. `None` when it has none that can be used: the ceremony then goes on
    /// without this node, and what is wrong with the share is for the implementation to report.
    fn open_share(&self, credential: CredentialId, epoch: Epoch) -> Option<KeyPackage>;

    /// Opens what this node has of a key of whatever suite.
    fn open_record(&self, credential: CredentialId, epoch: Epoch) -> Option<ShareRecord>;
}
