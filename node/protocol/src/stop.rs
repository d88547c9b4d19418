//! Stops, which end signing for an object immediately, and the receipts of the nodes that enforce them.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_GONE, TAG_KEY_GONE, TAG_RECEIPT, sha256};
use crate::{
    BootId, CardClosing, CertificateHash, ClusterId, Command, CredentialId, NodeEntry, NodeId, NodeSigned,
    NodeStatement, Order, SessionClosing, SessionId, Sha256, SignatureInvalid, StopId, StoreId, Threshold, UnixMillis,
    card_closing_message, closing_message,
};

/// A command that is sent directly to every node as well as to the log. A node enforces it as soon as it has checked
/// it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopCommand {
    /// An officers' order that stops something: see `OrderCommand::spec`.
    Order(Order),
    /// A session key closes its session.
    SessionClosing(SessionClosing),
    /// A card closes a session that it opened.
    CardClosing(CardClosing),
}

/// The object that a stop prevents from signing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StopObject {
    /// A credential, with all its sessions.
    Credential(CredentialId),
    /// One session.
    Session(SessionId),
    /// The sessions that one card opened.
    Card {
        credential: CredentialId,
        /// The card's certificate.
        card: CertificateHash,
    },
}

/// The kind of a stop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StopKind {
    /// Suspends a credential until it is resumed.
    Suspend,
    /// Revokes a credential permanently.
    Revoke,
    /// Closes a session permanently.
    CloseSession,
    /// Suspends a card until its binding is resumed.
    SuspendBinding,
    /// Destroys a credential's key permanently.
    Destroy,
}

impl StopKind {
    /// Whether the key may be destroyed in consequence: by the stop itself, or by a policy that has revoked keys
    /// destroyed.
    #[must_use]
    pub const fn may_destroy(self) -> bool {
        match self {
            Self::Revoke | Self::Destroy => true,
            Self::Suspend | Self::CloseSession | Self::SuspendBinding => false,
        }
    }
}

impl fmt::Display for StopKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Suspend => "suspension",
            Self::Revoke => "revocation",
            Self::CloseSession => "end of a session",
            Self::SuspendBinding => "suspension of a card",
            Self::Destroy => "destruction",
        })
    }
}

impl fmt::Display for StopObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Credential(credential) => write!(f, "credential {credential}"),
            Self::Session(session) => write!(f, "session {session}"),
            Self::Card { credential, card } => write!(f, "card {card} of credential {credential}"),
        }
    }
}

impl StopCommand {
    /// SHA-256 of what its authors signed, approvals left out: the same order with further approvals is the same stop.
    #[must_use]
    pub fn id(&self) -> StopId {
        let message = match self {
            Self::Order(order) => order.body.message(),
            Self::SessionClosing(closing) => closing_message(closing.session),
            Self::CardClosing(closing) => card_closing_message(closing.session),
        };
        StopId::new(sha256(&message))
    }

    /// Returns the object and kind of the stop; `None` for an order that is not a stop.
    #[must_use]
    pub fn target(&self) -> Option<(StopObject, StopKind)> {
        match self {
            Self::Order(order) => order.body.command.stops(),
            Self::SessionClosing(closing) => Some((StopObject::Session(closing.session), StopKind::CloseSession)),
            Self::CardClosing(closing) => Some((StopObject::Session(closing.session), StopKind::CloseSession)),
        }
    }

    /// The same as a command for the log.
    #[must_use]
    pub fn into_command(self) -> Command {
        match self {
            Self::Order(order) => Command::Order(order),
            Self::SessionClosing(closing) => Command::SessionClosed(closing),
            Self::CardClosing(closing) => Command::SessionClosedByCard(closing),
        }
    }
}

