//! Request and response bodies of the agent's HTTP API.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;
use warifu_client::verify::{Waiver, Waivers, Warning};
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{Blob, DocumentId, DocumentKind, Name, UnixMillis};

use crate::shared::config::prescription;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::signer::Signer;

/// One document to sign. It needs exactly one of `csv` and `xml`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DocumentRequest {
    /// The holder who signs.
    pub holder: Name,
    /// The default is `prescription`.
    #[serde(default = "prescription", deserialize_with = "kind")]
    #[schema(value_type = Option<DocumentKind>)]
    pub kind: DocumentKind,
    /// The application's id for the document. The same id with the same content returns the same signed document.
    /// Without an id, the content alone identifies it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<DocumentId>,
    /// The document's data, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_base64")]
    pub csv: Option<Blob>,
    /// A complete XML document instead of `csv`, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_base64")]
    pub xml: Option<Blob>,
    /// For dispensing data: the signed prescription that was dispensed, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_base64")]
    pub prescription: Option<Blob>,
    /// Sign a dispensing record although a check of its prescription could not be made. A failed one needs `waive`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not", deserialize_with = "flag")]
    #[schema(value_type = Option<bool>)]
    pub accept_unverified_prescription: bool,
    /// The checks that the signer has decided to waive for this document. A refusal names them.
    #[serde(default, skip_serializing_if = "Waivers::is_empty")]
    #[schema(value_type = Option<Vec<Waiver>>)]
    pub waive: Waivers,
}

impl DocumentRequest {
    /// Returns a request without content, id or waivers.
    pub(crate) fn new(holder: Name, kind: DocumentKind) -> Self {
        let (csv, xml, prescription, waive) = Default::default();
        Self { holder, kind, id: None, csv, xml, prescription, accept_unverified_prescription: false, waive }
    }
}

/// A document whose data is to be checked. It needs exactly one of `csv` and `xml`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DataToCheck {
    /// The default is `prescription`.
    #[serde(default = "prescription", deserialize_with = "kind")]
    #[schema(value_type = Option<DocumentKind>)]
    pub(crate) kind: DocumentKind,
    /// The document's data, in base64.
    #[serde(default, deserialize_with = "optional_base64")]
    pub(crate) csv: Option<Blob>,
    /// A complete XML document instead of `csv`, in base64.
    #[serde(default, deserialize_with = "optional_base64")]
    pub(crate) xml: Option<Blob>,
}

/// Data that the check does not refuse.
#[derive(Serialize, ToSchema)]
pub(crate) struct DataAccepted {
    /// What the user should know about the data.
    pub(crate) warnings: Vec<Warning>,
}

/// A signed document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignedResponse {
    pub id: DocumentId,
    /// The signed document, in base64.
    pub xml: Blob,
    pub signing_time: UnixMillis,
    /// The number of documents that the session can still sign.
    pub remaining: u32,
    /// The credential that signed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signer: Option<Signer>,
    /// Finds the document in the logs of the coordinators and nodes. A repetition that was not sent to them has none.
    #[schema(value_type = Option<String>)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<RequestId>,
    /// As a session's `renew`.
    pub renew: bool,
    /// What the user should know about the document.
    pub warnings: Vec<Warning>,
    /// The checks that would have stopped the document, had the request not waived them.
    #[serde(default, skip_serializing_if = "Waivers::is_empty")]
    #[schema(value_type = Option<Vec<Waiver>>)]
    pub waived: Waivers,
}

/// The outcome of one document in a batch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum SigningOutcome {
    /// The document was signed.
    Signed(SignedResponse),
    /// The document failed.
    Failed(ErrorBody),
}

impl SigningOutcome {
    /// Returns the outcome of a batch of one.
    pub(crate) fn only(mut outcomes: Vec<Self>) -> Result<SignedResponse, ErrorBody> {
        match outcomes.pop() {
            Some(Self::Signed(answer)) => Ok(answer),
            Some(Self::Failed(failure)) => Err(failure),
            None => Err(ErrorBody::new(Code::Internal)),
        }
    }
}

/// Several documents to sign.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "it only describes the body, whose documents are read one by one")]
pub(crate) struct BatchRequest {
    #[schema(max_items = 128)]
    documents: Vec<DocumentRequest>,
}

/// The outcomes of a batch, in the order of its documents.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct BatchResponse {
    pub(crate) results: Vec<SigningOutcome>,
}

/// A login request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSession {
    pub(crate) holder: Name,
    /// The session's length, 10 by default. The policy may shorten it.
    #[serde(default, deserialize_with = "whole_number")]
    pub(crate) hours: Option<u64>,
    /// The time that the request may wait for the holder to type the PIN, at most 600. The default is 120 at an agent
    /// and 0 at a gateway.
    #[serde(default, deserialize_with = "whole_number")]
    pub(crate) wait_seconds: Option<u64>,
    /// Asks for a new login although the session is not due for renewal. The session signs until then.
    #[serde(default, deserialize_with = "flag")]
    #[schema(value_type = Option<bool>)]
    pub(crate) renew: bool,
}

