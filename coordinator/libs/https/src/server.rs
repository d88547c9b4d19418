//! The HTTPS server, with its limits on connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum_server::Handle;
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use futures::future::BoxFuture;
use rustls::pki_types::CertificateDer;
use tokio::net::TcpListener;
use tokio_rustls::server::TlsStream;
use tokio_util::task::TaskTracker;
use warifu_daemon::connections::{LimitConnections, Port};

use crate::linger::{LingerWhenClosed, Lingering};

/// Tells whether the client with this certificate may take a reserved slot of a full port.
pub type IsFavoured = Arc<dyn Fn(&CertificateDer<'_>) -> bool + Send + Sync>;

/// The port's own deadline ends a handshake, and counts it.
const NO_HANDSHAKE_DEADLINE: Duration = Duration::MAX;

/// Serves within the port's limits, until `handle` stops it. Closed connections linger as tasks of `lingering`.
pub fn serve(
    listener: TcpListener,
    tls: RustlsConfig,
    port: Arc<Port>,
    is_favoured: Option<IsFavoured>,
    handle: Handle<SocketAddr>,
    lingering: TaskTracker,
    router: Router,
) -> BoxFuture<'static, io::Result<()>> {
    let lingering = LingerWhenClosed::new(lingering);
    let inner = RustlsAcceptor::new(tls).handshake_timeout(NO_HANDSHAKE_DEADLINE).acceptor(lingering);
    let is_favoured = move |stream: &TlsStream<Lingering>| {
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        is_favoured.as_ref().zip(certificate).is_some_and(|(is_favoured, certificate)| is_favoured(certificate))
    };
    // `first_request_timeout` stays off: clients pool the spare connections of a burst, and use them much later.
    let server = axum_server::Server::<SocketAddr>::from_listener(listener)
        .acceptor(LimitConnections { inner, port, is_favoured })
        .handle(handle)
        .http1_only();
    Box::pin(server.serve(router.into_make_service()))
}
