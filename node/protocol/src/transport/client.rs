//! The client side of the transport.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use quinn::{Connection, ConnectionError};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Instant, sleep, timeout};

use super::addresses::resolve;
use super::dial::{Dialer, Resolver};
use super::directory::{PeerDirectory, PeerEntry};
use super::exchange::{Exchange, Request};
use super::frame::{KIND_STREAMED, KIND_UNARY, RpcRefusal, close_code, header};
use super::identity::TlsIdentity;
use super::limits::{
    CLOSE_DEADLINE, RECONNECT_BACKOFF_MAX, RECONNECT_BACKOFF_MIN, SILENCE_MAX, STREAM_CHUNK, STREAM_HEAD_MAX,
    UNREACHABLE_PROBE_PAUSE,
};
use super::link_stats::LinkStats;
use super::progress::{Progress, Stalled};
use super::reachability::Reachability;
use super::role::{PeerId, Role};
use super::sockets::Sockets;
use crate::versions::protocol_version;
use crate::{NodeId, SpkiHash};

/// The caller's socket cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot open a UDP socket for outgoing connections")]
pub struct ClientError {
    /// What the system said.
    #[source]
    pub source: std::io::Error,
}

/// A call that gave no answer. Except for [`CallError::Refused`] the request may or may not have been carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The roster names no such node, or no address for it.
    #[error("node {node} is not in the roster, or has no address")]
    UnknownPeer { node: NodeId },
    /// There is no connection, and none could be made: the node is down or cut off, or is not who the roster says.
    #[error("node {node} cannot be reached: {reason}")]
    Unreachable {
        node: NodeId,
        /// What was tried and what happened.
        reason: String,
    },
    /// The node closed the connection: this process may not call it, or not for this role. Waiting does not help.
    #[error("node {node} denied access to {role}: {reason}")]
    NotAdmitted {
        node: NodeId,
        /// What for.
        role: Role,
        /// The closing reason.
        reason: String,
    },
    /// The node, or somebody on the way to it, says that it is a member of another cluster: that is said before any
    /// keys are agreed on, so that nobody can be held to it.
    #[error("node {node} belongs to another cluster: compare this process's genesis file with the node's")]
    OtherCluster { node: NodeId },
    /// The process at the node's address has another key than the roster names, so it may be anybody.
    #[error("node {node} cannot be reached: its address responds with another TLS key than this process's roster has")]
    OtherKey { node: NodeId },
    /// The connection was lost during the call.
    #[error("the connection to node {node} was lost during the request: {reason}")]
    Lost {
        node: NodeId,
        /// What happened.
        reason: String,
    },
    /// No answer within the deadline, or a transfer that stalled for as long.
    #[error("node {node} did not respond within {deadline:?}")]
    Deadline {
        node: NodeId,
        /// How long was waited.
        deadline: Duration,
    },
    /// The node answered that it will not or cannot.
    #[error("node {node} refused: {refusal}")]
    Refused {
        node: NodeId,
        /// Its answer.
        #[source]
        refusal: RpcRefusal,
    },
    /// The node speaks no version that this program may use with it: one of the programs is too old. Nothing was carried out.
    #[error(
        "node {node} speaks protocol version {theirs}, but this request needs {oldest} to {newest}; upgrade the older \
         side, as runbooks/upgrade.md describes"
    )]
    WrongVersion {
        node: NodeId,
        /// Newest version that it speaks.
        theirs: u8,
        /// Oldest version that this program speaks in the role.
        oldest: u8,
        /// Newest version that this program speaks.
        newest: u8,
    },
    /// The request is larger than the role allows; it was not sent.
    #[error("the request has {size} bytes, but {role} allows at most {limit}")]
    TooLarge {
        /// What for.
        role: Role,
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The body of a streamed request could not be read; the request was broken off.
    #[error("the body to be sent cannot be read: {reason}")]
    Body {
        /// What the reader said.
        reason: String,
    },
    /// The node's answer is no frame of ours, or too large.
    #[error("node {node} sent an invalid response: {detail}")]
    BadReply {
        node: NodeId,
        /// What is wrong with it.
        detail: String,
    },
}

