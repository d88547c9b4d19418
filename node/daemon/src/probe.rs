//! Requests to a daemon on this machine: for a container's health check, a support bundle, or an agent's own command.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use reqwest::{Body, Client, redirect};

/// The time for one page.
pub const DEADLINE: Duration = Duration::from_secs(4);
/// A longer page is an error. It is far more than the metrics of a gateway with thousands of facilities.
const PAGE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The reason why a probe failed.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The daemon is stopped, still starting, or stuck.
    #[error("nothing answers at {address}; the daemon is stopped, hangs, or has not finished starting")]
    NoAnswer { address: SocketAddr, source: reqwest::Error },
    /// Another program listens there.
    #[error("the answer from {address} is not a daemon's page; check the address in the configuration")]
    NoPage { address: SocketAddr },
    /// The daemon gives reasons why it is not ready.
    #[error("{path} answers with status {status}:\n{page}")]
    Failing { path: &'static str, status: u16, page: String },
}

/// Returns a client for plain HTTP to this machine. It uses no proxy, and follows no redirect.
#[must_use]
pub fn local_client(deadline: Duration) -> Client {
    // Without the empty list, reqwest would load the system's CAs, which a container may lack.
    let builder = Client::builder().tls_certs_only([]).no_proxy().redirect(redirect::Policy::none());
    builder.timeout(deadline).build().expect("such a client reads nothing that could fail")
}

/// Returns the text of a page whose status is 200. `listen` is the address that the daemon listens on.
///
/// # Errors
/// See [`ProbeError`].
pub async fn ask(listen: SocketAddr, path: &'static str) -> Result<String, ProbeError> {
    let address = match listen {
        _ if !listen.ip().is_unspecified() => listen,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, listen.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, listen.port()).into(),
    };
    let response = local_client(DEADLINE).get(format!("http://{address}{path}")).send().await.map_err(|source| {
        let is_silent = source.is_connect() || source.is_timeout();
        if is_silent { ProbeError::NoAnswer { address, source } } else { ProbeError::NoPage { address } }
    })?;
    let status = response.status().as_u16();
    let body = Limited::new(Body::from(response), PAGE_BYTES_MAX).collect().await;
    let page =
        String::from_utf8_lossy(&body.map_err(|_| ProbeError::NoPage { address })?.to_bytes()).trim_end().to_owned();
    if status == 200 { Ok(page) } else { Err(ProbeError::Failing { path, status, page }) }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn probe(answer: &'static str) -> Result<String, ProbeError> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await?);
            }
            stream.write_all(answer.as_bytes()).await
        });
        ask((Ipv4Addr::UNSPECIFIED, port).into(), "/readyz").await
    }

    #[tokio::test]
    async fn only_status_200_passes() {
        assert_eq!(probe("HTTP/1.0 200 OK\r\na: b\r\n\r\nready\n").await.expect("ready"), "ready");
        let failing = probe("HTTP/1.0 503 Service Unavailable\r\n\r\nno leader\n").await.expect_err("not ready");
        assert_eq!(failing.to_string(), "/readyz answers with status 503:\nno leader");
        for other in ["", "SSH-2.0 200 x\r\n\r\n", "HTTP/1.0 200 OK\r\n", "HTTP/1.0\r\n\r\n"] {
            assert!(matches!(probe(other).await, Err(ProbeError::NoPage { .. })), "{other:?}");
        }
    }
}
