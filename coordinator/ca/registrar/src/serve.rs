//! Starts, reloads and stops the registrar.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio::task::{JoinSet, block_in_place};
use tokio_util::task::TaskTracker;
use warifu_client::clock::now;
use warifu_client::cluster::{ChainMemory, load_genesis};
use warifu_client::files;
use warifu_daemon::connections::{Port, serve_plain};
use warifu_daemon::{Process, ReloadError, Reloaded};
use warifu_https::{Validity, log_renewal, tls_config_for};
use warifu_protocol::RosterChain;
use warifu_protocol::transport::KnownKeys;

use crate::config::Config;
use crate::daily_backup::DailyBackup;
use crate::error::StartError;
use crate::health::Health;
use crate::issuers::Issuers;
use crate::licences::Licences;
use crate::pinned::Misfits;
use crate::service::Registrar;
use crate::store::{Backup, Store};
use crate::{holder_news, http, notifier, withdrawn, worker};

/// Connections of portals and desks, below the usual limit on open files. Further ones are closed at once.
const CONNECTIONS_MAX: u32 = 512;
/// Longer than a client waits for a response.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(20);

/// A running registrar. Dropping it stops the registrar; every acknowledged change is on disk already.
pub struct Serving {
    /// The address that it listens on.
    pub address: SocketAddr,
    registrar: Arc<Registrar>,
    health: Arc<Health>,
    tls: RustlsConfig,
    handle: Handle<SocketAddr>,
    server: JoinSet<()>,
    tasks: JoinSet<()>,
}

/// Starts the registrar on the current runtime, which must be multi-threaded. The cluster need not be reachable yet.
pub fn start(config: Config) -> Result<Serving, StartError> {
    // A wrong file must not leave a new store behind.
    server_tls(&config, None)?;
    let registrar = Arc::new(block_in_place(|| Registrar::open(config))?);
    let (tls, chain) = server_tls(&registrar.config, Some(Arc::clone(&registrar) as _))?;
    let (tls, port) = (RustlsConfig::from_config(Arc::new(tls)), Port::new(CONNECTIONS_MAX));
    let health = Arc::new(Health::new(Arc::clone(&registrar), chain, Arc::clone(&port)));
    let (listener, address) = listen(registrar.config.https.listen)?;
    let (handle, mut server, mut tasks) = (Handle::new(), JoinSet::new(), JoinSet::new());
    if let Some(metrics) = registrar.config.metrics {
        let pages = serve_plain(listen(metrics)?.0, Arc::clone(&health.port), Arc::clone(&health).pages());
        tasks.spawn(async { drop(pages.await) });
        tasks.spawn(Arc::clone(&health).follow());
    }
    let routes = http::router(Arc::clone(&registrar));
    let https = warifu_https::serve(listener, tls.clone(), port, None, handle.clone(), TaskTracker::new(), routes);
    server.spawn(async {
        if let Err(error) = https.await {
            tracing::error!(%error, "the HTTPS listener stopped");
        }
    });
    let [advancing, keeping, watching, comparing, admitting] = [(); 5].map(|()| Arc::clone(&registrar));
    tasks.spawn(async move { admitting.clients.follow(&admitting.sites).await });
    tasks.spawn(async move { worker::advance(&advancing).await });
    tasks.spawn(async move { worker::upkeep(&keeping).await });
    tasks.spawn(async move { worker::watch_recoveries(&watching).await });
    tasks.spawn(async move { withdrawn::watch_register(&comparing).await });
    if let Some(notices) = registrar.config.notices.clone() {
        let [delivering, reading] = [(); 2].map(|()| Arc::clone(&registrar));
        tasks.spawn(async move { notifier::deliver(&delivering, &notices.command).await });
        tasks.spawn(async move { holder_news::watch(&reading).await });
    }
    Ok(Serving { address, registrar, health, tls, handle, server, tasks })
}

