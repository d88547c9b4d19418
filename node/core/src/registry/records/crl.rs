//! Records of active CRLs and of uploads in progress.

use serde::{Deserialize, Serialize};
use warifu_pki::CrlScope;
use warifu_protocol::{Blob, Policy, Sha256, SpkiHash, UnixMillis};

/// The active CRL of one CA.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrlRecord {
    /// The CA's subject, for people.
    pub issuer: String,
    /// SHA-256 of the list.
    pub hash: Sha256,
    /// CRLNumber.
    pub number: u64,
    /// Which certificates of its CA it covers.
    pub scope: CrlScope,
    /// SHA-256 of the SubjectPublicKeyInfo of the pinned CA that vouches for its CA, where that is not pinned itself.
    pub vouched_by: Option<SpkiHash>,
    /// thisUpdate.
    pub this_update: UnixMillis,
    /// nextUpdate.
    pub next_update: UnixMillis,
    /// Entries.
    pub revoked: u64,
}

impl CrlRecord {
    /// Until when the list may be relied on: its nextUpdate, or its age by the cluster's policy if that ends earlier.
    #[must_use]
    pub fn fresh_until(&self, policy: &Policy) -> UnixMillis {
        policy.crl_fresh_until(self.this_update, self.next_update)
    }
}

/// A CRL on its way into the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrlUpload {
    /// SHA-256 of the whole.
    pub hash: Sha256,
    /// CRLNumber as ordered.
    pub number: u64,
    /// Bytes of the whole.
    pub size: u64,
    /// SHA-256 of each piece.
    pub pieces: Vec<Sha256>,
    /// DER of its CA's certificate, where that is not pinned.
    pub issuer: Option<Blob>,
    /// Next piece.
    pub next: u32,
    /// Entry time of its order or, since, of the last piece that was taken.
    pub heard: UnixMillis,
    /// Given up after this entry time.
    pub expires: UnixMillis,
}

/// The contents that the order of a set of CRLs announces.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CrlSetNamed {
    /// SHA-256 of each piece.
    pub pieces: Vec<Sha256>,
    /// DER of the certificates of CAs that are not pinned.
    pub issuers: Vec<Blob>,
}

/// The progress of the upload of a set of CRLs. It is written with each piece.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CrlSetUpload {
    /// CRLs that are still to come.
    pub lists: u32,
    /// Next piece.
    pub next: u32,
    /// Bytes that the CRL lacks whose first pieces are kept; 0 if none are.
    pub missing: u64,
    /// Entry time of its order or, since, of the last piece that was taken.
    pub heard: UnixMillis,
}
