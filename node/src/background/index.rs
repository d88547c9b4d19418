//! The logs that a node can search, and the background work that fills their indexes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use warifu_archive::query::IndexedLog;
use warifu_archive::{StoreArchive, StoreInfo};
use warifu_protocol::{LogId, StoreId};

use super::bulk::BulkThread;
use crate::local::LocalStore;
use crate::state::StateDatabase;

/// Entries of one transaction. Larger ones write less to the disk, and make a query wait longer.
const BATCH: u64 = 4_096;
/// The pause after which the logs are checked for a full batch.
const REST: Duration = Duration::from_secs(2);
/// The interval at which less than a batch is indexed too. A query does not wait for it, but indexes the rest itself.
const INTERVAL: Duration = Duration::from_secs(60);

/// A log with the part of the archive that holds it.
pub(crate) type SearchedLog = (Arc<IndexedLog>, Arc<StoreArchive>);

/// The node's own log, and the copies of its earlier stores' logs that lie in its archive.
pub(crate) struct SearchedLogs {
    local: Arc<LocalStore>,
    /// The directory of the indexes.
    directory: PathBuf,
    known: Mutex<BTreeMap<StoreId, SearchedLog>>,
}

impl SearchedLogs {
    pub(crate) fn new(local: Arc<LocalStore>, directory: PathBuf) -> Self {
        Self { local, directory, known: Mutex::default() }
    }

    /// Returns the logs, the newest first. It lists the archive's directory, so a restored copy needs no restart.
    pub(crate) fn all(&self) -> Vec<SearchedLog> {
        let Some(own) = self.local.archive() else { return Vec::new() };
        // A failure shows when the index is opened.
        let _ = std::fs::create_dir_all(&self.directory);
        let info = own.info();
        let is_earlier =
            |other: &StoreInfo| (other.cluster, other.node) == (info.cluster, info.node) && other.number < info.number;
        let mut stores = own.archive().stores().unwrap_or_default();
        stores.retain(|store| is_earlier(store.info()));
        stores.push(own.archive().store(*info));
        let mut known = self.known.lock();
        known.retain(|id, _| stores.iter().any(|store| store.info().store == *id));
        let pair = |store: StoreArchive| {
            let StoreInfo { node, store: id, number, .. } = *store.info();
            let open = || {
                let (log, path) = (LogId { node, store: number }, self.directory.join(format!("{id}.sqlite")));
                let store = Arc::new(store);
                let indexed = if id == info.store {
                    IndexedLog::live(log, Arc::clone(&self.local) as _, path)
                } else {
                    IndexedLog::copy(log, Arc::clone(&store) as _, Some(path))
                };
                (Arc::new(indexed), store)
            };
            known.entry(id).or_insert_with(open).clone()
        };
        stores.into_iter().rev().map(pair).collect()
    }

    /// Indexes a batch of each log that has one, or whatever there is if `is_due`. Returns whether more is left.
    fn extend(&self, state: &StateDatabase, is_due: bool) -> anyhow::Result<bool> {
        let mut is_more = false;
        for (log, _) in self.all() {
            if is_due || log.log().positions()?.end >= log.indexed()? + BATCH {
                is_more |= !log.extend_index(&state.view()?, BATCH)?;
            }
        }
        Ok(is_more)
    }

    /// Fills the indexes at the lowest priority until `stop` says so.
    pub(crate) async fn run(
        self: Arc<Self>,
        state: StateDatabase,
        thread: BulkThread,
        mut stop: watch::Receiver<bool>,
    ) {
        let (mut rest, mut last_full) = (REST, Instant::now());
        loop {
            tokio::select! {
                () = tokio::time::sleep(rest) => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
            let (logs, state, is_due) = (Arc::clone(&self), state.clone(), last_full.elapsed() >= INTERVAL);
            rest = match thread.run(move || logs.extend(&state, is_due)).await {
                Some(Ok(true)) => Duration::ZERO,
                Some(Ok(false)) | None => REST,
                Some(Err(error)) => {
                    tracing::error!(error = format!("{error:#}"), "the audit log cannot be indexed");
                    INTERVAL
                }
            };
            if is_due && !rest.is_zero() {
                last_full = Instant::now();
            }
        }
    }
}
