//! The checks that a terminal makes before it asks for a PIN or relies on a prescription.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::wire::SignerRevocation;
use warifu_protocol::{Name, PublicKey, TerminalId, UnixMillis};

/// Terminals to check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalsBody {
    /// At most 256.
    pub terminals: Vec<TerminalShown>,
}

/// A terminal as its own settings describe it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalShown {
    /// Its facility.
    pub facility: Name,
    /// Its identifier.
    pub terminal: TerminalId,
    /// Its public key.
    pub key: PublicKey,
}

/// The result of checking terminals.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct TerminalsAnswer {
    /// For each terminal, in order, the reason why nobody can log in at it, or null.
    pub problems: Vec<Option<String>>,
}

/// The result of checking a bound card.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CardAnswer {
    /// The reason why the card cannot log in.
    pub problem: Option<String>,
    /// The holder's name in Japanese, if the CA has recorded one.
    pub name: Option<String>,
    /// The end of the card's notice period, if that is the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usable_from: Option<UnixMillis>,
}

/// The revocation status of signing certificates.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignersAnswer {
    /// One for each certificate, in order.
    pub results: Vec<SignerRevocation>,
}
