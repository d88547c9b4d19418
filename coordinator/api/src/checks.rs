//! A terminal's request to be enrolled, and its checks before it asks for a PIN or relies on a prescription.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::UnixMillis;
use warifu_protocol::clients::TerminalShown;
use warifu_protocol::wire::SignerRevocation;

/// Terminals to check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TerminalsBody {
    /// At most 256.
    pub terminals: Vec<TerminalShown>,
}

/// A terminal's request to be enrolled waits for an officer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct TerminalRequested {
    /// The number of nodes that keep it, until they restart.
    pub nodes: u8,
}

/// The terminals of one facility that have asked to be enrolled. Only the code that a terminal shows vouches for one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct TerminalRequests {
    /// Each request once.
    pub terminals: Vec<TerminalShown>,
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
