//! The calls and their replies.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::testimony::{Sought, Testimony};
use crate::renewal::CredentialKeys;
use crate::retention::{ArchiveStatus, Retention};
use crate::wire::{CredentialView, Read, View};
use crate::witness::{CosignedCheckpoint, LogId, WitnessedLog};
use crate::{
    Blob, CertificateHash, Checkpoint, CredentialId, DocumentDigest, DocumentId, Name, NodeSigned, OrderId, SessionId,
    Sha256, TerminalId, UnixMillis,
};

/// Rows in one page of a search. The asker fetches further pages.
pub const PAGE_ROWS_MAX: u32 = 1_000;
/// Kinds in one filter; more are refused.
pub const FILTER_KINDS_MAX: usize = 64;
/// Entries that one call proves; more are refused.
pub const POSITIONS_MAX: usize = 1_000;
/// The index counts entries by the minute, so the times of a count are multiples of this.
pub const BUCKET_MILLIS_MIN: u64 = 60 * 1000;
/// Credentials in one call, or in one answer about histories.
pub const CREDENTIALS_ASKED_MAX: usize = 900;
/// Buckets of one count; more are refused.
pub const BUCKETS_MAX: u64 = 1_000;

/// A question for a node, or for a copy of its archive.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AuditCall {
    /// Returns a page of matching entries from each log.
    Search {
        filter: Filter,
        records: Records,
        /// The most rows of a page, up to [`PAGE_ROWS_MAX`].
        limit: u32,
        /// The logs to continue. If there are none, every log is searched from its start.
        after: Vec<(LogId, Cursor)>,
    },
    /// Counts the entries of each log from `from` to before `to`.
    Count { from: UnixMillis, to: UnixMillis, bucket_millis: u64 },
    /// Proves entries under one cosigned checkpoint, which a node obtains if it has none yet.
    Prove { log: LogId, positions: Vec<u64> },
    /// Reads the registry.
    State(Read),
    /// Describes the site.
    Facts,
    /// Reads the logs themselves for these signatures.
    Examine { sought: Vec<Sought>, margin_millis: u64 },
    /// Returns the time of each credential's latest partial signature at this site.
    LastSignatures(Vec<CredentialId>),
    /// Summarizes the histories of the credentials that follow this one.
    Histories { after: Option<CredentialId> },
    /// Returns a page of the credentials that follow this one, each with all its keys.
    Keys { after: Option<CredentialId> },
    /// Returns a page of a duty's list.
    Due(crate::credential_history::DueQuery),
}

/// The reply to the [`AuditCall`] in the same position.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum AuditReply {
    Pages(Vec<Page>),
    Counts(Vec<LogCounts>),
    Proofs(Proofs),
    View(Option<View>),
    Facts(Box<SiteFacts>),
    Testimony(Box<NodeSigned<Testimony>>),
    LastSignatures(Vec<Option<UnixMillis>>),
    Histories(Vec<KeyHistory>),
    Keys(Vec<(CredentialView, CredentialKeys)>),
    Due(crate::credential_history::DuePage),
}

/// The part of a credential's history that a report needs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyHistory {
    pub credential: CredentialId,
    pub holder: Name,
    /// The holder's name in Japanese, or else her common name.
    pub name: String,
    pub is_refreshed: bool,
    /// Each of its certificates that a CRL has listed, with the time at which the cluster got that CRL.
    pub listed: Vec<(CertificateHash, UnixMillis)>,
}

/// The conditions that an entry must all meet.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Filter {
    /// The earliest time of an entry.
    pub from: Option<UnixMillis>,
    /// The first time that is excluded.
    pub to: Option<UnixMillis>,
    /// Any of these [kinds](super::kind_of); all kinds if there are none.
    pub kinds: Vec<String>,
    /// Any credential that this holder has or had.
    pub holder: Option<Name>,
    pub credential: Option<CredentialId>,
    pub facility: Option<Name>,
    /// The orders and logins of a terminal, without its signatures.
    pub terminal: Option<TerminalId>,
    pub session: Option<SessionId>,
    pub digest: Option<DocumentDigest>,
    pub document_id: Option<DocumentId>,
    /// An order, with its consents and CRL pieces.
    pub order: Option<OrderId>,
    /// The pieces that hold the CRL with this hash.
    pub crl: Option<Sha256>,
}

