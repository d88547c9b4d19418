//! The inputs of every report on CRLs: the pinned CAs, and the active CRLs.

use serde::{Deserialize, Serialize};

use crate::{SpkiHash, UnixMillis};

/// The certificate of a pinned CA of holders or of cards.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct PinnedCa {
    /// SHA-256 of its public key.
    pub key: SpkiHash,
    /// Its subject, which the generations of a CA may share.
    pub subject: String,
    /// The start of its validity.
    pub not_before: UnixMillis,
    /// The end of its validity.
    pub not_after: UnixMillis,
    /// True if it is pinned for signing certificates, and false if for cards.
    pub signing: bool,
    /// True if its cards are checked by OCSP, and so need no CRL.
    pub ocsp: bool,
}

/// An active CRL under one key. A CRL whose signer serves two keys is active under each.
#[derive(Clone, Copy, Debug)]
pub struct KnownCrl<'a> {
    /// SHA-256 of the CA's public key.
    pub key: SpkiHash,
    /// The CA's subject.
    pub issuer: &'a str,
    /// The time until which it may be relied on.
    pub fresh_until: UnixMillis,
    /// True if a bound card that is still valid depends on it. This matters only for a stale CRL.
    pub is_needed: bool,
}
