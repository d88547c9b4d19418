//! The history of a credential, derived from the log.

use serde::{Deserialize, Serialize};

use crate::wire::CredentialState;
use crate::{
    AuthenticatorKind, CeremonyId, CertificateHash, Epoch, Name, NodeId, Note, OrderId, SubjectFields, UnixMillis,
};

/// Something that changed a credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialEvent {
    /// Log index of the entry that did it.
    pub index: u64,
    /// Time of that entry.
    pub at: UnixMillis,
    /// What changed.
    pub change: CredentialChange,
    /// The order behind it, if it was one.
    pub order: Option<OrderId>,
    /// The officers who approved that order.
    pub officers: Vec<Name>,
}

/// A change in a credential's history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CredentialChange {
    /// The credential was enrolled.
    Enrolled,
    /// The credential's key was generated.
    KeyMade {
        /// The ceremony that generated the key.
        ceremony: CeremonyId,
        /// Nodes that confirmed and hold a share.
        holders: Vec<NodeId>,
    },
    /// A certificate was installed.
    Certified { certificate: CertificateHash },
    /// A card was bound.
    Bound {
        /// Hash of the card's certificate.
        card: CertificateHash,
        /// The kind of card.
        kind: AuthenticatorKind,
    },
    /// A card's binding ended.
    Unbound {
        /// Hash of the card's certificate.
        card: CertificateHash,
    },
    /// The credential's state changed for a reason that no other change describes.
    State {
        /// The new state.
        state: CredentialState,
    },
    /// The shares were refreshed to a new epoch.
    Refreshed {
        /// The new epoch.
        epoch: Epoch,
        /// Nodes that hold a share of the new epoch.
        holders: Vec<NodeId>,
    },
    /// The set of nodes that hold a share changed.
    Holders {
        /// Nodes that hold a share now.
        holders: Vec<NodeId>,
    },
    /// An existing complete private key was imported.
    KeyImported {
        /// The order that imported it; the ceremony has the same identifier.
        order: OrderId,
        /// The officers who approved that order.
        officers: Vec<Name>,
        /// Nodes that confirmed and hold a share.
        holders: Vec<NodeId>,
    },
    /// The holder was renamed. Recorded since version 2.
    Renamed {
        /// The previous subject.
        from: SubjectFields,
        /// The new subject.
        to: SubjectFields,
    },
    /// Officers added a note. Recorded since version 2.
    Annotated {
        /// The text of the note.
        note: Note,
    },
    /// The officers' tool generated the key and split it into shares. Recorded since version 2.
    KeyDealt {
        /// The order that dealt the key.
        order: OrderId,
        /// The officers who approved that order.
        officers: Vec<Name>,
        /// Nodes that have their shares.
        holders: Vec<NodeId>,
    },
    /// A card was bound with notice; the binding takes effect automatically. Recorded since version 2.
    CardPending {
        /// Hash of the card's certificate.
        card: CertificateHash,
        /// The time at which the binding takes effect, unless it is cancelled.
        effective_at: UnixMillis,
    },
    /// A card was suspended and opens no session until it is resumed. Recorded since version 2.
    CardSuspended { card: CertificateHash },
    /// A suspended card was resumed. Recorded since version 2.
    CardResumed { card: CertificateHash },
    /// The certificate appeared on its CA's CRL. Recorded since version 2.
    CertificateListed { certificate: CertificateHash },
    /// A next key with this handle was ordered. Recorded since version 5.
    NextKeyOrdered { key: crate::CredentialId, bits: u16 },
    /// The sites generated the next key. Recorded since version 5.
    NextKeyGenerated { key: crate::CredentialId },
    /// The next key was cancelled, abandoned, or ended with its credential. Recorded since version 5.
    NextKeyEnded { key: crate::CredentialId },
    /// The next key became the key in use. Recorded since version 5.
    KeySwitched { from: crate::CredentialId, to: crate::CredentialId },
    /// A former key was destroyed. Recorded since version 5.
    FormerKeyDestroyed { key: crate::CredentialId },
    /// A card made a handover. Recorded since version 5.
    HandoverMade { card: CertificateHash, facility: Name, not_after: UnixMillis },
    /// This card's handover approved its successor. Recorded since version 5.
    HandoverUsed { card: CertificateHash },
    /// This card's handover became void. Recorded since version 5.
    HandoverVoid { card: CertificateHash, cause: crate::handover::HandoverVoid },
    /// A stop gave its reason. Recorded since version 6.
    ReasonGiven { stop: crate::stop_reason::CredentialStop, reason: crate::stop_reason::StopReason },
    /// An order or a CRL marked the key with this identifier as leaked. Recorded since version 6.
    KeyMarked { key: crate::Sha256 },
    /// Security officers withdrew the key's marks as mistaken. Recorded since version 6.
    MarkWithdrawn { key: crate::Sha256 },
}
