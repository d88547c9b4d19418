//! The logs that a node can search, and the background work that fills their indexes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_archive::query::IndexedLog;
use warifu_archive::{StoreArchive, StoreInfo};
use warifu_core::registry::StateStore;
use warifu_protocol::{LogId, StoreId};

use crate::base::bulk::thread::BulkThread;
use crate::disk::local::LocalStore;
use crate::disk::store::StoreChanges;
use crate::replicated::state::StateDatabase;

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
    fn extend(&self, state: &dyn StateStore, is_due: bool) -> anyhow::Result<bool> {
        let (logs, mut is_more) = (self.all(), false);
        for (log, _) in &logs {
            if is_due || log.log().positions()?.end >= log.indexed()? + BATCH {
                is_more |= !log.extend_index(state, BATCH)?;
                is_more |= log.read_ahead();
            }
        }
        if is_due && !is_more {
            // A copy may have been listed while it was still being restored.
            logs.iter().for_each(|(_, store)| store.forget_listing());
        }
        Ok(is_more)
    }

    /// Fills the indexes at the lowest priority.
    pub(crate) async fn run(self: Arc<Self>, state: StateDatabase, thread: BulkThread, mut changes: StoreChanges) {
        let (mut rest, mut last_full) = (REST, Instant::now());
        loop {
            let quiet = if rest == REST { INTERVAL.saturating_sub(last_full.elapsed()) } else { Duration::ZERO };
            changes.tick(rest, quiet).await;
            let (logs, state, is_due) = (Arc::clone(&self), state.clone(), last_full.elapsed() >= INTERVAL);
            rest = match thread.run(move || logs.extend(&state.view()?, is_due)).await {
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

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

    use std::fs;
    use std::path::Path;

    use warifu_archive::{Archive, query};
    use warifu_core::registry::MemoryStore;
    use warifu_protocol::audit_query::{AuditReply, Filter, Gap, Records};
    use warifu_protocol::{AuditEntry, AuditEvent, ClusterId, Retention};
    use warifu_testkit::{NOW, node};

    use super::*;
    use crate::disk::local::AuditWrite;
    use crate::disk::store::{Database, DatabaseOptions};

    /// Creates a store of node 1 whose archive has this many entries.
    fn store(directory: &Path, number: u32, entries: usize) -> LocalStore {
        let database = Database::open(&directory.join("local.redb"), DatabaseOptions::default()).unwrap();
        let local = LocalStore::open_locked(database, node(1), ClusterId::new([1; 32])).unwrap();
        let info = StoreInfo { cluster: local.cluster(), node: node(1), store: local.meta().store, number };
        local.attach_archive(Archive::new(&directory.join("archive"), None).store(info));
        let write = AuditWrite::plain(AuditEntry::new(NOW, AuditEvent::Stopped));
        local.record_while(vec![write; entries], || ()).0.unwrap();
        local.close_segments(u64::MAX, 4, &Retention::default()).unwrap();
        local
    }

    /// Returns, for each log, its store's number, its rows, and whether its answer may lack signatures.
    fn search(logs: &SearchedLogs) -> Vec<(u32, usize, bool)> {
        let (state, all) = (MemoryStore::default(), logs.all());
        let views: Vec<_> = all.iter().map(|(log, _)| log.catch_up(&state, || true)).collect();
        let AuditReply::Pages(pages) = query::search(&views, &Filter::default(), Records::Omit, 100, &[]) else {
            panic!("a search is answered with pages");
        };
        let mut found = Vec::new();
        for page in pages {
            found.push((page.state.log.store, page.rows.len(), page.state.gaps.iter().any(Gap::hides_signatures)));
        }
        found
    }

    #[test]
    fn the_copy_of_a_lost_store_is_searched_again_without_a_restart() {
        let (lost, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let backup = store(lost.path(), 0, 12).attached().unwrap().directory().to_owned();
        let logs = SearchedLogs::new(Arc::new(store(new.path(), 1, 2)), new.path().join("index"));
        assert_eq!(search(&logs), [(1, 2, false)]);

        let restored = new.path().join("archive").join(backup.file_name().unwrap());
        fs::create_dir(&restored).unwrap();
        fs::copy(backup.join("store.json"), restored.join("store.json")).unwrap();
        assert_eq!(search(&logs), [(1, 2, false), (0, 0, true)], "a copy that has only begun is not a whole log");

        for file in fs::read_dir(&backup).unwrap().map(|file| file.unwrap()) {
            fs::copy(file.path(), restored.join(file.file_name())).unwrap();
        }
        assert!(!logs.extend(&MemoryStore::default(), true).unwrap());
        assert_eq!(search(&logs), [(1, 2, false), (0, 12, false)]);
    }
}