/// Calls nodes. Connections are made when first needed, one per node and role, kept, and replaced when they break.
/// Cheap to clone.
#[derive(Clone)]
pub struct PeerClient {
    inner: Arc<Inner>,
}

struct Inner {
    dialer: Dialer,
    slots: Mutex<HashMap<(NodeId, Role), Arc<Slot>>>,
    reachability: Reachability,
    is_shut_down: AtomicBool,
}

/// The connection to one node for one role.
#[derive(Default)]
struct Slot {
    live: Mutex<Option<Live>>,
    /// The packets of earlier connections. It is locked after `live`, so that no connection is missed or counted twice.
    ended: Mutex<LinkStats>,
    /// Held by the one attempt to connect.
    attempts: Arc<tokio::sync::Mutex<Attempts>>,
}

struct Live {
    connection: Connection,
    spki: SpkiHash,
    /// What the node is spoken to in: the newest version until it says that it is older. Programs do not change on a
    /// connection.
    version: u8,
    /// Number of packets received when calls began to fail, and since when.
    failing: Option<(u64, Instant)>,
}

#[derive(Default)]
struct Attempts {
    failed: u32,
    last: Option<(Instant, CallError)>,
}

impl PeerClient {
    /// A client with a socket of its own that proves this identity.
    ///
    /// # Errors
    /// [`ClientError`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn new(identity: &TlsIdentity, directory: Arc<dyn PeerDirectory>) -> Result<Self, ClientError> {
        Self::with_resolver(identity, directory, Box::new(|name| Box::pin(async move { resolve(&name).await })))
    }

    /// As [`Self::new`], for which the system resolves names.
    ///
    /// # Errors
    /// [`ClientError`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn with_resolver(
        identity: &TlsIdentity,
        directory: Arc<dyn PeerDirectory>,
        resolver: Box<Resolver>,
    ) -> Result<Self, ClientError> {
        let sockets = Sockets::open().map_err(|source| ClientError { source })?;
        Ok(Self {
            inner: Arc::new(Inner {
                dialer: Dialer { sockets, identity: identity.clone(), directory, resolver },
                slots: Mutex::default(),
                reachability: Reachability::default(),
                is_shut_down: AtomicBool::new(false),
            }),
        })
    }

    /// The key that the directory gives for a node now.
    #[must_use]
    pub fn spki_of(&self, node: NodeId) -> Option<SpkiHash> {
        self.inner.dialer.directory.entry(&PeerId::Node(node)).map(|entry| entry.spki)
    }

    /// The newest version of frames that a node spoke when it was last reached; `None` before that.
    #[must_use]
    pub fn version_of(&self, node: NodeId) -> Option<u8> {
        let slots = self.inner.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let spoken = |slot: &Arc<Slot>| {
            slot.live.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(|live| live.version)
        };
        slots.iter().filter(|((of, _), _)| *of == node).filter_map(|(_, slot)| spoken(slot)).min()
    }

    /// Returns the measurements of the link to a node. The round trip is that of the connection for orders, which status
    /// requests keep in use.
    #[must_use]
    pub fn link(&self, node: NodeId) -> LinkStats {
        let slots = self.inner.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let mut link = LinkStats::default();
        for ((_, role), slot) in slots.iter().filter(|((of, _), _)| *of == node) {
            let live = slot.live.lock().unwrap_or_else(PoisonError::into_inner);
            let ended = *slot.ended.lock().unwrap_or_else(PoisonError::into_inner);
            link.packets_sent += ended.packets_sent;
            link.packets_lost += ended.packets_lost;
            let Some(Live { connection, failing, .. }) = live.as_ref() else { continue };
            link.count(connection);
            if *role == Role::Order && failing.is_none() && connection.close_reason().is_none() {
                link.round_trip = Some(connection.rtt());
            }
        }
        link
    }

    /// Sends a request and waits for the answer. The node is proved to hold the key that the roster gives for exactly
    /// this id.
    ///
    /// `deadline` is the time for a call with a small request and answer. Larger ones get their
    /// [`transfer_time`](super::transfer_time) on top, as long as they never stall for longer than `deadline`.
    ///
    /// # Errors
    /// [`CallError`]. Only [`CallError::Refused`] is an answer of the node.
    pub async fn call(
        &self,
        node: NodeId,
        role: Role,
        request: &[u8],
        deadline: Duration,
    ) -> Result<Vec<u8>, CallError> {
        if request.len() > role.frame_max() {
            return Err(CallError::TooLarge { role, size: request.len(), limit: role.frame_max() });
        }
        let started = Instant::now();
        match self.ask(node, role, request, deadline).await {
            // Not carried out, and the node's version is known by now.
            Err(CallError::Refused { refusal: RpcRefusal::WrongVersion { .. }, .. }) => {
                self.ask(node, role, request, deadline.saturating_sub(started.elapsed())).await
            }
            outcome => outcome,
        }
    }

    async fn ask(&self, node: NodeId, role: Role, request: &[u8], deadline: Duration) -> Result<Vec<u8>, CallError> {
        self.attempt(node, role, deadline, async |version, mut exchange| {
            exchange.write(&[&header(version, KIND_UNARY), request]).await?;
            exchange.reply().await
        })
        .await
    }

    /// Sends a head of at most 64 KiB and then all of `body`, and waits for the answer. `deadline` is as in [`Self::call`].
    ///
    /// # Errors
    /// [`CallError`]. One that a node of an older version refuses for the version is not sent again: the body is spent.
    /// The next one is of the node's version.
    pub async fn call_streaming<R: AsyncRead + Unpin>(
        &self,
        node: NodeId,
        role: Role,
        head: &[u8],
        body: &mut R,
        deadline: Duration,
    ) -> Result<Vec<u8>, CallError> {
        let len = u32::try_from(head.len()).ok().filter(|_| head.len() <= STREAM_HEAD_MAX);
        let Some(len) = len else { return Err(CallError::TooLarge { role, size: head.len(), limit: STREAM_HEAD_MAX }) };
        self.attempt(node, role, deadline, async |version, mut exchange| {
            let mut open = exchange.write(&[&header(version, KIND_STREAMED), &len.to_be_bytes(), head]).await?;
            let mut chunk = vec![0; STREAM_CHUNK];
            while open {
                let read =
                    body.read(&mut chunk).await.map_err(|error| CallError::Body { reason: error.to_string() })?;
                if read == 0 {
                    break;
                }
                open = exchange.write(&[&chunk[..read]]).await?;
            }
            exchange.reply().await
        })
        .await
    }

    /// Closes every connection.
    pub async fn shutdown(&self) {
        self.inner.is_shut_down.store(true, Ordering::Relaxed);
        // A peer that does not hear of it finds out by silence.
        let _ = timeout(CLOSE_DEADLINE, self.inner.dialer.sockets.close()).await;
    }

    async fn attempt<F>(&self, node: NodeId, role: Role, deadline: Duration, exchange: F) -> Result<Vec<u8>, CallError>
    where
        F: AsyncFnOnce(u8, Exchange) -> Result<Vec<u8>, CallError>,
    {
        let slot = self.slot(node, role);
        let progress = Progress::start(deadline);
        let connection = match progress.wait(self.connection(&slot, node, role)).await {
            Ok(connection) => connection?,
            Err(Stalled) => {
                return Err(CallError::Unreachable { node, reason: format!("no connection within {deadline:?}") });
            }
        };
        let (oldest, newest) = (self.inner.dialer.directory.oldest_version(role), protocol_version());
        let version = slot.version(&connection).max(oldest);
        let outcome = match progress.wait(connection.open_bi()).await {
            Ok(Ok((send, recv))) => {
                let (connection, request) = (connection.clone(), Request::new(send));
                exchange(version, Exchange { node, role, connection, progress, request, recv }).await
            }
            Ok(Err(error)) => Err(lost(node, role, &error)),
            Err(Stalled) => Err(CallError::Deadline { node, deadline }),
        };
        // A stream broken by the end of its connection is reported by the reason of that end.
        let outcome = match (outcome, connection.close_reason()) {
            (Err(CallError::Lost { .. }), Some(reason)) => Err(lost(node, role, &reason)),
            (outcome, _) => outcome,
        };
        slot.note(&connection, &outcome);
        let Err(CallError::Refused { refusal: RpcRefusal::WrongVersion { version: theirs, .. }, .. }) = outcome else {
            return outcome;
        };
        if (oldest..=newest).contains(&theirs) {
            if theirs < version {
                slot.speak(&connection, theirs);
            }
            return outcome;
        }
        Err(CallError::WrongVersion { node, theirs, oldest, newest })
    }

    fn slot(&self, node: NodeId, role: Role) -> Arc<Slot> {
        let mut slots = self.inner.slots.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(slots.entry((node, role)).or_default())
    }

    async fn connection(&self, slot: &Arc<Slot>, node: NodeId, role: Role) -> Result<Connection, CallError> {
        let entry = self.inner.entry(node).ok_or(CallError::UnknownPeer { node })?;
        if let Some(connection) = slot.live(entry.spki) {
            return Ok(connection);
        }
        let mut attempts = Arc::clone(&slot.attempts).lock_owned().await;
        if let Some(connection) = slot.live(entry.spki) {
            return Ok(connection);
        }
        if let Some((at, error)) = &attempts.last
            && at.elapsed() < backoff(attempts.failed)
        {
            return Err(error.clone());
        }
        // In a task of its own: the handshake must go on although a caller with a short deadline gives up.
        let (inner, slot) = (Arc::clone(&self.inner), Arc::clone(slot));
        let task = tokio::spawn(async move {
            let started = Instant::now();
            match inner.dialer.connect(node, role, entry.spki, &entry.address).await {
                Ok(connection) => {
                    inner.reachability.reached(node, &entry.address);
                    *attempts = Attempts::default();
                    slot.set_live(Live {
                        connection: connection.clone(),
                        spki: entry.spki,
                        version: protocol_version(),
                        failing: None,
                    });
                    Ok(connection)
                }
                Err(error) => {
                    if !inner.is_shut_down.load(Ordering::Relaxed)
                        && inner.reachability.failed(node, &entry.address, started, &error)
                    {
                        tokio::spawn(probe_until_reachable(Arc::downgrade(&inner), node, role));
                    }
                    attempts.failed = attempts.failed.saturating_add(1);
                    attempts.last = Some((Instant::now(), error.clone()));
                    Err(error)
                }
            }
        });
        task.await.unwrap_or_else(|error| {
            Err(CallError::Unreachable { node, reason: format!("the connection attempt was aborted: {error}") })
        })
    }
}

