//! Starts, reloads and stops the gateway.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::any;
use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use parking_lot::{Mutex, RwLock};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::task::{JoinSet, block_in_place};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;
use warifu_client::card::{Card, Pin};
use warifu_client::files;
use warifu_daemon::connections::Port;
use warifu_daemon::{Process, ReloadError, Reloaded};
use warifu_https::{Validity, log_renewal, names_host, tls_config};
use warifu_pages::loopback::{protect_page, protect_response};
use warifu_protocol::transport::KnownKeys;
use warifu_protocol::{Blob, Name};

use super::config::GatewayConfig;
use super::health::{Health, check_facilities};
use super::links::LinkKey;
use super::logins::Logins;
use super::metrics::Metrics;
use super::state::Gateway;
use super::tenants::{self, Facility, Tenants};
use super::{agents, applications, browsers, probes};
use crate::shared::activity::RefusalLog;
use crate::shared::api::with_fallbacks;
use crate::shared::body::Bodies;
use crate::shared::closings::Closings;
use crate::shared::config::{MISMATCH_ALLOWED, inconsistent};
use crate::shared::description::{self, OPENAPI_PATH};
use crate::shared::error::AgentError;
use crate::shared::error_body::ErrorBody;
use crate::shared::messages::HOURS_DEFAULT;
use crate::shared::server::{listen, serve};
use crate::shared::sessions::lock_state;
use crate::shared::upkeep::CLOSING_PAUSE;

/// A running gateway. Dropping it stops the gateway at once.
pub struct Running {
    /// The address for browsers, agents, and applications with a token.
    pub address: SocketAddr,
    /// The address for applications with a client certificate.
    pub mutual_address: Option<SocketAddr>,
    /// The address of the metrics and health endpoints.
    pub metrics: SocketAddr,
    gateway: Arc<Gateway>,
    /// Restarts the background work after a reload.
    reloaded: Arc<Notify>,
    /// The settings of the start.
    config: GatewayConfig,
    listeners: Vec<Listener>,
    servers: JoinSet<()>,
    tasks: JoinSet<()>,
    _lock: files::FileLock,
}

/// An HTTPS listener.
struct Listener {
    tls: RustlsConfig,
    clients: Option<Arc<dyn KnownKeys>>,
    handle: Handle<SocketAddr>,
}

/// Reads every file that the configuration names, and returns warnings. It writes nothing, and sends no request.
pub fn check(config: &GatewayConfig) -> Result<Vec<String>, AgentError> {
    config.log.parse_filter().map_err(|error| inconsistent(format!("is refused: {error}")))?;
    tls_config(&config.https.certificate, &config.https.key, None)?;
    let mut warnings = tenants::read(config, None)?.0.trust.offline_warnings();
    let lenient = config.facilities.iter().filter(|facility| !facility.refuse_mismatch);
    warnings.extend(lenient.map(|facility| format!("at facility {}, {MISMATCH_ALLOWED}", facility.id)));
    for application in config.applications.iter().filter(|one| one.origins.is_empty() && !one.desktop) {
        let name = &application.name;
        warnings.push(format!("the application {name} can begin no login; give it `origins`, or `desktop = true`"));
    }
    let url = config.url.parse::<http::Uri>().unwrap_or_default();
    let other_host = url.host().filter(|host| !names_host(&config.https.certificate, host));
    let warn = |host| {
        format!("the HTTPS certificate does not name {host}: clients refuse it, unless a proxy shows them another")
    };
    Ok(other_host.map(warn).into_iter().chain(warnings).collect())
}

/// Asks the coordinators about each facility, and fetches the CRLs. Returns the problems.
pub async fn check_online(config: &GatewayConfig) -> Result<Vec<String>, AgentError> {
    let (common, _) = tenants::read(config, None)?;
    let (facilities, ()) = tokio::join!(check_facilities(&common), common.trust.refresh(false));
    Ok(facilities.into_iter().filter_map(|(id, status)| status.problem(&id)).chain(common.trust.problems()).collect())
}

/// Starts the gateway on the current runtime, which must be multi-threaded. The cluster need not be reachable yet.
pub async fn start(config: GatewayConfig) -> Result<Running, AgentError> {
    for warning in block_in_place(|| check(&config))? {
        tracing::warn!("{warning}");
    }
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
    let gateway = Arc::new(open(config)?);
    let mut running = Running {
        address: public.1,
        mutual_address: mutual.as_ref().map(|(_, address)| *address),
        metrics: metrics.1,
        gateway: Arc::clone(&gateway),
        reloaded: Arc::default(),
        config: config.clone(),
        listeners: Vec::new(),
        servers: JoinSet::new(),
        tasks: serve(metrics.0, Arc::clone(&gateway.metrics.ports.metrics), probes::routes(Arc::clone(&gateway))),
        _lock: lock,
    };
    running.tasks.spawn(maintain(Arc::clone(&gateway), Arc::clone(&running.reloaded), config.state.clone()));
    let api = Router::new()
        .route("/v1/{*path}", any(applications::dispatch))
        .route(OPENAPI_PATH, description::route(&config.url, true).with_state(()));
    let ports = &gateway.metrics.ports;
    running.listen(public.0, &ports.https, None, api.clone().merge(browsers::routes()).merge(agents::routes()))?;
    if let Some((listener, _)) = mutual {
        running.listen(listener, &ports.mutual, Some(Arc::clone(&gateway) as _), api)?;
    }
    Ok(running)
}

