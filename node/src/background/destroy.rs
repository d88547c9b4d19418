//! Destruction of a credential or of one key: the node deletes the shares, shreds them, and issues a receipt.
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
use warifu_core::registry::{DESTROYED_PER_ENTRY_MAX, KeyReads as _, Registry as _, StateStore, StateStoreError};
use warifu_protocol::{DestructionReceipt, KeyDestructionReceipt, Sha256, UnixMillis};

use crate::base::blocking;
use crate::base::clock;
use crate::disk::kek::KekGeneration;
use crate::disk::local::{Destruction, Ended, Gone, LocalStore, LocalStoreError, Mark, Rotated, Shredded};
use crate::disk::store::{StoreError, quiet_if};
use crate::replicated::context::NodeContext;
use crate::services::ceremony::inputs::destruction_of;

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
/// Destructions cause one rotation in this time, because each reseals and backs up all shares. A rotation for another
/// reason ends the wait.
const SHRED_EVERY_MILLIS: u64 = 24 * 60 * 60 * 1000;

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

    /// Deletes nothing while the node is unconfirmed, because its state may be forged.
    ///
    /// It ends only between two steps, because an interrupted step rotates the KEK or signs its receipts a second time.
    pub async fn run(self: Arc<Self>, mut shutdown: watch::Receiver<bool>) {
        let (mut shred_at, mut rotated) = (None, None);
        let mut changes = self.context.changes();
        let mut is_idle = false;
        loop {
            tokio::select! {
                _ = shutdown.wait_for(|is_due| *is_due) => return,
                () = changes.tick(TICK, quiet_if(is_idle)) => {}
            }
            is_idle = false;
            if !self.context.gate.is_open() {
                continue;
            }
            match self.step(&mut shred_at, &mut rotated).await {
                Ok(()) => is_idle = shred_at.is_none() && rotated.as_ref().is_some_and(Vec::is_empty),
                Err(error) => {
                    tracing::error!(
                        error = &error as &dyn std::error::Error,
                        "cannot shred the shares of destroyed credentials yet"
                    );
                    (shred_at, rotated) = (Some(Instant::now() + SHRED_RETRY), None);
                }
            }
        }
    }

    /// `rotated` has the rotations whose receipts wait for backups, the oldest first. They hold up no further one.
    /// It is read from the store if it is `None`.
    async fn step(
        self: &Arc<Self>,
        shred_at: &mut Option<Instant>,
        rotated: &mut Option<Vec<Rotated>>,
    ) -> Result<(), LocalStoreError> {
        let rotated = match rotated {
            Some(known) => known,
            None => rotated.insert(self.on_store(LocalStore::rotated).await?),
        };
        let service = Arc::clone(self);
        let latest = rotated.last().map(|one| one.current);
        let found = blocking::run(move || service.found(latest)).await;
        let Ok(found) = found else { return Ok(()) };
        let Found { destroyed, unshredded, has_rotated_today } = found?;
        if let Some((through, _)) = destroyed.last() {
            let through = *through;
            let destructions = destroyed.into_iter().map(|(_, destruction)| destruction).collect();
            return self.context.local.destroy_shares(destructions, through, clock::now()).await;
        }
        if let Some(complete) = self.take_complete(rotated).await? {
            return self.attest(complete).await;
        }
        if unshredded <= rotated.iter().map(|one| one.waiting.len() as u64).sum::<u64>() {
            *shred_at = None;
            return Ok(());
        }
        let due = *shred_at.get_or_insert(Instant::now() + SHRED_AFTER);
        if Instant::now() < due {
            return Ok(());
        }
        self.context.metrics.shredding_deferred.set(has_rotated_today.into());
        if has_rotated_today {
            return Ok(());
        }
        // Only what was deleted before the rotation began is out of reach after it.
        let mut waiting = self.on_store(|local| local.unshredded(SHREDDED_MAX)).await?;
        waiting.retain(|ended| rotated.iter().all(|one| one.waiting.binary_search(ended).is_err()));
        tracing::info!(
            keys = waiting.len(),
            "keys were destroyed; rotating the key-encryption key, so create a new backup afterwards"
        );
        let Shredded { mut destroyed, current, proves_destruction, .. } = self.context.local.shred().await?;
        destroyed.extend(self.kept_generations().await?.0.range(..current));
        let latest = Rotated { waiting, current, destroyed, proves_destruction };
        self.context.local.keep_rotated(&latest).await?;
        rotated.push(latest);
        *shred_at = None;
        Ok(())
    }

    /// Returns the retired generations, and [`Mark::SavedGeneration`].
    async fn kept_generations(&self) -> Result<(BTreeSet<KekGeneration>, u64), LocalStoreError> {
        self.on_store(|local| Ok((local.kek_status()?.retired, local.mark(Mark::SavedGeneration)?))).await
    }

    async fn on_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&LocalStore) -> Result<T, LocalStoreError> + Send + 'static,
    ) -> Result<T, LocalStoreError> {
        self.context.local.run_blocking(work).await.map_err(|_| StoreError::Closed)?
    }

    async fn take_complete(&self, rotated: &mut Vec<Rotated>) -> Result<Option<Rotated>, LocalStoreError> {
        let Some(oldest) = rotated.first() else { return Ok(None) };
        let (retired, saved) = self.kept_generations().await?;
        Ok(is_complete(oldest.current, &retired, saved).then(|| rotated.remove(0)))
    }

    async fn attest(self: &Arc<Self>, rotated: Rotated) -> Result<(), LocalStoreError> {
        let at = clock::now();
        let (current, rotated) = (rotated.current, Arc::new(rotated));
        for step in rotated.waiting.chunks(STEP) {
            let service = Arc::clone(self);
            let rotated = Arc::clone(&rotated);
            let step = step.to_vec();
            let sign = move || {
                step.into_iter().map(|ended| service.receipt(ended, &rotated, at)).collect::<Result<Vec<_>, _>>()
            };
            let receipts = blocking::run(sign).await.map_err(|_| StoreError::Closed)??;
            self.context.local.record_gone(receipts).await?;
        }
        self.on_store(move |local| local.set_mark(Mark::DestructionGeneration, current.0.into())).await?;
        self.context.local.forget_rotated(current).await
    }

    fn receipt(&self, Ended { credential, key }: Ended, rotated: &Rotated, at: UnixMillis) -> Result<Gone, StoreError> {
        let NodeContext { identity, local, state, .. } = &self.context;
        let store = local.meta().store;
        let destroyed = Vec::from_iter(rotated.destroyed.iter().map(|generation| generation.0));
        // Release 0.5.0 recorded a proof for every token.
        let proves_destruction = rotated.proves_destruction && local.kek().is_ok_and(|kek| kek.proves_destruction());
        let Some(key) = key else {
            let receipt = DestructionReceipt { credential, store, destroyed, proves_destruction, at };
            return Ok(Gone::Credential(identity.sign(receipt)));
        };
        let record = state.view()?.key_record(key).map_err(failed)?;
        let key_id = record.and_then(|record| record.key).map(|public| Sha256::new(public.group_key));
        let receipt = KeyDestructionReceipt { credential, key, key_id, store, destroyed, proves_destruction, at };
        Ok(Gone::Key(identity.sign(receipt)))
    }

    fn found(&self, unattested: Option<KekGeneration>) -> Result<Found, LocalStoreError> {
        let through = self.context.local.destroyed_through()?;
        let destroyed = destructions_after(&self.context.state.view()?, through, STEP).map_err(failed)?;
        let unshredded = self.context.local.unshredded_count()?;
        Ok(Found {
            destroyed,
            unshredded,
            has_rotated_today: unshredded > 0 && has_rotated_today(&self.context.local, unattested, clock::now())?,
        })
    }
}

