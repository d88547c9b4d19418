//! Keeps the search index of holders in step with the registry.
//!
//! Applying entries only notes which credentials changed, so it never waits for a search. Whoever uses the index first
//! reads those credentials again, so an answer includes every entry that was applied before the query.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use warifu_core::directory::{self, HolderIndex};
use warifu_core::registry::StateStoreError;
use warifu_protocol::CredentialId;
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery};

use super::{StateDatabase, StateView, corrupt};
use crate::disk::store::StoreError;

#[derive(Default)]
pub(super) struct Directory {
    index: Mutex<HolderIndex>,
    changed: Mutex<BTreeSet<CredentialId>>,
}

impl Directory {
    /// Notes the credentials that a committed transaction changed.
    pub(super) fn note(&self, changed: Vec<CredentialId>) {
        self.changed.lock().extend(changed);
    }

    /// Discards the index, after a snapshot has replaced the registry.
    pub(super) fn reset(&self) {
        *self.index.lock() = HolderIndex::default();
    }
}

impl StateDatabase {
    /// Answers a query of the directory; `None` if it exceeds the limits.
    ///
    /// # Errors
    /// When the store fails.
    pub fn query_directory(&self, query: &DirectoryQuery) -> Result<Option<DirectoryAnswer>, StoreError> {
        if directory::needs_index(query) {
            self.with_index(|view, index| directory::answer(view, index, query))?.map_err(corrupt)
        } else {
            directory::answer(&self.view()?, &HolderIndex::default(), query).map_err(corrupt)
        }
    }

    /// Updates the index, builds one more page of it if it is incomplete, and then calls `read`.
    pub(crate) fn with_index<T>(&self, read: impl FnOnce(&StateView, &HolderIndex) -> T) -> Result<T, StoreError> {
        let mut index = self.directory.index.lock();
        // The view is opened after the changes are taken, so that it contains them.
        let changed = std::mem::take(&mut *self.directory.changed.lock());
        let updated = self.view().and_then(|view| {
            catch_up(&mut index, &view, &changed).map_err(corrupt)?;
            Ok(view)
        });
        if updated.is_err() {
            *index = HolderIndex::default();
        }
        Ok(read(&updated?, &index))
    }
}

fn catch_up(
    index: &mut HolderIndex,
    view: &StateView,
    changed: &BTreeSet<CredentialId>,
) -> Result<(), StateStoreError> {
    changed.iter().try_for_each(|credential| index.update(view, *credential))?;
    index.build(view)
}
