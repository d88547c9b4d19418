//! The entries that this node holds back because their times are too far from its clock.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use warifu_protocol::NodeId;

/// The time for which the same entry must be held back. Where others form a majority without this node it is committed
/// long before, and taken as such.
const PERSISTS: Duration = Duration::from_secs(3);
/// For how long nobody votes for a node whose entry was of the future: until others have had time to elect one of them.
const PASSED_OVER: Duration = Duration::from_secs(10);

/// Entries that this node did not append because their time is too far from its clock.
#[derive(Debug, Default)]
pub struct StaleEntries {
    waiting: Mutex<Option<Waiting>>,
    /// Leaders whose entries were ahead of this node's clock, each with when that was last.
    ahead: Mutex<BTreeMap<NodeId, Instant>>,
    persists: Notify,
}

/// Entries that come again and again.
#[derive(Debug, Clone, Copy)]
struct Waiting {
    leader: NodeId,
    /// The last that was there at the beginning. Those before it may be taken one by one while others come; this one
    /// tells how long they wait.
    last: u64,
    since: Instant,
}

impl StaleEntries {
    /// Notes that this leader's entry with the index `first` was refused for its time, and with it all up to `last`.
    pub fn refused(&self, leader: NodeId, first: u64, last: u64, now: Instant) {
        let mut waiting = self.waiting.lock();
        let known = waiting.filter(|known| known.leader == leader && first <= known.last);
        let begun = known.unwrap_or(Waiting { leader, last, since: now });
        if now.duration_since(begun.since) >= PERSISTS {
            *waiting = None;
            self.persists.notify_one();
        } else {
            *waiting = Some(begun);
        }
    }

    /// Waits until the same entry has been held back for so long that its leader must be replaced.
    pub(crate) async fn until_persistent(&self) {
        self.persists.notified().await;
    }

    /// Notes that an entry of this leader is ahead of this node's clock.
    pub fn ahead(&self, leader: NodeId, now: Instant) {
        self.ahead.lock().insert(leader, now);
    }

    /// Whether one of this node's entries was a moment ago: it is no leader for this node then.
    #[must_use]
    pub fn is_ahead(&self, node: NodeId, now: Instant) -> bool {
        self.ahead.lock().get(&node).is_some_and(|last| now.saturating_duration_since(*last) < PASSED_OVER)
    }

    /// Notes that this leader's entries up to `last` were followed. What comes after them waits on.
    pub fn followed(&self, leader: NodeId, last: u64) {
        let mut waiting = self.waiting.lock();
        *waiting = waiting.filter(|known| known.leader == leader && last < known.last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_with_future_entries_is_temporarily_passed_over() {
        let stale = StaleEntries::default();
        let (fast, other) = (NodeId::new(2).expect("a node"), NodeId::new(3).expect("a node"));
        let start = Instant::now();
        stale.ahead(fast, start);
        stale.ahead(fast, start + Duration::from_secs(1));
        let at = |millis| start + Duration::from_secs(1) + PASSED_OVER - Duration::from_millis(millis);
        assert!(stale.is_ahead(fast, at(1)) && !stale.is_ahead(other, at(1)));
        assert!(!stale.is_ahead(fast, at(0)));
    }

    #[tokio::test]
    async fn only_repeated_refusal_of_same_entry_counts() {
        let stale = StaleEntries::default();
        let (leader, other) = (NodeId::new(2).expect("a node"), NodeId::new(3).expect("a node"));
        let start = Instant::now();
        let refused = |index, seconds| stale.refused(leader, index, index, start + Duration::from_secs(seconds));
        for (seconds, index) in [(0, 7), (2, 8), (4, 9)] {
            refused(index, seconds);
        }
        assert!(!persists(&stale).await, "the log goes on");
        refused(9, 6);
        stale.followed(leader, 9);
        refused(9, 8);
        assert!(!persists(&stale).await, "it was followed in between");
        stale.followed(other, 8);
        refused(9, 11);
        assert!(!persists(&stale).await, "another one led in between");
        refused(9, 14);
        assert!(persists(&stale).await);
        assert!(!persists(&stale).await, "once");
    }

    #[tokio::test]
    async fn leader_far_ahead_is_replaced_despite_progress() {
        // One a second, each of which waits for so many.
        for (waits, is_replaced) in [(2, false), (5, true)] {
            let (stale, leader, start) = (StaleEntries::default(), NodeId::new(2).expect("a node"), Instant::now());
            for second in 1..10 {
                stale.refused(leader, second, second + waits - 1, start + Duration::from_secs(second));
                stale.followed(leader, second - 1);
            }
            assert_eq!(persists(&stale).await, is_replaced, "{waits} s");
        }
    }

    async fn persists(stale: &StaleEntries) -> bool {
        tokio::time::timeout(Duration::from_millis(10), stale.until_persistent()).await.is_ok()
    }
}