impl Inner {
    fn entry(&self, node: NodeId) -> Option<PeerEntry> {
        self.dialer.directory.entry(&PeerId::Node(node)).filter(|entry| !entry.address.is_empty())
    }
}

/// Followers seldom call each other: without this their logs would never say that a peer is back.
async fn probe_until_reachable(client: Weak<Inner>, node: NodeId, role: Role) {
    loop {
        sleep(UNREACHABLE_PROBE_PAUSE).await;
        let Some(inner) = client.upgrade().filter(|inner| inner.reachability.is_unreachable(node)) else { return };
        let Some(entry) = inner.entry(node) else { return inner.reachability.forget(node) };
        if let Ok(connection) = inner.dialer.connect(node, role, entry.spki, &entry.address).await {
            connection.close(close_code::DONE.into(), b"probe");
            return inner.reachability.reached(node, &entry.address);
        }
    }
}

impl std::fmt::Debug for PeerClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerClient").field("identity", &self.inner.dialer.identity).finish_non_exhaustive()
    }
}

impl Slot {
    /// The connection, if it is open and to the peer with this key.
    fn live(&self, spki: SpkiHash) -> Option<Connection> {
        let live = self.live.lock().unwrap_or_else(PoisonError::into_inner);
        live.as_ref()
            .filter(|live| live.spki == spki && live.connection.close_reason().is_none())
            .map(|live| live.connection.clone())
    }

