//! Backup points: the positions in the log at which all sites back up, so that their shares fit together.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::canonical::TAG_BACKUP;
use crate::{ClusterRecord, NodeId, NodeStatement, UnixMillis};

/// The time that the sites have to store a point. Each node can open only one incomplete point in it, so that a
/// Byzantine node cannot supersede every point.
pub const POINT_PATIENCE_MILLIS: u64 = 3_600_000;

/// The version of the log from which a site can report [`Placement::NeedsMachine`].
pub const NEEDS_MACHINE_SINCE: u16 = 6;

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
    /// The site's check has a new result. `after` is the index of its last one, or 0, so that it cannot be replayed.
    Checked { after: u64, check: SiteCheck },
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
            Self::Checked { .. } => "backup-checked",
        }
    }
}

/// What a site last found when it checked its point, its saved keys and its journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SiteCheck {
    pub fault: Option<BackupFault>,
    pub placement: Placement,
    /// True if its KEK is in a token, and so not among the saved keys.
    pub needs_token: bool,
}

/// Each site's last check, with its index in the log. A site that never kept a journal has none.
pub type SiteChecks = BTreeMap<NodeId, (u64, SiteCheck)>;

/// Where a site keeps its point, its saved keys and its journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Placement {
    /// No backup of version 5 has run.
    #[default]
    Unchecked,
    /// None of them is on the device of the store.
    Apart,
    /// The site's setting is logged as it is written, because a conversion changes its default.
    DataDisk { is_allowed: Option<bool> },
    /// As [`Self::Apart`], but only the TPM of the site's machine can open the point.
    NeedsMachine,
}

/// The reason why a site does not count for a recovery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum BackupFault {
    /// It has not stored the point.
    NotStored,
    /// It has lost the point for good, and needs the next.
    PointLost,
    /// Its journal is no longer configured.
    NoJournal,
    /// Its journal cannot be written.
    JournalFailing,
    /// Files of its last backup are gone, cut or out of reach.
    FilesMissing,
    /// Its keys cannot be saved, or do not open its backups.
    KeysUnusable,
    /// Its last backup failed for another reason.
    BackupFailed,
    /// Its point, keys or journal are on the device of its store.
    OnDataDisk,
    /// It has not checked on which device they are.
    Unchecked,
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