impl Command {
    /// The stop that this is, if it is one.
    #[must_use]
    pub fn as_stop(&self) -> Option<StopCommand> {
        match self {
            Self::Order(order) if order.body.command.stops().is_some() => Some(StopCommand::Order(order.clone())),
            Self::SessionClosed(closing) => Some(StopCommand::SessionClosing(closing.clone())),
            Self::SessionClosedByCard(closing) => Some(StopCommand::CardClosing(closing.clone())),
            _ => None,
        }
    }
}

/// A node's statement that it durably enforces a stop: from `held_since` on it starts no signature for the object until
/// a later resume.
///
/// # Security
/// Signature shares that the node issued earlier can be combined with others for another
/// [`crate::limits::NONCE_LIFE_MILLIS`]. Only a confirmed node issues a receipt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Receipt {
    pub stop: StopId,
    /// The object that may not sign.
    pub object: StopObject,
    /// The kind of the stop.
    pub kind: StopKind,
    /// The start of the enforcement, by the node's clock.
    pub held_since: UnixMillis,
    /// The store that records the stop.
    pub store: StoreId,
    /// The node's confirmed start during which it issued the receipt.
    pub boot: BootId,
}

impl NodeStatement for Receipt {
    const TAG: &'static str = TAG_RECEIPT;
}

/// A node's statement that its disk holds no readable share of a destroyed credential. The node has deleted the share,
/// resealed all remaining records and destroyed the earlier key-encryption keys (KEKs). Backups sealed under those KEKs
/// are undecryptable.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema), schema(as = Gone))]
pub struct DestructionReceipt {
    pub credential: CredentialId,
    /// The store that held the shares.
    pub store: StoreId,
    /// KEK generations that were destroyed after the deletion.
    pub destroyed: Vec<u32>,
    /// True if the KEK provider provably kept no copy of those generations. A KEK in a file cannot prove this.
    pub proves_destruction: bool,
    /// The time of the destruction, by the node's clock.
    pub at: UnixMillis,
}

impl NodeStatement for DestructionReceipt {
    const TAG: &'static str = TAG_GONE;
}

/// Checks one node's word against the stop and the roster.
pub fn check_gone(
    cluster: ClusterId,
    nodes: &[NodeEntry],
    stop: &StopCommand,
    gone: &NodeSigned<DestructionReceipt>,
) -> Result<(), ReceiptError> {
    let node = gone.node;
    check_signer(cluster, nodes, gone)?;
    match stop.target() {
        Some((object, kind)) if kind.may_destroy() && object == StopObject::Credential(gone.body.credential) => Ok(()),
        Some(_) | None => Err(ReceiptError::Other { node }),
    }
}

/// A node's statement that its disk and its backups hold no readable share of one former or cancelled key. It says nothing
/// of the credential's other keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct KeyDestructionReceipt {
    pub credential: CredentialId,
    /// The key's handle.
    pub key: CredentialId,
    /// The identifier of the public key; absent if the key was cancelled before its generation.
    pub key_id: Option<Sha256>,
    /// The store that held the shares.
    pub store: StoreId,
    /// KEK generations that were destroyed after the deletion.
    pub destroyed: Vec<u32>,
    /// True if the KEK provider provably kept no copy of those generations.
    pub proves_destruction: bool,
    /// The time of the destruction, by the node's clock.
    pub at: UnixMillis,
}

impl NodeStatement for KeyDestructionReceipt {
    const TAG: &'static str = TAG_KEY_GONE;
}

/// Checks that a node of the roster has signed the receipt for the key with this handle.
pub fn check_key_gone(
    cluster: ClusterId,
    nodes: &[NodeEntry],
    credential: CredentialId,
    key: CredentialId,
    gone: &NodeSigned<KeyDestructionReceipt>,
) -> Result<(), ReceiptError> {
    check_signer(cluster, nodes, gone)?;
    if (gone.body.credential, gone.body.key) != (credential, key) {
        return Err(ReceiptError::Other { node: gone.node });
    }
    Ok(())
}