impl Serving {
    /// Runs until the process is told to stop, and lets running requests finish. SIGHUP reloads the HTTPS certificate, and
    /// the clients and the log filter from `file`. Returns false if a task has ended, which happens only after a fault.
    pub async fn run(mut self, process: Process, file: &Path) -> bool {
        let [mut server, mut tasks] = [&mut self.server, &mut self.tasks].map(std::mem::take);
        tokio::select! {
            _ = server.join_next() => return false,
            _ = tasks.join_next() => return false,
            () = process.until_shutdown(|| self.reload(file)) => {}
        }
        drop(tasks);
        self.handle.graceful_shutdown(Some(SHUTDOWN_DEADLINE));
        server.join_next().await;
        true
    }

    fn reload(&self, file: &Path) -> Result<Reloaded, ReloadError> {
        let started_with = &self.registrar.config;
        log_renewal(server_tls(started_with, Some(Arc::clone(&self.registrar) as _)).map(|(tls, chain)| {
            self.tls.reload_from_config(Arc::new(tls));
            *self.health.chain.lock() = chain;
        }));
        let config = Config::load(file)?;
        let filter = config.log.parse_filter()?;
        self.registrar.clients.replace(config.clients.clone());
        Ok(Reloaded {
            applied: "the clients and the log filter",
            filter,
            needs_restart: started_with.needs_restart_for(config),
        })
    }
}

/// Reads every file that the configuration names, except the store and its key, of which it checks the presence.
/// Returns warnings.
pub fn check(config: &Config) -> Result<Vec<String>, StartError> {
    server_tls(config, None)?;
    let genesis = load_genesis(&config.genesis)?;
    let remembered = ChainMemory::new(&config.data, genesis.cluster()).load(&genesis)?;
    let roster = remembered.unwrap_or_else(|| RosterChain::founded(&genesis));
    config.connection().client()?;
    Store::check_not_lost(&config.data, &config.sealing_key)?;
    Licences::load(&config.licences, &config.directory)?;
    let issuers = Issuers::load(&config.issuers, &config.ocsp, config.crl_hours)?;
    let misfits = Misfits::of(&config.keys, &issuers, roster.cluster()).all();
    Ok(misfits
        .map(|text| format!("by the roster that this registrar knows, {text}"))
        .chain(issuers.warnings(roster.cluster(), now()))
        .chain(issuers.unused())
        .collect())
}

/// Creates an empty store for a registrar that has none.
pub fn create_store(config: &Config) -> Result<(), StartError> {
    Store::create(&config.data, &config.sealing_key, load_genesis(&config.genesis)?.cluster()).map(drop)
}

/// Copies the store into a new file. The registrar may be running.
pub fn back_up(config: &Config, out: &Path) -> Result<Backup, StartError> {
    Store::back_up(&config.data, &config.sealing_key, load_genesis(&config.genesis)?.cluster(), out)
}

/// Copies the store into the directory `to`, saves its key in `key_to`, and deletes old copies. The registrar may be running.
pub fn back_up_daily(config: &Config, to: &Path, key_to: &Path) -> Result<Backup, StartError> {
    let backup = DailyBackup { data: &config.data, sealing_key: &config.sealing_key, to, key_to };
    backup.check_devices()?;
    backup.run(load_genesis(&config.genesis)?.cluster(), now())
}

fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), StartError> {
    let bind = || {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let bound = listener.local_addr()?;
        Ok((TcpListener::from_std(listener)?, bound))
    };
    bind().map_err(|source| StartError::Listen { address, source })
}

fn server_tls(
    config: &Config,
    clients: Option<Arc<dyn KnownKeys>>,
) -> Result<(ServerConfig, Vec<Validity>), StartError> {
    let chain = files::read_certificates_der(&config.https.certificate)?.into_iter().map(Into::into).collect();
    Ok(tls_config_for(chain, &config.https.key, clients)?)
}
