//! `warifu-node backup`, which backs up everything of a site that may be restored.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use serde::Serialize;
use warifu_archive::Archive;
use warifu_protocol::backup::BackupFault;
use warifu_protocol::{ClusterId, StoreId, UnixMillis};

use crate::background::backup::POINT_DIRECTORY;
use crate::background::backup::daily_file::DailyFile;
use crate::background::backup::point_files::PointFiles;
use crate::background::backup::points::{BackupRequest, BackupStatus};
use crate::background::backup::saved_keys::SavedKeys;
use crate::background::backup::site_check::BackupOutcome;
use crate::base::blocking;
use crate::base::durable;
use crate::daemon::admin::{self, AdminReply, AdminRequest, ArchiveRequest};
use crate::daemon::start_files;
use crate::disk::config::{KekProviderName, NodeConfig};
use crate::disk::kek::FileKek;
use crate::disk::local::{BackupError, BackupSummary};
use crate::disk::placement::{BackupDevices, Storage};
use crate::services::fence;

const NO_ARCHIVE: &str = "cannot copy the audit archive, so no new point is backed up";
const UNCOUNTED: &str = "THIS BACKUP DOES NOT COUNT for a recovery of the cluster";
/// The interval at which the command asks whether the node has prepared the point.
const POLL: Duration = Duration::from_millis(200);
/// The time for that: far more than a national registry takes.
const PREPARE_DEADLINE: Duration = Duration::from_secs(3600);

/// The result of a backup.
#[derive(Debug, Serialize)]
pub struct SiteBackup {
    /// The number of audit segments that were added.
    pub new_segments: u64,
    /// The latest backup point, if this site has it.
    pub point: Option<u64>,
    /// The time of the point from which the cluster could be recovered now.
    pub recoverable_from: Option<UnixMillis>,
    /// Weaknesses of the destinations, and what a recovery still lacks.
    pub notes: Vec<String>,
    /// True if it does not count, and a destination is on the data disk.
    #[serde(skip)]
    is_misplaced: bool,
}

/// Backs up a running node's backup point and audit archive into `to`, and its keys into `keys_to`.
///
/// # Errors
/// Fails if a destination is unsuitable, the node does not respond, or a file cannot be copied. Without a journal, it
/// copies the archive and then fails.
pub async fn run(config: &NodeConfig, to: &Path, keys_to: &Path) -> anyhow::Result<SiteBackup> {
    start_files::refuse_root(config)?;
    let cluster = start_files::read_genesis(&config.node.genesis)?.cluster();
    let socket = config.admin_socket();
    for path in [to, keys_to] {
        if fs::read_dir(path).is_err() {
            // The error below says more than a failure to report it.
            let _ = report(&socket, BackupOutcome::Unreachable(absolute(path)?)).await;
        }
    }
    let BackupDevices { is_on_data_disk, has_keys_beside } = Storage::of(config).compare_backups(to, keys_to);
    let passed =
        BackupOutcome::Passed { to: absolute(to)?, keys_to: absolute(keys_to)?, is_on_data_disk, has_keys_beside };
    let (to, keys_to) = (destination(config, to)?, destination(config, keys_to)?);
    ensure!(
        !keys_to.starts_with(&to) && !to.starts_with(&keys_to),
        "--keys-to must be apart from --to, or every copy of the archive has its keys"
    );
    fence::refuse_retired_backup(config, cluster, &keys_to)?;
    let lock = File::open(&to).with_context(|| format!("cannot open {}", to.display()))?;
    lock.try_lock().with_context(|| format!("another backup is writing to {}", to.display()))?;

    let backup = back_up(config, cluster, to, keys_to, passed).await;
    // The earlier backups are as good as before the clock went wrong.
    if let Some(error) = backup.as_ref().err().filter(|error| !error.is::<WrongTime>()) {
        let fault = if error.is::<KeysUnusable>() { BackupFault::KeysUnusable } else { BackupFault::BackupFailed };
        // A node that does not take this has usually caused the failure.
        let _ = report(&socket, BackupOutcome::Failed(fault)).await;
    }
    backup
}

