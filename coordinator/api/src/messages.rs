//! Request and response bodies. Protocol objects appear in them in their own JSON form.
//!
//! The coordinator refuses unknown fields in a request rather than ignoring them, so every request type has
//! `deny_unknown_fields`. A client ignores unknown fields and tolerates unknown values in a response, so no response
//! type has it. Signed objects are read strictly in both directions.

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
    /// Log index of the entry; absent if an identical earlier request had already opened the session.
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
    /// The credential.
    pub credential: CredentialId,
}

/// The open sessions of a credential, the earliest first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct OpenSessionsAnswer {
    /// The sessions that the client may see; never more than the limit for one credential.
    pub sessions: Vec<OpenSession>,
}

/// Documents to sign, each with its options.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignBody {
    /// 1 to [`DOCUMENTS_MAX`](crate::limits::DOCUMENTS_MAX) documents; each succeeds or fails independently.
    #[schema(min_items = 1, max_items = 128)]
    pub documents: Vec<SignDocument>,
}

/// One document to sign, with its options.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignDocument {
    /// The complete, unsigned document. The element that receives the signature may be empty or missing.
    pub xml: String,
    /// The request, signed by the session key. Its session and request number are the idempotency key: an identical
    /// request is signed again.
    pub request: SignedRequest,
    /// Sign a dispensing even if the doctor's signature in it is missing, invalid or cannot be checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_unverified_prescription: bool,
}

impl SignDocument {
    /// Creates a document with the default options.
    #[must_use]
    pub const fn new(xml: String, request: SignedRequest) -> Self {
        Self { xml, request, accept_unverified_prescription: false }
    }
}

/// The results for the documents, in the order of the request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignAnswerBody {
    /// One for each document.
    #[serde(deserialize_with = "results")]
    pub results: Vec<SignResult>,
    /// DER of the CA certificates between the documents' certificates and a pinned CA, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intermediates: Option<Vec<Blob>>,
}

/// The result for one document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "status", rename_all = "lowercase")]
pub enum SignResult {
    /// The document is signed, and the signature was verified.
    Signed {
        /// Session of the request.
        session: SessionId,
        /// The request number within the session.
        seq: u32,
        /// The document with its signature.
        xml: String,
        /// The signature value: 64 bytes for Ed25519, or the size of the modulus for RSA.
        signature: Blob,
        /// The nodes that signed.
        signers: Vec<NodeId>,
        /// Number of signer sets that were tried; 1 if nothing went wrong.
        attempts: u32,
    },
    /// The document is not signed.
    Failed {
        /// Session of the request.
        session: SessionId,
        /// The request number within the session.
        seq: u32,
        /// The reason.
        problem: Problem,
    },
}

/// A command was applied.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct OrderAnswer {
    /// Log index of the entry; absent if the result of the first attempt was lost and the order was later found to be
    /// applied.
    pub index: Option<u64>,
    /// The result of the command.
    #[serde(deserialize_with = "applied")]
    #[schema(value_type = crate::schema::Applied)]
    pub applied: Applied,
    /// For a command that stops signing: the progress of the stop.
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

/// The progress of a dealing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct DealingAnswer {
    /// The dealing.
    pub dealing: DealingView,
}

/// One key of a dealing, split into shares.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DealKeyBody {
    /// The credential that gets the key.
    pub credential: CredentialId,
    /// Its public part, as the threshold suite encodes it.
    pub dealing: Blob,
    /// One packet for each node.
    #[schema(min_items = 1)]
    pub packets: Vec<KeyPacket>,
}

/// A dealt key has produced its test signature and is in use.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct DealKeyAnswer {
    /// The credential that has it.
    pub credential: CredentialId,
}

/// The delivery results for packets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PacketsAnswer {
    /// One for each packet, in the order of the request.
    pub deliveries: Vec<PacketDelivery>,
}

/// The delivery result for one packet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PacketDelivery {
    /// The recipient.
    pub node: NodeId,
    /// Tells whether the node has received the packet. Only its confirmation of the ceremony shows that the share is on
    /// disk.
    #[serde(deserialize_with = "packet_state")]
    pub state: PacketState,
    /// The reason, if the packet was not accepted.
    pub problem: Option<Problem>,
}

/// The delivery result for one packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PacketState {
    /// The node has accepted the packet.
    Taken,
    /// The packet is not delivered yet, or the result is unknown. Send it again.
    Pending,
    /// The node will never accept the packet.
    Refused,
}

/// The progress of a stop.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopReport {
    /// Hash of the signed command. Use it with `GET /v1/stops/{stop}`.
    pub stop: StopId,
    /// The object that may no longer sign.
    pub object: StopObject,
    /// The kind of stop, which determines how it ends.
    pub kind: StopKind,
    /// The state of the stop.
    #[serde(deserialize_with = "stop_state")]
    pub state: StopReportState,
    /// The time after which signatures begun earlier can no longer be completed; absent while receipts are missing.
    pub until: Option<UnixMillis>,
    /// Number of receipts needed: n−t+1+max(1, f).
    pub needed: u64,
    /// f of the genesis. The needed receipts tolerate that many Byzantine nodes, and at least one.
    pub liars: u8,
    /// The receipts, ascending by node.
    pub receipts: Vec<NodeSigned<Receipt>>,
    /// Nodes without a receipt. The coordinator keeps sending them the stop for a while.
    pub missing: Vec<MissingReceipt>,
    /// Log index of the stop, if it is known to be in the log.
    pub logged: Option<u64>,
    /// For a destruction: the receipts of the nodes that have erased their shares.
    #[serde(default)]
    pub gone: Vec<NodeSigned<DestructionReceipt>>,
}

