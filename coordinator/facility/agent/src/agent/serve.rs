//! Starts the agent's HTTP server and background tasks.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::task::JoinSet;
use warifu_client::clock::now;
use warifu_client::terminal::{clock_ahead, suite_refuses_clock};
use warifu_daemon::connections::Port;

use crate::agent::adapter::{Adapter, server_tls};
use crate::agent::apply::Portal;
use crate::agent::checkup::{Finding, Part, check_card, check_clock};
use crate::agent::folder;
use crate::agent::guard::Guard;
use crate::agent::http::{card_router, router};
use crate::agent::relay::Relay;
use crate::shared::cards::Cards;
use crate::shared::config::{AgentConfig, AnyAgentConfig, CardAgentConfig, MISMATCH_ALLOWED};
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::obstacles::check_terminal;
use crate::shared::roster::Roster;
use crate::shared::server::{listen, serve};
use crate::shared::sessions::{Agent, Loaded};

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
    let adapter = match config.adapter.clone() {
        Some(settings) => Some(Adapter::listen(settings).await?),
        None => None,
    };
    spawn(config, listener, adapter)
}

/// Starts an agent that only serves gateways. It reads its files and writes none.
pub async fn start_card_agent(config: CardAgentConfig) -> Result<CardAgent, AgentError> {
    let relay = card_relay(&config)?;
    let portal = Portal::of_card_agent(&config, relay.roster.configured().cluster, &relay.readers);
    let (listener, address) = listen(config.listen).await?;
    Ok(CardAgent {
        address,
        _tasks: serve(listener, Port::new(CONNECTIONS_MAX), card_router(relay, portal, Guard::for_pages(address))),
    })
}

fn card_relay(config: &CardAgentConfig) -> Result<Relay, AgentError> {
    let roster = Roster::open(&config.genesis, config.roster.as_deref(), None, None)?;
    Relay::new(Arc::new(roster), Cards::new(&config.cards, config.reader.as_ref()), config.gateways.clone())
}

fn terminal_relay(config: &AgentConfig, roster: &Arc<Roster>) -> Result<Relay, AgentError> {
    Relay::new(Arc::clone(roster), Cards::new(&config.cards, config.reader.as_ref()), config.gateways.clone())
}

/// Reads the files that the configuration names, and returns warnings. It writes nothing, and opens no socket.
pub fn check(config: &AnyAgentConfig) -> Result<Vec<String>, AgentError> {
    match config {
        AnyAgentConfig::Card(config) => card_relay(config).map(|_| Vec::new()),
        AnyAgentConfig::Terminal(config) => {
            let Loaded { roster, trust, .. } = Loaded::read(config.clone())?;
            config.adapter.iter().try_for_each(|adapter| server_tls(&adapter.directory).map(drop))?;
            let absent = config.folders.iter().filter(|folder| !folder.path.is_dir()).map(|folder| {
                format!(
                    "the folder `{}` does not exist; the agent creates it, so check the path",
                    folder.path.display()
                )
            });
            let all = [warnings(config), absent.collect(), trust.offline_warnings()];
            terminal_relay(config, &roster).map(|_| all.concat())
        }
    }
}

fn warnings(config: &AgentConfig) -> Vec<String> {
    let lenient = (!config.refuse_mismatch).then(|| MISMATCH_ALLOWED.to_owned());
    lenient.into_iter().chain(config.folders.iter().filter_map(folder::warning)).collect()
}

/// Checks the cards, the network and the clock of a machine, beside its agent or without one.
pub async fn check_machine(config: &AnyAgentConfig) -> Result<Vec<Finding>, AgentError> {
    let config = match config {
        AnyAgentConfig::Card(config) => return Ok(card_relay(config)?.check().await),
        AnyAgentConfig::Terminal(config) => config,
    };
    let Loaded { roster, terminal, coordinators, .. } = Loaded::read(config.clone())?;
    let others = config.cards.iter().filter(|_| config.holders_by_card || !config.gateways.is_empty());
    let names = Vec::from_iter(config.holders.iter().map(|holder| &holder.card).chain(others).cloned());
    let mut all = check_card(Cards::new(&names, config.reader.as_ref()).0).await;
    let status = coordinators.status().await;
    let ahead = status.as_ref().ok().and_then(|status| clock_ahead(status, now()));
    all.push(Part::Network.found(match status.map(|status| [status.reasons, status.login_reasons].concat()) {
        Err(error) => Err(ErrorBody::with_detail(Code::ClusterUnreachable, warifu_client::error::chain(&error))),
        Ok(none) if none.is_empty() => {
            check_terminal(&coordinators, &config.facility, &terminal).await.map(|()| coordinators.url().to_owned())
        }
        Ok(reasons) => {
            Err(ErrorBody::with_detail(Code::ClusterUnreachable, reasons.join("; ")).with_message(Message::Outage))
        }
    }));
    all.extend(terminal_relay(config, &roster)?.check_gateways().await.0);
    all.push(check_clock(ahead, |ahead| suite_refuses_clock(Some("rsa-2048"), ahead)));
    Ok(all)
}

/// This function is not async, so the server is compiled in this crate and not again in each caller's.
fn spawn(config: AgentConfig, listener: TcpListener, adapter: Option<Adapter>) -> Result<Serving, AgentError> {
    let address = config.listen;
    let agent = Arc::new(Agent::open(config)?);
    let relay = terminal_relay(&agent.config, &agent.roster)?;
    warnings(&agent.config).iter().for_each(|warning| tracing::warn!("{warning}"));
    let ids =
        (!agent.folders.is_empty()).then(|| folder::FileIds::open(&agent.config.state)).transpose()?.map(Arc::new);
    let mut tasks = serve(
        listener,
        Port::new(CONNECTIONS_MAX),
        router(Arc::clone(&agent), relay, Guard::open(&agent.config)?, ids.clone()),
    );
    adapter.map(|adapter| adapter.serve(Arc::clone(&agent), &mut tasks)).transpose()?;
    for (index, ids) in ids.iter().cycle().take(agent.folders.len()).cloned().enumerate() {
        let agent = Arc::clone(&agent);
        tasks.spawn(async move {
            let (folder, state) = &agent.folders[index];
            folder::watch(&agent, &ids, folder, state).await;
        });
    }
    tasks.spawn(Arc::clone(&agent).maintain());
    let trust = Arc::clone(&agent.trust);
    tasks.spawn(async move { trust.follow().await });
    let follower = Arc::clone(&agent);
    tasks.spawn(async move { follower.roster.follow(&follower.coordinators).await });
    Ok(Serving { address, agent, tasks })
}

/// Several times the requests that an agent works on or lets wait for a login.
const CONNECTIONS_MAX: u32 = 2048;
