//! Starts and stops the gateway.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::any;
use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::task::{JoinSet, block_in_place};
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;
use warifu_client::card::{Card, CardError, Pin};
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::files;
use warifu_client::keys::TerminalKey;
use warifu_daemon::{Process, ReloadError, Reloaded};
use warifu_https::limits::CLIENT_HEAD_DEADLINE;
use warifu_https::{Validity, log_renewal, tls_config};
use warifu_pages::loopback::{protect_page, protect_response};
use warifu_protocol::transport::KnownKeys;
use warifu_protocol::{Blob, ClusterRecord, Name};

use super::access::Applications;
use super::config::GatewayConfig;
use super::health::{self, Health};
use super::links::LinkKey;
use super::logins::Logins;
use super::metrics::Metrics;
use super::state::{Facility, Gateway};
use super::{agents, applications, browsers};
use crate::shared::api::with_fallbacks;
use crate::shared::body::Bodies;
use crate::shared::config::inconsistent;
use crate::shared::description::{self, OPENAPI_PATH};
use crate::shared::error::AgentError;
use crate::shared::error_body::ErrorBody;
use crate::shared::messages::HOURS_DEFAULT;
use crate::shared::server::{listen, serve};
use crate::shared::sessions::{Agent, lock_state};
use crate::shared::tokens::TOKENS_DIRECTORY;

/// A running gateway. Dropping it stops the gateway at once.
pub struct Running {
    /// The address for browsers, agents, and applications with a token.
    pub address: SocketAddr,
    /// The address for applications with a client certificate.
    pub mutual_address: Option<SocketAddr>,
    /// The address of the metrics and health endpoints.
    pub metrics: SocketAddr,
    gateway: Arc<Gateway>,
    health: Arc<Health>,
    config: GatewayConfig,
    listeners: Vec<Listener>,
    servers: JoinSet<()>,
    /// The other tasks. The one that follows the cluster's status is apart, because a stop ends it first.
    tasks: JoinSet<()>,
    follower: JoinSet<()>,
    _lock: files::FileLock,
}

/// An HTTPS listener.
struct Listener {
    tls: RustlsConfig,
    clients: Option<Arc<dyn KnownKeys>>,
    handle: Handle<SocketAddr>,
}

/// Reads every file that the configuration names. It writes nothing, and sends no request.
pub fn check(config: &GatewayConfig) -> Result<(), AgentError> {
    config.log.parse_filter().map_err(|error| inconsistent(format!("is refused: {error}")))?;
    read_cluster(config)?;
    tls_config(&config.https.certificate, &config.https.key, None)?;
    Applications::open(&config.applications, None)?;
    config.coordinators.client()?;
    let mut terminals = BTreeMap::new();
    for facility in &config.facilities {
        config.terminal(facility).coordinators.client()?;
        if let Some(other) = terminals.insert(TerminalKey::load(&facility.terminal_key)?.terminal, &facility.id) {
            let id = &facility.id;
            return Err(inconsistent(format!("gives {other} and {id} the same terminal key; each needs its own")));
        }
    }
    Ok(())
}

/// Starts the gateway on the current runtime, which must be multi-threaded. The cluster need not be reachable yet.
pub async fn start(config: GatewayConfig) -> Result<Running, AgentError> {
    block_in_place(|| check(&config))?;
    let lock = lock_state(&config.state, "gateway")?.ok_or(AgentError::GatewayRunning)?;
    let public = listen(config.https.listen).await?;
    let mutual = match config.https.mutual_listen {
        Some(address) => Some(listen(address).await?),
        None => None,
    };
    let metrics = listen(config.metrics).await?;
    block_in_place(|| spawn(&config, lock, public, mutual, metrics))
}

type Bound = (TcpListener, SocketAddr);

/// This function is not async, so the server is compiled in this crate and not again in each caller's.
fn spawn(
    config: &GatewayConfig,
    lock: files::FileLock,
    public: Bound,
    mutual: Option<Bound>,
    metrics: Bound,
) -> Result<Running, AgentError> {
    let cluster = read_cluster(config)?;
    let (gateway, health) = (Arc::new(open(config, &cluster)?), Arc::new(Health::new()));
    let mut running = Running {
        address: public.1,
        mutual_address: mutual.as_ref().map(|(_, address)| *address),
        metrics: metrics.1,
        gateway: Arc::clone(&gateway),
        health: Arc::clone(&health),
        config: config.clone(),
        listeners: Vec::new(),
        servers: JoinSet::new(),
        tasks: serve(metrics.0, health::routes(Arc::clone(&gateway), Arc::clone(&health))),
        follower: JoinSet::new(),
        _lock: lock,
    };
    running.follower.spawn(health.follow(config.coordinators.client()?, cluster.policy.clock_skew_millis_max));
    for Facility { agent, span, .. } in gateway.facilities.values() {
        running.tasks.spawn(Arc::clone(agent).maintain().instrument(span.clone()));
    }
    let api = Router::new()
        .route("/v1/{*path}", any(applications::dispatch))
        .route(OPENAPI_PATH, description::route(&config.url, true).with_state(()));
    running.listen(public.0, None, api.clone().merge(browsers::routes()).merge(agents::routes()))?;
    if let Some((listener, _)) = mutual {
        running.listen(listener, Some(Arc::clone(&gateway.applications) as _), api)?;
    }
    Ok(running)
}