#[derive(Debug, thiserror::Error)]
#[error("this site's saved keys are unusable, so it does not count for a recovery")]
struct KeysUnusable;

#[derive(Debug, thiserror::Error)]
#[error("no backup is made or deleted, because {0}")]
struct WrongTime(String);

/// Returns the node's status, unless its time cannot be relied on.
async fn status(socket: &Path) -> anyhow::Result<BackupStatus> {
    let mut status = ask(socket, BackupRequest::Status).await?;
    status.wrong_time.take().map_or(Ok(status), |reason| Err(WrongTime(reason).into()))
}

pub(crate) async fn ask(socket: &Path, request: BackupRequest) -> anyhow::Result<BackupStatus> {
    match admin::exchange(socket, &AdminRequest::Backups(request)).await? {
        AdminReply::Backups(status) => Ok(*status),
        other => bail!("the node sent an unexpected response: {other:?}"),
    }
}

async fn report(socket: &Path, outcome: BackupOutcome) -> anyhow::Result<()> {
    ask(socket, BackupRequest::Checked(outcome)).await.map(drop)
}

/// Makes the backup, and reports `passed` once everything is read back.
async fn back_up(
    config: &NodeConfig,
    cluster: ClusterId,
    to: PathBuf,
    keys_to: PathBuf,
    passed: BackupOutcome,
) -> anyhow::Result<SiteBackup> {
    let socket = config.admin_socket();
    let BackupStatus { store, has_journal, .. } = status(&socket).await?;
    let store = store.context("the node still runs an older version: restart it with this program")?;
    let mut site =
        Destinations { config, cluster, store, to: &to, keys_to: &keys_to, verified: None, repairs: Vec::new() };
    if has_journal {
        let status = site.prune(&mut Vec::new()).await?;
        site.keys().save(config, status.generation_kept).context(KeysUnusable)?;
        for point in BTreeSet::from(status.points_kept) {
            site.open_point(point).await?;
        }
    }
    // The point comes before the archive, whose copy must have the proofs and bindings of all its keys.
    let prepared = prepare_point(&socket).await;
    let retention = match admin::ask(&socket, &AdminRequest::Archive(ArchiveRequest::Close)).await? {
        AdminReply::Archive(status) => status.retention,
        AdminReply::Error(error) => bail!("{NO_ARCHIVE}: {error}"),
        other => bail!("the node sent an unexpected response: {other:?}"),
    };
    let archive = Archive::new(&config.archive_directory(), Some(&config.archive_keys()));
    let backup = Archive::new(&to.join("archive"), Some(&keys_to));
    let copied = blocking::run(move || archive.back_up(&backup, cluster, &retention));
    let new_segments = copied.await?.context(NO_ARCHIVE)?;
    ensure!(
        has_journal,
        "the audit archive is copied, but no share is backed up: set `journal` in [node], and restart the node"
    );

    let mut backup =
        SiteBackup { new_segments, point: None, recoverable_from: None, notes: Vec::new(), is_misplaced: false };
    let stored = match prepared {
        Ok(ref status @ BackupStatus { prepared: Some(ref point), .. }) => {
            let copy = PointFiles::new(&to, site.store, point.index);
            PointFiles::new(&config.node.data.join(POINT_DIRECTORY), site.store, point.index)
                .copy_to(&copy, point.digests)?;
            site.save_keys_of(&copy.shares, status)?;
            report(&socket, passed).await?;
            ask(&socket, BackupRequest::Stored { point: point.index }).await
        }
        other => {
            report(&socket, passed).await?;
            other
        }
    };
    let status = site.prune(&mut backup.notes).await?;
    backup.describe(config, &status, stored.err());
    backup.notes.append(&mut site.repairs);
    let note = |path: PathBuf| format!("{} is on the data disk, and would be lost with it", path.display());
    let places = [to, keys_to].into_iter().chain(config.node.journal.clone());
    let storage = Storage::of(config);
    let misplaced = Vec::from_iter(places.filter(|path| storage.is_on_data_disk(path)).map(note));
    let is_refused = backup.point.is_none() && status.trouble.is_some();
    backup.is_misplaced = is_refused && !misplaced.is_empty() && !storage.is_waived();
    backup.notes.splice(..0, misplaced);
    Ok(backup)
}

