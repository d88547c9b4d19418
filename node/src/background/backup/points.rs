//! A running node's part in backup points.
//!
//! 1. `warifu-node backup` at any site has its node open a point.
//! 2. Every node freezes its stores at that entry, writes them into its data directory, and requests a backup.
//! 3. The backup copies the files, and the node logs that. *A crash before: the next backup opens a new point.*
//! 4. Once the point is complete, another backup deletes the older points and their keys. The node then destroys those
//!    KEK generations. That backup also writes a daily point as one file; see [`DailyRules`] for what then stays.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use warifu_core::recovery::{JournalEntry, PointSummary};
use warifu_core::registry;
use warifu_metrics::whole;
use warifu_protocol::backup::{
    BackupFault, BackupPoint, BackupStep, Backups, NEEDS_MACHINE_SINCE, POINT_PATIENCE_MILLIS, Placement,
};
use warifu_protocol::recovery_status::{Recoverable, RecoveryStatus};
use warifu_protocol::{Command, NodeId, StoreId, UnixMillis};

use super::daily_rules::DailyRules;
use super::point_files::PointFiles;
use super::site_check::{BackupOutcome, Needed, SiteChecker};
use crate::background::backup::{POINT_DIRECTORY, REQUEST_FILE};
use crate::base::{blocking, clock, durable};
use crate::disk::local::Mark;
use crate::replicated::context::NodeContext;
use crate::replicated::point_slot::{Frozen, PointSlot, PreparedPoint, Stage};
use crate::services::journal::Journal;
use crate::services::order::OrderService;

/// A node that cannot apply the log never sees its own report, and each further copy would be logged and refused.
const REPEAT_REPORT_AFTER: Duration = Duration::from_secs(600);
/// The interval at which the node looks whether it needs a backup.
const TICK: Duration = Duration::from_secs(2);
/// The interval at which the node looks whether its backups are still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The time for which sites wait for the others to store a point: a day, and the spread of their timers.
const OPEN_MILLIS_MAX: u64 = 26 * 3_600_000;
/// The shortest and longest pause after a complete point before changes ask for the next.
const REST_MILLIS: [u64; 2] = [600_000, 6 * 3_600_000];
/// Within these bounds, the pause is this many times as long as the point took.
const REST_FACTOR: u64 = 20;

/// A request of `warifu-node backup` or `recover` to its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum BackupRequest {
    Status,
    /// Opens a point, unless one waits to be stored or the latest is up to date.
    Prepare,
    /// A backup has read everything back, or has failed.
    Checked(BackupOutcome),
    /// The prepared point is in place, with its keys and the archive.
    Stored {
        point: u64,
    },
    /// The file of a daily point is in place, and needs the KEK from this generation on.
    DailyKept {
        point: u64,
        generation: u64,
    },
    /// The file of a daily point is damaged, or cannot be written.
    DailyMissing {
        point: u64,
    },
    /// The saved keys have no KEK generation below this one.
    Pruned {
        generation: u64,
    },
    /// The files of a stored point are gone or damaged.
    Missing {
        point: u64,
    },
    /// A drill has succeeded with this site's offer of this time.
    Drilled {
        at: UnixMillis,
    },
}

/// The backups of the cluster and of this site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStatus {
    /// This site's store; `None` from a running node of 0.5.0.
    pub store: Option<StoreId>,
    /// The time of the point from which the cluster could be recovered now.
    pub recoverable_from: Option<UnixMillis>,
    /// Whether the cluster could be recovered.
    pub recovery: RecoveryStatus,
    pub latest: Option<BackupPoint>,
    /// The number of sites that must store a point.
    pub sites_needed: usize,
    /// The sites that have not stored the latest one.
    pub sites_lacking: Vec<NodeId>,
    /// The reason why this site cannot store it.
    pub trouble: Option<String>,
    pub is_preparing: bool,
    /// False if the running node has no `journal`; a backup then copies only the audit archive.
    pub has_journal: bool,
    /// The point that waits for `warifu-node backup`.
    pub prepared: Option<PreparedPoint>,
    /// The latest complete point and the latest point that this store has stored; 0 for none.
    pub points_kept: [u64; 2],
    /// The oldest KEK generation that the saved keys need.
    pub generation_kept: u64,
    /// The log's daily points, up to the latest point that this store has stored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub daily_points: Vec<registry::DailyPoint>,
    /// The reason why the node's time cannot be relied on. A backup then makes and deletes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrong_time: Option<String>,
}