/// Selects whether rows carry the kept records that their entries name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Records {
    Omit,
    Include,
}

/// The first place that a search has not examined. Entries are sorted by time, then by position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Cursor {
    pub at: UnixMillis,
    pub position: u64,
}

/// The state of a log when it was queried.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogState {
    pub log: LogId,
    /// The tree that the rows' proofs refer to.
    pub checkpoint: Checkpoint,
    /// The time of the first entry that is kept.
    pub first_at: Option<UnixMillis>,
    /// The reasons why the answer may lack entries.
    pub gaps: Vec<Gap>,
}

/// A reason why an answer may lack entries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Gap {
    /// The index has not reached the end of the log.
    Behind { indexed: u64, size: u64 },
    /// The entries before this position are not kept.
    Ended { before: u64 },
    /// The entries from `from` to before `to` are missing or damaged.
    Unreadable { from: u64, to: u64, reason: String },
    /// Some signatures belong to sessions whose login was not kept.
    FacilityUnknown,
    /// Some signatures belong to credentials whose enrolment was not kept.
    HolderUnknown,
    /// Some logins or orders were not kept, so their subjects are unknown.
    RecordsMissing,
    /// The log is a copy, and has nothing after this time.
    CopyEnds { at: UnixMillis },
    /// The log is a copy, and no cosigned checkpoint covers its entries from this position on.
    Unwitnessed { from: u64 },
    /// The log is a copy that ends at `from`, and a recovery of the cluster retired its store at `to`.
    LostInRecovery { from: UnixMillis, to: UnixMillis },
}

impl Gap {
    /// Returns whether the answer may lack signatures from the time that the log covers.
    #[must_use]
    pub const fn hides_signatures(&self) -> bool {
        !matches!(self, Self::RecordsMissing | Self::CopyEnds { .. } | Self::Unwitnessed { .. })
    }
}

/// Matching entries of one log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Page {
    pub state: LogState,
    pub rows: Vec<Row>,
    /// The place to continue at; `None` after the last row. A page may be short or empty before that.
    pub next: Option<Cursor>,
    /// The holder, facility and kinds of the filter that occur nowhere in the log, and so may be mistyped.
    pub unknown: Vec<String>,
}

/// One entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Row {
    pub position: u64,
    /// The encoded [`crate::AuditEntry`].
    pub entry: Blob,
    /// The entry's inclusion proof under the page's checkpoint.
    pub proof: Vec<Sha256>,
    pub labels: Labels,
    pub record: Record,
}

/// The kept record that an entry names.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Records were not requested, or the entry names none.
    NotAsked,
    /// The encoded [`crate::LogEntry`].
    Kept(Blob),
    /// The record was never kept, was erased, or cannot be read.
    Missing { reason: String },
}

/// The subjects of an entry, as the index has resolved them. The inclusion proof does not cover them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Labels {
    /// The credential; of an order for several, the one that the filter names.
    pub credential: Option<CredentialId>,
    pub holder: Option<Name>,
    /// The common name in a signature's certificate, or else the holder's at the time. Before version 5, her latest.
    pub name: Option<String>,
    pub facility: Option<Name>,
    pub terminal: Option<TerminalId>,
    pub session: Option<SessionId>,
    pub order: Option<OrderId>,
    /// The officers who approved the order.
    pub officers: Vec<Name>,
    /// The number of credentials that the entry concerns.
    pub credentials: u32,
}

/// The counts of one log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogCounts {
    pub state: LogState,
    pub counts: Vec<Count>,
}

