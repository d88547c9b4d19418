//! An open-loop load: documents are sent on schedule, whatever happens to earlier ones.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use serde::Serialize;
use tokio::time::Instant;
use warifu_api::ApiError;
use warifu_client::terminal::TerminalError;
use warifu_measure::Spread;
use warifu_trial::cluster::{Call, LoadGenerator, OpenSession};

use super::Numbers;
use super::request::prepare_checked;
use crate::report::Report;

/// What is said of a run that was too long for its rate.
pub(crate) const NUMBERS_SPENT: &str = "the sessions ran out of request numbers before the end; use a lower --rate";

/// An open loop: each document comes at its instant, whether or not those before it are signed.
#[derive(Debug)]
pub(crate) struct Load(LoadGenerator<Result<u32, NotSigned>>);

/// A document, with the sets of sites that the coordinator asked, or why it was not signed.
type Attempt = Call<Result<u32, NotSigned>>;

#[derive(Debug, Clone)]
pub(crate) struct NotSigned {
    reason: String,
    /// Whether somebody said no. If nobody answered, the document may be signed.
    is_refused: bool,
    /// When its coordinator had last signed before it was sent, if the load knows that.
    last_signature: Option<Instant>,
}

impl NotSigned {
    pub(crate) fn of(error: impl Into<anyhow::Error>) -> Self {
        let error = error.into();
        let is_unanswered = matches!(
            error.downcast_ref(),
            Some(TerminalError::Api(ApiError::Unreachable { .. } | ApiError::Deadline { .. }))
        );
        Self { reason: format!("{error:#}"), is_refused: !is_unanswered, last_signature: None }
    }

    /// Adds when its coordinator had last signed.
    pub(crate) fn after(self, last_signature: Option<Instant>) -> Self {
        Self { last_signature, ..self }
    }
}

/// Signing in one stretch of the run, by the instants at which documents came.
#[derive(Debug, Clone, Default, Serialize)]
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

impl Phase {
    /// Requires that documents came, and that all were signed.
    pub(crate) fn require_signed(&self, what: &str, report: &mut Report) {
        report.check(format!("{what}: {self}"), self.attempted > 0 && self.failed == 0);
    }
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
pub(crate) struct Attempts(Vec<Attempt>);

impl Load {
    /// Begins: `rate` prescriptions a second, under the numbers of one session after the other, until [`Load::stop`] or
    /// until all are spent.
    pub(crate) fn start(numbers: Numbers, rate: u32) -> Self {
        Self::start_with(numbers, rate, |session, seq| async move {
            let prepared = prepare_checked(&session, seq).map_err(NotSigned::of)?;
            Ok(prepared.sign(&session.client, &session.anchors).await.map_err(NotSigned::of)?.attempts)
        })
    }

    /// As [`Self::start`], with another way to have a document signed. That returns the sets of sites that were asked.
    pub(crate) fn start_with<F>(
        numbers: Numbers,
        rate: u32,
        sign: impl Fn(Arc<OpenSession>, u32) -> F + Send + 'static,
    ) -> Self
    where
        F: Future<Output = Result<u32, NotSigned>> + Send + 'static,
    {
        Self(LoadGenerator::open_loop(Duration::from_secs(1) / rate, move || {
            let (session, seq) = numbers.take(0, 1)?;
            Some(sign(session, seq))
        }))
    }

    /// Whether its sessions' numbers are spent, so that nothing comes any more.
    pub(crate) fn is_spent(&self) -> bool {
        self.0.is_finished()
    }

