//! TCP connections to the first address of the coordinator's host name that responds.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::Service;
use warifu_protocol::addresses::{describe, first_of, resolve};

use super::proxy::Proxy;

/// Timeout for one address. It is shorter than the request's deadline, so that other addresses can be tried and each
/// result reported.
pub(super) const CONNECT_DEADLINE: Duration = Duration::from_secs(5);

const PORT_OF_HTTP: u16 = 80;
const PORT_OF_HTTPS: u16 = 443;

type Connecting = Pin<Box<dyn Future<Output = io::Result<TokioIo<TcpStream>>> + Send>>;

/// Opens connections for hyper.
#[derive(Clone)]
pub(super) struct Connector(pub(super) Proxy);

impl Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = io::Error;
    type Future = Connecting;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Connecting {
        Box::pin(self.0.clone().connect(uri))
    }
}

pub(super) async fn connect(uri: Uri) -> io::Result<TokioIo<TcpStream>> {
    let usual_port = if uri.scheme_str() == Some("http") { PORT_OF_HTTP } else { PORT_OF_HTTPS };
    let name = format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(usual_port));
    let addresses = resolve(&name).await.map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))?;
    let connect = |address| async move {
        let stream = tokio::time::timeout(CONNECT_DEADLINE, TcpStream::connect(address));
        stream.await.unwrap_or_else(|_| {
            Err(io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {CONNECT_DEADLINE:?}")))
        })
    };
    let (_, stream) = first_of(addresses, connect).await.map_err(|failed| io::Error::other(describe(&failed)))?;
    stream.set_nodelay(true)?;
    Ok(TokioIo::new(stream))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_that_cannot_be_connected_to_is_named_with_the_reason() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let uri = || format!("https://{address}/v1").parse().expect("a URI");
        assert_eq!(connect(uri()).await.expect("it listens").inner().peer_addr().expect("a peer"), address);
        drop(listener);
        let error = connect(uri()).await.expect_err("nobody listens").to_string();
        assert!(error.contains(&format!("{address}: ")) && error.contains("refused"), "{error}");
    }
}
