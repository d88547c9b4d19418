//! The background check of the archive. A start reads no segment, so this is what notices a damaged or lost file while
//! backups still have it.

use std::fs::Permissions;
use std::io::Write as _;
use std::ops::ControlFlow;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};
use warifu_archive::{ArchiveError, AuditLog as _, CheckProgress, Rotation};
use warifu_metrics::whole;
use warifu_protocol::printable::error_chain;
use warifu_protocol::{Genesis, UnixMillis};

use crate::base::{blocking, clock, durable};
use crate::disk::local::{LocalStoreError, Mark};
use crate::replicated::context::NodeContext;

/// The time from a start to the first check, in which the node catches up.
const FIRST_DELAY: Duration = Duration::from_secs(600);
/// The pause between two checks.
const INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// A scheduled check rests this many times as long as it works, to leave the disk to the stores.
const REST_FACTOR: u32 = 4;
/// The longest rest after one segment, which bounds the delay of a shutdown.
const REST_MAX: Duration = Duration::from_secs(1);
/// Problems that the status names. `warifu audit check` names the others.
const NAMED_MAX: usize = 20;
/// Old segments that a scheduled check reads: about 50 GB at the default size. The others wait for later checks.
const OLD_SEGMENTS_MAX: usize = 4096;
/// The file in the archive's directory that has the [`Findings`]. Without it, the checks begin a new round.
const FINDINGS_FILE: &str = "check.json";

/// What the checks know so far.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Findings {
    rotation: Rotation,
    damage: Vec<String>,
    /// The time since which every file has been read.
    checked_at: Option<UnixMillis>,
}

pub(super) struct ArchiveCheck {
    context: NodeContext,
    genesis: Arc<Genesis>,
    requested: Notify,
    /// Held by a check, and by an erasure, whose deletions would look like damage.
    reading: Mutex<()>,
    /// Asks a running check to give way to an erasure or to a requested check.
    interrupted: AtomicBool,
}

impl ArchiveCheck {
    pub(super) fn new(context: NodeContext, genesis: Arc<Genesis>) -> Self {
        Self {
            context,
            genesis,
            requested: Notify::new(),
            reading: Mutex::new(()),
            interrupted: AtomicBool::new(false),
        }
    }

    /// Starts a check of every file that does not rest, in place of a running one.
    pub(super) fn request(&self) {
        self.interrupted.store(true, Ordering::Relaxed);
        self.requested.notify_one();
    }

    /// Does work that deletes files while no check runs. Blocks.
    pub(super) fn excluding<T>(&self, work: impl FnOnce() -> T) -> T {
        self.interrupted.store(true, Ordering::Relaxed);
        let _alone = self.reading.lock();
        work()
    }

    pub(super) async fn run(self: Arc<Self>, shutdown: watch::Receiver<bool>) {
        // An archive that ends too early may be a bare mount point, which must not wait for the first check.
        let local = Arc::clone(&self.context.local);
        let is_whole = move || anyhow::Ok(local.attached()?.positions()?.end >= local.mark(Mark::Archived)?);
        let mut pause =
            if matches!(blocking::run(is_whole).await, Ok(Ok(false))) { Duration::ZERO } else { FIRST_DELAY };
        let check = Arc::clone(&self);
        let mut known = blocking::run(move || check.load()).await.ok().flatten().unwrap_or_default();
        // The files may have been replaced while the node was stopped, so only the damage counts before a check.
        self.report(&known.damage, None);
        let mut is_requested = false;
        loop {
            is_requested |= tokio::time::timeout(pause, self.requested.notified()).await.is_ok();
            let (check, shutdown, rotation) = (Arc::clone(&self), shutdown.clone(), known.rotation.clone());
            match blocking::run_behind_signing(move || check.pass(rotation, is_requested, &shutdown)).await {
                Ok(Ok(Some(found))) => known = found,
                Ok(Err(error)) => known.damage = vec![error_chain(&error)],
                Ok(Ok(None)) | Err(_) => {
                    pause = FIRST_DELAY;
                    continue;
                }
            }
            self.report(&known.damage, known.checked_at);
            (pause, is_requested) = (INTERVAL, false);
        }
    }

    /// Checks the files whose turn it is, or all on request. Returns `None` if it was interrupted.
    fn pass(
        &self,
        rotation: Rotation,
        is_requested: bool,
        shutdown: &watch::Receiver<bool>,
    ) -> Result<Option<Findings>, LocalStoreError> {
        let _alone = self.reading.lock();
        self.interrupted.store(false, Ordering::Relaxed);
        let (own, archived) = (self.context.local.attached()?, self.context.local.mark(Mark::Archived)?);
        let (mut since, mut is_complete) = (Instant::now(), true);
        let mut pace = |_: CheckProgress| {
            if !is_requested {
                std::thread::sleep(REST_MAX.min(since.elapsed() * REST_FACTOR));
                since = Instant::now();
            }
            is_complete = !*shutdown.borrow() && !self.interrupted.load(Ordering::Relaxed);
            if is_complete { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let (mut rotation, old) =
            if is_requested { (Rotation::default(), usize::MAX) } else { (rotation, OLD_SEGMENTS_MAX) };
        let (genesis, now) = (Some(&*self.genesis), clock::now());
        let mut report = match warifu_archive::check_part(own.archive(), genesis, &mut rotation, old, now, &mut pace) {
            Err(ArchiveError::NotAnArchive { .. }) if archived == 0 => {
                return Ok(Some(Findings { checked_at: Some(now), ..Findings::default() }));
            }
            report => report?,
        };
        // Only the store knows where the log should end.
        let end = report.stores.iter().find(|store| store.info == *own.info()).map_or(0, |store| store.end);
        if end < archived && report.problems.is_empty() {
            report.problems.push(ArchiveError::Missing { path: own.directory().to_owned(), position: end }.to_string());
        }
        let found = Findings { checked_at: rotation.all_read_since(), rotation, damage: report.problems };
        if is_complete && let Err(error) = self.save(&found) {
            tracing::warn!("cannot save the progress of the archive's check, so a restart would repeat it: {error:#}");
        }
        Ok(is_complete.then_some(found))
    }

    fn path(&self) -> Result<PathBuf, ArchiveError> {
        Ok(self.context.local.attached()?.archive().directory().join(FINDINGS_FILE))
    }

    fn load(&self) -> Option<Findings> {
        serde_json::from_slice(&std::fs::read(self.path().ok()?).ok()?).ok()
    }

    fn save(&self, found: &Findings) -> anyhow::Result<()> {
        let bytes = serde_json::to_vec(found)?;
        durable::write_with(&self.path()?, |file| {
            // The group may copy the whole archive.
            file.set_permissions(Permissions::from_mode(0o640))?;
            Ok(file.write_all(&bytes)?)
        })
    }

    fn report(&self, damage: &[String], checked_at: Option<UnixMillis>) {
        self.context.metrics.archive_problems.set(whole(damage.len()));
        let damage = Vec::from_iter(damage.iter().take(NAMED_MAX).cloned());
        for problem in &damage {
            tracing::error!(problem, "the audit archive is damaged");
        }
        self.context.local.note_archive(|status| (status.damage, status.checked_at) = (damage, checked_at));
    }
}
