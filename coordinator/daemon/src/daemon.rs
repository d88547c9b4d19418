//! Startup and shutdown of the coordinator process.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use warifu_daemon::connections::serve_plain;
use warifu_daemon::probe::ProbeError;
use warifu_https::limits::LINGER_QUIET;
use warifu_https::ocsp::{Responders, SettingsError};
use warifu_https::{IsFavoured, TlsError, Validity, serve, tls_config};
use warifu_protocol::cluster::RosterFileError;
use warifu_protocol::transport::{ClientError, IdentityError, TlsIdentity};
use warifu_protocol::{ClusterId, ClusterRecord, Genesis, GenesisError, Name, RosterChain, RosterFile, SpkiHash, text};

use crate::config::{ClientEntry, ClientRole, Config, ConfigError, TlsFiles};
use crate::drain::{self, DrainError};
use crate::http::{App, Clients, pages, router};
use crate::limits::UPKEEP_CALL_DEADLINE;
use crate::metrics::Metrics;
use crate::nodes::{CallNode, Nodes, QuicNodes, Roster, Stops};

/// An error that keeps the coordinator from starting or running.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The configuration cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The genesis cannot be used.
    #[error("cannot use the genesis {}", path.display())]
    Genesis {
        path: PathBuf,
        /// The cause.
        source: GenesisError,
    },
    /// The TLS identity cannot be used.
    #[error("cannot use the identity in {} and {}", files.certificate.display(), files.key.display())]
    Identity {
        files: TlsFiles,
        /// The cause.
        source: IdentityError,
    },
    /// The roster cannot be used.
    #[error("cannot use the roster {}", path.display())]
    Roster {
        path: PathBuf,
        /// The cause.
        source: RosterFileError,
    },
    /// Genesis and roster name no coordinator of this name.
    #[error(
        "the roster has no coordinator {name}; if an order added it, set `roster` in the configuration to the file \
         that `warifu roster export` writes, or a site's `warifu-node admin roster`"
    )]
    NotInRoster {
        /// Name of the configuration.
        name: Name,
    },
    /// The roster gives this coordinator another key.
    #[error(
        "the roster lists the key {expected} for coordinator {name}, but the configured identity has the key {found}"
    )]
    OtherKey {
        /// The coordinator's name.
        name: Name,
        /// In the roster.
        expected: SpkiHash,
        /// In the file.
        found: SpkiHash,
    },
    /// No socket for calls to the nodes.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The server's TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The `[[ocsp]]` tables cannot be used.
    #[error(transparent)]
    Ocsp(#[from] SettingsError),
    /// An address cannot be listened on.
    #[error("cannot listen on {address}")]
    Listen {
        address: SocketAddr,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The log filter cannot be parsed.
    #[error(transparent)]
    LogFilter(#[from] warifu_daemon::FilterError),
    /// A running coordinator did not pass a probe.
    #[error(transparent)]
    Probe(#[from] ProbeError),
    /// A running coordinator was not drained.
    #[error(transparent)]
    Drain(#[from] DrainError),
    /// Signals cannot be received, or threads not started.
    #[error("cannot start threads or install signal handlers")]
    System {
        /// The operating system's error.
        source: std::io::Error,
    },
}

/// A running coordinator.
pub struct Running {
    /// The bound address of the HTTPS listener.
    pub https: SocketAddr,
    /// The bound address of the metrics and health endpoints.
    pub metrics: SocketAddr,
    /// The server's TLS state, for reloading the certificate.
    tls: RustlsConfig,
    app: Arc<App>,
    handle: Handle<SocketAddr>,
    server: JoinHandle<std::io::Result<()>>,
    background: CancellationToken,
    pages: JoinHandle<()>,
    tasks: TaskTracker,
    lingering: TaskTracker,
    config: Config,
}

/// Runs a coordinator until `until_shutdown` completes, then lets running requests finish.
pub(crate) async fn run(config: Config, until_shutdown: impl AsyncFnOnce(&Running)) -> Result<(), RunError> {
    let (genesis, chain) = read_roster(&config)?;
    let cluster = chain.cluster();
    let identity = identity(&config, cluster)?;
    let client = Arc::new(QuicNodes::new(cluster, config.addresses(), &identity)?);
    let id = cluster.cluster;
    let running = start(config, genesis, chain, Arc::clone(&client) as _).await?;
    tracing::info!(https = %running.https, metrics = %running.metrics, cluster = %id, "the coordinator started");
    until_shutdown(&running).await;
    tracing::info!("the coordinator is shutting down");
    running.stop().await;
    client.shutdown().await;
    Ok(())
}

/// Starts a coordinator with the given transport to the nodes.
///
/// # Errors
/// [`RunError`] when files cannot be used or addresses are taken.
pub async fn start(
    config: Config,
    genesis: Genesis,
    roster: RosterChain,
    calls: Arc<dyn CallNode>,
) -> Result<Running, RunError> {
    let background = CancellationToken::new();
    let tasks = TaskTracker::new();
    let clients = Arc::new(Clients::new(&config.clients));
    let (tls, chain) = server_tls(&config, &clients)?;
    let tls = RustlsConfig::from_config(Arc::new(tls));
    let responders = Responders::new(&config.ocsp)?;
    let (listener, https) = listen(config.https.listen).await?;
    let (pages_listener, metrics) = listen(config.metrics).await?;

    let cluster = roster.cluster().clone();
    let nodes = Nodes::start(cluster, config.name.clone(), calls, Arc::new(Metrics::new()), &background, &tasks);
    let stops = Stops::new(Arc::clone(&nodes), background.clone(), tasks.clone());
    let roster = Arc::new(Roster::new(genesis, roster));
    tasks.spawn(background.clone().run_until_cancelled_owned(Arc::clone(&roster).keep(Arc::clone(&nodes))));
    let app = Arc::new(App::new(nodes, roster, stops, clients, responders, &config.limits));
    tasks.spawn(background.clone().run_until_cancelled_owned(Arc::clone(&app.ocsp).keep(config.limits.ocsp_pause)));
    tasks.spawn(background.clone().run_until_cancelled_owned(Arc::clone(&app).follow_clients()));
    app.nodes.metrics.set_config_bytes(config.file_bytes);
    app.set_https_chain(chain);
    tasks.spawn(background.clone().run_until_cancelled_owned(Arc::clone(&app).log_readiness()));

    let (handle, lingering) = (Handle::new(), TaskTracker::new());
    let routes = router(Arc::clone(&app));
    let clients = Arc::clone(&app.clients);
    let is_desk: IsFavoured =
        Arc::new(move |certificate| clients.by_certificate(certificate).is_some_and(|one| one.role == ClientRole::Ca));
    let port = Arc::clone(&app.https_port);
    let server =
        tokio::spawn(serve(listener, tls.clone(), port, Some(is_desk), handle.clone(), lingering.clone(), routes));

    match drain::listen(metrics) {
        Ok(listener) => {
            drop(tasks.spawn(background.clone().run_until_cancelled_owned(drain::serve(listener, Arc::clone(&app)))))
        }
        Err(error) => tracing::warn!(%error, "cannot listen on a Unix socket, so `drain` will not work"),
    }
    let pages = serve_plain(pages_listener, Arc::clone(&app.metrics_port), pages(Arc::clone(&app)));
    let pages = tokio::spawn(async move {
        if let Err(error) = pages.await {
            tracing::error!(%error, "the metrics and health endpoints stopped");
        }
    });
    Ok(Running { https, metrics, tls, app, handle, server, background, pages, tasks, lingering, config })
}

impl Running {
    /// Reads the certificate and key of the HTTPS listener again, for new connections.
    ///
    /// # Errors
    /// Fails if they cannot be used. The previous ones then stay in use.
    pub fn renew_certificate(&self) -> Result<(), TlsError> {
        let (tls, chain) = server_tls(&self.config, &self.app.clients)?;
        self.tls.reload_from_config(Arc::new(tls));
        self.app.set_https_chain(chain);
        Ok(())
    }

    /// Replaces the clients of the configuration. One that nothing admits any more is refused from its next request on.
    pub fn replace_clients(&self, entries: &[ClientEntry]) {
        self.app.clients.replace(entries);
    }

    /// Notes the size of a reloaded configuration.
    pub(crate) fn set_config_bytes(&self, bytes: u64) {
        self.app.nodes.metrics.set_config_bytes(bytes);
    }

    /// Shuts down in this order: reports not ready, refuses new connections, finishes or aborts running requests, and
    /// stops background tasks.
    pub async fn stop(self) {
        let Self { app, handle, server, background, pages, tasks, lingering, config, .. } = self;
        app.begin_stopping();
        handle.graceful_shutdown(Some(config.shutdown_deadline));
        let (server, _) = tokio::join!(server, timeout(UPKEEP_CALL_DEADLINE, app.nodes.announce_leaving(true)));
        if let Err(error) = server.map_err(std::io::Error::from).flatten() {
            tracing::error!(%error, "the HTTPS server failed");
        }
        background.cancel();
        tasks.close();
        tasks.wait().await;
        // Give clients time to read the last responses. The wait is bounded, since a client may keep sending.
        lingering.close();
        let _ = timeout(2 * LINGER_QUIET, lingering.wait()).await;
        // A page that is being read is not worth waiting for.
        pages.abort();
    }
}

/// Reads every file that a start reads, and returns the cluster's id.
pub(crate) fn check(config: &Config) -> Result<ClusterId, RunError> {
    let (genesis, chain) = read_roster(config)?;
    identity(config, chain.cluster())?;
    server_tls(config, &Arc::new(Clients::new(&config.clients)))?;
    warifu_https::require_alt_name(&config.https.certificate)?;
    Responders::new(&config.ocsp)?;
    Ok(genesis.cluster())
}

fn read_roster(config: &Config) -> Result<(Genesis, RosterChain), RunError> {
    let read =
        |path: &Path| text::read_file(path).map_err(|source| ConfigError::File { path: path.to_owned(), source });
    let genesis = Genesis::from_toml(&read(&config.genesis)?)
        .map_err(|source| RunError::Genesis { path: config.genesis.clone(), source })?;
    let chain = match &config.roster {
        None => RosterChain::founded(&genesis),
        Some(path) => {
            let invalid = |source| RunError::Roster { path: path.clone(), source };
            let RosterFile { orders, consents } = RosterFile::parse(&read(path)?).map_err(invalid)?;
            RosterChain::verify(&genesis, orders, &consents).map_err(|error| invalid(error.into()))?
        }
    };
    Ok((genesis, chain))
}

fn identity(config: &Config, cluster: &ClusterRecord) -> Result<TlsIdentity, RunError> {
    let identity = TlsIdentity::load(&config.identity.certificate, &config.identity.key)
        .map_err(|source| RunError::Identity { files: config.identity.clone(), source })?;
    let entry = cluster.coordinator(&config.name).ok_or_else(|| RunError::NotInRoster { name: config.name.clone() })?;
    if entry.tls_spki != identity.spki_hash() {
        return Err(RunError::OtherKey {
            name: config.name.clone(),
            expected: entry.tls_spki,
            found: identity.spki_hash(),
        });
    }
    Ok(identity)
}

fn server_tls(config: &Config, clients: &Arc<Clients>) -> Result<(ServerConfig, Vec<Validity>), TlsError> {
    tls_config(&config.https.certificate, &config.https.key, Some(Arc::clone(clients) as _))
}

/// Returns the listener with its address, whose port the system may have chosen.
async fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), RunError> {
    let failed = |source| RunError::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}
