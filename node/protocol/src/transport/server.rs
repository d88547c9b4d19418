//! The server side of the transport.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use quinn::{Connection, Endpoint, SendStream};
use rustls::pki_types::CertificateDer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use super::connection_id::RandomConnectionIds;
use super::directory::PeerDirectory;
use super::frame::{RpcRefusal, STATUS_OK, STATUS_REFUSED, close_code, header};
use super::identity::TlsIdentity;
use super::limits::{
    CLOSE_DEADLINE, CONNECTIONS_PER_PEER, HANDSHAKE_DEADLINE, HANDSHAKES_BEFORE_RETRY, HANDSHAKES_MAX,
    SMALL_MESSAGE_MAX,
};
use super::role::{PeerId, Role};
use super::streams::{ABANDONED, BodyStream, Incoming, read_request};
use super::{tls, verify};
use crate::SpkiHash;

/// Answers requests of authenticated peers.
pub trait RpcHandler: Send + Sync + 'static {
    /// Answers one request. `peer` is proved by its key and may use `role`. The answer must not be larger than
    /// [`Role::frame_max`].
    ///
    /// Runs to its end even if the caller has gone away.
    fn handle(
        &self,
        peer: PeerId,
        role: Role,
        request: Bytes,
    ) -> impl Future<Output = Result<Vec<u8>, RpcRefusal>> + Send;

    /// Answers a request whose body is streamed. The handler says how much of it it takes, by [`BodyStream::allow`].
    fn handle_stream(
        &self,
        peer: PeerId,
        role: Role,
        head: Bytes,
        body: BodyStream,
    ) -> impl Future<Output = Result<Vec<u8>, RpcRefusal>> + Send {
        let _ = (peer, head, body);
        async move { Err(RpcRefusal::unsupported(format!("a streamed {role} request"))) }
    }

    /// Hears of everything that a peer of the roster was refused on this channel, its own refusals among them, after
    /// the peer was told: a connection for a role that it may not use, frames that cannot be read, and requests. Frames
    /// of another version are told once for each connection. `request` is the unary request, if it was read to its end.
    /// Refused handshakes have no peer and do not come here.
    fn refused(
        &self,
        peer: PeerId,
        role: Role,
        request: Option<Bytes>,
        refusal: RpcRefusal,
    ) -> impl Future<Output = ()> + Send {
        let _ = (peer, role, request, refusal);
        async {}
    }
}

/// A server that cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The socket cannot be opened: the address is taken, or not this machine's.
    #[error("cannot listen on UDP {address}")]
    Socket {
        /// The address of the configuration.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// TLS refuses the identity or the settings.
    #[error("TLS settings")]
    Tls {
        /// What rustls said.
        #[source]
        source: rustls::Error,
    },
}

/// A listening endpoint and its connections. Dropping it closes all of them without waiting.
#[derive(Debug)]
pub struct Server {
    endpoint: Endpoint,
    address: SocketAddr,
    accepting: JoinHandle<()>,
}

impl Server {
    /// Listens on UDP `address` and serves these roles until [`Server::shutdown`].
    ///
    /// # Errors
    /// [`BindError`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start<H: RpcHandler>(
        address: SocketAddr,
        identity: &TlsIdentity,
        directory: Arc<dyn PeerDirectory>,
        roles: &[Role],
        handler: Arc<H>,
    ) -> Result<Self, BindError> {
        let config =
            tls::server_config(identity, Arc::clone(&directory), roles).map_err(|source| BindError::Tls { source })?;
        let bind = || {
            let socket = std::net::UdpSocket::bind(address)?;
            // The system caps it, and a smaller buffer only costs retransmissions.
            let _ = socket2::SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES);
            let mut endpoint_config = quinn::EndpointConfig::new(Arc::new(identity.reset_key()));
            endpoint_config.cid_generator(|| Box::new(RandomConnectionIds));
            let endpoint = Endpoint::new(endpoint_config, Some(config), socket, Arc::new(quinn::TokioRuntime))?;
            let local = endpoint.local_addr()?;
            Ok((endpoint, local))
        };
        let (endpoint, local) = bind().map_err(|source| BindError::Socket { address, source })?;
        let shared = Arc::new(Shared { directory, handler, connections: Mutex::default() });
        let accepting = tokio::spawn(accept_all(endpoint.clone(), shared));
        Ok(Self { endpoint, address: local, accepting })
    }

    /// The address that is listened on, with the port that the system chose if 0 was asked for.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Closes every connection and tells the peers; requests in progress are abandoned.
    pub async fn shutdown(self) {
        self.accepting.abort();
        self.endpoint.close(close_code::DONE.into(), b"stopping");
        // A peer that does not hear of it finds out by silence.
        let _ = timeout(CLOSE_DEADLINE, self.endpoint.wait_idle()).await;
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.accepting.abort();
        self.endpoint.close(close_code::DONE.into(), b"stopping");
    }
}

