//! A node's report on its health, and the measures of replication lag and clock offset that nodes and coordinators
//! share.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::wire::NodeStatus;
use crate::{NodeId, UnixMillis};

/// A node that has lacked a committed log entry for this long lags: it does not count towards the majority that a login
/// needs, and does not know new sessions. Half of the time that a login may take.
pub const LAG_MILLIS_MAX: u64 = 5_000;

/// Log positions that a [`LagMeter`] remembers. Further ones are merged into the last, which overstates a lag that is
/// far past its limit anyway.
const POSITIONS_MAX: usize = 64;

/// A node's status with typed reasons and the holders of its keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeHealth {
    pub status: NodeStatus,
    /// The reasons of `status`, each with its cause.
    pub reasons: Vec<Reason>,
    /// All keys in use; `None` while the node is still counting them.
    pub keys: Option<Vec<KeyGroup>>,
    /// Every node gives it.
    pub refresh: Option<RefreshProgress>,
}

/// The refreshes that run in the background, as a node last counted them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct RefreshProgress {
    /// Keys of all suites that are due for new shares.
    pub due: u64,
    /// The RSA keys among them.
    pub rsa_due: u64,
    /// The nodes that block the refresh of RSA keys. They are only hints: a Byzantine node can accuse an honest one.
    pub waits_for: Vec<NodeId>,
}

impl RefreshProgress {
    /// The least advanced progress that remains once the worst reports, as many as may be lies, are left out.
    #[must_use]
    pub fn attested<'a>(reports: impl Iterator<Item = &'a Self>, liars: u8) -> Option<&'a Self> {
        let mut reports: Vec<&Self> = reports.collect();
        reports.sort_by_key(|report| (!report.waits_for.is_empty(), report.due));
        reports.into_iter().nth_back(usize::from(liars))
    }
}

/// One reason why a node is not ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reason {
    pub cause: Cause,
    /// The reason in words, for people.
    pub text: String,
}

/// The kind of a [`Reason`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Cause {
    /// The node cannot write its audit log, and gives no signature share.
    LocalStoreFailed,
    /// The node's clock is behind the last log entry, or the node doubts it. It gives no signature share.
    ClockBehindLog,
    /// The node takes no log entries until it is restarted or its disk responds. It still signs in the sessions that it knows.
    LogStopped,
    /// A coordinator learns this from the status itself, or it does not affect signatures and logins.
    Other,
}

/// The clock of a node that does not doubt it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SteadyClock {
    pub now: UnixMillis,
    /// The time since which the node has run without a jump.
    pub since: UnixMillis,
}

/// The version of a node's log, and what keeps it from the newest.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogVersion {
    pub in_use: u16,
    /// The nodes that have not started a program of the newest version; none once the log has that version.
    pub waits_for: Vec<NodeId>,
}

/// A way in which one lost or stolen disk would cost a site more than it must. It is shown as a sentence without its subject.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum StorageFault {
    NoJournal,
    KekOnDataDisk,
    BackupsOnDataDisk,
    KeysBesideBackups,
}

impl StorageFault {
    /// Each fault, with its name in metrics.
    pub const LABELS: [(Self, &'static str); 4] = [
        (Self::NoJournal, "no-journal"),
        (Self::KekOnDataDisk, "kek-on-data-disk"),
        (Self::BackupsOnDataDisk, "backups-on-data-disk"),
        (Self::KeysBesideBackups, "keys-beside-backups"),
    ];
}

impl std::fmt::Display for StorageFault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::NoJournal => "keeps no journal, so it cannot help in a recovery: set `journal` in [node]",
            Self::KekOnDataDisk => {
                "has its KEK on the data disk, whose thief would have its shares: put the KEK on another device, or into a token"
            }
            Self::BackupsOnDataDisk => {
                "has its backups, saved keys or journal on the data disk, and would lose them with it: mount other storage there"
            }
            Self::KeysBesideBackups => {
                "has its saved keys or KEK on the device of its backups, whose thief would have its shares: give the backups another device"
            }
        })
    }
}

/// Keys of one algorithm whose current shares the same nodes hold.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyGroup {
    pub algorithm: KeyAlgorithm,
    /// Nodes of the present roster, ascending.
    pub holders: Vec<NodeId>,
    /// Number of keys.
    pub keys: u64,
}

/// A suite without its key length, which does not matter for availability.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum KeyAlgorithm {
    Rsa,
    Ed25519,
}

impl KeyAlgorithm {
    /// Its name in JSON and in labels of metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Rsa => "rsa",
            Self::Ed25519 => "ed25519",
        }
    }
}

impl std::fmt::Display for KeyAlgorithm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Rsa => "RSA",
            Self::Ed25519 => "Ed25519",
        })
    }
}

impl NodeHealth {
    /// The text of the first reason with this cause.
    #[must_use]
    pub fn reason(&self, cause: Cause) -> Option<&str> {
        self.reasons.iter().find(|reason| reason.cause == cause).map(|reason| reason.text.as_str())
    }
}

