//! Drives the count of keys after a start and after a snapshot was installed.

use std::time::Duration;

use crate::base::blocking;
use crate::replicated::state::StateDatabase;

/// Rest between two pages, which leaves the disk to signing. 800,000 credentials take about a minute.
const PAGE_REST: Duration = Duration::from_millis(10);
/// Rest while there is nothing to count.
const IDLE_REST: Duration = Duration::from_secs(1);
/// Rest after a failure of the store, which other parts report with more effect.
const FAILURE_REST: Duration = Duration::from_secs(60);

pub(crate) async fn run(state: StateDatabase) {
    loop {
        let counting = state.clone();
        let rest = match blocking::run(move || counting.continue_census()).await {
            Ok(Ok(true)) => PAGE_REST,
            Ok(Ok(false)) | Err(_) => IDLE_REST,
            Ok(Err(error)) => {
                tracing::error!(error = &error as &dyn std::error::Error, "keys cannot be counted");
                FAILURE_REST
            }
        };
        tokio::time::sleep(rest).await;
    }
}