/// The receive buffer of the socket, with room for a burst from every peer.
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;

struct Shared<H> {
    directory: Arc<dyn PeerDirectory>,
    handler: Arc<H>,
    connections: Mutex<BTreeMap<PeerId, VecDeque<Connection>>>,
}

/// The hosts of the handshakes in progress.
#[derive(Default)]
struct Hosts(Vec<(std::net::IpAddr, std::sync::Weak<OwnedSemaphorePermit>)>);

impl Hosts {
    /// One host gets at most half of the handshakes, so that it cannot lock the peers out.
    fn admit(&mut self, host: std::net::IpAddr, all: &Arc<Semaphore>) -> Option<Arc<OwnedSemaphorePermit>> {
        self.0.retain(|(_, permit)| permit.strong_count() > 0);
        if self.0.iter().filter(|(other, _)| *other == host).count() >= HANDSHAKES_MAX / 2 {
            return None;
        }
        let permit = Arc::new(Arc::clone(all).try_acquire_owned().ok()?);
        self.0.push((host, Arc::downgrade(&permit)));
        Some(permit)
    }
}

async fn accept_all<H: RpcHandler>(endpoint: Endpoint, shared: Arc<Shared<H>>) {
    let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    let mut hosts = Hosts::default();
    while let Some(incoming) = endpoint.accept().await {
        let Some(permit) = hosts.admit(incoming.remote_address().ip(), &handshakes) else {
            incoming.refuse();
            continue;
        };
        let in_progress = HANDSHAKES_MAX - handshakes.available_permits();
        if in_progress > HANDSHAKES_BEFORE_RETRY && incoming.may_retry() && !incoming.remote_address_validated() {
            // It may retry, as was just asked.
            let _ = incoming.retry();
            continue;
        }
        let Ok(connecting) = incoming.accept() else { continue };
        tokio::spawn(serve_connection(connecting, permit, Arc::clone(&shared)));
    }
}

async fn serve_connection<H: RpcHandler>(
    connecting: quinn::Connecting,
    permit: Arc<OwnedSemaphorePermit>,
    shared: Arc<Shared<H>>,
) {
    let remote = connecting.remote_address();
    let connection = match timeout(HANDSHAKE_DEADLINE, connecting).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => return tracing::info!(%remote, %error, "refused a handshake"),
        Err(_) => return tracing::info!(%remote, "aborted a handshake that took too long"),
    };
    drop(permit);
    let Some((peer, spki, role)) = identify(&connection, shared.directory.as_ref()) else {
        connection.close(close_code::PEER_REMOVED.into(), b"unknown peer");
        return;
    };
    if !role.admits(&peer) {
        tracing::warn!(%remote, %peer, %role, "closed a connection for a role that the peer may not use");
        connection.close(close_code::ROLE_NOT_ALLOWED.into(), b"role not allowed");
        let refusal = RpcRefusal::denied(format!("{peer} may not use {role}"));
        shared.handler.refused(peer, role, None, refusal).await;
        return;
    }
    shared.keep(&peer, &connection);
    connection.set_max_concurrent_bi_streams(role.streams_max().into());
    let told = Arc::new(AtomicBool::new(false));
    let mut requests = JoinSet::new();
    while let Ok((send, recv)) = connection.accept_bi().await {
        while requests.try_join_next().is_some() {}
        if shared.directory.by_spki(&spki).as_ref() != Some(&peer) {
            tracing::warn!(%remote, %peer, "closed the connection of a peer that left the roster");
            connection.close(close_code::PEER_REMOVED.into(), b"not in the roster");
            break;
        }
        let (peer, handler, told) = (peer.clone(), Arc::clone(&shared.handler), Arc::clone(&told));
        let oldest = shared.directory.oldest_version(role);
        requests.spawn(async move {
            let (version, request) = read_request(recv, role).await;
            // Handlers are boxed, because spawning copies a task several times.
            let (request, outcome) = match request {
                _ if version < oldest => (None, Err(RpcRefusal::wrong_version())),
                Ok(Incoming::Unary(request)) => {
                    (Some(request.clone()), Box::pin(handler.handle(peer.clone(), role, request)).await)
                }
                Ok(Incoming::Streamed { head, body }) => {
                    (None, Box::pin(handler.handle_stream(peer.clone(), role, head, body)).await)
                }
                Err(refusal) => (None, Err(refusal)),
            };
            let outcome = outcome.map_err(RpcRefusal::bounded);
            let refusal = match &outcome {
                Err(refusal @ RpcRefusal::WrongVersion { .. }) => {
                    // Once for each connection: every frame of such a peer may be of that version.
                    let is_first = !told.swap(true, Ordering::Relaxed);
                    if is_first {
                        tracing::warn!(%peer, %role, %refusal, "a peer uses a protocol version that is not spoken here; see runbooks/upgrade.md");
                    }
                    is_first.then(|| refusal.clone())
                }
                Err(refusal) => {
                    tracing::debug!(%peer, %role, %refusal, "refused a request");
                    Some(refusal.clone())
                }
                Ok(_) => None,
            };
            // A caller that has gone away misses its answer.
            let _ = reply(send, role, version, outcome).await;
            if let Some(refusal) = refusal {
                Box::pin(handler.refused(peer, role, request, refusal)).await;
            }
        });
    }
    shared.forget(&peer, &connection);
    requests.detach_all();
}

