//! What the core and its driver tell each other.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{DocumentId, DocumentKind, Name, Request, SessionId, SignedRequest, UnixMillis};

use crate::failover::{Coordinators, Severity};

/// The key by which an application identifies a document.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Reference {
    pub holder: Name,
    pub kind: DocumentKind,
    pub id: DocumentId,
}

/// A document that an application wants signed.
#[derive(Debug)]
pub struct Document<E> {
    pub reference: Reference,
    /// SHA-256 of the unsigned document, in hexadecimal.
    pub content: String,
    pub bytes: usize,
    /// A reason not to sign it. It does not withhold an earlier signature.
    pub objection: Option<E>,
}

/// What is stored with a signed document.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Metadata {
    #[serde(flatten)]
    pub reference: Reference,
    /// As in [`Document`].
    pub content: String,
    pub session: SessionId,
    /// The session's expiry, until which the document is stored.
    pub not_after: UnixMillis,
    pub signing_time: UnixMillis,
}

/// A document whose request is on disk.
#[derive(Clone, Debug)]
pub struct Numbered<B> {
    pub request: SignedRequest,
    pub body: B,
    pub(crate) metadata: Metadata,
    pub(crate) bytes: usize,
    /// The calls with this request that may have reached a coordinator.
    pub(crate) sends: u32,
}

/// A document as the cluster has signed it.
#[derive(Clone, Debug)]
pub struct Signed {
    pub metadata: Metadata,
    pub seq: u32,
    pub xml: Arc<str>,
}

/// What the driver knows when it asks for the next step.
pub struct Context<'a> {
    pub now: UnixMillis,
    /// A clock that is never set. All waits go by it.
    pub uptime: Duration,
    pub coordinators: Coordinators,
    /// Finds a document that is on disk.
    pub stored: &'a dyn Fn(&Reference) -> Option<Metadata>,
}

/// What the driver must do next. It reports the result of a write before it makes any other call for the same holder.
#[derive(Debug)]
pub enum Step<B, E> {
    /// Check and digest the documents at these positions, and call `handle_read` for each.
    Read(Vec<usize>),
    /// Sign these requests with the session's key, write them durably, and call `handle_recorded`.
    Record(SessionId, Vec<Request>),
    /// Write these documents of one session durably, and call `handle_stored`.
    Store(Vec<Signed>),
    /// Begin this call, and report its end to `handle_answer`.
    Send(Call<B>),
    /// Ask again when a call ends, when the place is no longer among [`Holder::waiting`](crate::Holder::waiting), or at this
    /// uptime.
    Wait(Option<Duration>),
    /// Respond, and give the place up.
    Done(Report<E>),
}

/// One attempt at one coordinator.
#[derive(Debug)]
pub struct Call<B> {
    pub coordinator: usize,
    /// Pooled connections break unnoticed when a machine sleeps or changes networks, so a call after a silent one needs a
    /// new connection.
    pub reconnects: bool,
    pub documents: Vec<Numbered<B>>,
    pub(crate) among: Coordinators,
    pub(crate) round: u32,
}

/// The verified result for each document of a call, or the failure of the whole call.
pub type Answer<E> = Result<Vec<Result<Arc<str>, (Cause, E)>>, (Severity, Cause, E)>;

/// The reason why a call brought no signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// No connection was made.
    Unreachable,
    /// The response was lost or false, or the cluster failed on the way.
    Unknown,
    /// The signature is under a CA that the newest roster within reach does not have.
    UnknownCa,
    /// The nodes do not accept the signing time.
    SigningTime,
    /// The cluster has no such open session.
    SessionEnded,
    /// Any other refusal, which a retry would not mend.
    Refused,
}

/// The end of a [`Signing`](crate::Signing).
#[derive(Debug)]
pub struct Report<E> {
    /// One for each document, with the id of its request if it had one.
    pub outcomes: Vec<(Outcome<E>, Option<RequestId>)>,
    /// A session that the cluster has denied. It is over, unless the coordinators deny the whole terminal.
    pub denied: Option<SessionId>,
}

/// What became of one document.
#[derive(Clone, Debug)]
pub enum Outcome<E> {
    /// It was signed now, and is on disk.
    Signed(Signed),
    /// It was signed before.
    Stored(Metadata),
    /// Other content is signed under its id, or may be.
    IdInUse,
    NoSession,
    /// This session has used its last number, which is given.
    SessionSpent(SessionId, u32),
    LoggedOut,
    /// Earlier documents of the holder took too long.
    Busy,
    /// The driver has objected to it, or could not read or write it.
    Failed(E),
    NotSigned(Cause, E),
}
