//! Logout. It ends the session on this machine at once, and notifies the cluster when that is reachable.

use std::time::Duration;

use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::terminal::check_ended;
use warifu_protocol::Name;

use crate::shared::closings::Closing;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::sessions::Agent;

impl Agent {
    /// Ends the holder's sessions and removes their keys and documents. Documents that are being signed are not
    /// returned.
    pub(crate) async fn log_out(&self, holder: &Name) -> Result<(), ErrorBody> {
        let state = self.holder(holder)?;
        let ended = block_in_place(|| {
            let mut sessions = state.sessions.lock();
            state.logouts.send_replace(());
            self.results.remove_except(holder, &[]);
            sessions.drain(..).map(|session| self.closings.end(&session)).collect::<Vec<_>>()
        });
        let _ = tokio::time::timeout(CONFIRMATION_WAIT, self.send_closings()).await;
        tracing::info!(%holder, unconfirmed_logouts = self.closings.count(), "logged out");
        Ok(ended.into_iter().collect::<Result<(), _>>()?)
    }

    /// Sends the cluster the logouts that it has not confirmed.
    pub(crate) async fn send_closings(&self) {
        for Closing { request, not_after } in &self.closings.pending() {
            let send = self.coordinators.close_session(request);
            let is_closed = *not_after < now()
                || match send.await {
                    Ok(answer) => check_ended(request.session, &answer).is_ok(),
                    // The cluster has no such open session.
                    Err(error) => ErrorBody::from(&error).is(Code::LoginNeeded),
                };
            if is_closed {
                self.closings.settle(request.session);
                tracing::info!(session = %request.session, "the session is closed in the cluster");
            }
        }
    }
}

/// Time that a logout waits for the cluster, so that the session is usually closed there too when it returns.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(3);