/// The number of entries with one kind and outcome in one bucket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Count {
    /// The start of the bucket.
    pub at: UnixMillis,
    pub kind: String,
    /// The [code](crate::Refusal::code) of the refusal.
    pub refusal: Option<String>,
    pub count: u64,
}

/// Inclusion proofs under one cosigned checkpoint.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proofs {
    pub log: LogId,
    /// The checkpoint, as a signed note with cosignatures.
    pub note: String,
    /// One proof for each requested position.
    pub proofs: Vec<Vec<Sha256>>,
}

/// A site's description of itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SiteFacts {
    pub log: LogId,
    /// The version of the program.
    pub version: String,
    /// The node's clock.
    pub now: UnixMillis,
    /// The provider of the key-encryption key: `file` or `pkcs11`.
    pub kek: String,
    /// The alarm that keeps the node from signing.
    pub alarm: Option<String>,
    /// The number of entries that the index has reached.
    pub indexed: u64,
    pub retention: Retention,
    pub archive: ArchiveStatus,
    /// The latest cosigned checkpoint since the node's start.
    pub cosigned: Option<CosignedCheckpoint>,
    /// The logs that this node witnesses.
    pub witnessed: Vec<WitnessedLog>,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Behind { indexed, size } => {
                write!(f, "its index has reached {indexed} of {size} entries; try again later")
            }
            Self::Ended { before } => write!(f, "its first {before} entries are no longer kept"),
            Self::Unreadable { from, to, reason } => {
                write!(f, "its entries {from} to {} cannot be read: {reason}", to.saturating_sub(1))
            }
            Self::FacilityUnknown => f.write_str("some of its signatures have no known facility; search without one"),
            Self::HolderUnknown => f.write_str("some of its signatures have no known holder; search by credential"),
            Self::RecordsMissing => {
                f.write_str("it lacks the records of some logins or orders, which are found only by kind and time")
            }
            Self::CopyEnds { at } => write!(f, "its copy ends at {at}"),
            Self::LostInRecovery { from, to } => {
                write!(f, "whatever it recorded between {from} and the recovery at {to} is lost")
            }
            Self::Unwitnessed { from } => write!(f, "no cosigned checkpoint covers its entries from {from} on"),
        }
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn part(name: &str, value: Option<&impl fmt::Display>) -> Option<String> {
            value.map(|value| format!("{name} {value}"))
        }
        let parts = [
            part("holder", self.holder.as_ref()),
            part("credential", self.credential.as_ref()),
            part("facility", self.facility.as_ref()),
            part("terminal", self.terminal.as_ref()),
            part("session", self.session.as_ref()),
            part("digest", self.digest.as_ref()),
            part("document", self.document_id.as_ref()),
            part("order", self.order.as_ref()),
            part("CRL", self.crl.as_ref()),
            (!self.kinds.is_empty()).then(|| format!("kind {}", self.kinds.join(" or "))),
            part("from", self.from.as_ref()),
            part("to", self.to.as_ref()),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        if parts.is_empty() { f.write_str("everything") } else { f.write_str(&parts.join(", ")) }
    }
}

/// The text that a node records of a call.
impl fmt::Display for AuditCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Search { filter, records, after, .. } => {
                let records = if *records == Records::Include { ", with records" } else { "" };
                write!(f, "search for {filter}{records}{}", if after.is_empty() { "" } else { " (continued)" })
            }
            Self::Count { from, to, .. } => write!(f, "count from {from} to {to}"),
            Self::Prove { log, positions } => write!(f, "prove {} entries of {log}", positions.len()),
            Self::State(_) => f.write_str("read the registry"),
            Self::Facts => f.write_str("describe the site"),
            Self::Examine { sought, .. } => write!(f, "examine the logs for {} signature(s)", sought.len()),
            Self::LastSignatures(credentials) => write!(f, "find the last signatures of {} key(s)", credentials.len()),
            Self::Histories { .. } => f.write_str("read the histories of keys"),
            Self::Due(_) => f.write_str("read what is owed to holders"),
            Self::Keys { .. } => f.write_str("read the keys of credentials"),
        }
    }
}
