//! Measures the durable writes to a node's files while they wait, and says what a stall costs.

use std::fmt::Display;

use warifu_protocol::health::{Cause, Reason};

use crate::signer::MonotonicMillis;

/// A write that has waited this long is a reason why the node is not ready.
pub const STALL_MILLIS: u64 = 2_000;
/// A leader whose store has stalled for this long hands over. It leaves a login half of its time.
const HAND_OVER_MILLIS: u64 = 5_000;
/// The waits of writes that are this slow add up, so that a very slow disk counts as one that hangs.
const SLOW_MILLIS: u64 = 1_000;
/// A slow write is forgotten if no other follows within this time.
const MEMORY_MILLIS: u64 = 5_000;

/// A file that a node writes durably.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DurableFile {
    AuditLog,
    State,
    RaftLog,
    Journal,
}

impl DurableFile {
    pub const ALL: [Self; 4] = [Self::AuditLog, Self::State, Self::RaftLog, Self::Journal];

    /// Its name in metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::AuditLog => "audit-log",
            Self::State => "state",
            Self::RaftLog => "raft-log",
            Self::Journal => "journal",
        }
    }

    /// Whether a leader hands over after this wait. No entry waits for the journal.
    #[must_use]
    pub fn costs_leadership(self, waited_millis: u64) -> bool {
        self != Self::Journal && waited_millis >= HAND_OVER_MILLIS
    }

    /// Returns the reason why the node is not ready, if this wait is one.
    #[must_use]
    pub fn reason(self, waited_millis: u64, path: impl Display) -> Option<Reason> {
        let (name, cause) = match self {
            Self::AuditLog => ("the audit log", Cause::LocalStoreFailed),
            Self::State => ("the state store", Cause::LogStopped),
            Self::RaftLog => ("the Raft log", Cause::LogStopped),
            Self::Journal => ("the journal", Cause::Other),
        };
        (waited_millis >= STALL_MILLIS).then(|| {
            let text = format!(
                "a write to {name} has waited {} s: the disk of {path} hangs or is very slow; see runbooks/disk-stalled.md",
                waited_millis / 1000
            );
            Reason { cause, text }
        })
    }
}

/// The waits of one writer.
#[derive(Debug, Default)]
pub struct WriteWaits {
    /// The start of the write that is under way.
    began: Option<MonotonicMillis>,
    /// The sum of the slow writes since the last quick one, and the end of the latest.
    slow: Option<(u64, MonotonicMillis)>,
}

impl WriteWaits {
    pub const fn begin(&mut self, now: MonotonicMillis) {
        self.began = Some(now);
    }

    pub fn end(&mut self, now: MonotonicMillis) {
        let waited = self.waited_millis(now);
        let is_slow = self.began.take().is_some_and(|began| now.0.saturating_sub(began.0) >= SLOW_MILLIS);
        self.slow = is_slow.then_some((waited, now));
    }

    /// Returns how long the disk has kept its writer waiting.
    #[must_use]
    pub fn waited_millis(&self, now: MonotonicMillis) -> u64 {
        let began = self.began.unwrap_or(now);
        let earlier = self.slow.filter(|(_, end)| began.0.saturating_sub(end.0) < MEMORY_MILLIS);
        earlier.map_or(0, |(sum, _)| sum) + now.0.saturating_sub(began.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_writes_add_up_until_one_is_quick_or_the_disk_rests() {
        let mut waits = WriteWaits::default();
        let mut write = |from, to, look| {
            waits.begin(MonotonicMillis(from));
            let during = waits.waited_millis(MonotonicMillis(to));
            waits.end(MonotonicMillis(to));
            [during, waits.waited_millis(MonotonicMillis(look))]
        };
        assert_eq!(write(0, 900, 900), [900, 0]);
        assert_eq!(write(1_000, 2_500, 2_600), [1_500, 1_500]);
        assert_eq!(write(3_000, 4_500, 9_600), [3_000, 0]);
        assert_eq!(write(10_000, 70_000, 70_000), [60_000, 60_000]);
        assert_eq!(write(70_000, 70_005, 70_005), [60_005, 0]);
    }
}