fn check_signer<T: NodeStatement>(
    cluster: ClusterId,
    nodes: &[NodeEntry],
    signed: &NodeSigned<T>,
) -> Result<(), ReceiptError> {
    let node = signed.node;
    let entry = nodes.iter().find(|entry| entry.id == node).ok_or(ReceiptError::NodeUnknown { node })?;
    signed.verify(cluster, &entry.identity).map_err(|source| ReceiptError::Signature { node, source })
}

/// The number of receipts that are required.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReceiptQuorum {
    pub nodes: usize,
    pub threshold: Threshold,
    /// f: receipts that may be lies.
    pub liars: u8,
}

impl ReceiptQuorum {
    /// n−t+1+max(1, f): without the lies among them, n−t+1 nodes obey, and the others are fewer than t. One lie is
    /// expected even if f is 0, because a node that runs an earlier copy of its disk has forgotten its receipt.
    #[must_use]
    pub fn needed(&self) -> usize {
        (self.nodes + 1).saturating_sub(usize::from(self.threshold.0)) + usize::from(self.liars.max(1))
    }
}

/// A receipt that does not count.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// From nobody in the roster.
    #[error("node {node} is not in the roster")]
    NodeUnknown { node: NodeId },
    /// Not signed by that node.
    #[error("the receipt of node {node} is not signed by that node")]
    Signature {
        node: NodeId,
        /// What was found.
        #[source]
        source: SignatureInvalid,
    },
    /// For another stop or object.
    #[error("the receipt of node {node} is for another stop or object")]
    Other { node: NodeId },
    /// The same node twice.
    #[error("node {node} is counted twice")]
    Duplicate { node: NodeId },
    /// The order stops nothing.
    #[error("this order is not a stop, so it has no receipts")]
    NotStopping,
}

/// Checks one receipt against the stop and the roster.
pub fn check_receipt(
    cluster: ClusterId,
    nodes: &[NodeEntry],
    stop: &StopCommand,
    receipt: &NodeSigned<Receipt>,
) -> Result<(), ReceiptError> {
    let node = receipt.node;
    let (object, kind) = stop.target().ok_or(ReceiptError::NotStopping)?;
    let entry = nodes.iter().find(|entry| entry.id == node).ok_or(ReceiptError::NodeUnknown { node })?;
    if let Err(source) = receipt.verify(cluster, &entry.identity) {
        return Err(ReceiptError::Signature { node, source });
    }
    let body = &receipt.body;
    // A receipt of an earlier suspension of the same object proves nothing, because that may have been resumed.
    let is_of_this = body.stop == stop.id() && body.object == object && body.kind == kind;
    if !is_of_this {
        return Err(ReceiptError::Other { node });
    }
    Ok(())
}

/// The nodes that gave these receipts, each checked and counted once.
///
/// # Errors
/// The first receipt that does not count.
pub fn check_receipts(
    cluster: ClusterId,
    nodes: &[NodeEntry],
    stop: &StopCommand,
    receipts: &[NodeSigned<Receipt>],
) -> Result<BTreeSet<NodeId>, ReceiptError> {
    let mut seen = BTreeSet::new();
    for receipt in receipts {
        check_receipt(cluster, nodes, stop, receipt)?;
        if !seen.insert(receipt.node) {
            return Err(ReceiptError::Duplicate { node: receipt.node });
        }
    }
    Ok(seen)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipt_quorum_leaves_fewer_signers_than_threshold() {
        for (nodes, threshold, liars, needed) in
            [(3_usize, 2, 0, 3), (5, 3, 1, 4), (5, 3, 0, 4), (5, 3, 2, 5), (7, 4, 1, 5), (15, 8, 7, 15)]
        {
            let quorum = ReceiptQuorum { nodes, threshold: Threshold(threshold), liars };
            assert_eq!(quorum.needed(), needed);
            assert!(quorum.nodes - quorum.needed() + usize::from(liars.max(1)) < usize::from(threshold), "{quorum:?}");
        }
    }
}
