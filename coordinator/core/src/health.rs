//! The health of one node, estimated from its responses and timeouts.

use crate::MonotonicMillis;
use crate::limits::{
    BACKOFF_MILLIS_MAX, BACKOFF_MILLIS_MIN, EXCLUSION_MILLIS, ITEM_MICROS, LATENCY_MICROS_MAX, SUSPECT_MILLIS,
    UNPROVED_MILLIS,
};

/// One node's health. Every exclusion expires, so that a recovered node is used again.
#[derive(Debug, Default)]
pub(crate) struct Health {
    latency: Option<Latency>,
    /// Work was measured since the node last said how it is.
    measured: bool,
    in_flight: u64,
    failures: u32,
    failed_until: MonotonicMillis,
    unready_until: MonotonicMillis,
    suspected_until: MonotonicMillis,
    culprit_until: MonotonicMillis,
    unproved_until: MonotonicMillis,
    /// The number of times it was excluded for a missing proof.
    unproved: u32,
}

/// Smoothed latency and its mean deviation in microseconds, estimated as RFC 6298 section 2 does for round trips.
#[derive(Debug, Clone, Copy)]
struct Latency {
    smoothed: u64,
    deviation: u64,
}

impl Health {
    pub(crate) const fn call_started(&mut self, items: u64) {
        self.in_flight = self.in_flight.saturating_add(items);
    }

    /// The call of `items` ended with an answer after `micros`.
    pub(crate) fn call_answered(&mut self, items: u64, micros: u64) {
        self.call_over(items);
        let was_away = self.failures > 0;
        self.failures = 0;
        self.failed_until = MonotonicMillis::default();
        self.suspected_until = MonotonicMillis::default();
        if was_away {
            // Neither its earlier latency nor this response, which included a new connection, shows how fast it is. It
            // is tried next, and measured.
            self.latency = None;
            return;
        }
        self.measured = true;
        // The part of a batch's time that is due to its size is expected per item already.
        let items = items.max(1);
        let sample = micros.saturating_sub((items - 1) * ITEM_MICROS).max(micros / items).min(LATENCY_MICROS_MAX);
        self.latency = Some(match self.latency {
            None => Latency { smoothed: sample, deviation: sample / 2 },
            Some(Latency { smoothed, deviation }) => Latency {
                smoothed: (7 * smoothed + sample) / 8,
                deviation: (3 * deviation + smoothed.abs_diff(sample)) / 4,
            },
        });
    }

    /// Records a status response that took `micros`, the minimum for any response. This lets a node recover that gets
    /// no work because it was slow once: each time, its expected latency moves halfway towards `micros` and its
    /// deviation halves, until it gets work and is measured again.
    pub(crate) fn status_answered(&mut self, micros: u64) {
        if std::mem::take(&mut self.measured) || self.in_flight > 0 {
            return;
        }
        if let Some(latency) = &mut self.latency {
            latency.smoothed = latency.smoothed.midpoint(micros.min(LATENCY_MICROS_MAX));
            latency.deviation /= 2;
        }
    }

    pub(crate) fn call_failed(&mut self, items: u64, now: MonotonicMillis) {
        self.call_over(items);
        let pause = BACKOFF_MILLIS_MIN.saturating_mul(1 << self.failures.min(10)).min(BACKOFF_MILLIS_MAX);
        self.failures = self.failures.saturating_add(1);
        self.failed_until = self.failed_until.max(now.plus(pause));
    }

    /// The call was given up without a verdict on the node.
    pub(crate) const fn call_over(&mut self, items: u64) {
        self.in_flight = self.in_flight.saturating_sub(items);
    }

    pub(crate) fn unready(&mut self, now: MonotonicMillis, millis: u64) {
        self.unready_until = self.unready_until.max(now.plus(millis));
    }

    pub(crate) const fn ready(&mut self) {
        self.unready_until = MonotonicMillis(0);
    }

    pub(crate) fn suspect(&mut self, now: MonotonicMillis) {
        self.suspected_until = now.plus(SUSPECT_MILLIS);
    }

    pub(crate) fn exclude(&mut self, now: MonotonicMillis) {
        self.culprit_until = now.plus(EXCLUSION_MILLIS);
    }

    /// Excludes the node because it did not prove its partial signature in time. Earlier offences are forgotten once it
    /// has been in use for as long as the longest exclusion.
    pub(crate) fn exclude_unproved(&mut self, now: MonotonicMillis) {
        if now > self.unproved_until.plus(EXCLUSION_MILLIS) {
            self.unproved = 0;
        }
        let millis = UNPROVED_MILLIS.saturating_mul(1 << self.unproved.min(10)).min(EXCLUSION_MILLIS);
        self.unproved = self.unproved.saturating_add(1);
        self.unproved_until = self.unproved_until.max(now.plus(millis));
    }

    pub(crate) fn is_excluded(&self, now: MonotonicMillis) -> bool {
        self.is_culprit(now) || self.unproved_until(now).is_some()
    }

    /// Returns true if the node is excluded on evidence: a share or a proof that was invalid.
    pub(crate) fn is_culprit(&self, now: MonotonicMillis) -> bool {
        now < self.culprit_until
    }

