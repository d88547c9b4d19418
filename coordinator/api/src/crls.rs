//! Bodies for CRL sets and for the scopes of active CRLs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::crl_status::{KnownCrl, PinnedCa};
use warifu_protocol::wire::{CrlDetails, CrlView, RevocationQuery, RevocationView};
use warifu_protocol::{Policy, Sha256, SpkiHash, UnixMillis};

use crate::Problem;

/// The results for the CRLs that one piece of a set completes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlPieceAnswer {
    /// Log index of the entry; absent if the piece was accepted earlier. In that case the results are not repeated:
    /// read the active CRLs instead.
    pub index: Option<u64>,
    /// The next piece; absent after the last.
    pub next: Option<u32>,
    /// CRLs that became active.
    pub active: u32,
    /// CRLs that were active already.
    pub unchanged: u32,
    /// CRLs that were refused. They do not affect the other CRLs.
    pub refused: Vec<RefusedCrl>,
}

/// A refused CRL.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RefusedCrl {
    /// SHA-256 of the CRL.
    pub hash: Sha256,
    /// The reason.
    pub problem: Problem,
}

/// Active CRLs with their scopes, in a stable order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlDetailsAnswer {
    /// The CRLs.
    pub crls: Vec<ActiveCrl>,
    /// The pinned CAs of holders and of cards, the same on every page.
    #[serde(default)]
    pub pinned: Vec<PinnedCa>,
    /// `after` of the next page; absent at the end.
    pub next: Option<String>,
}

/// An active CRL. One whose signer serves two keys is listed once for each, with the same hash.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct ActiveCrl {
    /// The CA's subject.
    pub issuer: String,
    /// SHA-256 of the CA's public key. The generations of a CA may share their subject.
    pub issuer_key: SpkiHash,
    /// The names of its distribution point; empty if it covers all certificates of its CA.
    pub points: Vec<String>,
    /// CRLNumber, decimal.
    pub number: String,
    /// SHA-256 of the CRL.
    pub hash: Sha256,
    /// thisUpdate.
    pub this_update: UnixMillis,
    /// nextUpdate.
    pub next_update: UnixMillis,
    /// Number of revoked certificates.
    pub revoked: u64,
    /// True if it is stale, and a bound card that is still valid needs it.
    #[serde(default)]
    pub needed: bool,
}

/// Query of active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CrlDetailsQuery {
    /// `next` of the previous page.
    pub after: Option<String>,
}

/// Certificates to look up in the active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RevocationsBody {
    /// At most 32.
    pub certificates: Vec<RevocationQuery>,
}

/// The revocation status of the certificates, according to the active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RevocationsAnswer {
    /// One for each certificate, in order.
    pub results: Vec<RevocationView>,
}

impl ActiveCrl {
    /// Takes the nodes' view of a CRL, and whether they say that a card needs it.
    #[must_use]
    pub fn new(CrlDetails { place: (issuer_key, _), view, hash, points }: CrlDetails, needed: bool) -> Self {
        let CrlView { issuer, number, this_update, next_update, revoked } = view;
        Self { issuer, issuer_key, points, number, hash, this_update, next_update, revoked, needed }
    }

    /// Returns what reports take of it. Without a policy, it is fresh until its nextUpdate.
    #[must_use]
    pub fn known(&self, policy: Option<&Policy>) -> KnownCrl<'_> {
        let fresh_until =
            policy.map_or(self.next_update, |policy| policy.crl_fresh_until(self.this_update, self.next_update));
        KnownCrl { key: self.issuer_key, issuer: &self.issuer, fresh_until, is_needed: self.needed }
    }
}
