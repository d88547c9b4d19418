//! Starts the agent's HTTP server and background tasks.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::task::JoinSet;
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::keys::TerminalKey;

use crate::agent::folder;
use crate::agent::guard::Guard;
use crate::agent::http::{card_router, router};
use crate::agent::relay::Relay;
use crate::shared::config::{AgentConfig, AnyAgentConfig, CardAgentConfig};
use crate::shared::error::AgentError;
use crate::shared::server::{listen, serve};
use crate::shared::sessions::Agent;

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