/// Prepares points, requests backups, and tells the cluster what this site has.
pub struct BackupService {
    pub(crate) context: NodeContext,
    pub(crate) orders: Arc<OrderService>,
    pub(crate) journal: Option<Arc<Journal>>,
    pub(crate) slot: Arc<PointSlot>,
    pub(crate) checker: Arc<SiteChecker>,
    pub(crate) data: PathBuf,
}

/// What the node should do about its backups now.
struct Review {
    status: BackupStatus,
    /// True if a backup should open a new point.
    is_outdated: bool,
    /// A point that the cluster counts on, and that this site no longer has.
    lost: Option<u64>,
    need: Option<Need>,
}

/// The reason for a backup. The node requests one for each, and with a journal again every hour.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Store { point: u64 },
    Daily { point: u64 },
    Rotated { generation: u64 },
    Prune { generation: u64, complete: u64 },
    NewPoint { after: u64 },
    Check,
}

impl BackupService {
    pub(crate) async fn run(self: Arc<Self>) {
        let work = async {
            let mut requested = None;
            loop {
                if let Err(error) = self.step(&mut requested).await {
                    tracing::debug!("cannot look after the backups: {error:#}");
                }
                let _ = tokio::time::timeout(TICK, self.slot.filled.notified()).await;
            }
        };
        let checks = async {
            loop {
                self.check().await;
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        // A hanging mount holds up only this loop.
        let devices = async {
            while let Ok(faults) = self.on_disk(|this| Ok(this.checker.storage_faults())).await {
                self.context.metrics.set_storage_faults(&faults);
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            ((), ()) = futures::future::join(checks, devices) => {}
            () = work => {}
        }
    }

    pub(crate) async fn answer(self: &Arc<Self>, request: BackupRequest) -> anyhow::Result<BackupStatus> {
        let Review { status, is_outdated, .. } = self.on_disk(Self::review).await?;
        match request {
            BackupRequest::Status => return Ok(status),
            BackupRequest::Prepare => {
                self.journal()?.sync().await?;
                self.on_disk(Self::note_run).await?;
                if is_outdated {
                    self.log(BackupStep::Open { after: status.latest.map_or(0, |point| point.index) }).await?;
                }
            }
            BackupRequest::Checked(outcome) => {
                let has_latest =
                    status.latest.is_some_and(|point| point.stored.contains(&self.context.identity.node()));
                if has_latest && matches!(outcome, BackupOutcome::Passed { .. }) {
                    self.on_disk(|this| Ok(this.context.local.set_mark(Mark::BackupTime, clock::now().0)?)).await?;
                }
                self.note_outcome(outcome).await?
            }
            BackupRequest::Stored { point } => {
                // A point that this site completed would make the others delete one that counts.
                let grade = self.checker.found().unwrap_or_default().grade(self.context.current.cluster().is_strict());
                grade.map_err(|fault| anyhow::anyhow!(fault.text().en))?;
                let prepared =
                    status.prepared.filter(|one| one.index == point).context("a newer point has superseded it")?;
                self.note_stored(prepared).await?;
            }
            BackupRequest::DailyKept { point, generation } => {
                self.on_disk(move |this| DailyRules::note_kept(&this.context.local, point, generation)).await?;
            }
            BackupRequest::DailyMissing { point } => {
                let forget = move |this: &Self| {
                    let kept = this.context.local.mark(Mark::DailyPoint)?.min(point.saturating_sub(1));
                    anyhow::Ok(this.context.local.set_mark(Mark::DailyPoint, kept)?)
                };
                self.on_disk(forget).await?;
            }
            BackupRequest::Pruned { generation } => {
                let generation = generation.min(status.generation_kept);
                self.on_disk(move |this| Ok(this.context.local.set_mark(Mark::SavedGeneration, generation)?)).await?;
                let local = Arc::clone(&self.context.local);
                // The KEK's manager reports a failure, and tries again.
                tokio::spawn(async move { local.resume_rotation().await });
            }
            BackupRequest::Missing { point } => self.give_up(point).await?,
            BackupRequest::Drilled { at } => self.log(BackupStep::Drilled { at }).await?,
        }
        let Review { status, need, .. } = self.on_disk(Self::review).await?;
        if need.is_none() && self.journal.is_some() {
            // The running backup has served the request, and another would open the next point.
            let _ = tokio::fs::remove_file(self.data.join(REQUEST_FILE)).await;
        }
        Ok(status)
    }

    async fn step(self: &Arc<Self>, requested: &mut Option<(Need, Option<u64>)>) -> anyhow::Result<()> {
        let stage = self.slot.stage.lock().clone();
        if let Stage::Frozen(frozen) = stage {
            let (this, written) = (Arc::clone(self), Arc::clone(&frozen));
            let prepared = blocking::run_behind_signing(move || this.prepare(&written)).await?;
            let mut stage = self.slot.stage.lock();
            if matches!(&*stage, Stage::Frozen(latest) if Arc::ptr_eq(latest, &frozen)) {
                let failed = |error| {
                    tracing::warn!("cannot prepare the backup point: {error:#}");
                    Stage::Failed(format!("{error:#}"))
                };
                *stage = prepared.map_or_else(failed, Stage::Prepared);
            }
        }
        let Review { lost, need, .. } = self.on_disk(Self::review).await?;
        let need = need.map(|need| (need, self.journal.is_some().then(|| clock::now().0 / POINT_PATIENCE_MILLIS)));
        if std::mem::replace(requested, need) != need
            && need.is_some()
            && let Err(error) = tokio::fs::write(self.data.join(REQUEST_FILE), "").await
        {
            tracing::warn!(%error, "cannot request a backup");
        }
        let Some(point) = lost else { return Ok(()) };
        self.log(BackupStep::Lost { point }).await
    }

    /// Writes a point into the data directory, so that its views need not stay open until a backup comes.
    fn prepare(&self, frozen: &Frozen) -> anyhow::Result<PreparedPoint> {
        let (local, directory) = (&self.context.local, self.data.join(POINT_DIRECTORY));
        durable::remove(&directory)?;
        durable::create_directory(&directory)?;
        let PointSummary { index, keys, .. } = PointSummary::of(frozen.state.view())?;
        let files = PointFiles::new(&directory, local.meta().store, index);
        let write = || {
            let shares = durable::write_with(&files.shares, |file| {
                Ok(local.write_frozen(&frozen.shares, file, &files.shares)?)
            })?;
            // The node checked the commitments when it sealed the shares. Doing so again would take hours.
            let held =
                files.count_shares(frozen.state.view(), self.context.identity.node(), &*local.kek()?, <[_]>::len)?;
            ensure!(held == keys, "this node had the shares of only {held} of {keys} keys; wait for its repair");
            durable::write_with(&files.registry, |file| Ok(frozen.state.write_to(file)?))?;
            let (generation, journal_line) = (shares.oldest_generation(), frozen.journal_line);
            Ok(PreparedPoint { index, keys, digests: files.digests()?, generation, journal_line })
        };
        write().inspect_err(|_| drop(files.remove()))
    }

    /// Notes that a backup runs under the current KEK generation. If its point fails, the node must not ask again at once.
    fn note_run(&self) -> anyhow::Result<()> {
        let generation = self.context.local.kek_status()?.current.map_or(0, |generation| generation.0.into());
        Ok(self.context.local.set_mark(Mark::BackupGeneration, generation)?)
    }

    async fn note_stored(self: &Arc<Self>, prepared: PreparedPoint) -> anyhow::Result<()> {
        let PreparedPoint { index: point, generation, journal_line: line, .. } = prepared;
        self.on_disk(move |this| {
            this.context.local.queue_for_journal(JournalEntry::Covers { point, line })?;
            let now = clock::now().0;
            let marks = [(Mark::StoredPoint, point), (Mark::StoredGeneration, generation), (Mark::BackupTime, now)];
            Ok(this.context.local.set_marks(marks)?)
        })
        .await?;
        self.journal()?.sync().await?;
        self.log(BackupStep::Stored { point }).await?;
        self.on_disk(move |this| {
            PointFiles::new(&this.data.join(POINT_DIRECTORY), this.context.local.meta().store, point).remove()
        })
        .await
    }

    /// Takes a backup's result, and tells the cluster before the command ends.
    async fn note_outcome(self: &Arc<Self>, outcome: BackupOutcome) -> anyhow::Result<()> {
        let Some(journal) = &self.journal else { return Ok(()) };
        let record = move |this: &Self| {
            this.checker.record(outcome);
            anyhow::Ok(())
        };
        self.on_disk(record).await?;
        self.check().await;
        if journal.sync().await.is_ok() {
            for point in self.on_disk(|this| this.checker.not_journalled(this.stored_points()?)).await? {
                self.give_up(point).await?;
            }
        }
        Ok(())
    }

    /// Returns the points that the log shows as stored at this site, the newer first.
    fn stored_points(&self) -> anyhow::Result<Vec<u64>> {
        let Backups { complete, open, .. } = registry::backups(&self.context.state.view()?)?;
        let own = open.into_iter().chain(complete).filter(|one| one.stored.contains(&self.context.identity.node()));
        Ok(own.map(|point| point.index).collect())
    }

    /// Checks this site, and logs the result if it is new. The next check tries again if that fails.
    async fn check(self: &Arc<Self>) {
        let mut last_report = self.checker.turn.lock().await;
        let check = async {
            let journal = match &self.journal {
                Some(journal) => journal.sync().await.map_err(|_| BackupFault::JournalFailing),
                None => Err(BackupFault::NoJournal),
            };
            let mut checks = self.on_disk(|this| Ok(registry::site_checks(&this.context.state.view()?)?)).await?;
            let (after, logged) = checks.remove(&self.context.identity.node()).unzip();
            if self.journal.is_none() && logged.is_none() {
                return Ok(());
            }
            let status = self.on_disk(Self::review).await?.status;
            let needed = Needed { point: status.points_kept[0], oldest_generation: status.generation_kept };
            let mut check = self.checker.look(needed, journal).await;
            let version = self.on_disk(|this| Ok(registry::log_version(&this.context.state.view()?)?)).await?;
            // The log could not take this result yet, and the site would go on counting by its earlier one.
            if check.placement == Placement::NeedsMachine && version < NEEDS_MACHINE_SINCE {
                (check.fault, check.placement) = (Some(BackupFault::KeysUnusable), Placement::Apart);
            }
            let report = BackupStep::Checked { after: after.unwrap_or(0), check };
            let is_repeated =
                last_report.as_ref().is_some_and(|(last, at)| *last == report && at.elapsed() < REPEAT_REPORT_AFTER);
            if logged != Some(check) && !is_repeated {
                self.log(report).await?;
                *last_report = Some((report, Instant::now()));
            }
            anyhow::Ok(())
        };
        if let Err(error) = check.await {
            tracing::debug!("cannot log the check of the backups: {error:#}");
        }
    }

    /// Returns the cluster's recovery status. This site's own check counts even while the log cannot take it.
    fn recovery_status(&self, backups: &Backups) -> anyhow::Result<RecoveryStatus> {
        let mut checks = registry::site_checks(&self.context.state.view()?)?;
        checks.extend(self.checker.found().map(|check| (self.context.identity.node(), (0, check))));
        Ok(RecoveryStatus::of(backups, &checks, &self.context.current.cluster()))
    }

    /// Gives up a point. An older one that is complete still counts.
    async fn give_up(self: &Arc<Self>, point: u64) -> anyhow::Result<()> {
        self.on_disk(move |this| this.note_missing(point)).await?;
        self.log(BackupStep::Lost { point }).await
    }

    fn note_missing(&self, point: u64) -> anyhow::Result<()> {
        let (local, mut stage) = (&self.context.local, self.slot.stage.lock());
        if matches!(&*stage, Stage::Prepared(one) if one.index == point) {
            *stage = Stage::Empty;
        }
        let complete = local.mark(Mark::CompletePoint)?;
        if point <= complete {
            return Ok(local.set_mark(Mark::JournalSince, local.mark(Mark::JournalSince)?.max(point))?);
        }
        Ok(local.set_marks([
            (Mark::StoredPoint, complete),
            (Mark::StoredGeneration, local.mark(Mark::CompleteGeneration)?),
        ])?)
    }

    fn review(&self) -> anyhow::Result<Review> {
        let NodeContext { local, state, current, identity, gate, .. } = &self.context;
        // The lock also keeps two reviews from recording different complete points.
        let stage = self.slot.stage.lock();
        let (backups, cluster, kek) = (registry::backups(&state.view()?)?, current.cluster(), local.kek_status()?);
        let (own, now, since) = (identity.node(), clock::now(), local.mark(Mark::JournalSince)?);
        let stored = (local.mark(Mark::StoredPoint)?, local.mark(Mark::StoredGeneration)?);
        let mut complete = (local.mark(Mark::CompletePoint)?, local.mark(Mark::CompleteGeneration)?);
        if complete != stored && backups.complete.as_ref().is_some_and(|point| point.index == stored.0) {
            complete = stored;
            local.set_marks([(Mark::CompletePoint, complete.0), (Mark::CompleteGeneration, complete.1)])?;
        }
        let daily = DailyRules::read(&state.view()?, local, cluster.is_strict(), now)?;
        let oldest_alive = kek.destroyed.last().map_or(0, |generation| u64::from(generation.0) + 1);
        let has_journal = self.journal.as_ref().is_some_and(|journal| !journal.is_lost());
        let is_usable = |(index, generation): (u64, u64)| has_journal && index > since && generation >= oldest_alive;
        let is_lost = |point: &&BackupPoint| {
            point.stored.contains(&own)
                && ![complete, stored].into_iter().any(|one| one.0 == point.index && is_usable(one))
        };
        let lost = backups.complete.iter().chain(&backups.open).find(is_lost).map(|point| point.index);

        let latest = backups.latest().cloned().unwrap_or_default();
        let has_latest = latest.stored.contains(&own);
        let (prepared, failure) = match &*stage {
            Stage::Prepared(one)
                if one.index == latest.index && !has_latest && is_usable((one.index, one.generation)) =>
            {
                (Some(one.clone()), None)
            }
            Stage::Failed(reason) => (None, Some(reason.clone())),
            _ => (None, None),
        };
        let is_preparing = matches!(*stage, Stage::Frozen(_));
        let generation = kek.current.map_or(0, |generation| generation.0.into());
        let age = now.0.saturating_sub(latest.at.0);
        let is_rotated = has_latest && stored.1 != generation;
        // Sites that back up only once a day must still meet at one point.
        let is_awaited = backups.open.is_some() && age < OPEN_MILLIS_MAX;
        let is_current = has_latest && !is_rotated && (is_awaited || !(backups.has_changes || daily.is_due));
        let is_fresh = (is_awaited || age < POINT_PATIENCE_MILLIS) && (is_current || prepared.is_some());
        let is_fresh = is_fresh || (prepared.is_some() && daily.is_todays(latest.index));
        let rest = match (&failure, &backups.open) {
            (Some(_), _) => REST_MILLIS[1],
            (None, Some(_)) => POINT_PATIENCE_MILLIS,
            (None, None) if is_rotated => 0,
            (None, None) => {
                (backups.completed_at.0.saturating_sub(latest.at.0) * REST_FACTOR).clamp(REST_MILLIS[0], REST_MILLIS[1])
            }
        };
        let generation_kept = daily.generation_needed(complete.1).max(oldest_alive).max(1);
        let need = if kek.rotating || is_preparing {
            None
        } else if prepared.is_some() {
            Some(Need::Store { point: latest.index })
        } else if is_usable(complete) && daily.unwritten().any(|point| point == complete.0) {
            Some(Need::Daily { point: complete.0 })
        } else if has_journal && local.lacks_backup()? && local.mark(Mark::BackupGeneration)? != generation {
            Some(Need::Rotated { generation })
        } else if (1..generation_kept).contains(&local.mark(Mark::SavedGeneration)?) {
            Some(Need::Prune { generation: generation_kept, complete: complete.0 })
        } else {
            let is_able = has_journal && gate.is_open();
            (!is_current && age >= rest && is_able && local.share_count()? > 0)
                .then_some(Need::NewPoint { after: latest.index })
        };
        let needs_check = !kek.rotating && !is_preparing && self.checker.needs_backup(stored.0 > 0);
        let wrong_time = local.why_time_is_wrong().map(str::to_owned);
        let need = need.or_else(|| needs_check.then_some(Need::Check)).filter(|_| wrong_time.is_none());
        let recovery = self.recovery_status(&backups)?;
        let status = BackupStatus {
            store: Some(local.meta().store),
            recoverable_from: recovery.recoverable_from,
            recovery,
            sites_needed: cluster.backup_quorum(),
            sites_lacking: cluster.node_ids().into_iter().filter(|node| !latest.stored.contains(node)).collect(),
            latest: backups.latest().cloned(),
            trouble: self
                .journal()
                .map_or_else(|error| Some(error.to_string()), |journal| journal.trouble())
                .or(failure)
                .or_else(|| Some(self.checker.found()?.grade(cluster.is_strict()).err()?.text().en)),
            is_preparing,
            has_journal: self.journal.is_some(),
            prepared,
            points_kept: [complete.0, stored.0],
            generation_kept,
            daily_points: daily.up_to(stored.0),
            wrong_time,
        };
        self.set_gauges(&backups, &status);
        self.context.metrics.daily_points_behind.set(if has_journal { whole(daily.unwritten().count()) } else { 0 });
        let is_outdated = !is_preparing && !is_fresh;
        Ok(Review { status, is_outdated, lost, need })
    }

    fn set_gauges(&self, backups: &Backups, status: &BackupStatus) {
        let (metrics, own) = (&self.context.metrics, self.context.identity.node());
        let age =
            |time: Option<UnixMillis>| time.map_or(-1, |time| whole(clock::now().0.saturating_sub(time.0) / 1000));
        metrics.recovery_point_age.set(age(status.recoverable_from));
        metrics
            .recovery_point_stored
            .set((backups.complete.is_some() && status.recovery.counted.contains(&own)).into());
        for (state, label) in Recoverable::LABELS {
            metrics.recoverable.with_label_values(&[label]).set((state == status.recovery.state).into());
        }
        metrics.recovery_drill_age.set(age(backups.drills.get(&own).copied()));
    }

    fn journal(&self) -> anyhow::Result<&Arc<Journal>> {
        self.journal.as_ref().context("the node keeps no journal: set `journal` in [node], and restart it")
    }

    async fn log(&self, step: BackupStep) -> anyhow::Result<()> {
        ensure!(self.context.gate.is_open(), "the node is not confirmed");
        self.orders.log_for_administrator(Command::Backup(self.context.identity.sign(step))).await
    }

    async fn on_disk<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let this = Arc::clone(self);
        blocking::run(move || work(&this)).await?
    }
}
