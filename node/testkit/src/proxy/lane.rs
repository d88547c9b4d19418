//! One direction of one flow: which datagrams are sent on, and when.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::link_faults::{LinkFaults, Party};
use crate::Dice;

/// Datagrams that wait in one direction of one flow; a further one is lost, as in a router. At 75 ms of delay this is
/// some 27,000 a second.
const WAITING_MAX: usize = 2_048;

#[derive(Debug)]
pub struct Lane {
    from: Party,
    to: Party,
    link_faults: Arc<LinkFaults>,
    dice: Dice,
    waiting: BinaryHeap<Reverse<Waiting>>,
    number: u64,
}

/// Ordered by when it is due; then as they came.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    due: Instant,
    number: u64,
    datagram: Vec<u8>,
}

/// What is to be done with a datagram that came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sent {
    Now,
    /// It, and its copy, are kept until they are due; or it is lost.
    Kept,
}

impl Lane {
    /// The direction from one party to another, with random draws of its own.
    pub const fn new(from: Party, to: Party, link_faults: Arc<LinkFaults>, dice: Dice) -> Self {
        Self { from, to, link_faults, dice, waiting: BinaryHeap::new(), number: 0 }
    }

    /// Takes a datagram that came at `now`.
    pub fn take(&mut self, datagram: &[u8], now: Instant) -> Sent {
        let faults = self.link_faults.between(self.from, self.to, now);
        if faults.cut {
            self.link_faults.counts.lock().cut += 1;
            return Sent::Kept;
        }
        *self.link_faults.sent_bytes.lock().entry(self.from).or_default() += datagram.len() as u64;
        if self.dice.permille(faults.loss_permille) {
            self.link_faults.counts.lock().lost += 1;
            return Sent::Kept;
        }
        let Some(queued) = self.link_faults.queue(self.from, self.to, datagram.len(), now) else {
            self.link_faults.counts.lock().overflowed += 1;
            return Sent::Kept;
        };
        let mut delay = queued + faults.delay + self.part_of(faults.jitter);
        if self.dice.permille(faults.reorder_permille) {
            self.link_faults.counts.lock().held += 1;
            delay += faults.hold;
        }
        if self.dice.permille(faults.duplicate_permille) {
            self.link_faults.counts.lock().doubled += 1;
            let later = delay + self.part_of(faults.jitter.max(faults.hold));
            self.keep(datagram, now + later);
        }
        if delay.is_zero() {
            self.link_faults.counts.lock().passed += 1;
            return Sent::Now;
        }
        self.link_faults.counts.lock().delayed += 1;
        self.keep(datagram, now + delay);
        Sent::Kept
    }

    /// When the next datagram is due, if one waits.
    pub fn next_due(&self) -> Option<Instant> {
        self.waiting.peek().map(|Reverse(waiting)| waiting.due)
    }

    /// The next datagram that is due at `now`.
    pub fn due(&mut self, now: Instant) -> Option<Vec<u8>> {
        if self.next_due()? > now {
            return None;
        }
        let Reverse(waiting) = self.waiting.pop()?;
        // What was on its way when the line was cut does not arrive.
        if self.link_faults.between(self.from, self.to, now).cut {
            self.link_faults.counts.lock().cut += 1;
            return self.due(now);
        }
        self.link_faults.counts.lock().passed += 1;
        Some(waiting.datagram)
    }

    fn keep(&mut self, datagram: &[u8], due: Instant) {
        if self.waiting.len() >= WAITING_MAX {
            self.link_faults.counts.lock().overflowed += 1;
            return;
        }
        self.number += 1;
        self.waiting.push(Reverse(Waiting { due, number: self.number, datagram: datagram.to_vec() }));
    }