/// Returns the connected peer and its role.
fn identify(connection: &Connection, directory: &dyn PeerDirectory) -> Option<(PeerId, SpkiHash, Role)> {
    let certificates = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    let spki = verify::spki_hash(certificates.first()?).ok()?;
    let handshake = connection.handshake_data()?.downcast::<quinn::crypto::rustls::HandshakeData>().ok()?;
    let role = Role::from_alpn(handshake.protocol.as_deref()?)?;
    Some((directory.by_spki(&spki)?, spki, role))
}

async fn reply(
    mut send: SendStream,
    role: Role,
    version: u8,
    outcome: Result<Vec<u8>, RpcRefusal>,
) -> Result<(), quinn::WriteError> {
    let outcome = match outcome {
        Ok(answer) if answer.len() > role.frame_max() => {
            Err(RpcRefusal::failed(format!("the response has {} bytes", answer.len())))
        }
        other => other,
    };
    let (status, body) = match outcome {
        Ok(answer) => (STATUS_OK, answer),
        Err(refusal) => (STATUS_REFUSED, postcard::to_vec(&refusal).expect("a refusal has no map and no float")),
    };
    send.write_all(&header(version, status)).await?;
    send.write_all(&body).await?;
    // Fails only if the stream was closed, and then nobody is waiting.
    let _ = send.finish();
    // QUIC would send the rest of a large answer even after its caller has given up.
    if body.len() > SMALL_MESSAGE_MAX && matches!(send.stopped().await, Ok(Some(_))) {
        let _ = send.reset(ABANDONED);
    }
    Ok(())
}

impl<H> Shared<H> {
    fn keep(&self, peer: &PeerId, connection: &Connection) {
        let mut all = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        let of_peer = all.entry(peer.clone()).or_default();
        of_peer.retain(|other| other.close_reason().is_none());
        if of_peer.len() == CONNECTIONS_PER_PEER
            && let Some(oldest) = of_peer.pop_front()
        {
            oldest.close(close_code::TOO_MANY_CONNECTIONS.into(), b"too many connections");
        }
        of_peer.push_back(connection.clone());
    }

    fn forget(&self, peer: &PeerId, connection: &Connection) {
        let mut all = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(of_peer) = all.get_mut(peer) {
            of_peer.retain(|other| other.stable_id() != connection.stable_id());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_host_leaves_room_for_the_handshakes_of_others() {
        let (mut hosts, all) = (Hosts::default(), Arc::new(Semaphore::new(HANDSHAKES_MAX)));
        let mut admit = |last| hosts.admit([192, 0, 2, last].into(), &all);
        let mut open = Vec::from_iter(std::iter::from_fn(|| admit(1)));
        assert!(admit(2).is_some());
        open.pop();
        assert!(admit(1).is_some());
    }
}
