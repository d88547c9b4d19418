//! A constant-rate load of documents to sign.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::terminal::{Draft, Prepared};
use warifu_document::sample;
use warifu_protocol::{DocumentId, DocumentKind};

use crate::cluster::{Call, LoadGenerator, LocalClusterError, OpenSession};

/// An open-loop load: each document is sent at its scheduled time, unless too many are unanswered.
#[derive(Debug)]
pub struct Load(LoadGenerator<Outcome>);

/// A signed document, or the error.
type Outcome = Result<Signed, String>;

#[derive(Debug)]
struct Signed {
    sent: Instant,
    /// The number of sets of nodes that the coordinator tried.
    sets: u32,
}

/// The statistics of a load.
#[derive(Clone, PartialEq, Debug, Default, Serialize)]
pub struct LoadSummary {
    /// Documents a second, by schedule.
    pub rate: u32,
    /// Documents that were sent.
    pub attempted: u64,
    /// Documents that were not signed.
    pub failed: u64,
    /// Documents for which the coordinator had to try more than one set of nodes.
    pub retried: u64,
    /// Documents that were sent and signed while nodes were down.
    pub signed_during_outage: u64,
    /// Longest time between one success and the next, in milliseconds.
    pub longest_gap_millis: f64,
    /// Median latency from a document's scheduled time, in milliseconds.
    pub latency_p50_millis: f64,
    /// 99th percentile of that latency, in milliseconds.
    pub latency_p99_millis: f64,
    /// The duration of the outage, in seconds.
    pub outage_seconds: f64,
    /// The error of the first document that failed.
    pub first_failure: Option<String>,
}

impl Load {
    /// Starts sending `RATE` prescriptions a second in this session, until [`Load::stop`] or until the reserved
    /// sequence numbers are used up.
    ///
    /// # Errors
    /// Fails if the session has too few sequence numbers for `SECONDS_MAX`.
    pub fn start(mut session: OpenSession) -> Result<Self, LocalClusterError> {
        let first_seq = session.file.take_seqs(RATE * SECONDS_MAX, now())?;
        let mut seqs = first_seq..first_seq + RATE * SECONDS_MAX;
        let session = Arc::new(session);
        Ok(Self::of(move || {
            let seq = seqs.next()?;
            let session = Arc::clone(&session);
            Some(async move { sign(&session, seq).await.map_err(|error| chain(&error)) })
        }))
    }

    fn of<F>(mut next_document: impl FnMut() -> Option<F> + Send + 'static) -> Self
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        let places = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
        Self(LoadGenerator::open_loop(Duration::from_secs(1) / RATE, move || {
            let document = next_document()?;
            let places = Arc::clone(&places);
            Some(async move {
                let _place = places.acquire().await;
                document.await
            })
        }))
    }

    /// Counts the documents that were signed or have failed so far.
    #[must_use]
    pub fn ended(&self) -> u32 {
        self.0.count(|_| true) as u32
    }

    /// Stops sending, waits for the requests in flight, and returns the statistics. `outage` is the start and end of
    /// the outage.
    ///
    /// # Panics
    /// When the load's own task panicked.
    pub async fn stop(self, outage: (Instant, Instant)) -> LoadSummary {
        self.0.stop();
        summarize(self.0.join().await.expect("the load's task does not panic"), outage)
    }
}

async fn sign(session: &OpenSession, seq: u32) -> Result<Signed, LocalClusterError> {
    let sent = Instant::now();
    let draft =
        Draft { reference: Some(document_id()), ..Draft::new(sample::new_prescription(), DocumentKind::Prescription) };
    let secret = &session.file.secret;
    let prepared = Prepared::of(draft, session.session(), seq, &secret.key, now())?;
    Ok(Signed { sent, sets: prepared.sign(&session.client, &session.anchors).await?.attempts })
}

/// A random UUID (version 4).
pub fn document_id() -> DocumentId {
    let mut bytes: [u8; 16] = rand::random();
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let digits = hex::encode(bytes);
    let id = format!("{}-{}-{}-{}-{}", &digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]);
    id.parse().expect("digits and hyphens are allowed")
}

