//! HTTP requests to the servers at which CAs publish CRLs, directly or through a proxy.

use std::path::PathBuf;
use std::sync::Arc;

use http::header::{ACCEPT_ENCODING, USER_AGENT};
use http::{Response, Uri};
use reqwest::{Body, Client};
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};
use warifu_api::Proxy;

use crate::files::{self, FileError};

/// The proxy and TLS configuration for fetching CRLs.
#[derive(Clone, Debug)]
pub struct Web {
    pub(super) proxy: Proxy,
    client: Client,
}

impl Default for Web {
    /// The environment's proxy, and the public CAs that browsers trust.
    fn default() -> Self {
        Self::new(None, &[]).expect("no file is read")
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
        if roots.is_empty() {
            roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        }
        let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("the provider supports rustls's default versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let proxy = proxy.unwrap_or_else(Proxy::from_environment);
        Ok(Self { client: proxy.client(tls), proxy })
    }

    /// Sends one request. The caller follows redirects, because reqwest would drop the proxy's password at another host.
    pub(super) async fn get(&self, address: &Uri) -> reqwest::Result<Response<Body>> {
        // Web firewalls refuse a request without a user agent, and a server may compress unless it is told not to.
        let agent = concat!("warifu/", env!("CARGO_PKG_VERSION"));
        let request =
            self.client.get(address.to_string()).header(USER_AGENT, agent).header(ACCEPT_ENCODING, "identity");
        Ok(request.send().await?.into())
    }
}