impl SiteBackup {
    /// Fails if only another destination would make the backup count.
    pub(crate) fn check_place(&self) -> anyhow::Result<()> {
        ensure!(
            !self.is_misplaced,
            "{UNCOUNTED}: the site's administrator must mount the directories that the notes name"
        );
        Ok(())
    }

    fn describe(&mut self, config: &NodeConfig, status: &BackupStatus, failure: Option<anyhow::Error>) {
        let own = status.latest.as_ref().filter(|point| point.stored.contains(&config.node.id));
        (self.point, self.recoverable_from) = (own.map(|point| point.index), status.recoverable_from);
        let trouble = failure.map(|error| format!("{error:#}")).or_else(|| status.trouble.clone());
        self.notes.extend(match (trouble, own) {
            (Some(reason), _) => Some(format!("{UNCOUNTED}: {reason}")),
            (None, None) => Some(format!("{UNCOUNTED}: back up again after another site has, or in an hour")),
            (None, Some(point)) => (point.stored.len() < status.sites_needed).then(|| {
                let lacking = Vec::from_iter(status.sites_lacking.iter().map(ToString::to_string)).join(", ");
                format!(
                    "the point of {} is complete once {} sites have it; site(s) {lacking} have not backed up yet",
                    point.at, status.sites_needed
                )
            }),
        });
        let unsaved = match config.kek.provider {
            KekProviderName::File => return,
            KekProviderName::Pkcs11 => {
                "a token's KEK cannot be saved: this site recovers only with the token or its backup"
            }
            KekProviderName::Tpm => {
                "a TPM's KEK cannot be saved: this site recovers only on this machine, with the present store of tpm2-pkcs11"
            }
        };
        self.notes.push(unsaved.to_owned());
    }
}

struct Destinations<'a> {
    config: &'a NodeConfig,
    cluster: ClusterId,
    store: StoreId,
    to: &'a Path,
    keys_to: &'a Path,
    /// The daily point whose file this run has read back already.
    verified: Option<u64>,
    /// The notes on files that this run has written again.
    repairs: Vec<String>,
}

