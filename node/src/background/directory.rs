//! Builds the search index of holders, and counts the certificates that end soon.

use std::time::Duration;
use warifu_metrics::whole;
use warifu_protocol::limits::DAY_MILLIS;

use crate::base::blocking;
use crate::base::clock;
use crate::disk::store::StoreError;
use crate::replicated::context::NodeContext;

/// Rest between two pages, which leaves the disk to signing. 800,000 credentials take about two minutes.
const PAGE_REST: Duration = Duration::from_millis(10);
/// Rest once the index is complete. A count visits only the certificates that end within its period.
const IDLE_REST: Duration = Duration::from_secs(5);
/// Rest after a failure of the store, which other parts report with more effect.
const FAILURE_REST: Duration = Duration::from_secs(60);
/// The periods for which ending certificates are counted.
const PERIOD_DAYS: [u64; 3] = [14, 30, 90];

pub(crate) async fn run(context: NodeContext) {
    loop {
        let working = context.clone();
        let rest = match blocking::run(move || step(&working)).await {
            Ok(Ok(false)) => PAGE_REST,
            Ok(Ok(true)) | Err(_) => IDLE_REST,
            Ok(Err(error)) => {
                tracing::error!(error = &error as &dyn std::error::Error, "cannot index the holders");
                FAILURE_REST
            }
        };
        tokio::time::sleep(rest).await;
    }
}

/// Returns true if the index is complete.
fn step(context: &NodeContext) -> Result<bool, StoreError> {
    context.state.with_index(|_, index| {
        if index.is_complete() {
            let now = clock::now();
            for days in PERIOD_DAYS {
                let count = index.certificates_ending(now, now.plus(days * DAY_MILLIS));
                let gauge = context.metrics.holder_certificates_ending.with_label_values(&[&format!("{days}d")]);
                gauge.set(whole(count));
            }
        }
        index.is_complete()
    })
}