fn summarize(attempts: Vec<Call<Outcome>>, (from, until): (Instant, Instant)) -> LoadSummary {
    let mut summary = LoadSummary {
        rate: RATE,
        attempted: attempts.len() as u64,
        outage_seconds: rounded(until - from),
        ..LoadSummary::default()
    };
    let (mut successes, mut latencies) = (Vec::new(), Vec::new());
    for attempt in &attempts {
        match &attempt.outcome {
            Err(reason) => {
                summary.failed += 1;
                summary.first_failure.get_or_insert_with(|| reason.clone());
            }
            Ok(Signed { sent, sets }) => {
                summary.retried += u64::from(*sets > 1);
                summary.signed_during_outage += u64::from(*sent >= from && attempt.ended <= until);
                successes.push(attempt.ended);
                latencies.push(attempt.ended - attempt.scheduled);
            }
        }
    }
    successes.sort_unstable();
    latencies.sort_unstable();
    let gap = successes.windows(2).map(|pair| pair[1] - pair[0]).max();
    summary.longest_gap_millis = millis(gap);
    summary.latency_p50_millis = millis(percentile(&latencies, 50));
    summary.latency_p99_millis = millis(percentile(&latencies, 99));
    summary
}

fn percentile(sorted: &[Duration], percent: usize) -> Option<Duration> {
    let index = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
    sorted.get(index).copied()
}

fn millis(duration: Option<Duration>) -> f64 {
    duration.map_or(0.0, |duration| rounded(duration) * 1000.0)
}

/// Documents a second.
pub const RATE: u32 = 25;
/// Further documents wait for their turn, which counts towards their latency. On a machine that cannot sign at [`RATE`],
/// they would otherwise pile up at the coordinator and fail at its deadline.
const IN_FLIGHT_MAX: usize = 8;
/// Longest load in seconds: numbers of the session are reserved for so long.
pub const SECONDS_MAX: u32 = 50;

/// Returns the duration in seconds, rounded to a millisecond.
#[must_use]
pub fn rounded(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1000.0).round() / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_follow_from_what_became_of_each_document() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let attempt = |scheduled, ended, sets: Result<u32, String>| Call {
            scheduled: at(scheduled),
            ended: at(ended),
            outcome: sets.map(|sets| Signed { sent: at(scheduled), sets }),
        };
        let attempts = vec![
            attempt(0, 10, Ok(1)),
            attempt(100, 115, Ok(1)),
            // Came before the outage and was signed in it; came in it and was signed after it: neither counts as signed
            // during it.
            attempt(190, 210, Ok(2)),
            attempt(300, 340, Ok(2)),
            attempt(390, 460, Ok(1)),
            attempt(500, 600, Err("refused".to_owned())),
            attempt(600, 900, Ok(1)),
        ];
        let summary = summarize(attempts, (at(200), at(400)));
        let counts = (summary.attempted, summary.failed, summary.retried, summary.signed_during_outage);
        assert_eq!(counts, (7, 1, 2, 1));
        assert_eq!(summary.longest_gap_millis, 440.0);
        assert_eq!((summary.latency_p50_millis, summary.latency_p99_millis), (20.0, 300.0));
        assert_eq!((summary.outage_seconds, summary.first_failure.as_deref()), (0.2, Some("refused")));
        assert_eq!(summarize(Vec::new(), (start, start)).attempted, 0);
    }

    #[tokio::test]
    async fn further_documents_wait_while_too_many_are_unanswered() {
        const DOCUMENTS: usize = 2 * IN_FLIGHT_MAX;
        let answers = Arc::new(Semaphore::new(0));
        let capacity = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
        let mut due = 0;
        let load = Load::of(move || {
            if due == DOCUMENTS {
                answers.add_permits(DOCUMENTS);
                return None;
            }
            due += 1;
            let answers = Arc::clone(&answers);
            let capacity = Arc::clone(&capacity);
            Some(async move {
                let _busy = capacity.try_acquire().map_err(|_| "overloaded".to_owned())?;
                let _answer = answers.acquire().await;
                Ok(Signed { sent: Instant::now(), sets: 1 })
            })
        });
        let calls = load.0.join().await.expect("no panic");
        assert_eq!(calls.iter().filter(|call| call.outcome.is_ok()).count(), DOCUMENTS);
    }

    #[test]
    fn document_ids_are_uuids() {
        let id = document_id().to_string();
        let parts: Vec<usize> = id.split('-').map(str::len).collect();
        assert_eq!(parts, [8, 4, 4, 4, 12], "{id}");
        assert_eq!(&id[14..15], "4", "{id}");
        assert!("89ab".contains(&id[19..20]), "{id}");
        assert_ne!(id, document_id().to_string());
    }
}