impl Destinations<'_> {
    fn keys(&self) -> SavedKeys {
        SavedKeys::new(self.keys_to, self.config.node.id, self.store)
    }

    /// Saves the node's keys, and opens every share of a backup with the copies.
    fn save_keys_of(&self, shares: &Path, status: &BackupStatus) -> anyhow::Result<()> {
        self.keys().save(self.config, status.generation_kept).context(KeysUnusable)?;
        self.keys().open_or_mend(self.config, self.cluster, shares).context(KeysUnusable)
    }

    /// Opens a stored point with the saved keys. It is given up if it is damaged, or an older KEK generation is.
    async fn open_point(&self, point: u64) -> anyhow::Result<()> {
        let shares = PointFiles::new(self.to, self.store, point).shares;
        if !shares.exists() {
            return Ok(());
        }
        let Err(error) = self.keys().open_or_mend(self.config, self.cluster, &shares) else { return Ok(()) };
        match error.downcast_ref::<BackupError>() {
            None | Some(BackupError::File { .. }) => Err(error),
            Some(BackupError::Store(_)) if self.needs_newest_kek(&shares)? => Err(error.context(KeysUnusable)),
            // Only a new point helps, so the backup must go on.
            Some(_) => ask(&self.config.admin_socket(), BackupRequest::Missing { point }).await.map(drop),
        }
    }

    fn needs_newest_kek(&self, shares: &Path) -> anyhow::Result<bool> {
        let newest = FileKek::files(&self.config.kek_directory())?.into_iter().map(|(generation, _)| generation).max();
        Ok(BackupSummary::read(&durable::open(shares)?)?.generations.first() == newest.as_ref())
    }

    /// Writes or verifies the file of the latest daily point that this site has stored, and tells the node.
    async fn write_daily(&mut self) -> anyhow::Result<()> {
        let socket = self.config.admin_socket();
        let points = ask(&socket, BackupRequest::Status).await?.daily_points;
        if points.last().map(|point| point.index) == self.verified {
            return Ok(());
        }
        if let Some(file) = DailyFile::write_latest(self.to, self.store, &points, &mut self.repairs)? {
            ask(&socket, BackupRequest::DailyKept { point: file.index, generation: file.generation }).await?;
            self.verified = Some(file.index);
        }
        Ok(())
    }

    /// Deletes the points and keys that no recovery needs. An earlier store's stay until this one has a complete point.
    async fn prune(&mut self, notes: &mut Vec<String>) -> anyhow::Result<BackupStatus> {
        let (socket, node) = (self.config.admin_socket(), self.config.node.id);
        // A failure must hold up neither a new point nor the deletion of keys.
        let daily = self.write_daily().await;
        let BackupStatus { points_kept, generation_kept, daily_points, .. } = status(&socket).await?;
        let mut unpacked = None;
        if let Err(error) = daily {
            notes.push(format!("this site LACKS THE DAILY POINT'S FILE: {error:#}"));
            // A recovery takes the separate files too, and the next backup packs them.
            let has_files = |index: &u64| PointFiles::new(self.to, self.store, *index).shares.exists();
            unpacked = daily_points.iter().map(|point| point.index).rfind(has_files);
            if let Some(last) = daily_points.last() {
                ask(&socket, BackupRequest::DailyMissing { point: last.index }).await?;
            }
        }
        let mut earlier = SavedKeys::list(self.keys_to, node)?;
        earlier.retain(|keys| *keys != self.keys());
        for point in BTreeSet::from(points_kept).into_iter().filter(|point| *point > 0) {
            if !PointFiles::new(self.to, self.store, point).is_intact()? {
                ask(&socket, BackupRequest::Missing { point }).await?;
            }
        }
        let stays = points_kept[0] == 0 && !earlier.is_empty();
        earlier.retain(|_| !stays);
        for point in PointFiles::list(self.to)? {
            let is_needed = points_kept.contains(&point.index) || unpacked == Some(point.index);
            let is_own_old = point.store == self.store && !is_needed;
            if is_own_old || earlier.contains(&SavedKeys::new(self.keys_to, node, point.store)) {
                point.remove()?;
            }
        }
        for file in DailyFile::list(self.to)? {
            if earlier.contains(&SavedKeys::new(self.keys_to, node, file.store)) {
                durable::remove(&file.path)?;
            }
        }
        DailyFile::prune(self.to, self.store, generation_kept)?;
        earlier.iter().try_for_each(|keys| durable::remove(&keys.0))?;
        self.keys().forget_before(generation_kept)?;
        ask(&socket, BackupRequest::Pruned { generation: if stays { 1 } else { generation_kept } }).await
    }
}

async fn prepare_point(socket: &Path) -> anyhow::Result<BackupStatus> {
    let wait = async {
        let mut status = ask(socket, BackupRequest::Prepare).await?;
        while status.is_preparing {
            tokio::time::sleep(POLL).await;
            status = ask(socket, BackupRequest::Status).await?;
        }
        Ok(status)
    };
    tokio::time::timeout(PREPARE_DEADLINE, wait).await.context("the node has not prepared the point in time")?
}

/// The directory must exist, so that a mistyped or unmounted one is noticed.
fn destination(config: &NodeConfig, path: &Path) -> anyhow::Result<PathBuf> {
    let path = path.canonicalize().with_context(|| format!("create or mount the directory {}", path.display()))?;
    for own in [config.node.data.clone(), config.archive_directory(), config.archive_keys(), config.kek_directory()] {
        ensure!(
            !own.canonicalize().is_ok_and(|own| path.starts_with(&own) || own.starts_with(&path)),
            "{} overlaps the node's own {}; choose a directory that holds only backups",
            path.display(),
            own.display()
        );
    }
    Ok(path)
}
