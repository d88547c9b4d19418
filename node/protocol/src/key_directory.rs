//! The directory's rows, conditions and counts about the keys of credentials.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::directory::HolderRow;
use crate::renewal::CredentialKeys;
use crate::{Blob, Origin, UnixMillis};

/// Rows on one page. Each former key adds its certificate to a row.
pub const KEY_ROWS_MAX: u16 = 256;

/// The start of 2031 in Japan. CRYPTREC allows no new RSA-2048 signature from then on.
pub const RSA_2048_ENDS: UnixMillis = UnixMillis(1_924_959_600_000);

/// Returns true if a certificate with this end outlasts the time for which a key of this suite may sign.
#[must_use]
pub fn runs_past_2030(suite: &str, not_after: UnixMillis) -> bool {
    suite == "rsa-2048" && not_after >= RSA_2048_ENDS
}

/// A credential with all its keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct KeysRow {
    /// Its suite, key and certificate are those of the key in use.
    pub holder: HolderRow,
    /// The origin of the key in use.
    pub origin: Origin,
    pub keys: CredentialKeys,
    /// The length of a first RSA key that is still in the queue.
    pub queued_bits: Option<u16>,
    /// True if a complete backup point has the next key. Absent without a next key, or without backups.
    pub is_next_backed_up: Option<bool>,
}

/// A page of a search by keys, in ascending order of the holders' identifiers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct KeysPage {
    pub rows: Vec<KeysRow>,
    /// The number of matches on all pages.
    pub total: u64,
    /// The position after this page, if there are more matches.
    pub next: Option<Blob>,
}

/// Further conditions of a search. Unless the search names states, `origin`, `next` and `past_2030` leave out revoked and
/// destroyed credentials.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct KeyFilter {
    /// The origin of the key in use.
    pub origin: Option<OriginKind>,
    pub next: Option<NextKeyStage>,
    /// The credential has switched its key at least once.
    pub has_former: bool,
    /// The CA has still to revoke the certificate of an ended key.
    pub owes_revocation: bool,
    /// The key in use is RSA-2048, and its certificate runs past 2030.
    pub past_2030: bool,
}

/// The origin of a key, without its order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OriginKind {
    Generated,
    Imported,
    Dealt,
}

impl From<&Origin> for OriginKind {
    fn from(origin: &Origin) -> Self {
        match origin {
            Origin::Generated => Self::Generated,
            Origin::Imported { .. } => Self::Imported,
            Origin::Dealt { .. } => Self::Dealt,
        }
    }
}

/// The progress of a credential's next key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NextKeyStage {
    Absent,
    Queued,
    Generated,
}

impl From<&CredentialKeys> for NextKeyStage {
    fn from(keys: &CredentialKeys) -> Self {
        match keys.next.map(|next| next.generated) {
            None => Self::Absent,
            Some(None) => Self::Queued,
            Some(Some(_)) => Self::Generated,
        }
    }
}

/// Numbers of credentials. Only `owing_revocation` includes revoked and destroyed ones.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct KeyCounts {
    /// The keys in use by suite, such as `rsa-2048`. A suite without keys is left out.
    pub suites: BTreeMap<String, u64>,
    /// The keys in use that were imported or dealt.
    pub once_whole: u64,
    /// The RSA-2048 keys in use whose certificates run past 2030.
    pub past_2030: u64,
    /// The next keys that wait for their generation.
    pub next_queued: u64,
    /// The next keys that wait for their certificates.
    pub next_generated: u64,
    /// The credentials with an ended key whose certificate the CA has still to revoke.
    pub owing_revocation: u64,
}
