//! Starts the agent's HTTP server and background tasks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Router;
use axum::serve::ListenerExt as _;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use warifu_client::clock::now;
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::keys::TerminalKey;

use crate::config::{AgentConfig, AnyAgentConfig, CardAgentConfig};
use crate::error::AgentError;
use crate::folder;
use crate::guard::Guard;
use crate::http::{card_router, router};
use crate::relay::Relay;
use crate::sessions::Agent;

/// A running agent. Dropping it stops the agent.
#[derive(Debug)]
pub struct Serving {
    /// The address that it listens on.
    pub address: SocketAddr,
    pub agent: Arc<Agent>,
    tasks: JoinSet<()>,
}

impl Serving {
    /// Waits for the agent's tasks, which normally run forever.
    pub async fn wait(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}

/// A running agent that only serves gateways. Dropping it stops the agent.
#[derive(Debug)]
pub struct CardAgent {
    /// The address that it listens on.
    pub address: SocketAddr,
    _tasks: JoinSet<()>,
}

/// Starts the agent.
pub async fn start(mut config: AgentConfig) -> Result<Serving, AgentError> {
    let (listener, address) = listen(config.listen).await?;
    config.listen = address;
    spawn(config, listener)
}

/// Starts an agent that only serves gateways. It reads its files and writes none.
pub async fn start_card_agent(config: CardAgentConfig) -> Result<CardAgent, AgentError> {
    let relay = card_relay(&config)?;
    let (listener, address) = listen(config.listen).await?;
    Ok(CardAgent { address, _tasks: serve(listener, card_router(relay, Guard::for_pages(address))) })
}

fn card_relay(config: &CardAgentConfig) -> Result<Relay, AgentError> {
    let cluster = load_cluster(&load_genesis(&config.genesis)?, config.roster.as_deref())?;
    Relay::new(cluster, config.cards.clone(), config.gateways.clone())
}

/// Reads the genesis, keys and certificates that the configuration names. It writes nothing, and opens no socket.
pub fn check(config: &AnyAgentConfig) -> Result<(), AgentError> {
    match config {
        AnyAgentConfig::Card(config) => card_relay(config).map(drop),
        AnyAgentConfig::Terminal(config) => {
            let cluster = load_cluster(&load_genesis(&config.genesis)?, config.roster.as_deref())?;
            TerminalKey::load(&config.terminal_key)?;
            config.coordinators.client()?;
            Relay::new(cluster, config.cards.clone(), config.gateways.clone()).map(drop)
        }
    }
}

/// Binds an address, and returns it with the port that the system chose.
pub(crate) async fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), AgentError> {
    let failed = |source| AgentError::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}

/// Serves plain HTTP until the returned tasks are dropped.
pub(crate) fn serve(listener: TcpListener, router: Router) -> JoinSet<()> {
    let listener = listener.tap_io(|stream| {
        // Without this, a response may wait for the acknowledgement of the previous one.
        let _ = stream.set_nodelay(true);
    });
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        // It ends only with the process.
        let _ = axum::serve(listener, router).await;
    });
    tasks
}

/// This function is not async, so the server is compiled in this crate and not again in each caller's.
fn spawn(config: AgentConfig, listener: TcpListener) -> Result<Serving, AgentError> {
    let address = config.listen;
    let agent = Arc::new(Agent::open(config)?);
    let relay = Relay::new(agent.cluster.clone(), agent.config.cards.clone(), agent.config.gateways.clone())?;
    let mut tasks = serve(listener, router(Arc::clone(&agent), relay, Guard::open(&agent.config)?));
    for index in 0..agent.folders.len() {
        let agent = Arc::clone(&agent);
        tasks.spawn(async move {
            let (folder, state) = &agent.folders[index];
            folder::watch(&agent, folder, state).await;
        });
    }
    tasks.spawn(Arc::clone(&agent).maintain());
    Ok(Serving { address, agent, tasks })
}

impl Agent {
    /// Resends unconfirmed logouts and runs the upkeep, forever.
    pub(crate) async fn maintain(self: Arc<Self>) {
        let closings = async {
            loop {
                self.send_closings().await;
                tokio::time::sleep(CLOSING_PAUSE).await;
            }
        };
        let upkeep = async {
            loop {
                self.run_upkeep().await;
                tokio::time::sleep(UPKEEP_PAUSE).await;
            }
        };
        tokio::join!(closings, upkeep);
    }

    /// Removes expired sessions and documents, and prompts holders to renew sessions that are due.
    async fn run_upkeep(&self) {
        let now = now();
        self.results.remove_expired(now);
        for state in self.holders() {
            let state = &*state;
            state.discard(|session| session.is_expired(now));
            let is_due = || !self.at_gateway && state.report().is_some_and(|session| session.renew);
            // Checked again after the card, because reading it takes long enough for a logout.
            if !is_due() || state.was_asked.load(Ordering::Relaxed) || !self.card(state).present || !is_due() {
                continue;
            }
            state.was_asked.store(true, Ordering::Relaxed);
            tracing::info!(holder = %state.config.name, "the session is due for renewal");
            if state.config.trial_pin_file.is_none() {
                self.open_pin_page(state);
            } else {
                // A failure is logged, and the page goes on asking for the renewal.
                let _ = self.log_in_unattended(state, self.hours_of_next_login(state)).await;
            }
        }
    }
}

/// Interval at which unconfirmed logouts are resent.
const CLOSING_PAUSE: Duration = Duration::from_secs(3);

/// Interval of [`Agent::run_upkeep`].
const UPKEEP_PAUSE: Duration = Duration::from_secs(30);
