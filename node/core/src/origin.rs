//! Orders for RSA keys that the nodes generate, and the verification of their proofs of origin.
//!
//! Generated shares look like dealt ones, so only the proof shows that a key was never whole. It has the signature of
//! every member, and therefore of an honest one.

use warifu_protocol::generation::OriginProof;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{
    ClusterRecord, CredentialId, DepartureWarning, Epoch, Name, NodeId, Order, OrderBody, OrderCommand, RsaBits, Sha256,
};
use warifu_threshold::rsa::generate::{Parameters, Unsupported};
use warifu_threshold::rsa::{KeyOrder, KeySize, Members};

use crate::identity::site_set;

/// Returns the parameters with which this cluster generates a key of this length.
pub fn parameters(cluster: &ClusterRecord, bits: u16) -> Result<Parameters, Unsupported> {
    let size = KeySize::from_bits(bits.into()).ok_or_else(|| Unsupported::Size { bits: bits.into() })?;
    let (threshold, sites) = (cluster.threshold.0, site_set(&cluster.node_ids()));
    let members =
        Members::new(threshold, sites).map_err(|_| Unsupported::Roster { threshold, sites: sites.len() as u8 })?;
    Parameters::new(members, size)
}

/// Returns the size of new and next RSA keys for which nobody chooses another.
#[must_use]
pub fn default_size(cluster: &ClusterRecord) -> KeySize {
    match cluster.key_rules().rsa_bits {
        RsaBits::Rsa2048 => KeySize::Rsa2048,
        RsaBits::Rsa3072 => KeySize::Rsa3072,
    }
}

/// Returns true if these nodes can generate RSA keys.
#[must_use]
pub fn can_generate(threshold: u8, nodes: &[NodeId]) -> bool {
    Members::new(threshold, site_set(nodes)).is_ok_and(|members| Parameters::new(members, KeySize::Rsa2048).is_ok())
}

/// Returns a warning if the order adds or removes a node, and leaves a roster that cannot generate.
#[must_use]
pub fn warning_after(cluster: &ClusterRecord, command: &OrderCommand) -> Option<DepartureWarning> {
    let OrderCommand::UpdateRoster { nodes, .. } = command else { return None };
    let threshold = cluster.threshold.0;
    let ids = Vec::from_iter(nodes.iter().map(|node| node.id));
    let is_unable = ids.len() != cluster.nodes.len() && !can_generate(threshold, &ids);
    is_unable.then_some(DepartureWarning::CannotGenerate { threshold, nodes: ids.len() })
}

/// One key that an order asks of a roster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OrderedKey {
    pub(crate) parameters: Parameters,
    /// The hash that every member confirms. It names the key's handle, and the credential through the order.
    pub(crate) context: Sha256,
    credential: CredentialId,
    holder: Name,
    bits: u16,
}

impl OrderedKey {
    /// Returns `None` unless the order asks for the key with this handle. Its roster and approvals are not checked.
    pub(crate) fn of(cluster: &ClusterRecord, order: &OrderBody, key: KeyHandle, epoch: Epoch) -> Option<Self> {
        let bits = order.command.generated_bits()?;
        let (credential, holder) = order.command.generated_for(key)?;
        let (parameters, digest) = (parameters(cluster, bits).ok()?, order.digest());
        let context = parameters.context(cluster.cluster.as_bytes(), digest.as_bytes(), key.as_bytes(), epoch.0);
        Some(Self { parameters, context: Sha256::new(context), credential, holder: holder.clone(), bits })
    }

    /// As [`Self::of`], if the order was written for this revision, and has the approvals that it requires.
    pub(crate) fn approved(cluster: &ClusterRecord, order: &Order, key: KeyHandle, epoch: Epoch) -> Option<Self> {
        if order.body.cluster != cluster.cluster || order.body.dealing_roster() != Some(cluster.roster_version) {
            return None;
        }
        let ordered = Self::of(cluster, &order.body, key, epoch)?;
        cluster.check_approvals(order, order.body.command.class()).is_ok().then_some(ordered)
    }

    /// Decodes the public part of a key, if it has the ordered length and members.
    pub(crate) fn decode(&self, bytes: &[u8]) -> Option<KeyOrder> {
        let key = KeyOrder::decode(bytes).ok()?;
        (key.members() == self.parameters.members() && key.key().bits() == u32::from(self.bits)).then_some(key)
    }
}

/// A proof does not show that the nodes generated a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OriginError {
    #[error("the officers of this cluster did not order that key under any known roster")]
    NotOrdered,
    #[error("it is for another credential or holder")]
    OtherHolder,
    #[error("it is for another key")]
    OtherKey,
    #[error("it has {present} confirmations, and the key has {needed} members")]
    Confirmations { present: usize, needed: usize },
    #[error("node {0} did not confirm the key")]
    Unconfirmed(NodeId),
}

/// Checks that the nodes generated the key with this identifier for this credential, and returns them.
///
/// `revisions` come from the verifier's own genesis, by [`warifu_protocol::cluster::revisions`]. The holder is compared
/// if the verifier knows one.
pub fn verify_origin(
    revisions: &[ClusterRecord],
    proof: &OriginProof,
    (credential, holder): (CredentialId, Option<&Name>),
    key: Sha256,
) -> Result<Vec<NodeId>, OriginError> {
    // Several revisions have one roster if the policy or the anchors changed meanwhile.
    let ordered =
        |cluster| Some((cluster, OrderedKey::approved(cluster, &proof.order, proof.credential, proof.epoch)?));
    let (cluster, ordered) = revisions.iter().find_map(ordered).ok_or(OriginError::NotOrdered)?;
    if ordered.credential != credential || holder.is_some_and(|holder| ordered.holder != *holder) {
        return Err(OriginError::OtherHolder);
    }
    if ordered.decode(proof.key.as_slice()).is_none_or(|found| found.key().id().0 != *key.as_bytes()) {
        return Err(OriginError::OtherKey);
    }
    let members = cluster.node_ids();
    // `zip` ends with the shorter list, so without this check a proof could leave the honest members out.
    if proof.signatures.len() != members.len() {
        return Err(OriginError::Confirmations { present: proof.signatures.len(), needed: members.len() });
    }
    for (node, signature) in members.iter().zip(&proof.signatures) {
        let signed = proof.confirmation(ordered.context, *node, signature);
        if cluster.node(*node).is_none_or(|entry| signed.verify(cluster.cluster, &entry.identity).is_err()) {
            return Err(OriginError::Unconfirmed(*node));
        }
    }
    Ok(members)
}
