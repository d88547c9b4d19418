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
const SPENT_KEPT_MILLIS: u64 = 24 * 3600 * 1000;

/// Rest between two pages, so that a long backlog never holds up the store's writer.
const PAGE_REST: Duration = Duration::from_secs(1);

/// Rest after the last page. An hour's worth of numbers is some megabytes.
const ROUND_REST: Duration = Duration::from_secs(3600);

/// Rest after a failure of the store, which other parts report with more effect.
const FAILURE_REST: Duration = Duration::from_secs(60);

pub(crate) async fn run(context: NodeContext) {
    let cursor = Arc::new(Mutex::new(SweepCursor::default()));
    loop {
        let (context, cursor) = (context.clone(), Arc::clone(&cursor));
        let rest = match blocking::run(move || step(&context, &mut cursor.lock())).await {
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

/// Sweeps one page, and returns true if it was the last. An unconfirmed node deletes nothing, because a forged state
/// could make it forget a used number.
fn step(context: &NodeContext, cursor: &mut SweepCursor) -> Result<bool, LocalStoreError> {
    if !context.gate.is_open() {
        return Ok(false);
    }
    let view = context.state.view()?;
    let (count, is_last) = context.local.drop_spent(cursor, |session| is_over(&view, session))?;
    context.metrics.requests_forgotten.inc_by(count as u64);
    Ok(is_last)
}

/// Returns true if no request of the session can ever be signed again. That holds for a session which the state has
/// deleted, because its statement cannot open another.
///
/// The log's time decides. A node does not sign while its clock is behind the log, so setting the clock back cannot revive
/// the session of a forgotten number.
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
