//! The background work of an agent.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use warifu_client::clock::now;

use crate::shared::sessions::Agent;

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
