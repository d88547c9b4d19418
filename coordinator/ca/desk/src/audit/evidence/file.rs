//! The evidence file.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warifu_protocol::generation::OriginProof;
use warifu_protocol::{Blob, ClusterId, Consent, LogEntry, NodeSigned, Order, Sha256, text};
use warifu_report::{Verification, is_newer_format};

use super::absence;

/// The format that release 0.4.0 verifies. It is frozen.
pub(super) const FORMAT: &str = "warifu-evidence-v1";
/// The newest log version of the records and orders in that format.
pub(super) const FIRST_FORMAT_LOG_VERSION: u16 = 4;
/// The format of evidence that release 0.4.0 cannot read.
pub(super) const SECOND_FORMAT: &str = "warifu-evidence-v2";
/// Largest file that is read. Evidence has some 20 kB beside its CRLs, and the largest CRL takes 43 MiB.
pub const EVIDENCE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// The most logs, entries of one log, and CRLs in a file. Real evidence has a few of each; the limit bounds the work
/// that a file can cause.
const ITEMS_MAX: usize = 64;

/// The evidence for one signature. It contains the certificate of the holder's card, but no part of the document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Evidence {
    /// The oldest format that has this content.
    pub format: String,
    pub cluster: ClusterId,
    /// The orders that changed the roster, the policy or the trust anchors, from the genesis on.
    pub cluster_orders: Vec<Order>,
    /// The sites' consents to the replacements among those orders. Exactly the evidence of a strict cluster has the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consents: Option<Vec<NodeSigned<Consent>>>,
    pub logs: Vec<LogExcerpt>,
    /// The CRLs that the card was checked against, in DER.
    pub crls: Vec<Blob>,
    /// The proof that the nodes generated the RSA key. Other keys have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<OriginProof>,
}

/// Entries of one node's audit log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogExcerpt {
    /// A cosigned checkpoint, as a signed note.
    pub checkpoint: String,
    pub entries: Vec<ProvedEntry>,
}

/// An audit entry with its inclusion proof.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProvedEntry {
    pub position: u64,
    /// The encoded [`warifu_protocol::AuditEntry`].
    pub entry: Blob,
    pub proof: Vec<Sha256>,
    /// The encoded [`warifu_protocol::LogEntry`] whose hash the entry has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<Blob>,
}

/// The one field that every version of the format has.
#[derive(Deserialize)]
struct Versioned {
    format: String,
}

impl Evidence {
    /// Returns the content of the file.
    ///
    /// # Panics
    /// Never: the type has no map with keys that are not text.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("evidence serializes to JSON");
        bytes.push(b'\n');
        bytes
    }

    /// Returns the oldest format that has this content, so that older verifiers accept all that they can read.
    pub(super) fn oldest_format(&self) -> &'static str {
        // Every field is named, so that a new one cannot be forgotten here.
        let Self { format: _, cluster: _, cluster_orders, consents, logs, crls: _, origin } = self;
        let records = logs.iter().flat_map(|log| &log.entries).filter_map(|entry| entry.record.as_ref());
        let orders = cluster_orders.iter().chain(origin.iter().map(|proof| &proof.order));
        let mut versions = records
            .filter_map(|record| LogEntry::version_of(record.as_slice()).ok())
            .chain(orders.map(|order| order.body.command.since()));
        if consents.is_none() && versions.all(|version| version <= FIRST_FORMAT_LOG_VERSION) {
            FORMAT
        } else {
            SECOND_FORMAT
        }
    }

    /// Parses a file, or returns the reason why it is not evidence.
    pub(in crate::audit) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let evidence: Self = parse(bytes, &[FORMAT, SECOND_FORMAT])?;
        let mut counts = evidence.logs.iter().map(|log| log.entries.len());
        if evidence.logs.len().max(evidence.crls.len()) > ITEMS_MAX || counts.any(|count| count > ITEMS_MAX) {
            return Err(format!("the file has more than {ITEMS_MAX} logs, entries of one log or CRLs"));
        }
        let needed = evidence.oldest_format();
        if evidence.format != needed {
            return Err(format!("the file claims the format {}, but its content is of {needed}", evidence.format));
        }
        Ok(evidence)
    }
}

/// Returns the verdict on evidence or a proof of absence that is newer than this program.
pub(super) fn unsupported(bytes: &[u8]) -> Option<Verification> {
    let Versioned { format } = from_json(bytes).ok()?;
    let is_newer = [SECOND_FORMAT, absence::STRICT_FORMAT].iter().any(|newest| is_newer_format(&format, newest));
    is_newer.then(|| Verification::unsupported(&format))
}

/// Parses a JSON file of one of these formats.
pub(super) fn parse<T: DeserializeOwned>(bytes: &[u8], known: &[&str]) -> Result<T, String> {
    let Versioned { format } = from_json(bytes)?;
    if !known.contains(&format.as_str()) {
        return Err(format!(
            "the file has the format \"{format:.40}\", but this program reads {}",
            known.join(" and ")
        ));
    }
    from_json(bytes)
}

fn from_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    if bytes.len() > EVIDENCE_BYTES_MAX {
        return Err(format!("the file is larger than {} MiB", EVIDENCE_BYTES_MAX >> 20));
    }
    let text = text::decode(bytes).ok_or("the file is not evidence: it is not text")?;
    let malformed = |error: serde_json::Error| {
        if error.is_eof() {
            "the file is empty or cut off; copy it again".to_owned()
        } else {
            format!("the file is not evidence: {:.200}", error.to_string())
        }
    };
    serde_json::from_str(&text).map_err(malformed)
}