/// The progress of a stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StopReportState {
    /// Receipts are missing: t nodes could still start a signature.
    Incomplete,
    /// Fewer than t nodes would start a signature. Signatures begun earlier can be completed up to `until`.
    Draining,
    /// No signature can be completed any more.
    Done,
}

/// A node that has not returned a receipt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct MissingReceipt {
    /// The node.
    pub node: NodeId,
    /// The reason.
    pub reason: String,
}

/// One stop.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopAnswerBody {
    /// The state of the stop.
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

/// The history of a credential, in order. A long history keeps only its first and its latest events.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryAnswer {
    /// The credential.
    pub credential: CredentialId,
    /// The events.
    pub events: Vec<CredentialEvent>,
}

/// A certificate signing request (PKCS#10).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CsrAnswer {
    /// The credential.
    pub credential: CredentialId,
    /// PEM, `CERTIFICATE REQUEST`.
    pub pem: String,
    /// The same in DER.
    pub der: Blob,
}

/// An object's version.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct VersionAnswer {
    /// The version to put into the next order that changes the object; 0 if the object does not exist.
    pub version: ObjectVersion,
}

/// The active CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlsAnswer {
    /// One for each CA that has one.
    pub crls: Vec<CrlView>,
}

/// Orders that changed the cluster, in the order in which they were applied. Verify each against the previous one, back
/// to the genesis.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RosterAnswer {
    /// The orders after the requested revision; empty when there are no more.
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
    /// The coordinator that responds.
    pub coordinator: Name,
    /// Its software version.
    pub version: String,
    /// t: nodes that a signature needs.
    pub threshold: u8,
    /// Nodes that can be asked for a share now.
    pub signers_ready: u64,
    /// The reasons why signing is not possible; empty if it is possible. Once RSA keys exist, they decide this.
    pub reasons: Vec<String>,
    /// The reasons why nobody can log in; empty if holders can log in.
    pub login_reasons: Vec<String>,
    /// Problems that affect only some holders.
    pub refused_to_some: Vec<String>,
    /// RSA keys in use, grouped by the number of nodes that hold their shares; absent until known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rsa_keys: Option<Vec<RsaKeysAtSites>>,
    /// Always true: every node accepts a batch of requests under one signature of the session key.
    pub tree_signatures: bool,
    /// The readiness of each suite.
    pub suites: Vec<crate::SuiteReport>,
    /// Conditions that need attention but do not cause refusals yet.
    pub warnings: Vec<String>,
    /// The progress of background refreshes, if enough nodes report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<warifu_protocol::health::RefreshProgress>,
    /// Every node of the roster.
    pub nodes: Vec<NodeReport>,
}

/// The RSA keys whose shares are held by a given number of nodes. After a roster change this is fewer than all nodes,
/// until the keys are refreshed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct RsaKeysAtSites {
    /// Number of nodes that hold the shares.
    pub sites: u8,
    /// Number of keys.
    pub keys: u64,
}

/// One node as this coordinator sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeReport {
    /// The node.
    pub node: NodeId,
    /// The status that the node reports, if it responds.
    pub status: Option<NodeStatus>,
    /// The error, if it does not respond.
    pub unreachable: Option<String>,
    /// True if it can be asked for signature shares now.
    pub usable: bool,
    /// True if it is excluded for an invalid signature share or a missing proof.
    pub excluded: bool,
    /// Its unused nonce commitments at this coordinator.
    pub commitments: u64,
    /// Its latency from this coordinator in microseconds, once measured.
    pub latency_micros: Option<u64>,
    /// True if its clock offset exceeds the policy's limit; absent if it does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_wrong: Option<bool>,
    /// The time for which it has lacked a log entry that other nodes have applied; absent if it does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_millis: Option<u64>,
    /// The number of officers' stops that it may lack, because it is away or behind; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_stops: Option<u64>,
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

/// The fields of every result, including results of an unknown kind.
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
                "the coordinator returned the unknown status `{status}` for this document, which may have been \
                 signed; upgrade this client and send the same request again"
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

/// Reads an unknown result as `Done`, since this client has no use for it.
fn applied<'de, D: Deserializer<'de>>(from: D) -> Result<Applied, D::Error> {
    Open::deserialize(from).map(|applied| applied.known_or(Applied::Done))
}

/// Reads an unknown state as not finished.
fn packet_state<'de, D: Deserializer<'de>>(from: D) -> Result<PacketState, D::Error> {
    Open::deserialize(from).map(|state| state.known_or(PacketState::Pending))
}

/// Reads an unknown state as not finished.
fn stop_state<'de, D: Deserializer<'de>>(from: D) -> Result<StopReportState, D::Error> {
    Open::deserialize(from).map(|state| state.known_or(StopReportState::Incomplete))
}
