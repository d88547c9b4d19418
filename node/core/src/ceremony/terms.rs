//! The terms of a ceremony: a hash of everything that decides what its secrets mean.
//!
//! A leader can show each node another log, so the state alone never decides how a secret is split or what it is a share
//! of. A node checks the state against what it knows by itself, hashes its view, and keeps that hash for the attempt. It
//! uses another node's secret, or shows it in an accusation, only if the sender [bound](super::bind) it to the same hash.
//!
//! A node knows its share records and the cluster record by itself. The latter is in the state, but changes only by orders
//! that this node has verified from its genesis on, also when they come in a snapshot, and never goes back.

use serde::Serialize;
use warifu_protocol::canonical::{TAG_TERMS, postcard_message, sha256};
use warifu_protocol::{
    CeremonyId, ClusterRecord, CredentialId, Epoch, NodeId, NodeSigned, NodeStatement, Round1, Round2Hashes, Sha256,
};
use warifu_threshold::ed25519::PublicPackage;
use warifu_threshold::rsa::KeyState;

use super::shares::OpenShare;
use crate::registry::{CeremonyKind, CeremonyRecord, CredentialKey, KeyReads as _, StateStore, StateStoreError};
use crate::signer::KeyShare;

/// Hashes the terms of one kind of ceremony.
pub(super) fn hash(kind: &str, terms: &impl Serialize) -> Sha256 {
    Sha256::new(sha256(&postcard_message(TAG_TERMS, &(kind, terms))))
}

/// Whether a secret that came with the terms `sent` may be used.
pub(super) fn agree(sent: Sha256, own: Sha256) -> bool {
    let agree = sent == own;
    if !agree {
        tracing::warn!(
            "dropped a secret whose sender has another view of the ceremony; a leader may have forked the log, so the administrators must compare the nodes' states"
        );
    }
    agree
}

/// Reports a state that this node will not act on.
pub(super) fn report_contradiction(what: &str) {
    tracing::error!(
        "the replicated state contradicts {what}, so this node takes no part in a ceremony; the administrators must compare the nodes' states"
    );
}

/// Whether these are distinct nodes of the roster, ascending.
pub(super) fn are_in_roster(cluster: &ClusterRecord, nodes: &[NodeId]) -> bool {
    nodes.is_sorted_by(|left, right| left < right) && nodes.iter().all(|node| cluster.node(*node).is_some())
}

/// Whether `node` is in the roster, and has signed the message with the key that it has there.
pub(crate) fn is_signed_by<T: NodeStatement>(cluster: &ClusterRecord, node: NodeId, message: &NodeSigned<T>) -> bool {
    message.node == node
        && cluster.node(node).is_some_and(|entry| message.verify(cluster.cluster, &entry.identity).is_ok())
}

/// An Ed25519 key as the state names it.
#[derive(Serialize)]
pub(super) struct NamedKey {
    pub(super) credential: CredentialId,
    pub(super) epoch: Epoch,
    /// `None` while it is being generated.
    pub(super) group_key: Option<[u8; 32]>,
}

impl NamedKey {
    /// Reads the key in its current epoch.
    pub(super) fn read<S: StateStore>(state: &S, credential: CredentialId) -> Result<Self, StateStoreError> {
        let record = state.key_record(credential)?;
        let epoch = record.as_ref().map_or(Epoch(0), |record| record.epoch);
        Ok(Self { credential, epoch, group_key: record.and_then(|record| Some(record.key?.group_key)) })
    }

    /// Whether this node's record of the credential and epoch is of this key; `None` if it has no record.
    pub(super) fn is_own(&self, shares: &impl OpenShare) -> Option<bool> {
        let share = shares.open_record(self.credential, self.epoch)?.open().ok()?;
        Some(matches!(share, KeyShare::Ed25519(share) if Some(*share.group_key()) == self.group_key))
    }
}

/// Decodes a key's public package, if it has that key and the cluster's threshold. New share records copy both from it.
pub(super) fn public_package(cluster: &ClusterRecord, key: &CredentialKey) -> Option<PublicPackage> {
    PublicPackage::decode(key.public_key_package.as_slice()).ok().filter(|public| {
        public.group_key() == Some(key.group_key) && public.threshold() == Some(cluster.threshold.0.into())
    })
}

/// Whether the state of an RSA key has the cluster's threshold and this epoch, and the key and members of this node's
/// record if there is one.
pub(super) fn rsa_key_fits(cluster: &ClusterRecord, epoch: Epoch, public: &KeyState, own: Option<&KeyShare>) -> bool {
    let fits = public.members().threshold() == cluster.threshold.0
        && public.epoch() == epoch.0
        && own.is_none_or(|own| matches!(own, KeyShare::Rsa(shares) if shares.is_of(public)));
    if !fits {
        report_contradiction("the threshold or this node's shares of an RSA key");
    }
    fits
}

/// Returns the part of the terms that names an RSA key and its sharing.
pub(super) fn of_rsa_key(credential: CredentialId, public: &KeyState) -> Sha256 {
    let members: Vec<u8> = public.members().sites().iter().collect();
    hash("rsa-key", &(credential, public.key().id().0, public.epoch(), members))
}

/// Returns the terms with which an attempt at a key generation or an Ed25519 refresh begins.
pub fn of_attempt<S: StateStore>(
    state: &S,
    ceremony: CeremonyId,
    record: &CeremonyRecord,
) -> Result<Sha256, StateStoreError> {
    let keys: Vec<_> = record.credentials.iter().map(|id| NamedKey::read(state, *id)).collect::<Result<_, _>>()?;
    let kind = match record.kind {
        CeremonyKind::Generate => "ed25519-generation",
        CeremonyKind::Refresh => "ed25519-refresh",
    };
    Ok(hash(kind, &(ceremony, record.attempt, keys, &record.participants)))
}

/// Adds all of round 1 to the terms of an attempt.
pub fn of_round1(attempt: Sha256, round1: &[NodeSigned<Round1>]) -> Sha256 {
    hash("round-1", &(attempt, round1))
}

/// Adds a sender's round-2 hashes to those, which gives the terms of its packages.
pub fn of_round2(round1: Sha256, hashes: &Round2Hashes) -> Sha256 {
    hash("round-2", &(round1, hashes))
}
