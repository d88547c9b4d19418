//! HTTP proxies: selection for a request, and the `CONNECT` tunnel.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use http::Uri;
use http::uri::Scheme;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::{ServiceExt as _, service_fn};

use super::connect::{CONNECT_DEADLINE, connect};

/// The HTTP proxy that connections go through. TLS runs from end to end inside a `CONNECT` tunnel. Loopback addresses
/// and the hosts in `NO_PROXY` are always reached directly.
///
/// A setting is parsed from `http://[user:password@]host:port`, or from `none`.
#[derive(Clone)]
pub struct Proxy {
    matcher: Arc<Matcher>,
    is_optional: bool,
}

/// A setting that names no usable proxy. It is not quoted, since it may hold a password.
#[derive(Debug, thiserror::Error)]
#[error("the proxy must be `http://host:port`, `http://user:password@host:port` or `none`")]
pub struct ProxyError;

impl Proxy {
    /// Returns the proxy that `HTTPS_PROXY`, `HTTP_PROXY` or `ALL_PROXY` names, in upper or lower case.
    #[must_use]
    pub fn from_environment() -> Self {
        Self { matcher: Arc::new(Matcher::from_env()), is_optional: true }
    }

    /// Connects directly and ignores the environment.
    #[must_use]
    pub fn none() -> Self {
        Self { matcher: Arc::new(Matcher::builder().build_lossy()), is_optional: false }
    }

    /// Returns true if a host is tried directly when the proxy cannot reach it. This applies to the environment's
    /// proxy, which is set for all programs and often leads to the internet, while the coordinator is on a closed
    /// network.
    #[must_use]
    pub const fn is_optional(&self) -> bool {
        self.is_optional
    }

    /// Returns the proxy for this address, if there is one.
    #[must_use]
    pub fn for_address(&self, address: &Uri) -> Option<Intercept> {
        let via = self.matcher.intercept(address).filter(|via| via.uri().scheme() == Some(&Scheme::HTTP));
        via.filter(|_| !address.host().is_some_and(is_this_machine))
    }

    /// Opens a TCP connection to the host of this address, through the proxy where there is one.
    ///
    /// # Errors
    /// The error lists the proxy and the addresses that were tried, each with the reason why it failed.
    pub async fn connect(self, address: Uri) -> io::Result<TokioIo<TcpStream>> {
        match self.for_address(&address) {
            Some(via) => connect_through(&via, address, self.is_optional).await,
            None => connect(address).await,
        }
    }
}

impl FromStr for Proxy {
    type Err = ProxyError;

    fn from_str(text: &str) -> Result<Self, ProxyError> {
        let text = text.trim();
        if text.is_empty() || text.eq_ignore_ascii_case("none") {
            return Ok(Self::none());
        }
        let with_exceptions = |hosts: String| Self {
            matcher: Arc::new(Matcher::builder().all(text).no(hosts).build_lossy()),
            is_optional: false,
        };
        // The matcher silently drops what it cannot read.
        let via = with_exceptions(String::new()).for_address(&Uri::from_static("https://host.invalid"));
        via.filter(|via| via.uri().host().is_some_and(|host| !host.is_empty())).ok_or(ProxyError)?;
        Ok(with_exceptions(std::env::var("NO_PROXY").or_else(|_| std::env::var("no_proxy")).unwrap_or_default()))
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The matcher omits passwords.
        self.matcher.fmt(f)
    }
}

async fn connect_through(via: &Intercept, address: Uri, is_optional: bool) -> io::Result<TokioIo<TcpStream>> {
    let mut tunnel = Tunnel::new(via.uri().clone(), service_fn(connect));
    if let Some(credentials) = via.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    let reason = match tokio::time::timeout(CONNECT_DEADLINE, tunnel.oneshot(address.clone())).await {
        Ok(Ok(stream)) => return Ok(stream),
        Ok(Err(error)) => super::error::causes(&error),
        Err(_) => format!("no tunnel within {CONNECT_DEADLINE:?}"),
    };
    let failure = format!("through the proxy {}: {reason}", via.uri());
    if !is_optional {
        return Err(io::Error::other(failure));
    }
    connect(address).await.map_err(|error| io::Error::other(format!("{failure}; directly: {error}")))
}

fn is_this_machine(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;

    /// A proxy that gives one answer, and returns the request that it got.
    async fn must_serve(status: &'static str) -> (Proxy, JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let setting = format!("http://clinic:secret@{}", listener.local_addr().expect("an address"));
        let request = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a caller");
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.expect("a whole request"));
            }
            stream.write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes()).await.expect("answers");
            String::from_utf8(request).expect("text")
        });
        (setting.parse().expect("a proxy"), request)
    }

    const COORDINATOR: &str = "https://coordinator.invalid:8443";

    #[tokio::test]
    async fn a_call_goes_through_a_tunnel_and_a_refusal_names_the_proxy_without_its_password() {
        let (proxy, request) = must_serve("200 OK").await;
        assert!(!format!("{proxy:?}").contains("secret"));
        proxy.connect(Uri::from_static(COORDINATOR)).await.expect("a tunnel");
        let request = request.await.expect("a request");
        assert!(request.starts_with("CONNECT coordinator.invalid:8443 "), "{request}");
        assert!(request.contains("Proxy-Authorization: Basic Y2xpbmljOnNlY3JldA=="), "{request}");

        let (proxy, _) = must_serve("407 Proxy Authentication Required").await;
        let said = proxy.connect(Uri::from_static(COORDINATOR)).await.expect_err("refused").to_string();
        assert!(said.contains("the proxy http://127.0.0.1:") && said.contains("authorization required"), "{said}");
        assert!(!said.contains("secret") && !said.contains("directly"), "{said}");
    }

    #[tokio::test]
    async fn a_host_that_the_environments_proxy_does_not_reach_is_tried_directly() {
        let host = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = host.local_addr().expect("an address");
        let (proxy, _) = must_serve("403 Forbidden").await;
        let via = proxy.for_address(&Uri::from_static(COORDINATOR)).expect("a proxy");
        let stream = connect_through(&via, format!("https://{address}").parse().expect("a URI"), true).await;
        assert_eq!(stream.expect("connected").inner().peer_addr().expect("a peer"), address);
    }

    #[test]
    fn this_machine_is_never_reached_through_a_proxy_and_a_bad_setting_is_refused() {
        let proxy: Proxy = "proxy.invalid:3128".parse().expect("a proxy");
        for host in ["localhost", "LOCALHOST.", "a.localhost", "127.0.0.1", "127.8.0.1", "[::1]", "[::ffff:127.0.0.1]"]
        {
            assert!(proxy.for_address(&format!("https://{host}:1").parse().expect("a URI")).is_none(), "{host}");
        }
        assert!(proxy.for_address(&Uri::from_static(COORDINATOR)).is_some());
        assert!("none".parse::<Proxy>().expect("a setting").for_address(&Uri::from_static(COORDINATOR)).is_none());
        for setting in ["socks5://proxy.invalid:1080", "https://proxy.invalid", "http://", "http://:1", "a b", "/x"] {
            assert!(setting.parse::<Proxy>().is_err(), "{setting}");
        }
    }
}
