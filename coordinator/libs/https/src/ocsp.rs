//! Sends OCSP requests over HTTP (RFC 6960, appendix A). The caller verifies the answers.
//!
//! A responder's address comes from the settings and never from a certificate, so a stranger's certificate cannot make
//! a server connect anywhere.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_TYPE, USER_AGENT};
use reqwest::{Client, Url};
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use warifu_api::Proxy;
use warifu_protocol::SpkiHash;
use warifu_protocol::limits::OCSP_ANSWER_BYTES_MAX;

use crate::limits::OCSP_DEADLINE;
use crate::tls::{TlsError, certificates, private_key};

/// One `[[ocsp]]` table of a configuration file.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResponderSettings {
    /// The responder's address, with `http://` or `https://`.
    pub url: String,
    /// SHA-256 of the key of the CA whose certificates it is asked about. Default: every CA that no other table names.
    pub ca: Option<SpkiHash>,
    /// A client certificate, or a chain that begins with it. Default: none.
    pub certificate: Option<PathBuf>,
    /// Its private key, which other users must not be able to read.
    pub key: Option<PathBuf>,
    /// The CAs that the responder's HTTPS certificate must chain to. Default: the public CAs that browsers trust.
    pub server_ca: Option<PathBuf>,
}

impl ResponderSettings {
    /// Makes relative paths count from `directory`.
    pub fn resolve(&mut self, directory: &Path) {
        for path in [&mut self.certificate, &mut self.key, &mut self.server_ca].into_iter().flatten() {
            *path = directory.join(&*path);
        }
    }
}

impl fmt::Debug for ResponderSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The address may hold a password.
        f.debug_struct("ResponderSettings").field("ca", &self.ca).finish_non_exhaustive()
    }
}

/// `[[ocsp]]` tables that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The address is not quoted, since it may hold a password.
    #[error("`url` in `[[ocsp]]` must be an address that begins with http:// or https://")]
    Url,
    #[error("`certificate` and `key` in `[[ocsp]]` must be set together")]
    HalfIdentity,
    #[error("`certificate`, `key` and `server_ca` in `[[ocsp]]` need a `url` that begins with https://")]
    NotHttps,
    #[error("two `[[ocsp]]` tables have the same `ca`, or both have none; remove one")]
    Twice,
    #[error("a file in `[[ocsp]]` cannot be used")]
    File(#[from] TlsError),
    #[error("the certificates and the key in `[[ocsp]]` cannot be used")]
    Unusable(#[from] rustls::Error),
}

/// A request that got no answer. No text quotes the response, which may repeat a card's serial number.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AskError {
    #[error("the OCSP responder cannot be reached ({reason})")]
    Unreachable { reason: String },
    #[error("the OCSP responder did not answer within {} s", OCSP_DEADLINE.as_secs())]
    Silent,
    #[error("the OCSP responder answered with HTTP status {status}")]
    Status { status: u16 },
    #[error("the OCSP responder sent a web page instead of an answer")]
    Page,
    #[error("the OCSP responder sent more than {OCSP_ANSWER_BYTES_MAX} bytes")]
    TooLarge,
}

/// A client of one responder. It reuses connections, goes through the environment's proxy, and follows no redirect.
#[derive(Clone)]
pub struct Responder {
    url: Url,
    proxy: Proxy,
    client: Client,
}

impl Responder {
    /// Reads the files of the settings, and does not connect yet.
    pub fn new(settings: &ResponderSettings) -> Result<Self, SettingsError> {
        let url = Url::parse(&settings.url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or(SettingsError::Url)?;
        if url.scheme() == "http" && (settings.certificate.is_some() || settings.server_ca.is_some()) {
            return Err(SettingsError::NotHttps);
        }
        let proxy = Proxy::from_environment();
        Ok(Self { url, client: proxy.client(client_tls(settings)?), proxy })
    }

    /// Posts a request in DER, and returns the body of the response within [`OCSP_DEADLINE`].
    pub async fn ask(&self, request: Vec<u8>) -> Result<Vec<u8>, AskError> {
        tokio::time::timeout(OCSP_DEADLINE, self.exchange(request)).await.unwrap_or(Err(AskError::Silent))
    }

    async fn exchange(&self, request: Vec<u8>) -> Result<Vec<u8>, AskError> {
        let unreachable = |error| AskError::Unreachable { reason: self.proxy.describe_failure(&error) };
        // Web firewalls refuse a request without a user agent, and a server may compress unless it is told not to.
        let post = self
            .client
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/ocsp-request")
            .header(ACCEPT, "application/ocsp-response")
            .header(ACCEPT_ENCODING, "identity")
            .header(USER_AGENT, concat!("warifu/", env!("CARGO_PKG_VERSION")));
        let mut response = post.body(request).send().await.map_err(unreachable)?;
        if !response.status().is_success() {
            return Err(AskError::Status { status: response.status().as_u16() });
        }
        let mut answer = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
            if answer.len() + chunk.len() > OCSP_ANSWER_BYTES_MAX {
                return Err(AskError::TooLarge);
            }
            answer.extend_from_slice(&chunk);
        }
        // Responders do not all label their answers correctly, so the content decides.
        if answer.trim_ascii_start().starts_with(b"<") { Err(AskError::Page) } else { Ok(answer) }
    }
}

