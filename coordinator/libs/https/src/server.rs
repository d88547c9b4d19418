//! The HTTPS server, with its limits on connections.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum_server::Handle;
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio_util::task::TaskTracker;

use crate::connections::LimitConnections;
use crate::linger::LingerWhenClosed;

/// Serves at most `connections` at once, until `handle` stops it. Closed connections linger as tasks of `lingering`.
/// [`CLIENT_HEAD_DEADLINE`](crate::limits::CLIENT_HEAD_DEADLINE) describes `head_deadline`.
pub fn serve(
    listener: TcpListener,
    tls: RustlsConfig,
    connections: u32,
    head_deadline: Duration,
    handle: Handle<SocketAddr>,
    lingering: TaskTracker,
    router: Router,
) -> BoxFuture<'static, io::Result<()>> {
    let acceptor = RustlsAcceptor::new(tls).handshake_timeout(head_deadline).acceptor(LingerWhenClosed::new(lingering));
    // `first_request_timeout` stays off: clients pool the spare connections of a burst, and use them much later.
    let server = axum_server::Server::<SocketAddr>::from_listener(listener)
        .acceptor(LimitConnections::new(acceptor, connections, head_deadline))
        .handle(handle)
        .http1_only();
    Box::pin(server.serve(router.into_make_service()))
}