/// Measures lag in time. A count of entries says little: one may have a hundred bytes or half a megabyte.
#[derive(Clone, Debug, Default)]
pub struct LagMeter {
    /// Log indices that are not applied yet, ascending, each with the time at which it was first seen.
    pending: VecDeque<(u64, u64)>,
}

impl LagMeter {
    /// Notes that the log has reached `index`. Times are milliseconds of a monotonic clock.
    pub fn expect(&mut self, index: u64, now_millis: u64) {
        // A log that is shorter than before has lost entries that were never committed.
        let mut since = now_millis;
        while let Some((_, seen)) = self.pending.pop_back_if(|(pending, _)| *pending >= index) {
            since = seen;
        }
        if self.pending.len() == POSITIONS_MAX {
            since = self.pending.pop_back().map_or(since, |(_, seen)| seen);
        }
        self.pending.push_back((index, since));
    }

    /// Forgets the entries up to `applied`, and returns [`Self::missing_millis`] for the others.
    pub fn lag_millis(&mut self, applied: u64, now_millis: u64) -> u64 {
        self.pending.retain(|(index, _)| *index > applied);
        self.missing_millis(applied, now_millis)
    }

    /// Milliseconds for which the oldest entry after `last_index` has been expected; 0 if there is none.
    #[must_use]
    pub fn missing_millis(&self, last_index: u64, now_millis: u64) -> u64 {
        let oldest = self.pending.iter().find(|(index, _)| *index > last_index);
        oldest.map_or(0, |(_, since)| now_millis.saturating_sub(*since))
    }
}

/// The highest log index that more nodes say they have applied than may lie.
#[must_use]
pub fn attested_index(applied: impl Iterator<Item = u64>, liars: u8) -> Option<u64> {
    let mut applied: Vec<u64> = applied.collect();
    applied.sort_unstable();
    applied.into_iter().nth_back(usize::from(liars))
}

/// Milliseconds by which another machine's clock is ahead of this one at least; negative if it is behind. It read
/// `theirs` during a call from `sent` to `received`, so a slow call never makes a clock look wrong.
#[must_use]
pub fn clock_offset_millis(theirs: UnixMillis, sent: UnixMillis, received: UnixMillis) -> i64 {
    let nearest = theirs.clamp(sent.min(received), sent.max(received));
    let distance = i64::try_from(theirs.distance(nearest)).unwrap_or(i64::MAX);
    if theirs < nearest { -distance } else { distance }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_age_of_the_oldest_entry_that_is_missing() {
        let mut meter = LagMeter::default();
        for (second, index) in [(0, 10), (1, 10), (2, 11), (3, 12)] {
            meter.expect(index, second * 1_000);
        }
        assert_eq!([12, 10].map(|last_index| meter.missing_millis(last_index, 6_000)), [0, 4_000]);
        assert_eq!([9, 10, 11, 12].map(|applied| meter.lag_millis(applied, 6_000)), [6_000, 4_000, 3_000, 0]);
        meter.expect(20, 7_000);
        meter.expect(13, 8_000);
        assert_eq!(meter.lag_millis(13, 9_000), 0, "the entries up to 20 were never committed");
    }

    #[test]
    fn only_slow_follower_of_busy_log_lags() {
        let (mut slow, mut quick) = (LagMeter::default(), LagMeter::default());
        for second in 1..1_000 {
            let (index, now) = (100 * second, 1_000 * second);
            slow.expect(index, now);
            quick.expect(index, now);
            assert!(quick.lag_millis(index - 50, now) < LAG_MILLIS_MAX);
            assert!(slow.lag_millis(index / 2, now) >= LAG_MILLIS_MAX || second < 12, "second {second}");
            assert!(slow.pending.len() <= POSITIONS_MAX);
        }
    }

    #[test]
    fn a_liar_cannot_make_others_lag() {
        assert_eq!(attested_index([7, u64::MAX, 9].into_iter(), 1), Some(9));
        assert_eq!(attested_index([u64::MAX].into_iter(), 1), None);
    }

    #[test]
    fn a_liar_can_neither_invent_a_stalled_refresh_nor_hide_one() {
        let idle = RefreshProgress::default();
        let stalled = RefreshProgress { due: 9, rsa_due: 9, waits_for: Vec::from_iter(NodeId::new(5)) };
        assert_eq!(RefreshProgress::attested([&idle, &stalled, &idle].into_iter(), 1), Some(&idle));
        assert_eq!(RefreshProgress::attested([&stalled, &idle, &stalled].into_iter(), 1), Some(&stalled));
    }

    #[test]
    fn the_time_of_a_call_is_no_clock_offset() {
        let offset = |theirs| clock_offset_millis(UnixMillis(theirs), UnixMillis(1_000), UnixMillis(3_000));
        assert_eq!([400, 1_000, 3_000, 3_500, u64::MAX].map(offset), [-600, 0, 0, 500, i64::MAX]);
    }
}