/// An open session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct SessionResponse {
    pub(crate) holder: Name,
    pub(crate) not_after: UnixMillis,
    pub(crate) remaining: u32,
    /// True if the session expires soon or has few signatures left, so that the holder should log in again.
    pub(crate) renew: bool,
    /// Expiry of the holder's certificate, if the agent has learned it from a login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_ends: Option<UnixMillis>,
    /// Expiry of the card that logged in. In its last 90 days, send the holder to `/handover` at the agent on her
    /// machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) card_ends: Option<UnixMillis>,
    /// The cards that waited to be bound to her key at the login. Tell her of each: if it is not hers, she cancels it at
    /// `/handover?cancel=CARD` of the agent on her machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub(crate) waiting_cards: Vec<warifu_api::WaitingCard>,
    /// The credential that signs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signer: Option<Signer>,
    /// Finds the login in the logs of the coordinators and nodes.
    #[schema(value_type = Option<String>)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) request_id: Option<RequestId>,
    /// The URL at which the holder renews the session. A gateway gives it while `renew` is true, and an agent
    /// only to a request with `renew`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) login_url: Option<String>,
}

/// A document to verify.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VerifyRequest {
    /// In base64.
    #[serde(deserialize_with = "base64")]
    pub(crate) xml: Blob,
}

/// The state of the agent and the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub(crate) struct StatusResponse {
    pub(crate) version: &'static str,
    pub(crate) cluster: ClusterReport,
    pub(crate) roster: RosterReport,
    /// Seconds by which this machine's clock is ahead of the nodes' clocks; negative if it is behind.
    pub(crate) clock_ahead_seconds: Option<i64>,
    /// True if the nodes would refuse a holder's documents because of that offset.
    pub(crate) clock_wrong: bool,
    /// Names of the card readers that the cards' software sees.
    pub(crate) readers: BTreeSet<String>,
    pub(crate) cards: Vec<CardReport>,
    /// The sessions that can sign.
    pub(crate) sessions: Vec<SessionResponse>,
    pub(crate) folders: Vec<FolderReport>,
}

/// The roster from which this machine takes the pinned CAs and the policy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub(crate) struct RosterReport {
    /// The number of orders since the genesis.
    pub(crate) revision: u64,
    /// The reasons why it may be outdated. Signing goes on under the known CAs.
    pub(crate) problems: Vec<String>,
}

/// The state of a watched folder.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub(crate) struct FolderReport {
    pub(crate) path: String,
    pub(crate) holder: Name,
    /// The reason why its files are not being signed.
    pub(crate) problem: Option<String>,
    /// Files that wait for a login, their writer, a marker, a release or another try.
    pub(crate) waiting: usize,
}

/// The state of the cluster as this machine sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub(crate) struct ClusterReport {
    pub(crate) reachable: bool,
    /// The reasons why signing or login fails; empty if both work.
    pub(crate) reasons: Vec<String>,
}

/// The presence of a holder's card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub(crate) struct CardReport {
    pub(crate) holder: Name,
    pub(crate) present: bool,
    /// A description of the card, or the reason why none was found.
    pub(crate) detail: String,
    /// The error to show on the page if no card was found.
    #[serde(skip)]
    pub(crate) failure: Option<ErrorBody>,
}

/// Serializers of C# and Java write a field that was not set as `null`.
fn kind<'de, D: Deserializer<'de>>(from: D) -> Result<DocumentKind, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_else(prescription))
}

fn flag<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

/// Software that has only one type of number writes 10 as `10.0`, which JSON Schema also counts as an integer.
fn whole_number<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    match Option::<f64>::deserialize(from)? {
        Some(number) if number < 0.0 || number.fract() > 0.0 => {
            Err(D::Error::custom("`hours` and `wait_seconds` must be whole numbers that are not negative"))
        }
        number => Ok(number.map(|number| Duration::try_from_secs_f64(number).map_or(u64::MAX, |it| it.as_secs()))),
    }
}

fn optional_base64<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Blob>, D::Error> {
    Option::<String>::deserialize(from)?.map(|text| decode_base64(&text).map_err(D::Error::custom)).transpose()
}

fn base64<'de, D: Deserializer<'de>>(from: D) -> Result<Blob, D::Error> {
    decode_base64(&String::deserialize(from)?).map_err(D::Error::custom)
}

/// Base64 may come in lines, as MIME encoders write it.
pub(crate) fn decode_base64(text: &str) -> Result<Blob, String> {
    let digits: String = text.split(['\r', '\n']).map(str::trim_ascii).collect();
    let refused = |error| format!("`csv`, `xml` and `prescription` must be standard base64 with padding ({error})");
    BASE64.decode(digits).map(Blob).map_err(refused)
}

/// Default length of a session: one working day at a clinic.
pub(crate) const HOURS_DEFAULT: u64 = 10;
