//! HTTP requests to the servers at which CAs publish CRLs, directly or through a proxy.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{ACCEPT, ACCEPT_ENCODING, HOST, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderValue, Request, Response};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper_rustls::{ConfigBuilderExt as _, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioExecutor;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};
use warifu_api::Proxy;

use crate::error::chain;
use crate::files::{self, FileError};

/// The proxy and TLS configuration for fetching CRLs.
#[derive(Clone, Debug)]
pub struct Web {
    pub(super) proxy: Proxy,
    tls: ClientConfig,
}

impl Default for Web {
    /// The environment's proxy, and the public CAs that browsers trust.
    fn default() -> Self {
        Self { proxy: Proxy::from_environment(), tls: tls(None) }
    }
}

impl Web {
    /// With `ca_files`, HTTPS servers must chain to one of the certificates in them, and public CAs do not count.
    pub fn new(proxy: Option<Proxy>, ca_files: &[PathBuf]) -> Result<Self, FileError> {
        let mut roots = RootCertStore::empty();
        for path in ca_files {
            for der in files::read_certificates_der(path)? {
                roots.add(der.into()).map_err(|error| files::malformed(path, "CA certificate", &error.to_string()))?;
            }
        }
        let roots = (!roots.is_empty()).then_some(roots);
        Ok(Self { proxy: proxy.unwrap_or_else(Proxy::from_environment), tls: tls(roots) })
    }

    /// The same without a proxy.
    pub(super) fn direct(&self) -> Self {
        Self { proxy: Proxy::none(), tls: self.tls.clone() }
    }

    /// Sends one request; the caller follows redirects.
    pub(super) async fn send(self, mut request: Request<Empty<Bytes>>) -> io::Result<Response<Incoming>> {
        // Web firewalls refuse a request without the first two, and a server may compress unless it is told not to.
        let agent = concat!("warifu/", env!("CARGO_PKG_VERSION"));
        let headers = [(USER_AGENT, agent), (ACCEPT, "*/*"), (ACCEPT_ENCODING, "identity")];
        request.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
        // Proxies allow tunnels to the ports of TLS only.
        if let Some(via) = self.proxy.for_address(request.uri()).filter(|_| request.uri().scheme_str() == Some("http"))
        {
            let failed = |error| io::Error::other(format!("through the proxy {}: {}", via.uri(), chain(&error)));
            return forward(&via, request).await.map_err(failed);
        }
        let Self { proxy, tls } = self;
        let connect = tower::service_fn(move |address| Box::pin(proxy.clone().connect(address)));
        let connector =
            HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().wrap_connector(connect);
        let client = Client::builder(TokioExecutor::new()).build(connector);
        client.request(request).await.map_err(|error| io::Error::other(chain(&error)))
    }
}

/// Sends a request to a proxy, with the URL in absolute form (RFC 9112 section 3.2.2).
async fn forward(via: &Intercept, mut request: Request<Empty<Bytes>>) -> io::Result<Response<Incoming>> {
    let host = request.uri().authority().map(|authority| HeaderValue::from_str(authority.as_str()));
    request.headers_mut().extend(host.and_then(Result::ok).map(|host| (HOST, host)));
    request.headers_mut().extend(via.basic_auth().map(|credentials| (PROXY_AUTHORIZATION, credentials.clone())));
    let stream = Proxy::none().connect(via.uri().clone()).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(io::Error::other)?;
    // The task ends when the response has been read or dropped.
    tokio::spawn(connection);
    sender.send_request(request).await.map_err(io::Error::other)
}

fn tls(roots: Option<RootCertStore>) -> ClientConfig {
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider supports rustls's default versions");
    match roots {
        Some(roots) => builder.with_root_certificates(roots),
        None => builder.with_webpki_roots(),
    }
    .with_no_client_auth()
}