    fn part_of(&mut self, whole: Duration) -> Duration {
        if whole.is_zero() {
            Duration::ZERO
        } else {
            Duration::from_micros(self.dice.below(whole.as_micros() as u64 + 1))
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::NodeId;

    use super::*;
    use crate::SeedTree;
    use crate::proxy::Faults;

    const FROM: Party = Party::Node(NodeId::new(1).expect("a node id"));
    const TO: Party = Party::Node(NodeId::new(2).expect("a node id"));

    fn lane(faults: Faults) -> (Lane, Arc<LinkFaults>, Instant) {
        let link_faults = Arc::new(LinkFaults::default());
        link_faults.set(FROM, TO, faults);
        (Lane::new(FROM, TO, Arc::clone(&link_faults), SeedTree::new(7).rng("lane", 0)), link_faults, Instant::now())
    }

    #[test]
    fn on_a_clear_day_everything_is_sent_at_once() {
        let (mut lane, link_faults, now) = lane(Faults::CLEAR);
        for number in 0..100_u8 {
            assert_eq!(lane.take(&[number], now), Sent::Now);
        }
        assert_eq!((link_faults.injected().passed, link_faults.injected().faults()), (100, 0));
    }

    #[test]
    fn loss_matches_rate_deterministically_per_seed() {
        let faults = Faults { loss_permille: 200, ..Faults::CLEAR };
        let fates = || {
            let (mut lane, link_faults, now) = lane(faults);
            let fates: Vec<Sent> = (0..1_000).map(|_| lane.take(b"x", now)).collect();
            (fates, link_faults.injected().lost)
        };
        let (first, lost) = fates();
        assert!((150..=250).contains(&lost), "{lost}");
        assert_eq!(fates(), (first, lost));
    }

    #[test]
    fn delayed_datagrams_arrive_on_time_in_order() {
        let (mut lane, _, now) = lane(Faults { delay: Duration::from_millis(75), ..Faults::CLEAR });
        assert_eq!([lane.take(b"a", now), lane.take(b"b", now)], [Sent::Kept; 2]);
        assert_eq!(lane.due(now + Duration::from_millis(74)), None);
        let later = now + Duration::from_millis(75);
        assert_eq!(
            (lane.due(later), lane.due(later), lane.due(later)),
            (Some(b"a".to_vec()), Some(b"b".to_vec()), None)
        );
    }

    #[test]
    fn one_that_is_held_back_is_overtaken() {
        let (mut lane, link_faults, now) =
            lane(Faults { reorder_permille: 1_000, hold: Duration::from_millis(20), ..Faults::CLEAR });
        assert_eq!(lane.take(b"first", now), Sent::Kept);
        link_faults.set(FROM, TO, Faults::CLEAR);
        assert_eq!(lane.take(b"second", now), Sent::Now);
        assert_eq!(lane.due(now + Duration::from_millis(20)), Some(b"first".to_vec()));
        assert_eq!(link_faults.injected().held, 1);
    }

    #[test]
    fn duplicated_datagram_is_delivered_twice() {
        let (mut lane, _, now) = lane(Faults { duplicate_permille: 1_000, ..Faults::CLEAR });
        assert_eq!(lane.take(b"twice", now), Sent::Now);
        assert_eq!((lane.due(now), lane.due(now)), (Some(b"twice".to_vec()), None));
    }

    #[test]
    fn one_way_cut_drops_datagrams_in_flight() {
        let (mut lane, link_faults, now) = lane(Faults { delay: Duration::from_millis(10), ..Faults::CLEAR });
        assert_eq!(lane.take(b"on its way", now), Sent::Kept);
        link_faults.set(FROM, TO, Faults::CUT);
        assert_eq!(lane.due(now + Duration::from_millis(10)), None);
        assert_eq!(lane.take(b"later", now), Sent::Kept);
        assert_eq!(link_faults.injected().cut, 2);
        assert!(!link_faults.between(TO, FROM, now).cut);
    }

    #[test]
    fn slow_link_paces_datagrams_dropping_overflow() {
        let (mut lane, link_faults, now) = lane(Faults::CLEAR);
        link_faults.throttle(TO, 1_000_000);
        for _ in 0..100 {
            assert_eq!(lane.take(&[0; 1_250], now), Sent::Kept);
        }
        assert_eq!((lane.next_due(), lane.waiting.len()), (Some(now + Duration::from_millis(10)), 26));
        assert_eq!(link_faults.injected().overflowed, 74);
        assert_eq!(link_faults.queue(Party::Coordinator(0), TO, 1, now), None, "all senders share it");
        assert_eq!(
            link_faults.queue(TO, FROM, 1_250, now),
            Some(Duration::from_millis(10)),
            "the other direction is free"
        );
        link_faults.clear();
        assert_eq!(lane.take(b"x", now), Sent::Now);
    }

    #[test]
    fn no_more_wait_than_the_bound() {
        let (mut lane, link_faults, now) = lane(Faults { delay: Duration::from_secs(1), ..Faults::CLEAR });
        for _ in 0..WAITING_MAX + 5 {
            lane.take(b"x", now);
        }
        assert_eq!((lane.waiting.len(), link_faults.injected().overflowed), (WAITING_MAX, 5));
    }
}
