//! The part of the status that comes from the stores. Peers and coordinators ask several times a second, so it is kept
//! until the next commit.

use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::registry::Registry as _;
use warifu_protocol::health::KeyGroup;
use warifu_protocol::{Checkpoint, UnixMillis};

use super::crls::{CrlSummary, KnownCrls};
use crate::disk::store::StoreChanges;
use crate::replicated::context::NodeContext;

/// A field is `None` if it could not be read.
#[derive(Clone, Default)]
pub(super) struct StoredStatus {
    pub(super) audit: Option<Checkpoint>,
    pub(super) log_time: Option<UnixMillis>,
    pub(super) crls: Option<Arc<CrlSummary>>,
    pub(super) keys: Option<Vec<KeyGroup>>,
}

pub(super) struct StoredStatusCache(Mutex<(StoreChanges, StoredStatus)>);

impl StoredStatusCache {
    pub(super) fn new(context: &NodeContext) -> Self {
        Self(Mutex::new((context.changes(), StoredStatus::default())))
    }

    /// Returns what the stores hold now. Blocks.
    pub(super) fn read(&self, context: &NodeContext, crls: &KnownCrls) -> StoredStatus {
        let (changes, known) = &mut *self.0.lock();
        if changes.take() || known.audit.is_none() || known.log_time.is_none() || known.crls.is_none() {
            let view = context.state.view().ok();
            *known = StoredStatus {
                audit: context.local.checkpoint().ok(),
                log_time: view.as_ref().and_then(|view| view.time().ok()),
                crls: view.and_then(|view| crls.look(&view).ok()),
                keys: None,
            };
        }
        // The count of keys advances without a commit.
        StoredStatus { keys: context.state.key_groups(), ..known.clone() }
    }
}
