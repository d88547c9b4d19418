//! The keys and segments that orders have erased and that still exist. Copies of the node's earlier stores are included.

use std::collections::BTreeSet;

use warifu_archive::{ArchiveError, KeyName};
use warifu_protocol::{AuditEvent, Retention, StoreId};

use crate::disk::local::{LocalStore, LocalStoreError, Mark};

#[derive(Clone, PartialEq, Eq, Default)]
pub(super) struct Erasure {
    keys: Vec<KeyName>,
    /// For each store, the position before which its segments are deleted.
    segments: Vec<(StoreId, u64)>,
}

impl Erasure {
    pub(super) fn plan(local: &LocalStore, retention: &Retention) -> Result<Self, ArchiveError> {
        let (archive, mut erasure) = (local.attached()?.archive(), Self::default());
        if let Some(keys) = archive.keys().filter(|_| !retention.cards_erased.is_empty()) {
            erasure.keys = keys.erased(retention)?;
        }
        if let Some(through) = retention.log_erased_through {
            for store in archive.stores()?.iter().filter(|store| store.info().cluster == local.cluster()) {
                erasure.segments.extend(store.erasable(through)?.map(|before| (store.info().store, before)));
            }
        }
        Ok(erasure)
    }

    pub(super) fn events(&self) -> Vec<AuditEvent> {
        let periods = Vec::from_iter(BTreeSet::from_iter(self.keys.iter().map(|key| key.period)));
        let keys = (!periods.is_empty()).then_some(AuditEvent::ArchiveKeysDestroyed { periods });
        let segments = self.segments.iter().map(|&(store, before)| AuditEvent::SegmentsRemoved { store, before });
        keys.into_iter().chain(segments).collect()
    }

    pub(super) fn carry_out(&self, local: &LocalStore, retention: &Retention) -> Result<(), LocalStoreError> {
        let own = local.attached()?;
        let stores = own.archive().stores()?;
        let earlier =
            stores.iter().filter(|store| store.info().cluster == local.cluster() && store.info() != own.info());
        for store in earlier.clone() {
            store.write_retention(retention)?;
        }
        if let Some(keys) = own.archive().keys() {
            self.keys.iter().try_for_each(|key| keys.destroy(*key))?;
        }
        for &(id, before) in &self.segments {
            if id == own.info().store {
                local.set_mark(Mark::Erased, before.max(local.mark(Mark::Erased)?))?;
                own.remove_before(before)?;
            } else if let Some(store) = earlier.clone().find(|store| store.info().store == id) {
                store.remove_before(before)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

    use std::path::Path;

    use warifu_archive::{Archive, AuditLog as _, StoreInfo};
    use warifu_protocol::{AuditEntry, ClusterId, Period, UnixMillis};
    use warifu_testkit::{DAY, NOW, node};

    use super::*;
    use crate::disk::local::AuditWrite;
    use crate::disk::store::{Database, DatabaseOptions};

    /// Creates a store whose archive has a segment of four entries for each of these times.
    fn store(directory: &Path, (cluster, number): (u8, u32), times: &[UnixMillis]) -> LocalStore {
        let database = Database::open(&directory.join(format!("{number}.redb")), DatabaseOptions::default()).unwrap();
        let local = LocalStore::open_locked(database, node(1), ClusterId::new([cluster; 32])).unwrap();
        let info = StoreInfo { cluster: local.cluster(), node: node(1), store: local.meta().store, number };
        local.attach_archive(Archive::new(&directory.join("archive"), None).store(info));
        for at in times {
            let write = AuditWrite::plain(AuditEntry::new(*at, AuditEvent::Stopped));
            local.record_while(vec![write; 4], || ()).0.unwrap();
            local.close_segments(u64::MAX, 4, &Retention::default()).unwrap();
        }
        local
    }

    #[test]
    fn order_erases_old_segments_of_own_cluster_only() {
        let (directory, old) = (tempfile::tempdir().unwrap(), NOW.minus(11 * 365 * DAY));
        let earlier = store(directory.path(), (1, 0), &[old, NOW]).meta().store;
        let local = store(directory.path(), (1, 1), &[old, old, NOW, old]);
        store(directory.path(), (2, 2), &[old]);
        assert_eq!(Erasure::plan(&local, &Retention::default()).unwrap().events(), []);

        let retention = Retention { log_erased_through: Some(Period::older_than(10, NOW)), ..Retention::default() };
        let (erasure, proof) = (Erasure::plan(&local, &retention).unwrap(), local.inclusion_proof(16, 8).unwrap());
        let removed = |store, before| AuditEvent::SegmentsRemoved { store, before };
        assert_eq!(erasure.events(), [removed(earlier, 4), removed(local.meta().store, 8)]);
        let (archive, backup) =
            (local.attached().unwrap().archive(), Archive::new(&directory.path().join("backup"), None));
        let back_up = |retention| {
            archive.back_up(&backup, local.cluster(), retention).unwrap();
            Vec::from_iter(backup.stores().unwrap().iter().map(|store| store.positions().unwrap()))
        };
        let nothing_erased = Retention::default();
        assert_eq!(back_up(&nothing_erased), [0..8, 0..16, 0..4]);
        local.attached().unwrap().write_retention(&retention).unwrap();
        erasure.carry_out(&local, &retention).unwrap();
        let stores = local.attached().unwrap().archive().stores().unwrap();
        assert_eq!(Vec::from_iter(stores.iter().map(|store| store.positions().unwrap())), [4..8, 8..16, 0..4]);
        assert_eq!((local.entries(0, 1).unwrap()[0].0, local.inclusion_proof(16, 8).unwrap()), (8, proof));
        assert_eq!(Erasure::plan(&local, &retention).unwrap().events(), []);
        assert_eq!(back_up(&nothing_erased), [0..8, 0..16, 0..4], "a backup loses segments only by order");
        assert_eq!(back_up(&retention), [4..8, 8..16, 0..4]);
    }
}
