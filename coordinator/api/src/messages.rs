//! Bodies of calls and answers. Objects of the protocol appear in them in their own JSON form.
//!
//! Whoever reads a call refuses fields that it does not know, since they would be ignored otherwise: each type of a
//! call has `deny_unknown_fields`. Whoever reads an answer ignores them, and goes on where it does not know a value: no
//! type of an answer has it. What somebody has signed is read as strictly in an answer as in a call.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;
use warifu_protocol::wire::{Applied, CrlView, NodeStatus, SessionView};
use warifu_protocol::{
    Blob, ClusterId, CredentialId, DealingView, DestructionReceipt, Fault, ImportPacket, KeyPacket, Name, NodeId,
    NodeSigned, ObjectVersion, OpenSession, Order, Receipt, SessionId, SignedRequest, StopId, StopKind, StopObject,
    UnixMillis,
};

use crate::{CredentialEvent, CredentialView, Open, Problem};

/// A session was opened.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SessionOpened {
    /// The session.
    pub session: SessionId,
    /// Place of the entry in the log; absent if the session was open already, because the same opening had come before.
    pub index: Option<u64>,
}

/// A session as the nodes know it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SessionAnswer {
    /// The session.
    pub session: SessionView,
}

/// Query of a credential's open sessions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OpenSessionsQuery {
    /// Whose.
    pub credential: CredentialId,
}

/// The open sessions of a credential, the earliest first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct OpenSessionsAnswer {
    /// Those that the caller may see; never more than a credential may have.
    pub sessions: Vec<OpenSession>,
}

/// Documents to sign.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignBody {
    /// 1 to [`DOCUMENTS_MAX`](crate::limits::DOCUMENTS_MAX) documents; each succeeds or fails by itself.
    #[schema(min_items = 1, max_items = 128)]
    pub documents: Vec<SignDocument>,
}

/// One document to sign.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignDocument {
    /// The whole document with an empty place for its signature.
    pub xml: String,
    /// The request that the session key signed. Its session and number are the idempotency key: the same request again
    /// is signed again.
    pub request: SignedRequest,
}

/// Documents to sign, each with what the caller says to it. In JSON, every [`SignBody`] is one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = SignBody)]
#[serde(deny_unknown_fields)]
pub struct DocumentsToSign {
    /// 1 to [`DOCUMENTS_MAX`](crate::limits::DOCUMENTS_MAX) documents; each succeeds or fails by itself.
    #[schema(min_items = 1, max_items = 128)]
    pub documents: Vec<DocumentToSign>,
}

/// One document to sign, with what the caller says to it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = SignDocument)]
#[serde(deny_unknown_fields)]
pub struct DocumentToSign {
    /// The whole document, not signed yet. The place for its signature may be empty or missing.
    pub xml: String,
    /// The request that the session key signed. Its session and number are the idempotency key: the same request again
    /// is signed again.
    pub request: SignedRequest,
    /// Sign a dispensing though the doctor's signature in it is missing, does not hold or cannot be checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_unverified_prescription: bool,
}

impl From<SignDocument> for DocumentToSign {
    fn from(SignDocument { xml, request }: SignDocument) -> Self {
        Self { xml, request, accept_unverified_prescription: false }
    }
}

/// What became of the documents, in the order of the call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignAnswerBody {
    /// One for each document.
    #[serde(deserialize_with = "results")]
    pub results: Vec<SignResult>,
}

/// What became of one document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "status", rename_all = "lowercase")]
pub enum SignResult {
    /// It is signed, and the signature was verified.
    Signed {
        /// Session of the request.
        session: SessionId,
        /// Number of the request.
        seq: u32,
        /// The document with its signature.
        xml: String,
        /// The signature value: 64 bytes of Ed25519, or as many as an RSA key has.
        signature: Blob,
        /// The sites that signed.
        signers: Vec<NodeId>,
        /// Sets of sites that were asked, 1 if nothing went wrong.
        attempts: u32,
    },
    /// It is not.
    Failed {
        /// Session of the request.
        session: SessionId,
        /// Number of the request.
        seq: u32,
        /// Why.
        problem: Problem,
    },
}

/// A command was applied.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct OrderAnswer {
    /// Place of the entry in the log; absent if the outcome of the first try was lost and the order was found applied
    /// afterwards.
    pub index: Option<u64>,
    /// What it made.
    #[serde(deserialize_with = "applied")]
    #[schema(value_type = crate::schema::Applied)]
    pub applied: Applied,
    /// For what stops somebody: which nodes obey.
    #[serde(default)]
    pub stop: Option<StopReport>,
}

