//! An open-loop load: documents are sent on schedule, whatever happens to earlier ones.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use warifu_api::ApiError;
use warifu_client::clock::now;
use warifu_client::terminal::{Prepared, TerminalError};
use warifu_document::sample;
use warifu_measure::{Latencies, Spread};
use warifu_protocol::{DocumentKind, SessionId};
use warifu_trial::cluster::{Call, LoadGenerator, OpenSession};

use crate::fixture::document_id;
use crate::numbers::Numbers;

/// An open loop: each document comes at its instant, whether or not those before it are signed.
#[derive(Debug)]
pub struct Load(LoadGenerator<(Request, Result<u32, NotSigned>)>);

/// A session, and a number in it.
type Request = (SessionId, u32);

#[derive(Debug, Clone)]
struct Attempt {
    request: Request,
    scheduled: Instant,
    ended: Instant,
    /// Sets of sites that the coordinator asked, or why it was not signed.
    outcome: Result<u32, NotSigned>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NotSigned {
    /// Somebody said no.
    Refused(String),
    /// Nobody answered: it may be signed.
    Unanswered(String),
}

impl From<&anyhow::Error> for NotSigned {
    fn from(error: &anyhow::Error) -> Self {
        let reason = format!("{error:#}");
        match error.downcast_ref() {
            Some(TerminalError::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. })) => {
                Self::Unanswered(reason)
            }
            _ => Self::Refused(reason),
        }
    }
}

impl NotSigned {
    const fn reason(&self) -> &String {
        let (Self::Refused(reason) | Self::Unanswered(reason)) = self;
        reason
    }
}

/// Signing in one stretch of the run, by the instants at which documents came.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Phase {
    pub attempted: u64,
    pub failed: u64,
    /// Documents for which more than one set of sites was asked.
    pub retried: u64,
    /// From a document's instant to its checked answer.
    pub call: Spread,
    /// Why the first that was not signed was not.
    pub first_failure: Option<String>,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { attempted, failed, retried, call, first_failure } = self;
        write!(f, "{call}  ({attempted} documents, {failed} not signed, {retried} needed a second signer set)")?;
        match first_failure {
            Some(reason) => write!(f, "; first failure: {reason}"),
            None => Ok(()),
        }
    }
}

#[derive(Debug, Default, Clone)]
pub struct Attempts(Vec<Attempt>);

impl Load {
    /// Begins: `rate` prescriptions a second, under the numbers of one session after the other, until [`Load::stop`] or
    /// until all are spent.
    pub fn start(sessions: Vec<OpenSession>, rate: u32) -> anyhow::Result<Self> {
        Ok(Self::start_with(Numbers::of(sessions)?, (rate, 1), |session, seq| async move {
            sign(&session, seq).await.map_err(|error| NotSigned::from(&error))
        }))
    }

    /// As [`Self::start`], with another way to have `batch` documents signed, from a number on: the sets of sites
    /// that were asked, or why they are not signed. Each such call counts as one document.
    pub(crate) fn start_with<F>(
        numbers: Numbers,
        (rate, batch): (u32, u32),
        sign: impl Fn(Arc<OpenSession>, u32) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = Result<u32, NotSigned>> + Send + 'static,
    {
        Self(LoadGenerator::open_loop(Duration::from_secs(batch.into()) / rate, move || {
            let (session, seq) = numbers.take(0, batch)?;
            let request = (session.session(), seq);
            let signing = sign(session, seq);
            Some(async move { (request, signing.await) })
        }))
    }

    /// Whether its sessions' numbers are spent, so that nothing comes any more.
    pub fn is_spent(&self) -> bool {
        self.0.is_finished()
    }

    /// Sends no more and waits for what is on its way.
    pub async fn stop(self) -> anyhow::Result<Attempts> {
        self.0.stop();
        let calls = self.0.join().await.context("the load's task panicked")?;
        let attempt =
            |Call { scheduled, ended, outcome: (request, outcome) }| Attempt { request, scheduled, ended, outcome };
        Ok(Attempts(calls.into_iter().map(attempt).collect()))
    }
}

impl Attempts {
    /// Those of two loads that ran beside each other.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Those that came at this instant or later.
    pub(crate) fn since(mut self, from: Instant) -> Self {
        self.0.retain(|attempt| attempt.scheduled >= from);
        self
    }

    /// The documents that came from `from` until before `until`.
    pub fn between(&self, from: Instant, until: Instant) -> Phase {
        let mut latencies = Latencies::default();
        let mut phase = Phase { attempted: 0, failed: 0, retried: 0, call: latencies.spread(), first_failure: None };
        for attempt in self.0.iter().filter(|attempt| attempt.scheduled >= from && attempt.scheduled < until) {
            phase.attempted += 1;
            match &attempt.outcome {
                Ok(sets) => {
                    phase.retried += u64::from(*sets > 1);
                    latencies.record(attempt.ended - attempt.scheduled);
                }
                Err(reason) => {
                    phase.failed += 1;
                    phase.first_failure.get_or_insert_with(|| reason.reason().clone());
                }
            }
        }
        phase.call = latencies.spread();
        phase
    }

