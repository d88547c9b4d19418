//! The keys and segments that orders have erased and that still exist. Copies of the node's earlier stores are included.

use std::collections::BTreeSet;

use warifu_archive::{ArchiveError, KeyName};
use warifu_protocol::{AuditEvent, Retention, StoreId};

use crate::local::{LocalStore, LocalStoreError, Mark};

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