/// The sealed packets of an import.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PacketsBody {
    /// At most one for each node; all of one order.
    #[schema(min_items = 1)]
    pub packets: Vec<ImportPacket>,
}

/// Where a dealing stands.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct DealingAnswer {
    /// The dealing.
    pub dealing: DealingView,
}

/// One key of a dealing, cut into shares.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DealKeyBody {
    /// The credential that gets the key.
    pub credential: CredentialId,
    /// Its public part, as the threshold suite encodes it.
    pub dealing: Blob,
    /// One packet for each site.
    #[schema(min_items = 1)]
    pub packets: Vec<KeyPacket>,
}

/// A dealt key has signed, and is in use.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct DealKeyAnswer {
    /// The credential that has it.
    pub credential: CredentialId,
}

/// What the nodes made of packets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PacketsAnswer {
    /// One for each packet, in the order of the call.
    pub deliveries: Vec<PacketDelivery>,
}

/// What became of one packet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PacketDelivery {
    /// For whom.
    pub node: NodeId,
    /// Whether the node has it. That its share is on its disk, its confirmation of the ceremony says.
    #[serde(deserialize_with = "packet_state")]
    pub state: PacketState,
    /// Why not, if not.
    pub problem: Option<Problem>,
}

/// What became of one packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PacketState {
    /// The node has it.
    Taken,
    /// Not yet, or not known: send it again.
    Pending,
    /// The node will never take it.
    Refused,
}

/// How far a stop is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopReport {
    /// Hash of what its authors signed; `GET /v1/stops/{stop}` asks again.
    pub stop: StopId,
    /// What may not sign.
    pub object: StopObject,
    /// How it ends.
    pub kind: StopKind,
    /// How far it is.
    #[serde(deserialize_with = "stop_state")]
    pub state: StopReportState,
    /// When what was given before can no longer be completed; absent while receipts are missing.
    pub until: Option<UnixMillis>,
    /// Receipts that it takes: n−t+1+f.
    pub needed: u64,
    /// f: nodes that may lie without the receipts being worth less.
    pub liars: u8,
    /// The receipts, ascending by node.
    pub receipts: Vec<NodeSigned<Receipt>>,
    /// Nodes without one; the stop is brought to them for a while.
    pub missing: Vec<MissingReceipt>,
    /// Place of the log entry that says so, if it is known to be in the log.
    pub logged: Option<u64>,
    /// For a destruction: the nodes that say that nothing is left.
    #[serde(default)]
    pub gone: Vec<NodeSigned<DestructionReceipt>>,
}

/// How far a stop is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StopReportState {
    /// Receipts are missing: t nodes could still start a signature.
    Incomplete,
    /// No t nodes are left that would start one; what was given before dies at `until`.
    Draining,
    /// Nothing can be completed any more.
    Done,
}

/// A node that has given no receipt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct MissingReceipt {
    /// Which.
    pub node: NodeId,
    /// Why.
    pub reason: String,
}

/// One stop.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopAnswerBody {
    /// How far it is.
    pub stop: StopReport,
}

/// One credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CredentialAnswer {
    /// The credential.
    pub credential: CredentialView,
}

/// A page of credentials in ascending order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CredentialsAnswer {
    /// The credentials.
    pub credentials: Vec<CredentialView>,
    /// `after` of the next page; absent at the end.
    pub next: Option<CredentialId>,
}

/// What happened to a credential, in order. Of a long life the beginning and the latest events are kept.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryAnswer {
    /// Whose.
    pub credential: CredentialId,
    /// The events.
    pub events: Vec<CredentialEvent>,
}

/// A certificate signing request (PKCS#10).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CsrAnswer {
    /// Whose.
    pub credential: CredentialId,
    /// PEM, `CERTIFICATE REQUEST`.
    pub pem: String,
    /// The same in DER.
    pub der: Blob,
}

/// An object's version.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct VersionAnswer {
    /// To be written into the next order that changes it; 0 for an object that does not exist.
    pub version: ObjectVersion,
}

/// The active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlsAnswer {
    /// One for each CA that has one.
    pub crls: Vec<CrlView>,
}

/// Orders that changed the cluster, in the order in which they were applied. Each is to be verified from the one
/// before, back to the genesis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RosterAnswer {
    /// Those after the revision that was asked for; empty when there are no more.
    pub orders: Vec<Order>,
}

