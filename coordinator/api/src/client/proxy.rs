//! The choice of an HTTP proxy, and clients that follow it.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use http::uri::Scheme;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use reqwest::{Client, redirect};
use rustls::ClientConfig;

use super::error::describe_failure;

/// The time for a connection, with its tunnel and its TLS handshake. It is shorter than a request's deadline, so that
/// another coordinator can be tried.
const CONNECT_DEADLINE: Duration = Duration::from_secs(5);

/// The HTTP proxy that connections go through. TLS runs from end to end inside a `CONNECT` tunnel. Loopback addresses
/// and the hosts in `NO_PROXY` are always reached directly.
///
/// A setting is parsed from `http://[user:password@]host:port`, or from `none`.
#[derive(Clone)]
pub struct Proxy {
    matcher: Arc<Matcher>,
}

/// A setting that names no usable proxy. It is not quoted, since it may hold a password.
#[derive(Debug, thiserror::Error)]
#[error("the proxy must be `http://host:port`, `http://user:password@host:port` or `none`")]
pub struct ProxyError;

impl Proxy {
    /// Returns the proxy that `HTTPS_PROXY`, `HTTP_PROXY` or `ALL_PROXY` names, in upper or lower case.
    #[must_use]
    pub fn from_environment() -> Self {
        Self { matcher: Arc::new(Matcher::from_env()) }
    }

    /// Connects directly and ignores the environment.
    #[must_use]
    pub fn none() -> Self {
        Self { matcher: Arc::new(Matcher::builder().build_lossy()) }
    }

    /// Returns the proxy for this address, if there is one.
    #[must_use]
    pub fn for_address(&self, address: &Uri) -> Option<Intercept> {
        let via = self.matcher.intercept(address).filter(|via| via.uri().scheme() == Some(&Scheme::HTTP));
        via.filter(|_| !address.host().is_some_and(is_this_machine))
    }

    /// Returns a client that uses this proxy. It follows no redirect, and never goes round a proxy that fails.
    #[must_use]
    pub fn client(&self, tls: ClientConfig) -> Client {
        Client::builder()
            .tls_backend_preconfigured(tls)
            .proxy(self.for_scheme("http"))
            .proxy(self.for_scheme("https"))
            .connect_timeout(CONNECT_DEADLINE)
            .redirect(redirect::Policy::none())
            .build()
            .expect("a client with a TLS configuration of its own reads nothing that could fail")
    }

    /// Describes a failed request of [`Self::client`], and names the proxy if no connection was made through it.
    #[must_use]
    pub fn describe_failure(&self, error: &reqwest::Error) -> String {
        let address = error.url().filter(|_| error.is_connect()).and_then(|url| url.as_str().parse().ok());
        let reason = describe_failure(error);
        match address.and_then(|address| self.for_address(&address)) {
            Some(via) => {
                format!("through the proxy {}: {reason}; if the host needs no proxy, list it in NO_PROXY", via.uri())
            }
            None => reason,
        }
    }

    /// Each scheme may have its own proxy, and so its own password.
    fn for_scheme(&self, scheme: &'static str) -> reqwest::Proxy {
        let this = self.clone();
        let proxy = reqwest::Proxy::custom(move |url| {
            let via = this.for_address(&url.as_str().parse().ok()?).filter(|_| url.scheme() == scheme)?;
            Some(via.uri().to_string())
        });
        let any_host = format!("{scheme}://host.invalid").parse().expect("a URI");
        match self.for_address(&any_host).and_then(|via| via.basic_auth().cloned()) {
            Some(credentials) => proxy.custom_http_auth(credentials),
            None => proxy,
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
        let with_exceptions =
            |hosts: String| Self { matcher: Arc::new(Matcher::builder().all(text).no(hosts).build_lossy()) };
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
    use crate::ApiClient;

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
    async fn a_refused_tunnel_names_the_proxy_without_its_password() {
        let (proxy, request) = must_serve("407 Proxy Authentication Required").await;
        assert!(!format!("{proxy:?}").contains("secret"));
        let ca = rcgen::generate_simple_self_signed([]).expect("a certificate").cert.pem();
        let client = ApiClient::anonymous(COORDINATOR.to_owned(), ca.into(), Duration::from_secs(60), Some(proxy));
        let error = client.expect("a client").status().await.expect_err("refused");
        assert!(error.was_never_sent());
        let said = error.to_string();
        assert!(said.contains("the proxy http://127.0.0.1:") && said.contains("authorization required"), "{said}");
        assert!(!said.contains("secret") && said.contains("NO_PROXY"), "{said}");

        let request = request.await.expect("a request");
        assert!(request.starts_with("CONNECT coordinator.invalid:8443 "), "{request}");
        assert!(request.contains("Proxy-Authorization: Basic Y2xpbmljOnNlY3JldA=="), "{request}");
    }

    #[test]
    fn loopback_bypasses_proxy() {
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
