//! Limits on the connections of every port: their number, and deadlines for silence, half a request and a stalled upload.

mod idle;
mod port;
#[cfg(test)]
mod tests;
mod upload;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum_server::accept::Accept;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

pub use self::idle::{ActiveRequest, Counted, IdleTimeout};
pub use self::port::{Closed, HEAD_DEADLINE, Port};

/// Gives a connection a slot of the port once `inner` has accepted it, as after a TLS handshake.
#[derive(Clone)]
pub struct LimitConnections<A, F> {
    pub inner: A,
    pub port: Arc<Port>,
    /// Tells from the accepted stream whether its client may take a reserved slot.
    pub is_favoured: F,
}

impl<A, F, I, S> Accept<I, S> for LimitConnections<A, F>
where
    A: Accept<I, Counted<S>>,
    A::Future: Send + 'static,
    F: Fn(&A::Stream) -> bool + Clone + Send + 'static,
{
    type Stream = IdleTimeout<A::Stream>;
    type Service = A::Service;
    type Future = BoxFuture<'static, io::Result<(Self::Stream, Self::Service)>>;

    fn accept(&self, stream: I, service: S) -> Self::Future {
        let (port, is_favoured) = (Arc::clone(&self.port), self.is_favoured.clone());
        let (service, requests) = idle::count(service, &port);
        let (mut arrival, accepted) = (port.arrive(), timeout(port.head_deadline, self.inner.accept(stream, service)));
        async move {
            let accepted = tokio::select! {
                accepted = accepted => accepted.ok(),
                _ = &mut arrival.pushed_out => None,
            };
            drop(arrival);
            let Some(accepted) = accepted else {
                port.count(Closed::Silent);
                return Err(io::ErrorKind::TimedOut.into());
            };
            let (stream, service) = accepted?;
            let slot = port.take_slot(|| is_favoured(&stream)).ok_or(io::ErrorKind::QuotaExceeded)?;
            Ok((idle::watch(stream, port, requests, slot), service))
        }
        .boxed()
    }
}

/// Accepts a plain connection once its first byte has arrived.
#[derive(Clone)]
struct FirstByte;

impl<S: Send + 'static> Accept<TcpStream, S> for FirstByte {
    type Stream = TcpStream;
    type Service = S;
    type Future = BoxFuture<'static, io::Result<(TcpStream, S)>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        async move {
            // Without this, a response may wait for the acknowledgement of the previous one.
            stream.set_nodelay(true)?;
            stream.peek(&mut [0]).await?;
            Ok((stream, service))
        }
        .boxed()
    }
}

/// Serves plain HTTP within the port's limits, until the future is dropped.
pub fn serve_plain(listener: TcpListener, port: Arc<Port>, router: Router) -> BoxFuture<'static, io::Result<()>> {
    let acceptor = LimitConnections { inner: FirstByte, port, is_favoured: |_: &TcpStream| false };
    let server = axum_server::Server::<SocketAddr>::from_listener(listener).acceptor(acceptor).http1_only();
    Box::pin(server.serve(router.into_make_service()))
}
