//! The protocol types used in bodies, under their names in the description at
//! [`paths::OPENAPI`](crate::paths::OPENAPI).
//!
//! Their schemas are derived where the types are defined, in `warifu_protocol`.

use utoipa::ToSchema;
pub use warifu_protocol::wire::{CeremonyView, CredentialState, CrlView, NodeStatus, SessionView};
pub use warifu_protocol::{
    AnchorEntry, AnchorKind, Approval, ApprovalRule, AuthenticatorKind, Binding, Blob as Base64, BoundCardApproval,
    CardClosing, Checkpoint, CommandClass, Consent, CoordinatorEntry, CredentialChange, CredentialId as Id16,
    DestructionReceipt as Gone, DocumentId, DocumentKind, Enrolment, Fault, ImportPacket, KeyImport, Name, NodeEntry,
    NodeId, NodeSigned, OfficerEntry, OfficerRole, OpenSession, Order, OrderBody, OrderCommand, Origin, Policy,
    PublicKey, Purpose, Receipt, Request, SessionClosing, SessionEnquiry, SessionOpening, Sha256 as Id32,
    SignedEnquiry, SignedRequest, Statement, StopKind, StopObject, SubjectFields, UnixMillis,
};

/// The result of an applied command. It has fewer variants than the protocol's type, because a piece of a CRL set has
/// its own response.
#[derive(ToSchema)]
pub enum Applied {
    /// The command has no result for the client.
    Done,
    /// A key-generation ceremony.
    CeremonyStarted(Id16),
    /// A session.
    SessionOpened(Id32),
    /// More CRL pieces are expected.
    CrlExpected {
        /// The order that announced it.
        order: Id16,
        /// Next piece.
        next: u32,
    },
    /// A CRL became active.
    CrlActive,
}

/// Raw bytes.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary, min_length = 1)]
pub struct Binary(pub Vec<u8>);
