//! When the long messages of a key generation leave.
//!
//! One at a time, they take no more of a link from Raft and signing than one connection can, but a round waits for each
//! peer in turn. They therefore leave side by side where that harms nobody.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use warifu_protocol::NodeId;

/// Shorter messages say more about the round trip than about the link's capacity. Each batch has a longer one.
const MEASURED_BYTES_MIN: usize = 48 * 1024;
/// A link is fast from this rate on: four times what one of 1 Mbit/s carries.
const FAST_BYTES_PER_SECOND: f64 = 500_000.0;

/// The links that have proved fast, and the turn of the messages on all others.
#[derive(Default)]
pub(super) struct LongMessages {
    fast_peers: Mutex<BTreeSet<NodeId>>,
    turn: tokio::sync::Mutex<()>,
}

impl LongMessages {
    /// Waits until a long message may leave. The next one that needs a turn waits until the result is dropped.
    pub(super) async fn take_turn(&self, to: NodeId, is_signing: bool) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        if self.needs_turn(to, is_signing) { Some(self.turn.lock().await) } else { None }
    }

    /// Returns true if no message to these peers needs a turn. Otherwise, further attempts would only wait for theirs.
    pub(super) fn leave_side_by_side(&self, peers: &[NodeId], is_signing: bool) -> bool {
        !peers.iter().any(|peer| self.needs_turn(*peer, is_signing))
    }

    fn needs_turn(&self, to: NodeId, is_signing: bool) -> bool {
        is_signing || !self.fast_peers.lock().contains(&to)
    }

    /// Notes the time that a message took, or `None` if it was not delivered.
    pub(super) fn note(&self, to: NodeId, bytes: usize, took: Option<Duration>) {
        let Some(is_fast) = shows_fast_link(bytes, took) else { return };
        let mut fast_peers = self.fast_peers.lock();
        if is_fast {
            fast_peers.insert(to);
        } else {
            fast_peers.remove(&to);
        }
    }
}

/// Returns `None` if the delivery says nothing about the link.
fn shows_fast_link(bytes: usize, took: Option<Duration>) -> Option<bool> {
    let Some(took) = took else { return Some(false) };
    (bytes >= MEASURED_BYTES_MIN).then_some(bytes as f64 >= took.as_secs_f64() * FAST_BYTES_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use warifu_testkit::node;

    use super::*;

    #[test]
    fn long_messages_leave_side_by_side_only_on_fast_links_while_nothing_is_signed() {
        let messages = LongMessages::default();
        for (case, bytes, millis, needs_turn) in [
            ("a quick burst proves nothing", 16_000, Some(1), true),
            ("100 Mbit/s with round trips of 40 ms", 131_000, Some(170), false),
            ("a short message takes a round trip too", 100, Some(40), false),
            ("1 Mbit/s", 131_000, Some(1_050), true),
            ("the link has recovered", 131_000, Some(30), false),
            ("a message is lost", 100, None, true),
        ] {
            messages.note(node(2), bytes, millis.map(Duration::from_millis));
            assert_eq!(messages.needs_turn(node(2), false), needs_turn, "{case}");
            assert!(messages.needs_turn(node(2), true), "{case}, beside signing");
            assert_eq!(messages.leave_side_by_side(&[node(2)], false), !needs_turn, "{case}");
            assert!(
                !messages.leave_side_by_side(&[node(2), node(3)], false),
                "{case}, but another peer's link is unknown"
            );
        }
    }
}
