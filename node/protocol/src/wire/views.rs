//! The public views of objects in the replicated state, and of a node.

use serde::{Deserialize, Serialize};

use super::order::CrlPlace;
use crate::{
    Blob, BootId, CeremonyId, CertificateHash, Checkpoint, ClusterId, CredentialId, Epoch, NodeId, ObjectVersion,
    OrderId, Origin, SessionId, Sha256, UnixMillis,
};

/// A certificate to look up in the active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RevocationQuery {
    /// DER of the certificate.
    pub certificate: Blob,
    /// Hash of the key of the CA that issued it.
    pub issuer: crate::SpkiHash,
}

/// The revocation status of a certificate according to the active CRLs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct RevocationView {
    /// True if a CRL lists the certificate.
    pub listed: bool,
    /// The time until which a CRL that covers the certificate is fresh; absent if no CRL covers it.
    pub fresh_until: Option<UnixMillis>,
}

/// The revocation status of a signing certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct SignerRevocation {
    /// True if a CRL lists the certificate.
    pub listed: bool,
    /// The date of the revocation, if its reason is superseded, affiliationChanged or cessationOfOperation.
    pub routine_since: Option<UnixMillis>,
    /// The time until which a CRL that covers the certificate is fresh; absent if no CRL covers it.
    pub fresh_until: Option<UnixMillis>,
}

impl SignerRevocation {
    /// Combines the findings of two CRLs. The graver revocation counts.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let dates = [self, other].into_iter().filter(|one| one.listed).map(|one| one.routine_since);
        Self {
            listed: self.listed || other.listed,
            routine_since: dates.min().flatten(),
            fresh_until: self.fresh_until.max(other.fresh_until),
        }
    }
}

/// A credential, and where its holder works.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HolderView {
    pub credential: CredentialView,
    /// The latest first, at most [`crate::limits::WORKPLACES_MAX`].
    pub workplaces: Vec<Workplace>,
}

/// A facility at which a holder has logged in with a card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Workplace {
    pub facility: crate::Name,
    /// When last, by the log's time.
    pub last_login: UnixMillis,
}

impl Workplace {
    /// Whether the holder counts as somebody who works there.
    #[must_use]
    pub const fn counts_at(&self, now: UnixMillis) -> bool {
        now.0 < self.last_login.plus(crate::limits::WORKPLACE_MILLIS).0
    }
}

/// States of a credential.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CredentialState {
    /// Its key is being generated.
    Generating,
    /// It has a key.
    Generated,
    /// It has a certificate.
    Certified,
    /// It has a bound card and may sign.
    Active,
    /// It may not sign for now.
    Suspended,
    /// It will never sign again.
    Revoked,
    /// Its key is destroyed; only a record of the credential remains.
    Destroyed,
}

impl std::fmt::Display for CredentialState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Generating => "generating",
            Self::Generated => "generated",
            Self::Certified => "certified",
            Self::Active => "active",
            Self::Suspended => "suspended",
            Self::Revoked => "revoked",
            Self::Destroyed => "destroyed",
        })
    }
}

/// The public view of a credential. It contains no card certificate and no serial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialView {
    pub credential: CredentialId,
    /// The CA's identifier of the holder.
    pub holder: crate::Name,
    /// Its subject.
    pub subject: crate::SubjectFields,
    /// Its state.
    pub state: CredentialState,
    /// Its version, for the next order.
    pub version: ObjectVersion,
    /// Generation of its shares.
    pub epoch: Epoch,
    /// Ceremony that made its key.
    pub ceremony: CeremonyId,
    /// Serialized `PublicKeyPackage`, once generated.
    pub public_key_package: Option<Blob>,
    /// DER of its certificate, once installed.
    pub certificate: Option<Blob>,
    /// Its bound cards.
    pub authenticators: Vec<AuthenticatorView>,
    /// Cards whose binding has not taken effect yet.
    pub pending: Vec<PendingView>,
    /// Nodes that hold a share of this epoch now, ascending: those that can sign.
    pub holders: Vec<NodeId>,
    /// Where its key comes from.
    pub origin: Origin,
    /// When it is destroyed by itself, being revoked.
    pub destroy_at: Option<UnixMillis>,
}

/// A bound card, without its serial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AuthenticatorView {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// How it is recognised.
    pub kind: crate::AuthenticatorKind,
    /// Whether officers suspended it.
    pub suspended: bool,
}

/// A card whose binding takes effect by itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PendingView {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// How it is recognised.
    pub kind: crate::AuthenticatorKind,
    /// When it takes effect unless it is ended before.
    pub effective_at: UnixMillis,
    /// The order that asked for it.
    pub order: OrderId,
}

/// The state of a session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct SessionView {
    pub session: SessionId,
    /// The statement's fields.
    pub statement: crate::Statement,
    /// True if the session was closed.
    pub closed: bool,
}

/// The state of a ceremony.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CeremonyView {
    pub ceremony: CeremonyId,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    /// The participating nodes.
    pub participants: Vec<NodeId>,
    /// Participants whose round-1 packages are in the log.
    pub round1: Vec<NodeId>,
    /// Participants that confirmed.
    pub confirmed: Vec<NodeId>,
    /// True if the keys are in use.
    pub done: bool,
    /// True if the ceremony was abandoned.
    pub failed: bool,
}

/// A summary of an active CRL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CrlView {
    /// The CA's subject.
    pub issuer: String,
    /// CRLNumber, decimal.
    pub number: String,
    /// thisUpdate.
    pub this_update: UnixMillis,
    /// nextUpdate.
    pub next_update: UnixMillis,
    /// Number of entries.
    pub revoked: u64,
}

/// The view of an active CRL, with the details that distinguish it from others of the same CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrlDetails {
    pub place: CrlPlace,
    pub view: CrlView,
    /// SHA-256 of the CRL.
    pub hash: Sha256,
    /// The names of its distribution point; none if it is not one of several.
    pub points: Vec<String>,
}

/// The status of a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct NodeStatus {
    pub node: NodeId,
    pub cluster: ClusterId,
    /// The id of the node's current start.
    pub boot: BootId,
    /// True if the node is confirmed and may sign.
    pub confirmed: bool,
    /// The reasons why the node is not ready; empty when it is ready.
    pub reasons: Vec<String>,
    /// The leader that the node knows of.
    pub leader: Option<NodeId>,
    /// Raft term.
    pub term: u64,
    /// Last applied index.
    pub applied: u64,
    /// Last index in its log.
    pub last_log: u64,
    /// The time on the node's clock.
    pub now: UnixMillis,
    /// The checkpoint of the node's audit log.
    pub audit: Checkpoint,
    /// Signature shares issued since the node started.
    pub shares_given: u64,
    /// Version of the binary.
    pub version: String,
}
