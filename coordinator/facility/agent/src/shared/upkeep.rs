//! The background work of an agent.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::task::block_in_place;
use warifu_client::clock::now;

use crate::shared::holder_state::Stores;
use crate::shared::sessions::Agent;

impl Agent {
    /// Resends unconfirmed logouts, retries a failed disk, returns to the first coordinator and runs the upkeep, forever.
    pub(crate) async fn maintain(self: Arc<Self>) {
        let closings = async {
            loop {
                self.stores.closings.send(&self.coordinators).await;
                tokio::time::sleep(CLOSING_PAUSE).await;
            }
        };
        let upkeep = async {
            loop {
                self.run_upkeep().await;
                tokio::time::sleep(UPKEEP_PAUSE).await;
            }
        };
        let disk = async {
            loop {
                tokio::time::sleep(RECOVERY_PAUSE).await;
                let Stores { disk, results, .. } = &*self.stores;
                if disk.failure().is_some()
                    && let Err(error) = block_in_place(|| {
                        disk.erase_leftovers()?;
                        self.holders().try_for_each(|state| state.store_unwritten(results))?;
                        disk.recover()
                    })
                {
                    disk.note(&error);
                }
            }
        };
        let coordinators = async {
            loop {
                tokio::time::sleep(RETURN_PAUSE).await;
                if self.coordinators.has_moved() {
                    // Without an answer, the coordinator in use stays.
                    let _ = self.coordinators.prefer_ready().await;
                }
            }
        };
        tokio::join!(closings, upkeep, disk, coordinators);
    }

    /// Removes expired sessions and documents, and prompts holders to renew sessions that are due.
    async fn run_upkeep(&self) {
        let now = now();
        self.stores.results.remove_expired(now);
        for state in self.holders() {
            let state = &*state;
            state.core.lock().expire(now).iter().for_each(|session| session.files.erase(&self.stores.disk));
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
pub(crate) const CLOSING_PAUSE: Duration = Duration::from_secs(3);

/// Interval of [`Agent::run_upkeep`].
const UPKEEP_PAUSE: Duration = Duration::from_secs(30);
/// Interval at which an agent that has left its first coordinator asks whether that is ready again.
const RETURN_PAUSE: Duration = Duration::from_secs(30);
/// Interval at which a disk that has failed is tried again.
const RECOVERY_PAUSE: Duration = Duration::from_secs(1);
