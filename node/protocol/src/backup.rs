//! Backup points: the positions in the log at which all sites back up, so that their shares fit together.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::canonical::TAG_BACKUP;
use crate::{ClusterRecord, NodeId, NodeStatement, UnixMillis};

/// The time that the sites have to store a point. Each node can open only one incomplete point in it, so that a
/// Byzantine node cannot supersede every point.
pub const POINT_PATIENCE_MILLIS: u64 = 3_600_000;

/// A node's statement about its backups.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum BackupStep {
    /// Makes this entry a point. `after` is the latest point, or 0, so that the entry cannot be replayed.
    Open { after: u64 },
    /// The site has read its copy back, with its shares of every key in use.
    Stored { point: u64 },
    /// The site can no longer recover from its copy.
    Lost { point: u64 },
    /// The site has seen a drill succeed with its own offer of this time.
    Drilled { at: UnixMillis },
}

impl NodeStatement for BackupStep {
    const TAG: &'static str = TAG_BACKUP;
}

impl BackupStep {
    /// Returns the kind, as audit entries and metrics show it.
    #[must_use]
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Open { .. } => "backup-point",
            Self::Stored { .. } => "backup-stored",
            Self::Lost { .. } => "backup-lost",
            Self::Drilled { .. } => "recovery-drilled",
        }
    }
}

/// One point.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BackupPoint {
    pub index: u64,
    pub at: UnixMillis,
    /// The sites that can recover from it.
    pub stored: BTreeSet<NodeId>,
    /// The sites that never can again.
    pub lost: BTreeSet<NodeId>,
}

/// The cluster's record of its backups.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Backups {
    /// The latest point, while too few sites have stored it.
    pub open: Option<BackupPoint>,
    /// The latest point that enough sites have stored. Some may have lost it since.
    pub complete: Option<BackupPoint>,
    pub completed_at: UnixMillis,
    /// True if a credential, facility, terminal or the cluster record has changed since the latest point.
    pub has_changes: bool,
    /// The nodes that have opened a point since the complete one, with the time.
    pub opened: BTreeMap<NodeId, UnixMillis>,
    /// Each site's latest drill.
    pub drills: BTreeMap<NodeId, UnixMillis>,
}

impl Backups {
    #[must_use]
    pub fn latest(&self) -> Option<&BackupPoint> {
        self.open.as_ref().or(self.complete.as_ref())
    }

    /// Returns the complete point, if enough sites still have it.
    #[must_use]
    pub fn recoverable(&self, cluster: &ClusterRecord) -> Option<&BackupPoint> {
        self.complete.as_ref().filter(|point| point.stored.len() >= cluster.backup_quorum())
    }
}

impl ClusterRecord {
    /// Returns the number of sites that make a point complete: t + f, or n − 1 if that is fewer.
    #[must_use]
    pub fn backup_quorum(&self) -> usize {
        usize::from(self.threshold.0 + self.liars).min(self.nodes.len() - 1)
    }

    /// Returns the number of sites that a recovery needs. They can sign, commit and confirm each other, and the rest cannot
    /// sign or commit.
    #[must_use]
    pub fn recovery_quorum(&self) -> usize {
        let (n, t) = (self.nodes.len(), usize::from(self.threshold.0));
        t.max(n / 2 + 1).max(n - t + 1).max(usize::from(self.liars) + 2)
    }
}