/// Resumes each facility's sessions.
fn open(config: &GatewayConfig) -> Result<Gateway, AgentError> {
    let (tenants, closings, metrics) =
        (Tenants::open(config, None)?, Closings::open(config.state.join("logouts"))?, Metrics::new());
    tenants.erase_departed(&config.state, &closings)?;
    metrics.add_facilities(tenants.facilities.keys());
    Ok(Gateway {
        url: config.url.clone(),
        agent_url: format!("http://127.0.0.1:{}", config.agent_port),
        tenants: RwLock::new(Arc::new(tenants)),
        closings,
        health: Health::new(),
        stopping: CancellationToken::new(),
        metrics,
        link_key: LinkKey::generate(),
        logins: Mutex::new(Logins::new()),
        bodies: Bodies::new(),
        log: RefusalLog::default(),
    })
}

/// Runs the background work of the tenants in force. It returns only if a task has failed.
async fn maintain(gateway: Arc<Gateway>, reloaded: Arc<Notify>, state: PathBuf) {
    loop {
        let (tenants, mut tasks) = (gateway.tenants(), JoinSet::new());
        for Facility { agent, span, .. } in tenants.facilities.values() {
            tasks.spawn(Arc::clone(agent).maintain().instrument(span.clone()));
        }
        let trust = Arc::clone(&tenants.common.trust);
        tasks.spawn(async move { trust.follow().await });
        let follower = Arc::clone(&tenants);
        tasks.spawn(async move { follower.common.roster.follow(&follower.common.coordinators).await });
        let closings = async {
            loop {
                // A facility that has just left tries with its own client first.
                tokio::time::sleep(CLOSING_PAUSE).await;
                gateway.closings.send(&tenants.common.coordinators).await;
            }
        };
        let common = futures::future::join(gateway.health.follow(&tenants.common, &state), closings);
        tokio::select! {
            _ = tasks.join_next() => return,
            _ = common => return,
            () = reloaded.notified() => {}
        }
    }
}

impl Running {
    fn listen(
        &mut self,
        listener: TcpListener,
        port: &Arc<Port>,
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
            Arc::clone(port),
            None,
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
        self.gateway.health.set_chain(chain);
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
        let certificate = Blob(card.certificate()?);
        let offer = self.gateway.offer(facility, holder, HOURS_DEFAULT, certificate).await?;
        let signature = block_in_place(|| card.sign(pin, &offer.statement.message()))?;
        self.gateway.accept(facility, holder, offer, Blob(signature)).await
    }

    /// Runs until the process is told to stop, and then stops. SIGHUP reloads `file`. Returns false if
    /// a task of the gateway has ended, which happens only after a fault.
    pub async fn run(mut self, process: Process, file: &Path) -> bool {
        let [mut servers, mut tasks] = [&mut self.servers, &mut self.tasks].map(std::mem::take);
        tokio::select! {
            _ = servers.join_next() => return false,
            _ = tasks.join_next() => return false,
            () = process.until_shutdown(|| self.reload(file)) => {}
        }
        (self.servers, self.tasks) = (servers, tasks);
        self.stop().await;
        true
    }

    fn reload(&self, file: &Path) -> Result<Reloaded, ReloadError> {
        log_renewal(self.renew_certificate());
        self.gateway.metrics.set_reload_failed(true);
        let config = GatewayConfig::load(file)?;
        let filter = config.log.parse_filter()?;
        let fixed = |one: &GatewayConfig| {
            serde_json::json!([one.url, one.state, one.metrics, one.agent_port, one.log.format, one.https])
        };
        let needs_restart = fixed(&config) != fixed(&self.config);
        block_in_place(|| self.replace_tenants(config))?;
        Ok(Reloaded {
            applied: "the facilities, applications, tokens, trusted CAs and log filter",
            filter,
            needs_restart,
        })
    }

    /// Puts other facilities and applications in force. Requests and logins that are under way go on.
    ///
    /// # Errors
    /// Fails if a file cannot be used. The previous settings then stay in force.
    pub fn replace_tenants(&self, config: GatewayConfig) -> Result<(), AgentError> {
        let (gateway, config) = (&self.gateway, GatewayConfig { state: self.config.state.clone(), ..config });
        let tenants = Arc::new(Tenants::open(&config, Some(&gateway.tenants()))?);
        gateway.metrics.add_facilities(tenants.facilities.keys());
        let earlier = std::mem::replace(&mut *gateway.tenants.write(), Arc::clone(&tenants));
        self.reloaded.notify_one();
        let logged_out = tenants.take_over(&earlier);
        let cleared = tenants.erase_departed(&config.state, &gateway.closings).and(logged_out);
        gateway.metrics.set_reload_failed(cleared.is_err());
        if let Err(error) = cleared {
            tracing::error!(
                error = warifu_client::error::chain(&error),
                "the new settings are in force, but the disk has failed; repair it, and reload again"
            );
        }
        Ok(())
    }

    /// Reports not ready, refuses new connections, ends the waits for logins, and lets other requests finish.
    pub async fn stop(mut self) {
        self.gateway.stopping.cancel();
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

/// Longer than a document is retried.
const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(20);
