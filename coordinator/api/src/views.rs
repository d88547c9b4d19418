//! Credentials and their history in responses. The forms that nodes exchange are in `warifu_protocol::wire`, whose
//! types never gain fields.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::wire::{self, CredentialState};
use warifu_protocol::{
    AuthenticatorKind, Blob, CeremonyId, CertificateHash, CredentialChange, CredentialId, Epoch, Name, NodeId,
    ObjectVersion, OrderId, Origin, SubjectFields, UnixMillis,
};

use crate::Open;

/// A credential, without its cards' certificates or serial numbers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CredentialView {
    /// Identifier.
    pub credential: CredentialId,
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// Its subject.
    pub subject: SubjectFields,
    /// Its state.
    #[schema(value_type = CredentialState)]
    pub state: Open<CredentialState>,
    /// Its version, for the next order.
    pub version: ObjectVersion,
    /// Generation of its shares.
    pub epoch: Epoch,
    /// The ceremony that generated its key.
    pub ceremony: CeremonyId,
    /// Serialized FROST `PublicKeyPackage`, once generated.
    pub public_key_package: Option<Blob>,
    /// DER of its certificate, once installed.
    pub certificate: Option<Blob>,
    /// Its bound cards.
    pub authenticators: Vec<AuthenticatorView>,
    /// Cards whose binding has not taken effect yet.
    pub pending: Vec<PendingView>,
    /// The nodes that hold a share of this epoch and can therefore sign, in ascending order.
    pub holders: Vec<NodeId>,
    /// The origin of its key.
    #[schema(value_type = Origin)]
    pub origin: Open<Origin>,
    /// For a revoked credential: the time at which it is destroyed automatically.
    pub destroy_at: Option<UnixMillis>,
}

/// A bound card, without its serial.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuthenticatorView {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// The kind of authenticator.
    #[schema(value_type = AuthenticatorKind)]
    pub kind: Open<AuthenticatorKind>,
    /// True if officers suspended it.
    pub suspended: bool,
}

/// A card whose binding takes effect after a waiting period.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PendingView {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// The kind of authenticator.
    #[schema(value_type = AuthenticatorKind)]
    pub kind: Open<AuthenticatorKind>,
    /// The time at which the binding takes effect, unless it is cancelled first.
    pub effective_at: UnixMillis,
    /// The order that asked for it.
    pub order: OrderId,
}

/// An event that changed a credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CredentialEvent {
    /// Log index of the entry that made the change.
    pub index: u64,
    /// Time of that entry.
    pub at: UnixMillis,
    /// The change.
    #[schema(value_type = CredentialChange)]
    pub change: Open<CredentialChange>,
    /// The order that caused it, if any.
    pub order: Option<OrderId>,
    /// The officers who approved that order.
    pub officers: Vec<Name>,
}

impl From<wire::CredentialView> for CredentialView {
    fn from(view: wire::CredentialView) -> Self {
        Self {
            credential: view.credential,
            holder: view.holder,
            subject: view.subject,
            state: view.state.into(),
            version: view.version,
            epoch: view.epoch,
            ceremony: view.ceremony,
            public_key_package: view.public_key_package,
            certificate: view.certificate,
            authenticators: view.authenticators.into_iter().map(AuthenticatorView::from).collect(),
            pending: view.pending.into_iter().map(PendingView::from).collect(),
            holders: view.holders,
            origin: view.origin.into(),
            destroy_at: view.destroy_at,
        }
    }
}

impl From<wire::AuthenticatorView> for AuthenticatorView {
    fn from(view: wire::AuthenticatorView) -> Self {
        Self { card: view.card, kind: view.kind.into(), suspended: view.suspended }
    }
}

impl From<wire::PendingView> for PendingView {
    fn from(view: wire::PendingView) -> Self {
        Self { card: view.card, kind: view.kind.into(), effective_at: view.effective_at, order: view.order }
    }
}

impl From<warifu_protocol::CredentialEvent> for CredentialEvent {
    fn from(event: warifu_protocol::CredentialEvent) -> Self {
        Self {
            index: event.index,
            at: event.at,
            change: event.change.into(),
            order: event.order,
            officers: event.officers,
        }
    }
}
