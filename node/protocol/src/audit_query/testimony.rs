//! A site's signed statement of whether its logs have certain signatures.

use serde::{Deserialize, Serialize};

use crate::canonical::TAG_TESTIMONY;
use crate::{CredentialId, DocumentDigest, LogId, Name, NodeStatement, Origin, Sha256, UnixMillis};

/// Signatures in one call, which then stays under [`super::CALL_BYTES_MAX`].
pub const SOUGHT_MAX: usize = 100;

/// A signature that the asker has verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sought {
    /// SHA-256 of its canonical SignedInfo. Only this identifies it.
    pub rendered: Sha256,
    pub signed_at: UnixMillis,
    /// The digest of its document, by which an index may find it sooner.
    pub digest: DocumentDigest,
    /// The identifier of its key.
    pub key: Sha256,
}

/// What one site has found.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Testimony {
    /// The [hash](crate::chain_hash) of the roster orders that the site has applied.
    pub chain: Sha256,
    /// The site's clock.
    pub at: UnixMillis,
    /// The period of a signature reaches this far before and after its time.
    pub margin_millis: u64,
    pub sought: Vec<Sought>,
    /// For each signature: its key, unless the registry never had it.
    pub keys: Vec<Option<KnownKey>>,
    /// The site's own log, and the copies of its earlier stores' logs.
    pub logs: Vec<ExaminedLog>,
}

impl NodeStatement for Testimony {
    const TAG: &'static str = TAG_TESTIMONY;
}

/// A key that the cluster has or had.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownKey {
    pub credential: CredentialId,
    pub holder: Name,
    pub origin: Origin,
    /// The time of its enrolment. The first release kept none.
    pub since: Option<UnixMillis>,
}

/// What one log has.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExaminedLog {
    pub log: LogId,
    /// The cosigned checkpoint against which the entries were read, as a signed note.
    pub checkpoint: Option<String>,
    /// The number of entries that orders have erased.
    pub erased: u64,
    /// One for each signature.
    pub findings: Vec<Presence>,
}

/// Whether a log has a signature. All but the first two mean that this is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Presence {
    Logged,
    /// The log is whole for the period, and does not have it.
    Absent,
    /// The period is not over.
    TooEarly,
    /// The site has not read all entries yet. A further call continues.
    Unread,
    /// The site's state is not confirmed, so its log may have been rolled back.
    Unconfirmed,
    Unwitnessed,
    Damaged,
    Erased,
    /// The log is a copy whose cosigned part does not reach beyond the period.
    CopyEnds,
}
