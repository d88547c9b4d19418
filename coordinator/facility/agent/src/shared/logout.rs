//! Logout. It ends the session on this machine at once, and notifies the cluster when that is reachable.

use std::time::Duration;

use tokio::task::block_in_place;
use warifu_protocol::Name;

use crate::shared::error_body::ErrorBody;
use crate::shared::error_texts::Message;
use crate::shared::sessions::Agent;

impl Agent {
    /// Ends the holder's sessions and removes their keys and documents. Documents that are being signed are not
    /// returned.
    pub(crate) async fn log_out(&self, holder: &Name) -> Result<(), ErrorBody> {
        let state = self.holder(holder)?;
        let ended = block_in_place(|| {
            state.end(&self.stores);
            self.stores.disk.erase_leftovers()
        });
        let _ = tokio::time::timeout(CONFIRMATION_WAIT, self.stores.closings.send(&self.coordinators)).await;
        ended.map_err(|error| self.disk_failed(&error).with_message(Message::LogoutUnfinished))?;
        tracing::info!(%holder, unconfirmed_logouts = self.stores.closings.count(), "logged out");
        Ok(())
    }
}

/// Time that a logout waits for the cluster, so that the session is usually closed there too when it returns.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(3);
