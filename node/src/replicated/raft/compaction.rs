//! The schedule of snapshots, and of purging the log.
//!
//! A node keeps a log of about its registry's size. A holder takes about as much room as her daily login, so that is a day
//! of log. Snapshots come twice in that span, which leaves half of it for sending one.
//!
//! That counts entries. Large ones, such as a day's CRLs, have a bound in bytes too.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{LogIdOptionExt as _, Raft};

use super::log_store::RaftLog;
use super::snapshot::SnapshotDirectory;
use super::state::ReplicatedState;
use super::state_machine::StateMachine;
use super::types::TypeConfig;

/// The room that a holder takes in a snapshot, and a login in the log.
const ENTRY_BYTES: u64 = 3072;
/// The span grows, and its log is purged, in steps of this many entries. A registry below 12 MiB has no span.
const STEP: u64 = 4096;
/// Marks that the state keeps, about 100 MB. A leader's snapshot is at most a quarter as many entries behind.
pub const MARKS_KEPT: u64 = 1 << 21;
/// The longest span. Other nodes must still have the mark of a snapshot when it has arrived.
const SPAN_MAX: u64 = MARKS_KEPT / 2;
/// The bytes of large entries that the log keeps, unless the snapshot has more. It is above a day of JPKI's CRLs, so that
/// a node on a slow link can follow their upload.
const LARGE_BYTES_KEPT: u64 = 64 * 1024 * 1024;
/// The shortest interval between two decisions.
const PAUSE: Duration = Duration::from_millis(50);

/// The configured minimums.
pub(super) struct Compaction {
    pub(super) snapshot_every: u64,
    pub(super) entries_kept: u64,
}

impl Compaction {
    /// Runs until Raft stops.
    pub(super) async fn run<S: ReplicatedState>(
        self,
        raft: Raft<TypeConfig, StateMachine<S>>,
        log: RaftLog,
        snapshots: Arc<SnapshotDirectory>,
    ) {
        let (mut metrics, mut sized, mut snapshot_bytes) = (raft.data_metrics(), 0, 0);
        loop {
            let [applied, snapshot, purged] = {
                let now = metrics.borrow_watched();
                [now.last_applied, now.snapshot, now.purged].map(|last| last.next_index())
            };
            if sized != snapshot {
                (sized, snapshot_bytes) = (snapshot, snapshots.current_bytes());
            }
            let (span, large_bytes) = (span_of(snapshot_bytes), snapshot_bytes.max(LARGE_BYTES_KEPT));
            // Raft ignores the request while it makes a snapshot. Both fail only once it has stopped.
            if self.is_snapshot_due(applied, snapshot, span) || log.first_within(applied, large_bytes / 2) > snapshot {
                let _ = raft.trigger().snapshot().await;
            }
            let first =
                self.first_kept(applied, snapshot, span).max(log.first_within(applied, large_bytes).min(snapshot));
            if first > purged {
                let _ = raft.trigger().purge_log(first - 1).await;
            }
            tokio::time::sleep(PAUSE).await;
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn is_snapshot_due(&self, applied: u64, snapshot: u64, span: u64) -> bool {
        applied.saturating_sub(snapshot) >= self.snapshot_every.max(span / 2)
    }

    /// Returns the index of the first entry to keep.
    fn first_kept(&self, applied: u64, snapshot: u64, span: u64) -> u64 {
        let configured = snapshot.saturating_sub(self.entries_kept);
        if span == 0 { configured } else { configured.min(applied.saturating_sub(span) / STEP * STEP) }
    }
}

/// Returns the number of entries to keep beside a snapshot of this size.
fn span_of(snapshot_bytes: u64) -> u64 {
    (snapshot_bytes / ENTRY_BYTES / STEP * STEP).min(SPAN_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compaction_thresholds_grow_with_registry() {
        let compaction = Compaction { snapshot_every: 20_000, entries_kept: 5_000 };
        let snapshot = 1_000 * STEP;
        for (bytes, every, kept) in [
            (0, 20_000, 5_000),
            (4_000_000, 20_000, 5_000),
            (2_400_000_000, 389_120, 778_240),
            (u64::MAX, MARKS_KEPT / 4, MARKS_KEPT / 2),
        ] {
            let span = span_of(bytes);
            let due = [every - 1, every].map(|later| compaction.is_snapshot_due(snapshot + later, snapshot, span));
            assert_eq!(due, [false, true], "{bytes}");
            assert_eq!(compaction.first_kept(snapshot, snapshot, span), snapshot - kept, "{bytes}");
            assert_eq!(
                compaction.first_kept(2 * snapshot, snapshot, span),
                snapshot - 5_000,
                "no later snapshot exists"
            );
        }
    }
}