impl fmt::Debug for Responder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").field("host", &self.url.host_str()).finish_non_exhaustive()
    }
}

/// The responders of all `[[ocsp]]` tables of a configuration.
#[derive(Clone, Debug, Default)]
pub struct Responders(BTreeMap<Option<SpkiHash>, Responder>);

impl Responders {
    /// Reads the files of all tables, and does not connect yet.
    pub fn new(tables: &[ResponderSettings]) -> Result<Self, SettingsError> {
        let mut by_ca = BTreeMap::new();
        for settings in tables {
            if by_ca.insert(settings.ca, Responder::new(settings)?).is_some() {
                return Err(SettingsError::Twice);
            }
        }
        Ok(Self(by_ca))
    }

    /// Returns the responder for the CA with this key.
    #[must_use]
    pub fn of(&self, ca: SpkiHash) -> Option<&Responder> {
        self.0.get(&Some(ca)).or_else(|| self.0.get(&None))
    }
}

fn client_tls(settings: &ResponderSettings) -> Result<ClientConfig, SettingsError> {
    let mut roots = RootCertStore::empty();
    match &settings.server_ca {
        Some(path) => certificates(path)?.into_iter().try_for_each(|certificate| roots.add(certificate))?,
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    match (&settings.certificate, &settings.key) {
        (Some(chain), Some(key)) => Ok(builder.with_client_auth_cert(certificates(chain)?, private_key(key)?)?),
        (None, None) => Ok(builder.with_no_client_auth()),
        _ => Err(SettingsError::HalfIdentity),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use rustls::ServerConfig;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::server::WebPkiClientVerifier;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;

    fn at(url: &str) -> ResponderSettings {
        ResponderSettings { url: url.to_owned(), ca: None, certificate: None, key: None, server_ca: None }
    }

    #[test]
    fn unusable_tables_are_named() {
        let (plain, secure, file) = (at("http://localhost"), at("https://localhost"), Some(PathBuf::from("absent")));
        let table = [
            (vec![at("localhost:80")], "begins with http://"),
            (vec![at("file:///answer")], "begins with http://"),
            (vec![ResponderSettings { server_ca: file.clone(), ..plain.clone() }], "begins with https://"),
            (vec![ResponderSettings { key: file.clone(), ..secure.clone() }], "set together"),
            (vec![ResponderSettings { server_ca: file, ..secure.clone() }], "absent contains no usable certificate"),
            (vec![plain, secure], "the same `ca`"),
        ];
        for (tables, wanted) in table {
            let error = warifu_protocol::printable::error_chain(&Responders::new(&tables).expect_err(wanted));
            assert!(error.contains(wanted), "{error}");
        }
    }

    #[test]
    fn a_table_without_a_ca_serves_the_other_cas() {
        let [named, other] = [1, 2].map(|byte| SpkiHash::new([byte; 32]));
        let tables = [ResponderSettings { ca: Some(named), ..at("http://localhost:1") }, at("http://localhost:2")];
        let port = |tables, ca| Responders::new(tables).expect("valid").of(ca).and_then(|one| one.url.port());
        assert_eq!([port(&tables, named), port(&tables, other), port(&tables[..1], other)], [Some(1), Some(2), None]);
    }

    #[tokio::test]
    async fn https_checks_the_server_and_shows_the_client_certificate() {
        let [server, client] =
            [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".into()]).expect("made"));
        let provider = Arc::new(aws_lc_rs::default_provider());
        let mut clients = RootCertStore::empty();
        clients.add(client.cert.der().clone()).expect("a root");
        let verifier = WebPkiClientVerifier::builder_with_provider(clients.into(), Arc::clone(&provider));
        let tls = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_client_cert_verifier(verifier.build().expect("a verifier"))
            .with_single_cert(vec![server.cert.der().clone()], PrivateKeyDer::from(server.signing_key));
        let acceptor = TlsAcceptor::from(Arc::new(tls.expect("a server")));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("https://{}", listener.local_addr().expect("an address"));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(mut stream) = acceptor.accept(stream).await else { continue };
                let mut request = Vec::new();
                while !request.ends_with(b"question") {
                    request.push(stream.read_u8().await.expect("a whole request"));
                }
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nanswer").await.expect("written");
                stream.shutdown().await.expect("closed");
            }
        });

        let directory = tempfile::tempdir().expect("a directory");
        let file = |name: &str, text: String| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).expect("written");
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).expect("private");
            Some(PathBuf::from(name))
        };
        let mut whole = ResponderSettings {
            certificate: file("client.pem", client.cert.pem()),
            key: file("client.key", client.signing_key.serialize_pem()),
            server_ca: file("server.pem", server.cert.pem()),
            ..at(&url)
        };
        whole.resolve(directory.path());
        let ask = async |settings| Responder::new(&settings).expect("valid").ask(b"question".to_vec()).await;
        assert_eq!(ask(whole.clone()).await, Ok(b"answer".to_vec()));
        let anonymous = ResponderSettings { certificate: None, key: None, ..whole.clone() };
        for settings in [anonymous, ResponderSettings { server_ca: None, ..whole }] {
            std::assert_matches!(ask(settings).await, Err(AskError::Unreachable { .. }));
        }
    }
}
