//! Destruction of a credential at this node: its shares are deleted, then shredded, and the node issues a receipt.
//!
//! While the gate is open, this goes on from the log index that the local store remembers: shares are deleted, and
//! tombstone and position written, in one transaction; then everything that lives is sealed under a new
//! key-encryption key; then the node signs that nothing is left. *A crash before any of these: it is done after the
//! next start.* Sealed shares of destroyed credentials that turn up later, from a backup for instance, are deleted
//! as well.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use warifu_core::registry::{DESTROYED_PER_ENTRY_MAX, Registry as _, StateStoreError};
use warifu_protocol::{CredentialId, DestructionReceipt};

use crate::clock;
use crate::kek::KekGeneration;
use crate::local::{LocalStoreError, Mark, Shredded};
use crate::service::NodeContext;
use crate::store::StoreError;

/// The interval between scans for destroyed credentials.
const TICK: Duration = Duration::from_millis(500);
/// Credentials that one step deals with; the rest waits for the next.
const STEP: usize = 256;
const _: () = assert!(STEP > DESTROYED_PER_ENTRY_MAX);
/// Credentials that one rotation shreds: more than a cluster has.
const SHREDDED_MAX: usize = 1 << 20;
/// From the first deletion to the shredding, which takes in all that come in between: it seals everything that lives
/// anew.
const SHRED_AFTER: Duration = Duration::from_secs(5);
/// Pause before a shredding that failed is tried again.
const SHRED_RETRY: Duration = Duration::from_secs(60);

/// Deletes and shreds.
pub struct DestroyService {
    context: NodeContext,
}

impl DestroyService {
    #[must_use]
    pub const fn new(context: NodeContext) -> Self {
        Self { context }
    }

    /// Works until `stop` says so. Nothing is deleted on the word of a state that is not confirmed: it may be
    /// somebody's invention.
    pub async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let (mut shred_at, mut rotated) = (None, None);
        loop {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                () = tokio::time::sleep(TICK) => {}
            }
            if !self.context.gate.is_open() {
                continue;
            }
            match self.step(&mut shred_at, &mut rotated).await {
                Ok(()) => {}
                Err(error) => {
                    tracing::error!(
                        error = &error as &dyn std::error::Error,
                        "cannot shred the shares of destroyed credentials yet"
                    );
                    shred_at = Some(Instant::now() + SHRED_RETRY);
                }
            }
        }
    }

    async fn step(
        self: &Arc<Self>,
        shred_at: &mut Option<Instant>,
        rotated: &mut Option<Rotated>,
    ) -> Result<(), LocalStoreError> {
        let service = Arc::clone(self);
        let found = crate::blocking::run(move || service.found()).await;
        let Ok(found) = found else { return Ok(()) };
        let Found { destroyed, any_waits } = found?;
        if let Some((through, _)) = destroyed.last() {
            let through = *through;
            let credentials = destroyed.into_iter().map(|(_, credential)| credential).collect();
            return self.context.local.destroy_shares(credentials, through, clock::now()).await;
        }
        if !any_waits {
            *shred_at = None;
            return Ok(());
        }
        let due = *shred_at.get_or_insert(Instant::now() + SHRED_AFTER);
        if Instant::now() < due {
            return Ok(());
        }
        let local = Arc::clone(&self.context.local);
        if rotated.is_none() {
            // Only what was deleted before the rotation began is out of reach after it.
            let reader = Arc::clone(&local);
            let waiting = crate::blocking::run(move || reader.unshredded(SHREDDED_MAX))
                .await
                .map_err(|_| StoreError::Closed)??;
            *rotated = Some(Rotated { waiting, shredded: local.shred().await? });
        }
        let look = move || Ok::<_, LocalStoreError>((local.kek_status()?.retired, local.mark(Mark::SavedGeneration)?));
        let (retired, saved) = crate::blocking::run(look).await.map_err(|_| StoreError::Closed)??;
        let Some(Rotated { waiting, shredded }) = rotated.take_if(|one| one.is_complete(&retired, saved)) else {
            return Ok(());
        };
        let destroyed: Vec<u32> = shredded.destroyed.iter().map(|generation| generation.0).collect();
        let (store, at, proves_destruction) =
            (self.context.local.meta().store, clock::now(), shredded.proves_destruction);
        let say = |credential| {
            self.context.identity.sign(DestructionReceipt {
                credential,
                store,
                destroyed: destroyed.clone(),
                proves_destruction,
                at,
            })
        };
        for step in waiting.chunks(STEP) {
            self.context.local.record_gone(step.iter().copied().map(say).collect()).await?;
        }
        *shred_at = None;
        Ok(())
    }

    fn found(&self) -> Result<Found, LocalStoreError> {
        let through = self.context.local.destroyed_through()?;
        let failed = |error: StateStoreError| StoreError::Corrupt { what: "the registry", detail: error.reason };
        let destroyed = self.context.state.view()?.destroyed_after(through, STEP).map_err(failed)?;
        Ok(Found { destroyed, any_waits: !self.context.local.unshredded(1)?.is_empty() })
    }
}

/// The work that a scan found.
struct Found {
    /// Destroyed credentials whose shares are not deleted, with the log index that destroyed them.
    destroyed: Vec<(u64, CredentialId)>,
    /// True if some shares are deleted but not shredded.
    any_waits: bool,
}

/// A rotation whose receipts are not signed yet.
struct Rotated {
    waiting: Vec<CredentialId>,
    shredded: Shredded,
}

impl Rotated {
    /// Returns true once no older generation waits for a backup point, or is among the saved keys. The receipts name
    /// those that waited.
    fn is_complete(&mut self, retired: &BTreeSet<KekGeneration>, saved: u64) -> bool {
        let Shredded { destroyed, current, .. } = &mut self.shredded;
        destroyed.extend(retired.range(..*current));
        destroyed.sort_unstable();
        destroyed.dedup();
        retired.range(..*current).next().is_none() && (saved == 0 || saved >= current.0.into())
    }
}
