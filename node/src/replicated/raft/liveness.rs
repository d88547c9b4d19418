//! A follower's estimate of whether its leader can still commit entries.
//!
//! Raft names the leader of the newest term that a node has heard of, for as long as it hears of no other: a node that
//! is cut off from everybody would name it for ever. And a leader that has lost the majority is silent and shows itself
//! by turns, to find out whether it is heard again. So a follower believes in a leader that it hears. After such a
//! silence it believes once the leader has committed something, or was heard for longer than one that only probes.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::types::LeaderId;

/// A follower's observations of the leader of the newest term.
#[derive(Debug)]
pub(super) struct LeaderLiveness {
    /// Silence after which nobody leads.
    silence_max: Duration,
    /// Silence as long as that of a leader without a majority. A shorter one is a busy machine.
    pause_min: Duration,
    /// Longer than a leader without a majority shows itself at a stretch.
    probe_max: Duration,
    heard: Mutex<Option<Heard>>,
}

#[derive(Debug, Clone, Copy)]
struct Heard {
    leader: LeaderId,
    /// Since when there was no such pause.
    since: Instant,
    last: Instant,
    /// How far it said that the log is committed.
    committed: Option<u64>,
    /// Since the last pause it was seen to have a majority; before any its election proves it.
    has_majority: bool,
}

impl LeaderLiveness {
    /// For a leader that is silent for `probe` and then shows itself for as long, by turns, when it has lost the
    /// majority.
    pub(super) fn new(silence_max: Duration, probe: Duration) -> Self {
        Self { silence_max, pause_min: probe * 3 / 4, probe_max: probe + silence_max, heard: Mutex::default() }
    }

    /// Notes a message of a leader.
    pub(super) fn heard(&self, leader: LeaderId, committed: Option<u64>, now: Instant) {
        let mut heard = self.heard.lock();
        let before = heard.filter(|before| before.leader >= leader);
        let Some(before) = before else {
            *heard = Some(Heard { leader, since: now, last: now, committed, has_majority: true });
            return;
        };
        if before.leader != leader {
            return;
        }
        let is_pause = now.saturating_duration_since(before.last) > self.pause_min;
        *heard = Some(Heard {
            leader,
            since: if is_pause { now } else { before.since },
            last: now,
            committed: committed.max(before.committed),
            has_majority: committed > before.committed || (before.has_majority && !is_pause),
        });
    }

    /// Whether this leader can be believed to have a majority.
    pub(super) fn is_led_by(&self, leader: LeaderId, now: Instant) -> bool {
        self.heard.lock().is_some_and(|heard| {
            let is_there = heard.leader == leader && now.saturating_duration_since(heard.last) <= self.silence_max;
            is_there && (heard.has_majority || now.saturating_duration_since(heard.since) > self.probe_max)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SILENCE_MAX: Duration = Duration::from_secs(2);
    const PROBE: Duration = Duration::from_secs(4);
    const FIRST: LeaderId = LeaderId { term: 3, node_id: 1 };
    const NEXT: LeaderId = LeaderId { term: 4, node_id: 2 };

    /// A follower that heard `leader` twice a second between these seconds, always with the same end of what is
    /// committed.
    fn hear(
        liveness: &LeaderLiveness,
        start: Instant,
        leader: LeaderId,
        seconds: std::ops::Range<u64>,
        committed: u64,
    ) {
        for half in 2 * seconds.start..2 * seconds.end {
            liveness.heard(
                leader,
                Some(committed),
                start + Duration::from_millis(500) * u32::try_from(half).expect("few"),
            );
        }
    }

    #[test]
    fn silent_or_probing_leader_is_not_live() {
        let (liveness, start) = (LeaderLiveness::new(SILENCE_MAX, PROBE), Instant::now());
        let is_led = |at: u64| liveness.is_led_by(FIRST, start + Duration::from_secs(at));
        assert!(!is_led(0), "it was never heard");
        hear(&liveness, start, FIRST, 0..10, 7);
        assert!(is_led(10) && !is_led(12));
        for round in 0..5 {
            let from = 14 + round * 8;
            hear(&liveness, start, FIRST, from..from + 4, 7);
            assert!(!is_led(from + 4), "round {round}");
        }
    }

    #[test]
    fn leader_after_a_pause_must_commit_or_stay() {
        let start = Instant::now();
        for (committed, believed_after) in [(8, 1), (7, 7)] {
            let liveness = LeaderLiveness::new(SILENCE_MAX, PROBE);
            hear(&liveness, start, FIRST, 0..2, 7);
            let first = (10..20).find(|second| {
                hear(&liveness, start, FIRST, *second..second + 1, committed);
                liveness.is_led_by(FIRST, start + Duration::from_secs(second + 1))
            });
            assert_eq!(first.map(|second| second + 1 - 10), Some(believed_after), "committed {committed}");
        }
    }

    #[test]
    fn a_silence_that_is_shorter_than_a_pause_is_forgotten() {
        let (liveness, start) = (LeaderLiveness::new(SILENCE_MAX, PROBE), Instant::now());
        hear(&liveness, start, FIRST, 0..1, 7);
        let at = |millis| start + Duration::from_millis(millis);
        assert!(!liveness.is_led_by(FIRST, at(2_600)));
        liveness.heard(FIRST, Some(7), at(3_400));
        assert!(liveness.is_led_by(FIRST, at(3_400)));
    }

    #[test]
    fn newer_term_leader_immediately_supersedes_older() {
        let (liveness, start) = (LeaderLiveness::new(SILENCE_MAX, PROBE), Instant::now());
        hear(&liveness, start, FIRST, 0..1, 7);
        liveness.heard(NEXT, Some(7), start + Duration::from_secs(1));
        hear(&liveness, start, FIRST, 1..2, 9);
        let now = start + Duration::from_secs(2);
        assert!(liveness.is_led_by(NEXT, now) && !liveness.is_led_by(FIRST, now));
    }
}
