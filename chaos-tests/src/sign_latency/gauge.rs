//! A gauge of the machine's speed during another measurement.
//!
//! Now and then a thread makes one signature of the [floor](super::floor()) and notes the processor time that it took.
//! Waiting for the cluster's threads does not count in that; a host that gives less for the same time does.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::Context as _;
use warifu_measure::thread_time;

use super::floor::Trial;
use crate::fixture::{NODES, THRESHOLD};

/// Between two signatures, which so take one or two parts in a hundred of two cores.
const PAUSE: Duration = Duration::from_millis(40);

/// What came of `work`, and the signatures that one second of a processor was good for meanwhile.
pub(super) async fn gauged<T>(message: &[u8], work: impl Future<Output = T>) -> anyhow::Result<(T, f64)> {
    let (trial, message) = (Trial::new(message, NODES, THRESHOLD)?, message.to_vec());
    let (working, over) = channel::<()>();
    let gauge = tokio::task::spawn_blocking(move || {
        let mut speeds = Vec::new();
        // After a pause also the first time, so that every signature finds the caches as the others do.
        while over.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) || speeds.is_empty() {
            let before = thread_time();
            trial.sign(&message)?;
            speeds.push((thread_time() - before).as_secs_f64().recip());
        }
        anyhow::Ok(speeds.iter().sum::<f64>() / speeds.len() as f64)
    });
    let done = work.await;
    drop(working);
    Ok((done, gauge.await.context("the gauge panicked")??))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn gauge_has_reading_even_for_short_work() {
        let (done, speed) = gauged(b"a message", async { 7 }).await.expect("signs");
        assert!(done == 7 && speed.is_normal(), "{speed}");
    }
}
