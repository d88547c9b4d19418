//! The background check of the archive. A start reads no segment, so this is what notices a damaged or lost file while
//! backups still have it.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use warifu_archive::{ArchiveError, AuditLog as _, CheckProgress};
use warifu_protocol::Genesis;
use warifu_protocol::printable::error_chain;

use crate::local::{LocalStoreError, Mark};
use crate::service::NodeContext;
use crate::{blocking, clock};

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

    /// Starts a check that does not rest, in place of a running one.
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

    pub(super) async fn run(self: Arc<Self>, stop: watch::Receiver<bool>) {
        // An archive that ends too early may be a bare mount point, which must not wait for the first check.
        let local = Arc::clone(&self.context.local);
        let is_whole = move || anyhow::Ok(local.attached()?.positions()?.end >= local.mark(Mark::Archived)?);
        let mut pause =
            if matches!(blocking::run(is_whole).await, Ok(Ok(false))) { Duration::ZERO } else { FIRST_DELAY };
        loop {
            let is_requested = tokio::time::timeout(pause, self.requested.notified()).await.is_ok();
            let (check, stop) = (Arc::clone(&self), stop.clone());
            let damage = match blocking::run_behind_signing(move || check.pass(is_requested, &stop)).await {
                Ok(Ok(Some(damage))) => damage,
                Ok(Err(error)) => vec![error_chain(&error)],
                Ok(Ok(None)) | Err(_) => {
                    pause = FIRST_DELAY;
                    continue;
                }
            };
            self.report(damage);
            pause = INTERVAL;
        }
    }

    /// Checks everything once. Returns `None` if it was interrupted.
    fn pass(&self, is_requested: bool, stop: &watch::Receiver<bool>) -> Result<Option<Vec<String>>, LocalStoreError> {
        let _alone = self.reading.lock();
        self.interrupted.store(false, Ordering::Relaxed);
        let (own, archived) = (self.context.local.attached()?, self.context.local.mark(Mark::Archived)?);
        let (mut since, mut is_complete) = (Instant::now(), true);
        let mut pace = |_: CheckProgress| {
            if !is_requested {
                std::thread::sleep(REST_MAX.min(since.elapsed() * REST_FACTOR));
                since = Instant::now();
            }
            is_complete = !*stop.borrow() && !self.interrupted.load(Ordering::Relaxed);
            if is_complete { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let mut report = match warifu_archive::check(own.archive(), Some(&self.genesis), &mut pace) {
            Err(ArchiveError::NotAnArchive { .. }) if archived == 0 => return Ok(Some(Vec::new())),
            report => report?,
        };
        // Only the store knows where the log should end.
        let end = report.stores.iter().find(|store| store.info == *own.info()).map_or(0, |store| store.end);
        if end < archived && report.problems.is_empty() {
            report.problems.push(ArchiveError::Missing { path: own.directory().to_owned(), position: end }.to_string());
        }
        Ok(is_complete.then_some(report.problems))
    }

    fn report(&self, mut damage: Vec<String>) {
        self.context.metrics.archive_problems.set(i64::try_from(damage.len()).unwrap_or(i64::MAX));
        damage.truncate(NAMED_MAX);
        for problem in &damage {
            tracing::error!(problem, "the audit archive is damaged");
        }
        self.context.local.note_archive(|status| (status.damage, status.checked_at) = (damage, Some(clock::now())));
    }
}