/// A ceremony.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CeremonyAnswer {
    /// The ceremony.
    pub ceremony: warifu_protocol::wire::CeremonyView,
}

/// The cluster as this coordinator sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct StatusAnswer {
    /// The cluster.
    pub cluster: ClusterId,
    /// Which coordinator answers.
    pub coordinator: Name,
    /// Version of its program.
    pub version: String,
    /// t: nodes that a signature needs.
    pub threshold: u8,
    /// Nodes that can be asked for a share now.
    pub signers_ready: u64,
    /// Why signing is not possible; empty if it is. Once there are RSA keys, that is decided by them.
    pub reasons: Vec<String>,
    /// Why nobody can log in; empty if holders can. Since interface version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_reasons: Option<Vec<String>>,
    /// What is refused to some holders while others are served. Since interface version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_to_some: Option<Vec<String>>,
    /// RSA keys in use, by the number of sites that have their shares; absent until it is known. Since interface
    /// version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rsa_keys: Option<Vec<RsaKeysAtSites>>,
    /// Whether every site takes requests that a session's key signed together. Since interface version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tree_signatures: Option<bool>,
    /// What a document of each suite would meet. Since interface version 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suites: Option<Vec<crate::SuiteReport>>,
    /// Conditions that need attention before they refuse anybody. Since interface version 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
    /// The refreshes in the background, if enough nodes report them. Since interface version 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<warifu_protocol::health::RefreshProgress>,
    /// Every node of the roster.
    pub nodes: Vec<NodeReport>,
}

/// RSA keys whose shares so many sites have. After a change of sites that is fewer than all, until the keys are refreshed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RsaKeysAtSites {
    /// Sites that have the shares.
    pub sites: u8,
    /// How many keys.
    pub keys: u64,
}

/// One node as this coordinator sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeReport {
    /// Which.
    pub node: NodeId,
    /// What it says of itself, if it answers.
    pub status: Option<NodeStatus>,
    /// Why it does not answer, if it does not.
    pub unreachable: Option<String>,
    /// Whether it may be asked for shares now.
    pub usable: bool,
    /// Whether it is left out because it gave a false signature share, or no proof of one.
    pub excluded: bool,
    /// Its unused commitments here.
    pub commitments: u64,
    /// Its latency here in microseconds, once measured.
    pub latency_micros: Option<u64>,
    /// Whether its clock is further off than the policy allows, if it answers. Since interface version 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_wrong: Option<bool>,
    /// How long it has lacked a log entry that others have applied, if it answers. Since interface version 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_millis: Option<u64>,
}

/// Query of a page of credentials.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CredentialsQuery {
    /// Credentials after this one.
    #[serde(default)]
    pub after: Option<CredentialId>,
    /// 1 to [`CREDENTIALS_PAGE_MAX`](crate::limits::CREDENTIALS_PAGE_MAX).
    #[serde(default)]
    pub limit: Option<u16>,
}

/// What every result says, also one of a kind that this program does not know.
#[derive(Deserialize)]
struct AnyResult {
    session: SessionId,
    seq: u32,
    status: String,
}

fn results<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<SignResult>, D::Error> {
    let known_or_failed = |result| match result {
        Open::Known(result) => Ok(result),
        Open::Unknown(result) => {
            let AnyResult { session, seq, status } = serde_json::from_value(result).map_err(D::Error::custom)?;
            let detail = format!(
                "the coordinator says `{status}` of this document, which this program does not know; it may have been signed: install a newer \
                 program and send the same request again"
            );
            Ok(SignResult::Failed {
                session,
                seq,
                problem: Problem::new(502, "result-unknown", Fault::Cluster, detail),
            })
        }
    };
    Vec::<Open<SignResult>>::deserialize(from)?.into_iter().map(known_or_failed).collect()
}

/// What an applied command made that this program does not know, it has no use for.
fn applied<'de, D: Deserializer<'de>>(from: D) -> Result<Applied, D::Error> {
    Open::deserialize(from).map(|applied| applied.known_or(Applied::Done))
}

/// What is not known counts as not done.
fn packet_state<'de, D: Deserializer<'de>>(from: D) -> Result<PacketState, D::Error> {
    Open::deserialize(from).map(|state| state.known_or(PacketState::Pending))
}

/// What is not known counts as not done.
fn stop_state<'de, D: Deserializer<'de>>(from: D) -> Result<StopReportState, D::Error> {
    Open::deserialize(from).map(|state| state.known_or(StopReportState::Incomplete))
}
