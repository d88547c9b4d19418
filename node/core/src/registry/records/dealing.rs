//! Dealings of RSA keys.

use serde::{Deserialize, Serialize};
use warifu_protocol::{
    Blob, CredentialId, DealingKeyView, DealingView, Epoch, NodeId, NodeSigned, OneTimeKey, OrderId, Sha256, UnixMillis,
};

use super::credential::{CredentialKey, Holding};

/// A dealing. The record outlasts it, so that clients can read the outcome.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DealingRecord {
    /// [`warifu_protocol::OrderBody::digest`] of its order: what one-time keys are for.
    pub digest: Sha256,
    /// Generation of the shares, counted over all dealings.
    pub epoch: Epoch,
    /// Entry time from which it may be given up.
    pub deadline: UnixMillis,
    /// Every node of the roster when it began, ascending, with the store that its shares go into.
    pub share_nodes: Vec<Holding>,
    pub one_time_keys: Vec<NodeSigned<OneTimeKey>>,
    /// Keys that are neither in use nor given up.
    pub left: u32,
}

/// One key of a dealing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DealingKey {
    /// Identifier of the public key.
    pub id: Sha256,
    /// Bits of its modulus.
    pub bits: u16,
    /// Installed with the key.
    pub certificate: Option<Blob>,
    pub intermediates: Vec<Blob>,
    /// The encoded [`warifu_threshold::rsa::KeyState`], once it is dealt.
    pub state: Option<Blob>,
    /// Sites that are ready, ascending.
    pub ready: Vec<NodeId>,
    pub in_use: bool,
}

/// A key that is dealt and not in use.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyBeingDealt {
    pub epoch: Epoch,
    pub share_nodes: Vec<Holding>,
    pub(in crate::registry) id: Sha256,
    pub(in crate::registry) state: Blob,
}

impl KeyBeingDealt {
    /// The key as a credential has it once it is in use.
    #[must_use]
    pub fn key(&self) -> CredentialKey {
        CredentialKey { group_key: *self.id.as_bytes(), public_key_package: self.state.clone() }
    }
}

impl DealingRecord {
    /// All sites that take part, ascending.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.share_nodes.iter().map(|holding| holding.node).collect()
    }

    /// Returns the view of the record for the officers' tool.
    #[must_use]
    pub fn view(&self, order: OrderId, keys: &[(CredentialId, DealingKey)]) -> DealingView {
        let key = |(credential, key): &(CredentialId, DealingKey)| DealingKeyView {
            credential: *credential,
            state: key.state.clone(),
            ready: key.ready.clone(),
            in_use: key.in_use,
        };
        let (one_time_keys, nodes) = (self.one_time_keys.clone(), self.nodes());
        DealingView {
            order,
            one_time_keys,
            nodes,
            epoch: self.epoch,
            keys: keys.iter().map(key).collect(),
            ended: self.left == 0,
        }
    }
}
