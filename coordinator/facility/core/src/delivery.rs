//! Every retry of a signature on the agent's side: at which coordinator, after what pause, and until when.
//!
//! A round asks one coordinator after another until one responds. The next is asked as soon as the last has failed, or
//! has been silent for too long. Documents whose outcome is still unknown then go into the next round.

use std::collections::VecDeque;
use std::time::Duration;

use crate::failover::{Coordinators, Severity, decisive};
use crate::messages::Cause;

/// The attempts at documents that travel in one request.
#[derive(Debug)]
pub(crate) struct Delivery<E> {
    ends_at: Duration,
    /// The time of the next call.
    due_at: Duration,
    round: Option<Round<E>>,
    was_sent: bool,
    unknown_ca_since: Option<Duration>,
}

#[derive(Debug)]
struct Round<E> {
    /// Each coordinator, and then the first one again.
    untried: VecDeque<usize>,
    running: usize,
    failure: Option<(Severity, Cause, E)>,
}

impl<E> Round<E> {
    /// The first coordinator is asked again only if a connection was silent or lost, which a new one may mend.
    fn has_next(&self) -> bool {
        let may_be_broken = self.running > 0 || matches!(self.failure, Some((Severity::Unknown, ..)));
        self.untried.len() > usize::from(!may_be_broken)
    }
}

impl<E> Delivery<E> {
    pub(crate) fn new(now: Duration) -> Self {
        Self { ends_at: now + DELIVERY_TIME, due_at: now, round: None, was_sent: false, unknown_ca_since: None }
    }

    /// Returns the coordinator to send documents of these sizes to, and whether another call is still running.
    ///
    /// # Errors
    /// Returns the time until which no call is due, if there is one.
    pub(crate) fn next_call(
        &mut self,
        coordinators: Coordinators,
        sizes: impl Iterator<Item = usize>,
        now: Duration,
    ) -> Result<(usize, bool), Option<Duration>> {
        if now < self.due_at {
            return Err(Some(self.due_at));
        }
        let untried = || coordinators.in_order().chain([coordinators.first]).collect();
        let round = self.round.get_or_insert_with(|| Round { untried: untried(), running: 0, failure: None });
        let has_next = round.has_next();
        let coordinator = round.untried.pop_front_if(|_| has_next).ok_or(None)?;
        round.running += 1;
        // Slowness alone must not cause a second call.
        let time_for = |bytes| TIME_PER_DOCUMENT + TIME_PER_KIBIBYTE * u32::try_from(bytes / 1024).unwrap_or(u32::MAX);
        self.due_at = now + SILENCE + sizes.map(time_for).sum::<Duration>();
        Ok((coordinator, round.running > 1))
    }

    /// Notes that a whole call has failed. Returns the round's failure if that ends the round.
    pub(crate) fn call_failed(&mut self, failure: (Severity, Cause, E), now: Duration) -> Option<(Cause, E)> {
        let (is_refusal, has_time) = (matches!(failure.0, Severity::Replayed | Severity::Refused), self.has_time(now));
        self.was_sent |= failure.0 != Severity::NeverSent;
        let round = self.round.as_mut()?;
        round.running -= 1;
        round.failure = round.failure.take().into_iter().chain([failure]).reduce(|a, b| decisive(a, b, |one| one.0));
        // Each coordinator gets its call, even if those before it have used up the time.
        if !is_refusal && (round.untried.len() > 1 || has_time && (round.running > 0 || round.has_next())) {
            self.due_at = now;
            return None;
        }
        self.end_round(now)?.failure.map(|(_, cause, detail)| (cause, detail))
    }

    /// Notes that a coordinator has responded for each document, which ends the round.
    pub(crate) fn responded(&mut self, now: Duration) {
        self.was_sent = true;
        self.end_round(now);
    }

    /// Returns the cause to report for a document that a round has not signed, or `None` if the next round retries it.
    pub(crate) fn final_cause(&mut self, cause: Cause, now: Duration) -> Option<Cause> {
        let at_the_end = match cause {
            Cause::SigningTime | Cause::SessionEnded | Cause::Refused => return Some(cause),
            Cause::UnknownCa if now >= *self.unknown_ca_since.get_or_insert(now) + ROSTER_LAG => return Some(cause),
            Cause::Unreachable if !self.was_sent => cause,
            Cause::Unreachable | Cause::Unknown | Cause::UnknownCa => Cause::Unknown,
        };
        (!self.has_time(now)).then_some(at_the_end)
    }

    fn end_round(&mut self, now: Duration) -> Option<Round<E>> {
        self.due_at = now + PAUSE;
        self.round.take()
    }

    fn has_time(&self, now: Duration) -> bool {
        now + PAUSE < self.ends_at
    }
}

/// Time limit for retries. The application waits meanwhile, and the signing time must stay acceptable.
pub(crate) const DELIVERY_TIME: Duration = Duration::from_secs(15);
/// Pause between two rounds.
const PAUSE: Duration = Duration::from_millis(500);
/// A healthy coordinator responds in a fraction of this time, and the status page waits longer.
pub const SILENCE: Duration = Duration::from_secs(3);
/// Several times what a signature takes.
const TIME_PER_DOCUMENT: Duration = Duration::from_millis(50);
/// Upload and download at 1 Mbit/s.
const TIME_PER_KIBIBYTE: Duration = Duration::from_millis(16);
/// A coordinator learns of a new CA within this time, so a mismatch that is older will last.
const ROSTER_LAG: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: Coordinators = Coordinators { first: 1, count: 3 };

    #[test]
    fn silent_coordinators_are_passed_in_order() {
        let mut delivery = Delivery::<()>::new(Duration::ZERO);
        let calls =
            [0, 2, 3, 6, 9, 12].map(|second| delivery.next_call(THREE, [].into_iter(), Duration::from_secs(second)));
        assert_eq!(calls, [Ok((1, false)), Err(Some(SILENCE)), Ok((2, true)), Ok((0, true)), Ok((1, true)), Err(None)]);
    }

    #[test]
    fn unreachable_is_reported_only_if_nothing_was_sent() {
        for (mut severity, expected) in [(Severity::NeverSent, Cause::Unreachable), (Severity::Unknown, Cause::Unknown)]
        {
            let (mut delivery, mut now, mut reported) = (Delivery::new(Duration::ZERO), Duration::ZERO, None);
            while reported.is_none() {
                if let Err(until) = delivery.next_call(THREE, [].into_iter(), now) {
                    now = until.expect("no call is running");
                    continue;
                }
                let failure = (std::mem::replace(&mut severity, Severity::NeverSent), Cause::Unreachable, ());
                reported = delivery.call_failed(failure, now).and_then(|(cause, ())| delivery.final_cause(cause, now));
            }
            assert_eq!((reported, now), (Some(expected), DELIVERY_TIME - PAUSE));
        }
    }
}
