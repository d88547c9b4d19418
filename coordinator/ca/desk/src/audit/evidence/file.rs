//! The evidence file.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warifu_protocol::generation::OriginProof;
use warifu_protocol::{Blob, ClusterId, ClusterRecord, Consent, NodeSigned, Order, Sha256, text};
use warifu_report::{Verification, is_newer_format};

use super::absence;

/// The format that is written. Its records may be log entries of version 6, and it may have an OCSP answer.
pub(super) const FORMAT: &str = "warifu-evidence-v3";
/// The formats of stored evidence, which are only read.
pub(super) const FIRST_FORMAT: &str = "warifu-evidence-v1";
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
    pub format: String,
    pub cluster: ClusterId,
    /// The orders that changed the roster, the policy or the trust anchors, from the genesis on.
    pub cluster_orders: Vec<Order>,
    /// The sites' consents to the replacements among those orders. Stored evidence of a legacy cluster lacks the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consents: Option<Vec<NodeSigned<Consent>>>,
    pub logs: Vec<LogExcerpt>,
    /// The CRLs or the one OCSP answer that the card was checked against, in DER.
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

    /// Returns true if the file has `consents` exactly where its format has them.
    pub(super) fn is_in_form(&self, cluster: &ClusterRecord) -> bool {
        match self.format.as_str() {
            FIRST_FORMAT => self.consents.is_none() && !cluster.is_strict(),
            SECOND_FORMAT => self.consents.is_some() == cluster.is_strict(),
            _ => self.consents.is_some(),
        }
    }

    /// Parses a file, or returns the reason why it is not evidence.
    pub(in crate::audit) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let evidence: Self = parse(bytes, &[FIRST_FORMAT, SECOND_FORMAT, FORMAT])?;
        let mut counts = evidence.logs.iter().map(|log| log.entries.len());
        if evidence.logs.len().max(evidence.crls.len()) > ITEMS_MAX || counts.any(|count| count > ITEMS_MAX) {
            return Err(format!("the file has more than {ITEMS_MAX} logs, entries of one log or CRLs"));
        }
        Ok(evidence)
    }
}

/// Returns the verdict on evidence or a proof of absence that is newer than this program.
pub(super) fn unsupported(bytes: &[u8]) -> Option<Verification> {
    let Versioned { format } = from_json(bytes).ok()?;
    let is_newer = [FORMAT, absence::THIRD_FORMAT].iter().any(|newest| is_newer_format(&format, newest));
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