/// Returns the next destructions after a log index, each with its own index, and none missing up to the last of them.
fn destructions_after(
    state: &impl StateStore,
    index: u64,
    limit: usize,
) -> Result<Vec<(u64, Destruction)>, StateStoreError> {
    let credentials = state.destroyed_after(index, limit)?;
    let mut keys = state.ended_keys(index, limit)?;
    // One position serves both lists, and either may have been cut off.
    let end = credentials.last().into_iter().chain(keys.last()).map(|(index, _)| *index).min();
    for (index, credential) in credentials {
        keys.push((index, state.key_in_use(credential)?));
    }
    keys.retain(|(index, _)| Some(*index) <= end);
    keys.sort_by_key(|(index, _)| *index);
    keys.into_iter().map(|(index, key)| Ok((index, destruction_of(state, key)?))).collect()
}

fn failed(error: StateStoreError) -> StoreError {
    StoreError::Corrupt { what: "the registry", detail: error.reason }
}

/// Returns true if destructions made the current KEK generation, less than a day ago. `unattested` is the last
/// generation that they made, if its receipts still wait.
fn has_rotated_today(
    local: &LocalStore,
    unattested: Option<KekGeneration>,
    now: UnixMillis,
) -> Result<bool, LocalStoreError> {
    let current = local.kek_status()?.current.map(|generation| u64::from(generation.0));
    let is_recent = local.generation_made_at()?.is_some_and(|at| now.0.abs_diff(at.wall) < SHRED_EVERY_MILLIS);
    let attested = local.mark(Mark::DestructionGeneration)?;
    Ok(is_recent && current == Some(unattested.map_or(attested, |generation| generation.0.into())))
}

/// The work that a scan found.
struct Found {
    /// Destroyed credentials and keys whose shares are not deleted, with the log index that destroyed them.
    destroyed: Vec<(u64, Destruction)>,
    /// The number of those whose shares are deleted, and that have no receipt yet.
    unshredded: u64,
    has_rotated_today: bool,
}

