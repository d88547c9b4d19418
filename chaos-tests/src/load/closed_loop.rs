//! A closed-loop load: each caller sends its next request when it has the answer to its last.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::Instant;
use warifu_trial::cluster::{Call, LoadGenerator};

use super::{Numbers, request};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Callers {
    pub(crate) count: usize,
    /// Documents in a request.
    pub(crate) batch: u32,
}

impl Callers {
    /// Workplaces.
    pub(crate) const SINGLES: Self = Self { count: 16, batch: 1 };
    /// Nightly jobs.
    pub(crate) const BATCHES: Self = Self { count: 4, batch: 32 };
}

/// Returns the documents a second that these callers reach in `time`, after the warm-up.
///
/// It ends early when the numbers are spent, and late for a caller that had no answer in that time.
pub(crate) async fn throughput(
    numbers: &Numbers,
    Callers { count, batch }: Callers,
    warm_up: Duration,
    time: Duration,
) -> anyhow::Result<f64> {
    let from = Instant::now() + warm_up;
    let until = from + time;
    // However slow the cluster is, each caller makes one call after the warm-up.
    let rest_after = move |call: &Call<anyhow::Result<u32>>| {
        ((call.ended < until || call.scheduled < from) && call.outcome.is_ok()).then_some(Duration::ZERO)
    };
    let start_caller = |caller| {
        let numbers = numbers.clone();
        LoadGenerator::closed_loop(rest_after, move || {
            let (session, seq) = numbers.take(caller, batch)?;
            Some(async move { request::sign(&session, seq, batch).await })
        })
    };
    let mut rate = 0.0;
    for caller in Vec::from_iter((0..count).map(start_caller)) {
        let (mut documents, mut took) = (0, Duration::ZERO);
        for call in caller.join().await.context("a caller panicked")? {
            call.outcome?;
            // Whole calls and their own time: one that began before would count for more than was done since.
            if call.scheduled >= from && (call.ended <= until || documents == 0) {
                documents += batch;
                took += call.ended - call.scheduled;
            }
        }
        ensure!(documents > 0, "the sessions ran out of request numbers before the measurement began");
        rate += f64::from(documents) / took.as_secs_f64();
    }
    Ok(rate)
}
