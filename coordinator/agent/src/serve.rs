//! Running the agent.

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

/// A running agent. It ends when this is dropped.
#[derive(Debug)]
pub struct Serving {
    /// Where it is reached.
    pub address: SocketAddr,
    pub agent: Arc<Agent>,
    tasks: JoinSet<()>,
}

impl Serving {
    /// Waits until the agent ends, which it does not by itself.
    pub async fn wait(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Starts the agent.
///
/// # Errors
/// See [`AgentError`].
pub async fn start(mut config: AgentConfig) -> Result<Serving, AgentError> {
    let failed = |source| AgentError::Listen { address: config.listen, source };
    let listener = TcpListener::bind(config.listen).await.map_err(failed)?;
    config.listen = listener.local_addr().map_err(failed)?;
    let address = config.listen;
    let listener = listener.tap_io(|stream| {
        // Without it an answer may wait for the last one's receipt.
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
    /// What is due by itself: sessions and documents past their end go, and holders are asked for their card before a
    /// session ends.
    async fn run_upkeep(&self) {
        let now = now();
        self.results.remove_expired(now);
        for state in self.holders() {
            state.discard(|session| session.is_expired(now));
            let is_due = || state.report().is_some_and(|session| session.renew);
            // Asked again after the card, which takes long enough for a logout.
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

/// How often logouts are sent again that the cluster has not confirmed.
const CLOSING_PAUSE: Duration = Duration::from_secs(3);

/// How often it is looked for what is due by itself.
const UPKEEP_PAUSE: Duration = Duration::from_secs(30);
