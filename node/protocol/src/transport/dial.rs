//! Connecting to a node: the first address of its host name that responds is used.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use quinn::{Connection, ConnectionError, TransportErrorCode};
use tokio::time::timeout;

use super::addresses::{by_turns, describe, first_of};
use super::client::CallError;
use super::directory::PeerDirectory;
use super::identity::TlsIdentity;
use super::limits::HANDSHAKE_DEADLINE;
use super::role::Role;
use super::sockets::Sockets;
use super::tls;
use crate::{NodeId, SpkiHash};

/// Gives the addresses of a `host:port`.
pub type Resolver = dyn Fn(String) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>> + Send + Sync;

/// The sockets and configuration for outgoing connections.
pub(super) struct Dialer {
    pub(super) sockets: Sockets,
    pub(super) identity: TlsIdentity,
    pub(super) directory: Arc<dyn PeerDirectory>,
    pub(super) resolver: Box<Resolver>,
}

impl Dialer {
    /// Connects to the node, which must prove that it holds this key. Each address has [`HANDSHAKE_DEADLINE`].
    pub(super) async fn connect(
        &self,
        node: NodeId,
        role: Role,
        spki: SpkiHash,
        address: &str,
    ) -> Result<Connection, CallError> {
        let unreachable = |reason: String| CallError::Unreachable { node, reason };
        let addresses = match timeout(HANDSHAKE_DEADLINE, (self.resolver)(address.to_owned())).await {
            Ok(Ok(addresses)) => by_turns(addresses),
            Ok(Err(error)) => return Err(unreachable(format!("{address}: {error}"))),
            Err(_) => {
                return Err(unreachable(format!("{address}: the name was not resolved within {HANDSHAKE_DEADLINE:?}")));
            }
        };
        let first = *addresses.first().ok_or_else(|| unreachable(format!("{address} resolves to no address")))?;
        let config = tls::client_config(&self.identity, spki, role)
            .map_err(|error| unreachable(format!("invalid TLS configuration: {error}")))?;
        let name = tls::server_name(self.directory.cluster());
        let endpoint = self.sockets.for_node(node);
        let shake_hands = |socket| {
            let connecting = endpoint.connect_with(config.clone(), socket, &name);
            async move {
                let connecting = connecting.map_err(|error| NoHandshake::Failed(error.to_string()))?;
                match timeout(HANDSHAKE_DEADLINE, connecting).await {
                    Ok(outcome) => outcome.map_err(NoHandshake::from),
                    Err(_) => Err(NoHandshake::Silent),
                }
            }
        };
        match first_of(addresses, shake_hands).await {
            Ok((answering, connection)) => {
                if answering != first {
                    tracing::info!(%node, %role, name = address, %first, %answering, "a node does not respond at the first address of its host name, but does at another");
                }
                Ok(connection)
            }
            Err(failed) if failed.iter().any(|(_, error)| matches!(error, NoHandshake::OtherCluster)) => {
                Err(CallError::OtherCluster { node })
            }
            Err(failed) if failed.iter().all(|(_, error)| matches!(error, NoHandshake::OtherKey)) => {
                Err(CallError::OtherKey { node })
            }
            Err(failed) => {
                if failed.iter().any(|(_, error)| matches!(error, NoHandshake::Silent)) {
                    self.sockets.renew(node);
                }
                Err(unreachable(describe(&failed)))
            }
        }
    }
}

/// The failure at one address.
#[derive(Debug, thiserror::Error)]
enum NoHandshake {
    #[error("it belongs to another cluster")]
    OtherCluster,
    #[error("it has another TLS key")]
    OtherKey,
    #[error("no handshake within {:?}", HANDSHAKE_DEADLINE)]
    Silent,
    #[error("{0}")]
    Failed(String),
}

impl From<ConnectionError> for NoHandshake {
    fn from(error: ConnectionError) -> Self {
        match error {
            ConnectionError::ConnectionClosed(close)
                if close.error_code == TransportErrorCode::crypto(ALERT_ACCESS_DENIED) =>
            {
                Self::OtherCluster
            }
            ConnectionError::TransportError(own) if own.code == TransportErrorCode::crypto(ALERT_UNKNOWN_CA) => {
                Self::OtherKey
            }
            error => Self::Failed(error.to_string()),
        }
    }
}

/// TLS alert of a server that is not of the cluster whose name it was called by (RFC 8446, section 6).
const ALERT_ACCESS_DENIED: u8 = 49;
/// TLS alert with which this process refuses a key.
const ALERT_UNKNOWN_CA: u8 = 48;