/// Returns true once no generation before that of a rotation waits for a backup point, or is among the saved keys.
fn is_complete(current: KekGeneration, retired: &BTreeSet<KekGeneration>, saved: u64) -> bool {
    retired.range(..current).next().is_none() && (saved == 0 || saved >= current.0.into())
}

#[cfg(test)]
mod tests {
    use warifu_protocol::renewal::KeyHandle;
    use warifu_protocol::{ClusterId, CredentialId, Epoch, OrderCommand};
    use warifu_testkit::World;

    use super::*;
    use crate::disk::kek::FileKek;
    use crate::disk::local::ShareStatus;
    use crate::disk::store::DatabaseOptions;
    use crate::services::ceremony::inputs::share_status;

    #[test]
    fn credential_destruction_covers_all_keys_unlike_former_key() -> anyhow::Result<()> {
        let (mut world, [holder, _]) = World::ready();
        let credential = holder.credential;
        let [second, third] = [0x4b, 0x4c].map(|byte| KeyHandle::new([byte; 16]));
        let epoch = world.next_key_as_if(credential, second, 1).epoch;
        assert_eq!(share_status(&world.store, second, epoch)?, ShareStatus::Lives);
        let switch = world.switch_command(credential);
        world.must_order(switch);
        let first = Destruction::of_key(credential, credential);
        assert_eq!(share_status(&world.store, credential, Epoch(1))?, ShareStatus::Destroyed(first.clone()));
        assert_eq!(share_status(&world.store, second, epoch)?, ShareStatus::Lives);
        world.next_key_as_if(credential, third, 2);
        world.must_order(OrderCommand::CancelNextKey { credential, key: third });
        world.must_order(OrderCommand::Destroy { credential });

        // An old disk, or one that a snapshot has filled, catches up in steps.
        let mut through = 0;
        let mut all = Vec::new();
        while let step @ [.., (last, _)] = destructions_after(&world.store, through, 1)?.as_slice() {
            through = *last;
            all.extend(step.iter().map(|(_, destruction)| destruction.clone()));
        }
        let whole = Destruction::of_credential(credential, vec![second, credential, third]);
        assert_eq!(all, [first, Destruction::of_key(credential, third), whole]);
        Ok(())
    }

    #[test]
    fn receipts_wait_for_the_generations_before_their_rotation_only() {
        let is_complete = |retired, saved| is_complete(KekGeneration(2), &[KekGeneration(retired)].into(), saved);
        assert_eq!([is_complete(1, 2), is_complete(2, 1), is_complete(2, 2)], [false, false, true]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_rotation_outlasts_a_restart_until_its_receipts_are_signed() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let (path, kek) =
            (directory.path().join("local.redb"), Arc::new(FileKek::init(&directory.path().join("kek"))?));
        let open = async || {
            let (path, kek, cluster) = (path.clone(), Arc::clone(&kek), ClusterId::new([7; 32]));
            let open = move || {
                let local = LocalStore::open(&path, DatabaseOptions::default(), kek, warifu_testkit::node(1), cluster)?;
                anyhow::Ok((local.rotated()?, local))
            };
            blocking::run(open).await?
        };
        let [deleted, attested] = [1, 2].map(|byte| Ended { credential: CredentialId::new([byte; 16]), key: None });
        let (_, local) = open().await?;
        local.destroy_shares(vec![Destruction::of_credential(deleted.credential, Vec::new())], 1, clock::now()).await?;
        let (current, destroyed) = (KekGeneration(2), vec![KekGeneration(1)]);
        let rotated = Rotated { waiting: vec![deleted, attested], current, destroyed, proves_destruction: true };
        local.keep_rotated(&rotated).await?;
        drop(local);

        let (kept, local) = open().await?;
        assert_eq!(kept, [Rotated { waiting: vec![deleted], ..rotated }]);
        local.forget_rotated(current).await?;
        drop(local);
        assert_eq!(open().await?.0, []);
        Ok(())
    }

    #[test]
    fn the_wait_for_the_next_rotation_ends_after_a_day() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let (path, kek) =
            (directory.path().join("local.redb"), Arc::new(FileKek::init(&directory.path().join("kek"))?));
        let local =
            LocalStore::open(&path, DatabaseOptions::default(), kek, warifu_testkit::node(1), ClusterId::new([7; 32]))?;
        let now = clock::now();
        assert!(!has_rotated_today(&local, None, now)?);
        assert!(has_rotated_today(&local, Some(KekGeneration(1)), now)?);
        local.set_mark(Mark::DestructionGeneration, 1)?;
        assert!(has_rotated_today(&local, None, now.plus(SHRED_EVERY_MILLIS / 2))?);
        assert!(!has_rotated_today(&local, None, now.plus(SHRED_EVERY_MILLIS))?);
        Ok(())
    }
}
