//! Makes old shares unreadable once the refreshes after a removal, a replaced store or an order for all keys have ended.
//!
//! The node deletes all shares of ended epochs, rotates its key-encryption key, and stores for which events it did so. *A
//! crash before that: it is all done again after the next start.*

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use warifu_core::site::ShredWatch;

use crate::base::blocking;
use crate::base::clock;
use crate::disk::kek_manager::KekManager;
use crate::disk::local::{LocalStoreError, Mark, SweepCursor};
use crate::disk::store::{StoreError, quiet_if};
use crate::replicated::context::NodeContext;
use crate::services::ceremony::inputs::share_status;

/// The interval between checks of the refreshes.
const TICK: Duration = Duration::from_secs(1);
/// Pause after a failure.
const RETRY: Duration = Duration::from_secs(60);

/// Rotates the key-encryption key after refreshes.
pub struct ShredService {
    context: NodeContext,
    kek: Arc<KekManager>,
    watch: Mutex<ShredWatch>,
}

impl ShredService {
    #[must_use]
    pub fn new(context: NodeContext, kek: Arc<KekManager>) -> Self {
        Self { context, kek, watch: Mutex::default() }
    }

    /// Deletes nothing while the node is unconfirmed, because its state may be forged.
    pub async fn run(self: Arc<Self>) {
        let mut changes = self.context.changes();
        loop {
            let is_open = self.context.gate.is_open();
            let is_well = !is_open
                || self.step().await.unwrap_or_else(|error| {
                    tracing::error!(error = &error as &dyn std::error::Error, "old shares cannot be shredded yet");
                    false
                });
            let is_idle = is_open && self.watch.lock().is_idle();
            changes.tick(if is_well { TICK } else { RETRY }, quiet_if(is_idle)).await;
        }
    }

    /// Returns false if a rotation failed.
    async fn step(self: &Arc<Self>) -> Result<bool, LocalStoreError> {
        let service = Arc::clone(self);
        let swept = blocking::run(move || service.sweep_if_due()).await.map_err(|_| StoreError::Closed)?;
        let Some(mark) = swept? else { return Ok(true) };
        tracing::info!("all keys have new shares; rotating the key-encryption key, so create a new backup afterwards");
        if !self.kek.rotate_now().await {
            return Ok(false);
        }
        let local = Arc::clone(&self.context.local);
        blocking::run(move || local.set_mark(Mark::Shredded, mark)).await.map_err(|_| StoreError::Closed)??;
        Ok(true)
    }

    /// Once the refreshes have ended, deletes every share of an ended epoch: a rotation would seal it again.
    fn sweep_if_due(&self) -> Result<Option<u64>, LocalStoreError> {
        let NodeContext { gate, local, metrics, state, .. } = &self.context;
        let due = self.watch.lock().look(&state.view()?, local.mark(Mark::Shredded)?);
        let due = due.map_err(|error| StoreError::Corrupt { what: "the registry", detail: error.reason })?;
        let mut cursor = SweepCursor::default();
        while due.is_some() && gate.is_open() {
            // The view is taken after the page is read, so that it knows the credential of every share.
            let status = |credential, epoch| share_status(&state.view()?, credential, epoch);
            let swept = local.sweep_shares(&mut cursor, clock::now(), status)?;
            metrics.shares_superseded.inc_by(swept.superseded as u64);
            if swept.is_last {
                return Ok(due);
            }
        }
        Ok(None)
    }
}