/// Resumes each facility's sessions.
fn open(config: &GatewayConfig, cluster: &ClusterRecord) -> Result<Gateway, AgentError> {
    let tokens = config.state.join(TOKENS_DIRECTORY);
    files::make_directory(&tokens)?;
    let mut facilities = BTreeMap::new();
    for facility in &config.facilities {
        let agent = Agent::open_in(cluster.clone(), config.terminal(facility), true)?;
        facilities.insert(facility.id.clone(), Facility::new(agent));
    }
    Ok(Gateway {
        url: config.url.clone(),
        agent_url: format!("http://127.0.0.1:{}", config.agent_port),
        applications: Arc::new(Applications::open(&config.applications, Some(&tokens))?),
        metrics: Metrics::new(facilities.keys()),
        facilities,
        link_key: LinkKey::generate(),
        logins: Mutex::new(Logins::new()),
        bodies: Bodies::new(),
        logged: Mutex::default(),
    })
}

fn read_cluster(config: &GatewayConfig) -> Result<ClusterRecord, AgentError> {
    Ok(load_cluster(&load_genesis(&config.genesis)?, config.roster.as_deref())?)
}

impl Running {
    fn listen(
        &mut self,
        listener: TcpListener,
        clients: Option<Arc<dyn KnownKeys>>,
        routes: Router<Arc<Gateway>>,
    ) -> Result<(), AgentError> {
        let (tls, chain) = tls_config(&self.config.https.certificate, &self.config.https.key, clients.clone())?;
        self.set_chain(chain);
        let (tls, handle) = (RustlsConfig::from_config(Arc::new(tls)), Handle::new());
        let router = with_fallbacks(routes.with_state(Arc::clone(&self.gateway))).layer(map_response(protect));
        let server = warifu_https::serve(
            listener,
            tls.clone(),
            CONNECTIONS_MAX,
            CLIENT_HEAD_DEADLINE,
            handle.clone(),
            TaskTracker::new(),
            router,
        );
        self.servers.spawn(async move {
            if let Err(error) = server.await {
                tracing::error!(%error, "an HTTPS listener stopped");
            }
        });
        self.listeners.push(Listener { tls, clients, handle });
        Ok(())
    }

    fn set_chain(&self, chain: Vec<Validity>) {
        self.gateway.metrics.set_chain(&chain);
        self.health.set_chain(chain);
    }

    /// Reads the HTTPS certificate and its key again, for new connections.
    ///
    /// # Errors
    /// Fails if they cannot be used. The previous ones then stay in use.
    pub fn renew_certificate(&self) -> Result<(), AgentError> {
        for listener in &self.listeners {
            let (tls, chain) =
                tls_config(&self.config.https.certificate, &self.config.https.key, listener.clients.clone())?;
            listener.tls.reload_from_config(Arc::new(tls));
            self.set_chain(chain);
        }
        Ok(())
    }

    /// Logs a holder in with a card that is in this process, for trials and benchmarks.
    ///
    /// # Errors
    /// Fails as a login through an agent does.
    pub async fn log_in(
        &self,
        facility: &Name,
        holder: &Name,
        card: &mut dyn Card,
        pin: &Pin,
    ) -> Result<(), ErrorBody> {
        let failed = |error: CardError| ErrorBody::from(&error);
        let certificate = Blob(card.certificate().map_err(failed)?);
        let offer = self.gateway.offer(facility, holder, HOURS_DEFAULT, certificate).await?;
        let signature = block_in_place(|| card.sign(pin, &offer.statement.message())).map_err(failed)?;
        self.gateway.accept(facility, holder, offer, Blob(signature)).await
    }

    /// Runs until the process is told to stop, and then stops. SIGHUP reloads the HTTPS certificate, and the log filter
    /// from `file`. Returns false if a task of the gateway has ended, which happens only after a fault.
    pub async fn run(mut self, process: Process, file: &Path) -> bool {
        let [mut servers, mut tasks, mut follower] =
            [&mut self.servers, &mut self.tasks, &mut self.follower].map(std::mem::take);
        tokio::select! {
            _ = servers.join_next() => return false,
            _ = tasks.join_next() => return false,
            _ = follower.join_next() => return false,
            () = process.until_stopped(|| self.reload(file)) => {}
        }
        (self.servers, self.tasks, self.follower) = (servers, tasks, follower);
        self.stop().await;
        true
    }

    fn reload(&self, file: &Path) -> Result<Reloaded, ReloadError> {
        log_renewal(self.renew_certificate());
        let mut config = GatewayConfig::load(file)?;
        let filter = config.log.parse_filter()?;
        config.log.filter.clone_from(&self.config.log.filter);
        let needs_restart = serde_json::to_value(config)? != serde_json::to_value(&self.config)?;
        Ok(Reloaded { applied: "the log filter", filter, needs_restart })
    }

    /// Reports not ready, refuses new connections, and lets running requests finish.
    pub async fn stop(mut self) {
        self.follower.shutdown().await;
        self.health.stop();
        self.listeners.iter().for_each(|listener| listener.handle.graceful_shutdown(Some(SHUTDOWN_DEADLINE)));
        while self.servers.join_next().await.is_some() {}
        self.tasks.shutdown().await;
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Open connections are tasks of their own.
        self.listeners.iter().for_each(|listener| listener.handle.shutdown());
    }
}

async fn protect(mut response: Response) -> Response {
    protect_response(response.headers_mut());
    protect_page(response.headers_mut());
    response
}

/// Connections of one listener: many times what one application may use for a facility. Further ones are closed at once.
const CONNECTIONS_MAX: u32 = 16 * 1024;
/// Longer than a document is retried.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(20);
