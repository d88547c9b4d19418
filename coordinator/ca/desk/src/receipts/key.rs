//! Receipts for one former or cancelled key. They say nothing about the credential, so they share no file and no level
//! with the receipts of a stop.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warifu_protocol::renewal::{CredentialKeys, KeyHandle};
use warifu_protocol::{
    ClusterRecord, CredentialId, KeyDestructionReceipt, NodeId, NodeSigned, ReceiptError, Sha256, check_key_gone,
};

/// The nodes' attestations that no share of one key is left.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyReceiptsFile {
    pub key_receipts: Vec<NodeSigned<KeyDestructionReceipt>>,
    pub credential: CredentialId,
    pub handle: KeyHandle,
    /// The identifier of the public key; absent if the key was cancelled before its generation.
    pub key_id: Option<Sha256>,
}

/// The strength of a proof about one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyProofLevel {
    /// A node has not attested the destruction.
    Nothing,
    OneKeyDestroyed,
    /// All nodes also attest that their key-encryption keys keep no copy.
    OneKeyDestroyedProvably,
}

/// The result of verifying the receipts for one key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct KeyProof {
    pub credential: CredentialId,
    pub handle: KeyHandle,
    pub key_id: Option<Sha256>,
    /// The roster that was used, as the number of orders since the genesis.
    pub revision: u64,
    pub level: KeyProofLevel,
    /// The nodes of the roster that have no receipt, ascending.
    pub missing: Vec<NodeId>,
}

impl KeyReceiptsFile {
    /// Returns a file without receipts for the former or cancelled key with this handle, or else for the latest former key.
    #[must_use]
    pub fn of(credential: CredentialId, keys: &CredentialKeys, handle: Option<KeyHandle>) -> Option<Self> {
        let handle = handle.or_else(|| Some(keys.former.last()?.handle))?;
        let former = keys.former.iter().map(|one| (one.handle, Some(one.key)));
        let cancelled = keys.cancelled.iter().map(|one| (one.handle, one.generated.map(|generated| generated.key)));
        let (_, key_id) = former.chain(cancelled).find(|(own, _)| *own == handle)?;
        Some(Self { key_receipts: Vec::new(), credential, handle, key_id })
    }

    /// Verifies the receipts offline, against the roster that was in force when they were issued.
    ///
    /// # Errors
    /// The first invalid receipt.
    pub fn prove(&self, cluster: &ClusterRecord) -> Result<KeyProof, ReceiptError> {
        let Self { credential, handle, key_id, .. } = *self;
        let mut missing = BTreeSet::from_iter(cluster.node_ids());
        for receipt in &self.key_receipts {
            check_key_gone(cluster.cluster, &cluster.nodes, credential, handle, receipt)?;
            if receipt.body.key_id != key_id {
                return Err(ReceiptError::Other { node: receipt.node });
            }
            if !missing.remove(&receipt.node) {
                return Err(ReceiptError::Duplicate { node: receipt.node });
            }
        }
        let level = if !missing.is_empty() {
            KeyProofLevel::Nothing
        } else if self.key_receipts.iter().all(|one| one.body.proves_destruction && !one.body.destroyed.is_empty()) {
            KeyProofLevel::OneKeyDestroyedProvably
        } else {
            KeyProofLevel::OneKeyDestroyed
        };
        Ok(KeyProof {
            credential,
            handle,
            key_id,
            revision: cluster.revision(),
            level,
            missing: Vec::from_iter(missing),
        })
    }
}

impl KeyProof {
    /// Describes the proof for a reader.
    #[must_use]
    pub fn words(&self) -> String {
        let Self { credential, handle, key_id, revision, level, missing } = self;
        let public = key_id.map_or_else(|| "never generated".to_owned(), |id| format!("public key {id}"));
        let verdict = match level {
            KeyProofLevel::Nothing => {
                let missing = Vec::from_iter(missing.iter().map(ToString::to_string)).join(", ");
                format!("NOT PROVED: nodes {missing} have not attested that no share of this key is left")
            }
            KeyProofLevel::OneKeyDestroyed => {
                "ONE KEY DESTROYED, as all nodes attest: no readable share of it is left, \
                but the KEK of at least one node cannot prove it"
                    .to_owned()
            }
            KeyProofLevel::OneKeyDestroyedProvably => {
                "ONE KEY DESTROYED: all nodes destroyed the keys that sealed its shares, and their KEKs keep no copy"
                    .to_owned()
            }
        };
        format!(
            "key {handle} ({public}) of credential {credential}\n\
             verified against the roster after {revision} orders since the genesis\n\
             the receipts are for this key alone: the credential may go on signing with another\n\
             {verdict}"
        )
    }
}
