//! Sets of CRLs, and what the active ones cover.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::wire::{CrlDetails, RevocationQuery, RevocationView};
use warifu_protocol::{Sha256, UnixMillis};

use crate::Problem;

/// What became of the CRLs that a piece of a set completes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlPieceAnswer {
    /// Place of the entry in the log; absent if the piece had been taken before. What became of its CRLs is not told
    /// again: the list of active ones says it.
    pub index: Option<u64>,
    /// The next piece; absent after the last.
    pub next: Option<u32>,
    /// CRLs that became active.
    pub active: u32,
    /// CRLs that were active already.
    pub unchanged: u32,
    /// CRLs that are not taken; the others are, all the same.
    pub refused: Vec<RefusedCrl>,
}

/// A CRL that is not taken.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RefusedCrl {
    /// SHA-256 of the CRL.
    pub hash: Sha256,
    /// Why.
    pub problem: Problem,
}

/// Active CRLs with what each covers, in an order that stays.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlDetailsAnswer {
    /// The CRLs.
    pub crls: Vec<ActiveCrl>,
    /// `after` of the next page; absent at the end.
    pub next: Option<String>,
}

/// An active CRL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ActiveCrl {
    /// The CA's subject.
    pub issuer: String,
    /// The names of its distribution point; empty if it covers whatever its CA issued.
    pub points: Vec<String>,
    /// CRLNumber, decimal.
    pub number: String,
    /// SHA-256 of the CRL.
    pub hash: Sha256,
    /// thisUpdate.
    pub this_update: UnixMillis,
    /// nextUpdate.
    pub next_update: UnixMillis,
    /// Entries.
    pub revoked: u64,
}

/// Query of active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CrlDetailsQuery {
    /// `next` of the page before.
    pub after: Option<String>,
}

/// Certificates to look up in the active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RevocationsBody {
    /// At most 32.
    pub certificates: Vec<RevocationQuery>,
}

/// What the active CRLs say of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RevocationsAnswer {
    /// One for each certificate, in order.
    pub results: Vec<RevocationView>,
}

impl From<CrlDetails> for ActiveCrl {
    fn from(CrlDetails { view, hash, points, .. }: CrlDetails) -> Self {
        let (this_update, next_update, revoked) = (view.this_update, view.next_update, view.revoked);
        Self { issuer: view.issuer, points, number: view.number, hash, this_update, next_update, revoked }
    }
}
