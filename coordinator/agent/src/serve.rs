//! Starts the agent's HTTP server and background tasks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::serve::ListenerExt as _;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use warifu_client::clock::now;

use crate::config::AgentConfig;
use crate::error::AgentError;
use crate::folder;
use crate::guard::Guard;
use crate::http::router;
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

/// Starts the agent.
pub async fn start(mut config: AgentConfig) -> Result<Serving, AgentError> {
    let failed = |source| AgentError::Listen { address: config.listen, source };
    let listener = TcpListener::bind(config.listen).await.map_err(failed)?;
    config.listen = listener.local_addr().map_err(failed)?;
    spawn(config, listener)
}

/// This function is not async, so the server is compiled in this crate and not again in each caller's.
fn spawn(config: AgentConfig, listener: TcpListener) -> Result<Serving, AgentError> {
    let address = config.listen;
    let listener = listener.tap_io(|stream| {
        // Without this, a response may wait for the acknowledgement of the previous one.
        let _ = stream.set_nodelay(true);
    });
    let agent = Arc::new(Agent::open(config)?);
    let router = router(Arc::clone(&agent), Guard::open(&agent.config)?);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        // It ends only with the process.
        let _ = axum::serve(listener, router).await;
    });
    for index in 0..agent.folders.len() {
        let agent = Arc::clone(&agent);
        tasks.spawn(async move {
            let (folder, state) = &agent.folders[index];
            folder::watch(&agent, folder, state).await;
        });
    }
    let closer = Arc::clone(&agent);
    tasks.spawn(async move {
        loop {
            closer.send_closings().await;
            tokio::time::sleep(CLOSING_PAUSE).await;
        }
    });
    let upkeep = Arc::clone(&agent);
    tasks.spawn(async move {
        loop {
            upkeep.run_upkeep().await;
            tokio::time::sleep(UPKEEP_PAUSE).await;
        }
    });
    Ok(Serving { address, agent, tasks })
}

impl Agent {
    /// Removes expired sessions and documents, and prompts holders to renew sessions that are due.
    async fn run_upkeep(&self) {
        let now = now();
        self.results.remove_expired(now);
        for state in self.holders() {
            state.discard(|session| session.is_expired(now));
            let is_due = || state.report().is_some_and(|session| session.renew);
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