    /// Returns the end of the node's exclusion for a missing proof, while it lasts.
    pub(crate) fn unproved_until(&self, now: MonotonicMillis) -> Option<MonotonicMillis> {
        (now < self.unproved_until).then_some(self.unproved_until)
    }

    pub(crate) fn is_suspected(&self, now: MonotonicMillis) -> bool {
        now < self.suspected_until
    }

    /// Returns true unless its last request failed.
    pub(crate) const fn is_answering(&self) -> bool {
        self.failures == 0
    }

    pub(crate) fn may_sign(&self, now: MonotonicMillis) -> bool {
        self.may_sign_as_last_resort(now) && !self.is_excluded(now)
    }

    /// As [`Self::may_sign`], but a missing proof does not count: an honest node that is busy misses the deadline too.
    pub(crate) fn may_sign_as_last_resort(&self, now: MonotonicMillis) -> bool {
        now >= self.failed_until && now >= self.unready_until && !self.is_culprit(now)
    }

    /// Microseconds after which an answer to one more item is expected.
    pub(crate) fn expected_micros(&self) -> u64 {
        self.latency.map_or(0, |latency| latency.smoothed).saturating_add(self.in_flight.saturating_mul(ITEM_MICROS))
    }

    /// Microseconds after which an answer is overdue.
    pub(crate) fn overdue_micros(&self) -> u64 {
        self.expected_micros().saturating_add(self.latency.map_or(0, |latency| 4 * latency.deviation))
    }

    pub(crate) fn latency_micros(&self) -> Option<u64> {
        self.latency.map(|latency| latency.smoothed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: MonotonicMillis = MonotonicMillis(1_000);

    #[test]
    fn backoff_doubles_to_bound_until_answer() {
        let mut health = Health::default();
        health.call_failed(1, NOW);
        assert!(!health.may_sign(NOW.plus(BACKOFF_MILLIS_MIN - 1)));
        assert!(health.may_sign(NOW.plus(BACKOFF_MILLIS_MIN)));
        for _ in 0..40 {
            health.call_failed(1, NOW);
        }
        assert!(!health.may_sign(NOW.plus(BACKOFF_MILLIS_MAX - 1)));
        assert!(health.may_sign(NOW.plus(BACKOFF_MILLIS_MAX)));
        health.call_answered(1, 500);
        assert!(health.may_sign(NOW));
    }

    #[test]
    fn a_busy_node_is_expected_to_be_slower_than_an_idle_one() {
        let (mut busy, mut idle) = (Health::default(), Health::default());
        busy.call_answered(1, 1_000);
        idle.call_answered(1, 2_000);
        assert!(busy.expected_micros() < idle.expected_micros());
        busy.call_started(10);
        assert!(busy.expected_micros() > idle.expected_micros());
        busy.call_over(10);
        assert!(busy.expected_micros() < idle.expected_micros());
    }

    #[test]
    fn returning_node_latency_is_measured_anew() {
        let mut health = Health::default();
        health.call_answered(1, 1_000);
        health.call_failed(1, NOW);
        health.call_answered(1, 400_000);
        assert_eq!(health.latency_micros(), None);
        health.call_answered(1, 2_000);
        assert_eq!(health.latency_micros(), Some(2_000));
    }

    #[test]
    fn fast_status_answers_offset_one_slow_call() {
        let mut health = Health::default();
        health.call_answered(1, 1_000_000);
        health.status_answered(10_000);
        assert_eq!(health.latency_micros(), Some(1_000_000), "work speaks louder");
        (0..7).for_each(|_| health.status_answered(10_000));
        assert!(health.expected_micros() < 20_000 && health.overdue_micros() < 40_000, "{health:?}");
    }

    #[test]
    fn status_reply_does_not_speed_up_a_busy_node() {
        let mut health = Health::default();
        health.call_answered(1, 1_000_000);
        health.call_started(1);
        (0..7).for_each(|_| health.status_answered(10_000));
        assert_eq!(health.latency_micros(), Some(1_000_000));
    }

    #[test]
    fn repeatedly_late_proofs_lengthen_exclusion() {
        let (mut health, mut now) = (Health::default(), NOW.plus(EXCLUSION_MILLIS));
        let mut excluded = || {
            health.exclude_unproved(now);
            let ends = (0..=EXCLUSION_MILLIS).step_by(1_000).find(|millis| !health.is_excluded(now.plus(*millis)));
            now = now.plus(ends.unwrap_or(u64::MAX));
            (ends, now)
        };
        let times: Vec<_> = (0..8).map(|_| excluded().0).collect();
        let doubled = (0..6).map(|times| Some(UNPROVED_MILLIS << times));
        assert_eq!(times, doubled.chain([Some(EXCLUSION_MILLIS); 2]).collect::<Vec<_>>());
        let later = excluded().1.plus(EXCLUSION_MILLIS + 1);
        health.exclude_unproved(later);
        assert!(!health.is_excluded(later.plus(UNPROVED_MILLIS)), "that was long ago");
    }

    #[test]
    fn an_answer_does_not_lift_an_exclusion() {
        let mut health = Health::default();
        health.exclude(NOW);
        health.call_answered(1, 500);
        assert!(!health.may_sign(NOW.plus(EXCLUSION_MILLIS - 1)));
        assert!(health.may_sign(NOW.plus(EXCLUSION_MILLIS)));
    }
}
