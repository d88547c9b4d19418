//! Deletion of records that are no longer needed.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use warifu_core::registry::Registry as _;
use warifu_protocol::{SessionId, UnixMillis};

use crate::base::blocking;
use crate::disk::local::{LocalStoreError, SweepCursor};
use crate::disk::store::StoreError;
use crate::replicated::context::NodeContext;
use crate::replicated::state::StateView;

/// The time for which a used request number is kept after its session expires: long enough to investigate a dispute on
/// the same day.
pub const SPENT_KEPT_MILLIS: u64 = 24 * 3600 * 1000;

/// Rest between two pages, so that a long backlog never holds up the store's writer.
const PAGE_REST: Duration = Duration::from_secs(1);

/// Rest after the last page. An hour's worth of numbers is some megabytes.
const ROUND_REST: Duration = Duration::from_secs(3600);

/// Rest after a failure of the store, which other parts report with more effect.
const FAILURE_REST: Duration = Duration::from_secs(60);

/// Sweeps the node's own records.
pub struct Retention {
    context: NodeContext,
    spent: Mutex<SweepCursor>,
}

impl Retention {
    /// A sweep that has not begun.
    #[must_use]
    pub fn new(context: NodeContext) -> Self {
        Self { context, spent: Mutex::default() }
    }

    pub async fn run(self: Arc<Self>) {
        loop {
            let sweeping = Arc::clone(&self);
            let rest = match blocking::run(move || sweeping.step()).await {
                Ok(Ok(true)) => ROUND_REST,
                Ok(Ok(false)) => PAGE_REST,
                Ok(Err(error)) => {
                    tracing::error!(error = &error as &dyn std::error::Error, "cannot delete expired request numbers");
                    FAILURE_REST
                }
                Err(_) => FAILURE_REST,
            };
            tokio::time::sleep(rest).await;
        }
    }

    /// Considers one page; whether it was the last. Nothing is forgotten on the word of a state that is not confirmed.
    fn step(&self) -> Result<bool, LocalStoreError> {
        if !self.context.gate.is_open() {
            return Ok(false);
        }
        let view = self.context.state.view()?;
        let (count, is_last) =
            self.context.local.drop_spent(&mut self.spent.lock(), |session| is_over(&view, session))?;
        self.context.metrics.requests_forgotten.inc_by(count as u64);
        Ok(is_last)
    }
}

/// Whether no request of the session can ever be signed again: none of one that the state has cleared, whose statement
/// opens no other. It goes by the time of the log and not by this node's clock: a node whose clock is behind the log
/// does not sign, so a clock that is set back cannot bring a forgotten number's session to life.
fn is_over(view: &StateView, session: SessionId) -> Result<bool, LocalStoreError> {
    let damaged =
        |error: warifu_core::registry::StateStoreError| StoreError::Corrupt { what: "a session", detail: error.reason };
    let log_time = view.time().map_err(damaged)?;
    let record = view.session(session).map_err(damaged)?;
    Ok(record.is_none_or(|record| ended_long_ago(record.statement.not_after, log_time)))
}

fn ended_long_ago(not_after: UnixMillis, log_time: UnixMillis) -> bool {
    log_time > not_after.plus(SPENT_KEPT_MILLIS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_numbers_are_kept_one_day_past_session() {
        let end = UnixMillis(1_800_000_000_000);
        for (log_time, expected) in [
            (UnixMillis(0), false),
            (end, false),
            (end.plus(SPENT_KEPT_MILLIS), false),
            (end.plus(SPENT_KEPT_MILLIS + 1), true),
        ] {
            assert_eq!(ended_long_ago(end, log_time), expected, "{log_time}");
        }
    }
}