    /// Sends no more and waits for what is on its way.
    pub(crate) async fn stop(self) -> anyhow::Result<Attempts> {
        self.0.stop();
        Ok(Attempts(self.0.join().await.context("the load's task panicked")?))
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
    pub(crate) fn between(&self, from: Instant, until: Instant) -> Phase {
        let came = self.came(from, until);
        let mut failures = came.clone().filter_map(|attempt| attempt.outcome.as_ref().err());
        Phase {
            attempted: came.clone().count() as u64,
            failed: failures.clone().count() as u64,
            retried: came.clone().filter(|attempt| matches!(attempt.outcome, Ok(2..))).count() as u64,
            call: came
                .filter(|attempt| attempt.outcome.is_ok())
                .map(|attempt| attempt.ended - attempt.scheduled)
                .collect(),
            first_failure: failures.next().map(|failure| failure.reason.clone()),
        }
    }

    fn came(&self, from: Instant, until: Instant) -> impl Iterator<Item = &Attempt> + Clone {
        self.0.iter().filter(move |attempt| (from..until).contains(&attempt.scheduled))
    }

    /// The longest time from `from` to `until` in which no document was signed.
    pub(crate) fn longest_gap(&self, from: Instant, until: Instant) -> Duration {
        let signed = self.0.iter().filter(|attempt| attempt.outcome.is_ok()).map(|attempt| attempt.ended);
        let mut instants: Vec<Instant> = signed.filter(|ended| *ended > from && *ended < until).collect();
        instants.extend([from, until]);
        instants.sort_unstable();
        instants.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// Documents that came from `from` until before `until` and got no answer at all.
    pub(crate) fn unanswered(&self, from: Instant, until: Instant) -> u64 {
        let failures = self.came(from, until).filter_map(|attempt| attempt.outcome.as_ref().err());
        failures.filter(|failure| !failure.is_refused).count() as u64
    }

    /// Documents that came in one of these stretches and were signed before its end.
    pub(crate) fn signed_within(&self, stretches: &[(Instant, Instant)]) -> usize {
        let within = |attempt: &&Attempt| {
            stretches.iter().any(|(from, until)| attempt.scheduled >= *from && attempt.ended < *until)
        };
        self.0.iter().filter(|attempt| attempt.outcome.is_ok()).filter(within).count()
    }

    /// When each unsigned document came and why it failed, unless it was on its way in an `excused` stretch. A
    /// `returning` stretch excuses it only if its coordinator had not yet signed in that stretch.
    pub(crate) fn unexcused(
        &self,
        excused: &[(Instant, Instant)],
        returning: &[(Instant, Instant)],
    ) -> impl Iterator<Item = (Instant, &str)> {
        self.0.iter().filter_map(|attempt| {
            let failure = attempt.outcome.as_ref().err()?;
            let not_back = returning.iter().filter(|(from, _)| failure.last_signature.is_none_or(|last| last < *from));
            let is_excused =
                excused.iter().chain(not_back).any(|(from, until)| attempt.scheduled < *until && attempt.ended > *from);
            (!is_excused).then_some((attempt.scheduled, failure.reason.as_str()))
        })
    }

    /// The documents since `start`, in slices by the instants at which they came.
    pub(crate) fn over_time(&self, start: Instant, slice: Duration) -> Vec<Spread> {
        let mut slices: Vec<Vec<Duration>> = Vec::new();
        for attempt in self.0.iter().filter(|attempt| attempt.scheduled >= start && attempt.outcome.is_ok()) {
            let place = ((attempt.scheduled - start).as_secs_f64() / slice.as_secs_f64()) as usize;
            if slices.len() <= place {
                slices.resize_with(place + 1, Vec::new);
            }
            slices[place].push(attempt.ended - attempt.scheduled);
        }
        slices.into_iter().map(Spread::from_iter).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::passes;

    #[test]
    fn phase_passes_only_with_every_document_signed() {
        for (attempted, failed, expected) in [(9, 0, true), (9, 1, false), (0, 0, false)] {
            let phase = Phase { attempted, failed, ..Phase::default() };
            assert_eq!(passes(|report| phase.require_signed("signing", report)), expected, "{phase}");
        }
    }

    #[test]
    fn unanswered_request_differs_from_refused() {
        let deadline = ApiError::Deadline { url: String::new(), deadline: Duration::ZERO };
        assert!(!NotSigned::of(TerminalError::Api(deadline)).is_refused);
        let refused = TerminalError::Answer { reason: "not the document that was sent".to_owned() };
        assert!(NotSigned::of(refused).is_refused);
    }

    #[test]
    fn a_phase_has_the_documents_that_came_in_it_whenever_they_were_signed() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let attempt = |scheduled, ended, outcome| Attempt { scheduled: at(scheduled), ended: at(ended), outcome };
        let attempts = Attempts(vec![
            attempt(0, 10, Ok(1)),
            attempt(100, 300, Ok(2)),
            attempt(150, 160, Err(NotSigned::of(anyhow::anyhow!("refused")))),
            attempt(200, 210, Ok(1)),
        ]);
        let phase = attempts.between(at(100), at(200));
        assert_eq!((phase.attempted, phase.failed, phase.retried, phase.call.count), (2, 1, 1, 1));
        assert_eq!(phase.first_failure.as_deref(), Some("refused"));
        assert!((phase.call.max_us - 200_000.0).abs() < 1_000.0, "{phase:?}");
        assert_eq!(attempts.between(at(300), at(400)).attempted, 0);
        assert_eq!(attempts.unanswered(at(0), at(400)), 0);
        let slices = attempts.over_time(start, Duration::from_millis(100));
        assert_eq!(slices.iter().map(|slice| slice.count).collect::<Vec<_>>(), [1, 1, 1]);
        assert_eq!(attempts.longest_gap(at(0), at(300)), Duration::from_millis(200), "from 10 to 210");
        assert_eq!(
            (attempts.signed_within(&[(at(90), at(301))]), attempts.signed_within(&[(at(90), at(300))])),
            (2, 1)
        );
        assert_eq!(attempts.unexcused(&[(at(0), at(150))], &[]).count(), 1);
        assert_eq!(attempts.unexcused(&[(at(155), at(158))], &[]).count(), 0, "it was on its way then");
    }

    #[test]
    fn excuse_ends_when_the_coordinator_has_signed_again() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        for (case, signed, sent, failures) in
            [("not back", 50, 150, 0), ("back", 120, 150, 1), ("too late", 50, 250, 1)]
        {
            let outcome = Err(NotSigned::of(anyhow::anyhow!("refused")).after(Some(at(signed))));
            let attempts = Attempts(vec![Attempt { scheduled: at(sent), ended: at(sent + 10), outcome }]);
            assert_eq!(attempts.unexcused(&[], &[(at(100), at(200))]).count(), failures, "{case}");
        }
    }
}