    /// The longest time from `from` to `until` in which no document was signed.
    pub fn longest_gap(&self, from: Instant, until: Instant) -> Duration {
        let signed = self.0.iter().filter(|attempt| attempt.outcome.is_ok()).map(|attempt| attempt.ended);
        let mut instants: Vec<Instant> = signed.filter(|ended| *ended > from && *ended < until).collect();
        instants.extend([from, until]);
        instants.sort_unstable();
        instants.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// Documents that came from `from` until before `until` and got no answer at all.
    pub fn unanswered(&self, from: Instant, until: Instant) -> u64 {
        let came = self.0.iter().filter(|attempt| attempt.scheduled >= from && attempt.scheduled < until);
        came.filter(|attempt| matches!(attempt.outcome, Err(NotSigned::Unanswered(_)))).count() as u64
    }

    /// Documents that came in one of these stretches and were signed before its end.
    pub fn signed_within(&self, stretches: &[(Instant, Instant)]) -> usize {
        let within = |attempt: &&Attempt| {
            stretches.iter().any(|(from, until)| attempt.scheduled >= *from && attempt.ended < *until)
        };
        self.0.iter().filter(|attempt| attempt.outcome.is_ok()).filter(within).count()
    }

    /// Why documents were not signed that were on their way in none of these stretches.
    pub fn failures_outside(&self, stretches: &[(Instant, Instant)]) -> impl Iterator<Item = (Instant, &str)> {
        let outside = |attempt: &&Attempt| {
            !stretches.iter().any(|(from, until)| attempt.scheduled < *until && attempt.ended > *from)
        };
        self.0
            .iter()
            .filter(outside)
            .filter_map(|attempt| Some((attempt.scheduled, attempt.outcome.as_ref().err()?.reason().as_str())))
    }

    /// Session and number of every document that had come back signed before an instant.
    pub fn signed_before(&self, instant: Instant) -> impl Iterator<Item = (SessionId, u32)> {
        self.0
            .iter()
            .filter(move |attempt| attempt.outcome.is_ok() && attempt.ended < instant)
            .map(|attempt| attempt.request)
    }

    /// The documents since `start`, in slices by the instants at which they came.
    pub fn over_time(&self, start: Instant, slice: Duration) -> Vec<Spread> {
        let mut slices: Vec<Vec<Duration>> = Vec::new();
        for attempt in self.0.iter().filter(|attempt| attempt.scheduled >= start && attempt.outcome.is_ok()) {
            let place = ((attempt.scheduled - start).as_secs_f64() / slice.as_secs_f64()) as usize;
            if slices.len() <= place {
                slices.resize_with(place + 1, Vec::new);
            }
            slices[place].push(attempt.ended - attempt.scheduled);
        }
        let spread = |times: &Vec<Duration>| {
            let mut latencies = Latencies::default();
            times.iter().for_each(|time| latencies.record(*time));
            latencies.spread()
        };
        slices.iter().map(spread).collect()
    }
}

/// Has one document signed under this number; returns how many sets of sites the coordinator asked.
pub(crate) async fn sign(session: &OpenSession, seq: u32) -> anyhow::Result<u32> {
    let xml = sample::prescription(&document_id());
    let prepared =
        Prepared::new(xml, DocumentKind::Prescription, session.session(), seq, &session.file.secret.key, now())?;
    Ok(prepared.sign(&session.client, &session.anchors).await?.attempts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unanswered_request_differs_from_refused() {
        let deadline = ApiError::Deadline { url: String::new(), deadline: Duration::ZERO };
        let unanswered = NotSigned::from(&anyhow::Error::from(TerminalError::Api(deadline)));
        assert!(matches!(unanswered, NotSigned::Unanswered(_)));
        let refused = TerminalError::Answer { reason: "not the document that was sent".to_owned() };
        assert!(matches!(NotSigned::from(&refused.into()), NotSigned::Refused(_)));
    }

    #[test]
    fn a_phase_has_the_documents_that_came_in_it_whenever_they_were_signed() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let request = (SessionId::new([1; 32]), 1);
        let attempt =
            |scheduled, ended, outcome| Attempt { request, scheduled: at(scheduled), ended: at(ended), outcome };
        let attempts = Attempts(vec![
            attempt(0, 10, Ok(1)),
            attempt(100, 300, Ok(2)),
            attempt(150, 160, Err(NotSigned::Refused("refused".to_owned()))),
            attempt(200, 210, Ok(1)),
        ]);
        let phase = attempts.between(at(100), at(200));
        assert_eq!((phase.attempted, phase.failed, phase.retried, phase.call.count), (2, 1, 1, 1));
        assert_eq!(phase.first_failure.as_deref(), Some("refused"));
        assert!((phase.call.max_us - 200_000.0).abs() < 1_000.0, "{phase:?}");
        assert_eq!(attempts.between(at(300), at(400)).attempted, 0);
        assert_eq!((attempts.signed_before(at(300)).count(), attempts.signed_before(at(301)).count()), (2, 3));
        assert_eq!(attempts.unanswered(at(0), at(400)), 0);
        let slices = attempts.over_time(start, Duration::from_millis(100));
        assert_eq!(slices.iter().map(|slice| slice.count).collect::<Vec<_>>(), [1, 1, 1]);
        assert_eq!(attempts.longest_gap(at(0), at(300)), Duration::from_millis(200), "from 10 to 210");
        assert_eq!(
            (attempts.signed_within(&[(at(90), at(301))]), attempts.signed_within(&[(at(90), at(300))])),
            (2, 1)
        );
        assert_eq!(attempts.failures_outside(&[(at(0), at(150))]).count(), 1);
        assert_eq!(attempts.failures_outside(&[(at(155), at(158))]).count(), 0, "it was on its way then");
    }
}