    fn set_live(&self, new: Live) {
        let mut live = self.live.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(old) = live.replace(new) {
            self.end(&old.connection, b"replaced");
        }
    }

    /// Closes a connection that the caller takes out of `live`, whose lock it holds.
    fn end(&self, connection: &Connection, reason: &[u8]) {
        connection.close(close_code::REPLACED.into(), reason);
        self.ended.lock().unwrap_or_else(PoisonError::into_inner).count(connection);
    }

    /// Returns the protocol version in use with the node.
    fn version(&self, connection: &Connection) -> u8 {
        let live = self.live.lock().unwrap_or_else(PoisonError::into_inner);
        let live = live.as_ref().filter(|live| live.connection.stable_id() == connection.stable_id());
        live.map_or_else(protocol_version, |live| live.version)
    }

    /// The node is of an older version.
    fn speak(&self, connection: &Connection, version: u8) {
        let mut guard = self.live.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(live) = guard.as_mut().filter(|live| live.connection.stable_id() == connection.stable_id()) {
            live.version = version;
        }
    }

    /// Watches for a peer that has fallen silent, see [`SILENCE_MAX`].
    fn note(&self, connection: &Connection, outcome: &Result<Vec<u8>, CallError>) {
        let mut guard = self.live.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(live) = guard.as_mut().filter(|live| live.connection.stable_id() == connection.stable_id()) else {
            return;
        };
        if !matches!(outcome, Err(CallError::Deadline { .. })) {
            live.failing = None;
            return;
        }
        let received = connection.stats().udp_rx.datagrams;
        match live.failing {
            Some((before, since)) if before == received => {
                if since.elapsed() >= SILENCE_MAX {
                    self.end(connection, b"silent");
                    *guard = None;
                }
            }
            _ => live.failing = Some((received, Instant::now())),
        }
    }
}

