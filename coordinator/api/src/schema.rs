//! Schemas for the description at [`paths::OPENAPI`](crate::paths::OPENAPI) that no type in a body provides.

use utoipa::ToSchema;
use warifu_protocol::{CredentialId as Id16, Sha256 as Id32};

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
#[schema(value_type = String, format = Binary)]
pub struct Binary(pub Vec<u8>);
