//! The one answer to "could the cluster be recovered now, and to when?". Everything that shows it takes it from here.

use serde::{Deserialize, Serialize};

use crate::backup::{BackupFault, Backups, Placement, SiteCheck, SiteChecks};
use crate::{ClusterRecord, NodeId, UnixMillis};

/// The age from which a point is shown with a warning. `WarifuRecoveryImpossible` has the same limit.
const POINT_AGE_MILLIS_MAX: u64 = 2 * 86_400_000;

/// Whether the cluster could be recovered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Recoverable {
    /// The sites' signed answers are not to be had.
    #[default]
    Unknown,
    /// Too few sites count.
    No,
    /// Only with backups on the data disk, which count by default in a legacy cluster.
    OnDataDisk,
    /// Only with backups on the data disk, which the sites' setting for trials allows.
    Trial,
    /// Only with backups that version 4 has stored, on whichever disk. They count in a legacy cluster.
    Unchecked,
    /// Enough sites have the point apart from their stores.
    Yes,
    /// Only while machines survive, because their TPMs hold the KEKs.
    SameMachines,
}

impl Recoverable {
    /// The answers that a node can give, from the worst to the best, with their names in JSON and metrics.
    pub const LABELS: [(Self, &'static str); 6] = [
        (Self::No, "no"),
        (Self::OnDataDisk, "on-data-disk"),
        (Self::Trial, "trial"),
        (Self::Unchecked, "unchecked"),
        (Self::SameMachines, "same-machines"),
        (Self::Yes, "yes"),
    ];
}

/// Whether the cluster could be recovered now, and to when.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "schema", schema(as = RecoveryLight))]
pub struct RecoveryStatus {
    /// The answer.
    pub state: Recoverable,
    /// The time of the complete point, if enough sites count.
    pub recoverable_from: Option<UnixMillis>,
    /// The number of sites that must count; 0 if the state is unknown.
    pub sites_needed: u32,
    /// The sites that count.
    pub counted: Vec<NodeId>,
    /// The other sites.
    pub lacking: Vec<LackingSite>,
    /// The sites that count although they use their data disk.
    pub on_data_disk: Vec<NodeId>,
    /// The sites that count, but only while their token or its own backup survives.
    pub needing_token: Vec<NodeId>,
}

/// A site that does not count for a recovery.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct LackingSite {
    /// The site's node.
    pub node: NodeId,
    /// What it must mend first.
    pub reason: BackupFault,
}

impl RecoveryStatus {
    /// Judges the backups by the rules of this cluster.
    #[must_use]
    pub fn of(backups: &Backups, checks: &SiteChecks, cluster: &ClusterRecord) -> Self {
        Self::under_rules(backups, checks, cluster, cluster.is_strict())
    }

    /// Judges the backups by the rules of a strict cluster, or of a legacy one.
    #[must_use]
    pub fn under_rules(backups: &Backups, checks: &SiteChecks, cluster: &ClusterRecord, is_strict: bool) -> Self {
        let needed = cluster.backup_quorum();
        let point = backups.complete.as_ref().or(backups.open.as_ref());
        let mut status = Self { state: Recoverable::No, sites_needed: needed as u32, ..Self::default() };
        let mut grades = Vec::new();
        for node in cluster.node_ids() {
            let check = checks.get(&node).map(|(_, check)| *check).unwrap_or_default();
            let has_point = point.is_some_and(|point| point.stored.contains(&node));
            let reason = match check.grade(is_strict) {
                Ok(grade) if has_point => {
                    grades.push(grade);
                    status.count(node, check);
                    continue;
                }
                Err(fault) if has_point || fault != BackupFault::Unchecked => fault,
                _ if point.is_some_and(|point| point.lost.contains(&node)) => BackupFault::PointLost,
                _ => BackupFault::NotStored,
            };
            status.lacking.push(LackingSite { node, reason });
        }
        // A recovery can take the best sites, so the worst of those decides.
        grades.sort_by_key(|grade| Recoverable::LABELS.iter().position(|(state, _)| state == grade));
        if let (Some(point), Some(grade)) = (&backups.complete, grades.iter().rev().nth(needed.saturating_sub(1))) {
            status.state = *grade;
            status.recoverable_from = Some(point.at);
        }
        status
    }

    /// Returns true if a recovery would go back further than daily backups explain.
    #[must_use]
    pub fn is_old(&self, now: UnixMillis) -> bool {
        self.recoverable_from.is_some_and(|at| at.plus(POINT_AGE_MILLIS_MAX) < now)
    }

    /// Returns true if the answer needs no warning.
    #[must_use]
    pub fn is_green(&self, now: UnixMillis) -> bool {
        self.state == Recoverable::Yes && !self.is_old(now)
    }

    fn count(&mut self, node: NodeId, check: SiteCheck) {
        self.counted.push(node);
        self.on_data_disk.extend(matches!(check.placement, Placement::DataDisk { .. }).then_some(node));
        self.needing_token.extend(check.needs_token.then_some(node));
    }
}

impl SiteCheck {
    /// Returns the best answer that a point at this site supports, or the reason why it does not count.
    pub fn grade(self, is_strict: bool) -> Result<Recoverable, BackupFault> {
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        match self.placement {
            Placement::Apart => Ok(Recoverable::Yes),
            Placement::NeedsMachine => Ok(Recoverable::SameMachines),
            Placement::DataDisk { is_allowed: Some(true) } => Ok(Recoverable::Trial),
            Placement::DataDisk { is_allowed: None } if !is_strict => Ok(Recoverable::OnDataDisk),
            Placement::DataDisk { .. } => Err(BackupFault::OnDataDisk),
            Placement::Unchecked if is_strict => Err(BackupFault::Unchecked),
            Placement::Unchecked => Ok(Recoverable::Unchecked),
        }
    }
}
