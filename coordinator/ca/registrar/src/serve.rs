//! Starts the registrar.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::task::JoinSet;
use warifu_api::read_tls_key;
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::files;
use warifu_protocol::SpkiHash;
use warifu_protocol::transport::{Chain, KnownKeys, PinnedClients};

use crate::config::Config;
use crate::error::StartError;
use crate::issuers::Issuers;
use crate::licences::Licences;
use crate::service::Registrar;
use crate::{http, worker};

/// A running registrar. Dropping it stops the registrar; every acknowledged change is on disk already.
#[derive(Debug)]
pub struct Serving {
    /// The address that it listens on.
    pub address: SocketAddr,
    tasks: JoinSet<()>,
}

impl Serving {
    /// Waits until a task of the registrar ends, which happens only after a fault.
    pub async fn failed(&mut self) {
        self.tasks.join_next().await;
    }
}

/// Time for a client's handshake, and for its first request.
const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(10);
const KEY_BYTES_MAX: usize = 64 * 1024;

/// Starts the registrar on the current runtime, which must be multi-threaded. The cluster need not be reachable yet.
pub fn start(config: Config) -> Result<Serving, StartError> {
    let (tls, listen) = (RustlsConfig::from_config(Arc::new(server_tls(&config)?)), config.https.listen);
    let registrar = Arc::new(tokio::task::block_in_place(|| Registrar::open(config))?);
    let failed = |source| StartError::Listen { address: listen, source };
    let listener = TcpListener::bind(listen).map_err(failed)?;
    let address = listener.set_nonblocking(true).and_then(|()| listener.local_addr()).map_err(failed)?;
    let server =
        axum_server::Server::<SocketAddr>::from_listener(tokio::net::TcpListener::from_std(listener).map_err(failed)?)
            .acceptor(RustlsAcceptor::new(tls).handshake_timeout(HANDSHAKE_DEADLINE))
            .first_request_timeout(HANDSHAKE_DEADLINE)
            .http1_only();
    let (mut tasks, service) = (JoinSet::new(), http::router(Arc::clone(&registrar)).into_make_service());
    tasks.spawn(async move {
        if let Err(error) = server.serve(service).await {
            tracing::error!(%error, "the HTTPS listener stopped");
        }
    });
    let shared = Arc::clone(&registrar);
    tasks.spawn(async move { worker::advance(&shared).await });
    tasks.spawn(async move { worker::upkeep(&registrar).await });
    Ok(Serving { address, tasks })
}

/// Reads every file that the configuration names, except the store and its key. Returns warnings.
pub fn check(config: &Config) -> Result<Vec<String>, StartError> {
    server_tls(config)?;
    load_genesis(&config.genesis)?;
    config.connection().client()?;
    Licences::load(&config.licences, &config.directory)?;
    Ok(Issuers::load(&config.issuers, config.crl_hours)?.warnings(now()))
}

struct ClientKeys(BTreeSet<SpkiHash>);

impl KnownKeys for ClientKeys {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.0.contains(spki)
    }
}

/// TLS 1.3, for the configured clients' keys only.
fn server_tls(config: &Config) -> Result<ServerConfig, StartError> {
    let chain =
        files::read_certificates_der(&config.https.certificate)?.into_iter().map(CertificateDer::from).collect();
    let key = read_tls_key(&files::read_secret(&config.https.key, "HTTPS key", KEY_BYTES_MAX)?)
        .map_err(|reason| files::malformed(&config.https.key, "HTTPS key", &reason))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let keys = Arc::new(ClientKeys(config.clients.iter().map(|client| client.spki).collect()));
    let verifier = Arc::new(PinnedClients::new(keys, Chain::Ignored, &provider));
    let mut tls = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .and_then(|builder| builder.with_client_cert_verifier(verifier).with_single_cert(chain, key))
        .map_err(|error| StartError::Setting(format!("the certificate and key in [https] cannot be used: {error}")))?;
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(tls)
}
