//! Bodies of calls and answers, which the clinic's software writes and reads.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use warifu_protocol::{Blob, DocumentId, DocumentKind, Name, UnixMillis};

use crate::error_body::ErrorBody;
use crate::signer::Signer;

/// One document to sign.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DocumentRequest {
    /// Who signs.
    pub holder: Name,
    #[serde(default = "prescription", deserialize_with = "kind")]
    pub kind: DocumentKind,
    /// The software's own reference. The same one with the same content gets the same signed document; without one, the
    /// same content does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<DocumentId>,
    /// The document's data, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_base64")]
    pub csv: Option<Blob>,
    /// The whole document in its place, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_base64")]
    pub xml: Option<Blob>,
    /// With the data of a dispensing: the signed prescription that it is for, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_base64")]
    pub prescription: Option<Blob>,
    /// Sign a dispensing though the doctor's signature in it does not hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not", deserialize_with = "flag")]
    pub accept_unverified_prescription: bool,
}

/// A signed document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignedResponse {
    pub id: DocumentId,
    /// The signed document, in base64.
    pub xml: Blob,
    pub signing_time: UnixMillis,
    /// How many documents the session can still sign.
    pub remaining: u32,
    /// Whose certificate signed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signer: Option<Signer>,
}

/// What became of one of several documents.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SigningOutcome {
    /// It is signed.
    Signed(SignedResponse),
    /// It is not.
    Failed(ErrorBody),
}

/// What became of several documents, in their order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct BatchResponse {
    pub(crate) results: Vec<SigningOutcome>,
}

/// Who logs in.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SessionRequest {
    pub(crate) holder: Name,
    /// For how long; policy may allow less.
    pub(crate) hours: Option<u64>,
    /// For how long the answer may wait for the person who types the PIN.
    pub(crate) wait_seconds: Option<u64>,
}

/// An open session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct SessionResponse {
    pub(crate) holder: Name,
    pub(crate) not_after: UnixMillis,
    pub(crate) remaining: u32,
    /// Whether the session ends soon or has few signatures left, and it is time for the card.
    pub(crate) renew: bool,
    /// When the holder's certificate ends, if the agent knows: a login tells it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_ends: Option<UnixMillis>,
    /// Whose certificate signs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signer: Option<Signer>,
}

/// A document to look at.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct VerifyRequest {
    /// In base64.
    #[serde(deserialize_with = "base64")]
    pub(crate) xml: Blob,
}

/// How everything is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct StatusResponse {
    pub(crate) version: &'static str,
    pub(crate) cluster: ClusterReport,
    /// How many seconds this machine's clock is ahead of the sites'; negative when it is behind.
    pub(crate) clock_ahead_seconds: Option<i64>,
    /// Whether the sites refuse the documents of a holder here for that.
    pub(crate) clock_wrong: bool,
    /// Names of the card readers that the cards' software sees.
    pub(crate) readers: BTreeSet<String>,
    pub(crate) cards: Vec<CardReport>,
    /// Those that can sign.
    pub(crate) sessions: Vec<SessionResponse>,
    pub(crate) folders: Vec<FolderReport>,
}

/// How a watched folder is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct FolderReport {
    pub(crate) path: String,
    pub(crate) holder: Name,
    /// Why its files are not signed.
    pub(crate) problem: Option<String>,
    /// Files that wait for a login, their writer, a marker or another try.
    pub(crate) waiting: usize,
}

/// How the cluster looks from here.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct ClusterReport {
    pub(crate) reachable: bool,
    /// Why documents are not signed, or nobody can log in; empty if all is well.
    pub(crate) reasons: Vec<String>,
}

/// Whether a holder's card can be seen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct CardReport {
    pub(crate) holder: Name,
    pub(crate) present: bool,
    /// The card, or why there is none.
    pub(crate) detail: String,
    /// Why there is none, for the page.
    #[serde(skip)]
    pub(crate) failure: Option<ErrorBody>,
}

const fn prescription() -> DocumentKind {
    DocumentKind::Prescription
}

/// Serializers of C# and Java write a field that was not set as `null`.
fn kind<'de, D: Deserializer<'de>>(from: D) -> Result<DocumentKind, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_else(prescription))
}

fn flag<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

fn optional_base64<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Blob>, D::Error> {
    Option::<String>::deserialize(from)?.map(|text| decode(&text).map_err(D::Error::custom)).transpose()
}

fn base64<'de, D: Deserializer<'de>>(from: D) -> Result<Blob, D::Error> {
    decode(&String::deserialize(from)?).map_err(D::Error::custom)
}

/// Base64 may come in lines, as MIME encoders write it.
fn decode(text: &str) -> Result<Blob, String> {
    let digits: String = text.split(['\r', '\n']).map(str::trim_ascii).collect();
    let refused = |error| format!("`csv`, `xml` and `prescription` take standard base64 with padding ({error})");
    BASE64.decode(digits).map(Blob).map_err(refused)
}

/// A day at a clinic.
pub(crate) const HOURS_DEFAULT: u64 = 10;
