//! Bodies for CRL sets and for the scopes of active CRLs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
use warifu_protocol::wire::{CrlDetails, RevocationQuery, RevocationView};
use warifu_protocol::{Sha256, SpkiHash, UnixMillis};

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
    /// `after` of the next page; absent at the end.
    pub next: Option<String>,
}

/// An active CRL.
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
    /// Returns the CRLs whose `end` has passed. It leaves out those that ended long ago while their key has a fresh one.
    pub fn stale(crls: &[Self], end: impl Fn(&Self) -> UnixMillis, now: UnixMillis) -> Vec<&Self> {
        let renewing = BTreeSet::from_iter(crls.iter().filter(|crl| end(crl) >= now).map(|crl| crl.issuer_key));
        let is_given_up = |crl: &Self| end(crl).plus(CRL_ABANDONED_MILLIS) < now && renewing.contains(&crl.issuer_key);
        crls.iter().filter(|crl| end(crl) < now && !is_given_up(crl)).collect()
    }
}

impl From<CrlDetails> for ActiveCrl {
    fn from(CrlDetails { place: (issuer_key, _), view, hash, points }: CrlDetails) -> Self {
        let (this_update, next_update, revoked) = (view.this_update, view.next_update, view.revoked);
        Self { issuer: view.issuer, issuer_key, points, number: view.number, hash, this_update, next_update, revoked }
    }
}
