//! Starts of other nodes that this node has seen and that are not in the log yet.
//!
//! The log accepts only one of two copies of a store, but by then both have joined Raft. They would vote twice under
//! one id, so two leaders could win the same term and write different entries at one index. Each node therefore accepts
//! only one successor of a logged start, and refuses a second when it [asks to be admitted](super::Admission).

use std::collections::BTreeMap;

use warifu_protocol::{BootId, NodeId};

use crate::signer::MonotonicMillis;

/// The time for which an unlogged start blocks other starts. It covers many elections, and is short enough that a copy
/// which was switched off does not lock out the real node.
pub(super) const PENDING_START_MILLIS: u64 = 30_000;

/// The pending start of each peer, if any. It is kept only in memory.
#[derive(Debug, Default)]
pub(super) struct PendingStarts(BTreeMap<NodeId, PendingStart>);

#[derive(Debug)]
struct PendingStart {
    /// The logged start that it follows.
    after: BootId,
    boot: BootId,
    heard: MonotonicMillis,
}

impl PendingStarts {
    /// Records that `node`, whose latest logged start is `logged`, starts as `boot` after the starts `earlier`. Returns
    /// false if another start is pending that is not in `earlier`.
    pub(super) fn note(
        &mut self,
        node: NodeId,
        logged: BootId,
        (boot, earlier): (BootId, &[BootId]),
        now: MonotonicMillis,
    ) -> bool {
        // An outdated disk is not recorded, so that it cannot block the current one. Admission refuses it anyway,
        // because it lacks the logged start.
        if !earlier.contains(&logged) {
            return true;
        }
        let is_competing = |first: &PendingStart| {
            let is_pending = first.after == logged && now.0.saturating_sub(first.heard.0) < PENDING_START_MILLIS;
            is_pending && first.boot != boot && !earlier.contains(&first.boot)
        };
        if self.0.get(&node).is_some_and(is_competing) {
            return false;
        }
        self.0.insert(node, PendingStart { after: logged, boot, heard: now });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warifu_testkit::node;

    const OLD: BootId = BootId::new([1; 16]);
    const LOGGED: BootId = BootId::new([2; 16]);
    const FIRST: BootId = BootId::new([3; 16]);
    const COPY: BootId = BootId::new([4; 16]);
    const NEXT: BootId = BootId::new([5; 16]);
    const NOW: MonotonicMillis = MonotonicMillis(1_000);

    fn after_first() -> PendingStarts {
        let mut starts = PendingStarts::default();
        assert!(starts.note(node(3), LOGGED, (FIRST, &[LOGGED]), NOW));
        starts
    }

    #[test]
    fn clone_is_refused_only_while_first_start_is_pending() {
        let mut starts = after_first();
        let mut copy = |later| starts.note(node(3), LOGGED, (COPY, &[LOGGED]), MonotonicMillis(NOW.0 + later));
        assert!(!copy(0));
        assert!(!copy(PENDING_START_MILLIS - 1));
        assert!(copy(PENDING_START_MILLIS), "to be refused does not make the wait longer");
    }

    #[test]
    fn a_store_does_not_keep_out_itself_or_another_node() {
        let mut starts = after_first();
        assert!(starts.note(node(3), LOGGED, (FIRST, &[LOGGED]), NOW), "the same call again");
        assert!(starts.note(node(2), LOGGED, (COPY, &[LOGGED]), NOW));
        assert!(starts.note(node(3), LOGGED, (NEXT, &[LOGGED, FIRST]), NOW), "it ended before it was logged");
        assert!(!starts.note(node(3), LOGGED, (COPY, &[LOGGED, FIRST]), NOW), "a copy that was made in between");
    }

    #[test]
    fn a_start_that_lost_in_the_log_keeps_nobody_out() {
        assert!(after_first().note(node(3), COPY, (NEXT, &[COPY]), NOW));
    }

    #[test]
    fn an_old_disk_keeps_nobody_out() {
        let mut starts = PendingStarts::default();
        starts.note(node(3), LOGGED, (COPY, &[OLD]), NOW);
        assert!(starts.note(node(3), LOGGED, (FIRST, &[LOGGED]), NOW));
    }
}