/// The QUIC error codes that carry a TLS alert (RFC 9000, section 20.1).
const TLS_ALERTS: std::ops::RangeInclusive<u64> = 0x100..=0x1ff;

fn lost(node: NodeId, role: Role, error: &ConnectionError) -> CallError {
    match error {
        ConnectionError::ApplicationClosed(close)
            if [close_code::ROLE_NOT_ALLOWED, close_code::PEER_REMOVED]
                .map(quinn::VarInt::from)
                .contains(&close.error_code) =>
        {
            CallError::NotAdmitted { node, role, reason: String::from_utf8_lossy(&close.reason).into_owned() }
        }
        // TLS 1.3: the server judges our certificate after our side of the handshake is over.
        ConnectionError::ConnectionClosed(close) if TLS_ALERTS.contains(&close.error_code.into()) => {
            CallError::NotAdmitted { node, role, reason: error.to_string() }
        }
        _ => CallError::Lost { node, reason: error.to_string() },
    }
}

fn backoff(failed: u32) -> Duration {
    let doublings = failed.saturating_sub(1).min(16);
    RECONNECT_BACKOFF_MIN.saturating_mul(1 << doublings).min(RECONNECT_BACKOFF_MAX)
}

#[cfg(test)]
mod tests {
    use quinn::{ConnectionClose, TransportErrorCode};

    use super::*;

    #[test]
    fn only_a_tls_alert_means_that_access_was_denied() {
        for (error_code, is_denied) in
            [(TransportErrorCode::crypto(49), true), (TransportErrorCode::INTERNAL_ERROR, false)]
        {
            let close = ConnectionClose { error_code, frame_type: None, reason: Vec::new().into() };
            let error = lost(NodeId::new(1).expect("an id"), Role::Raft, &ConnectionError::ConnectionClosed(close));
            assert_eq!(matches!(error, CallError::NotAdmitted { .. }), is_denied, "{error}");
        }
    }
}
