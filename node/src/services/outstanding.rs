//! Ceremonies that this node has proposed and that have no response yet.

use std::sync::Arc;

use warifu_protocol::{Command, RsaRefreshMessage};

/// Tracks the request in flight. The next request is derived from applied state, which does not show requests in
/// flight, so nothing more is requested until this one has a response.
#[derive(Clone, Debug, Default)]
pub(super) struct OutstandingRequest(Arc<()>);

impl OutstandingRequest {
    /// Something to keep until the answer, for a command that asks for a ceremony.
    pub(super) fn begin(&self, command: &Command) -> Option<Self> {
        let asks = match command {
            Command::RsaRefresh(signed) => matches!(signed.body.message, RsaRefreshMessage::Start { .. }),
            other => matches!(other, Command::RepairStarted(_) | Command::RefreshStarted(_)),
        };
        asks.then(|| self.clone())
    }

    /// Whether an answer is still awaited.
    pub(super) fn is_under_way(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}
