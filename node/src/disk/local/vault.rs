//! The record keys in memory, and the KEK that they are wrapped by. Until the KEK has been reached the vault is locked:
//! nothing is sealed or opened.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use redb::{ReadableTable as _, TableDefinition};
use warifu_protocol::{ClusterId, NodeId};

use super::{LocalStore, LocalStoreError, Moment};
use crate::base::blocking;
use crate::disk::kek::{FreshKey, KekError, KekGeneration, KekProvider, RecordSealer, WrappedKey};
use crate::disk::store::{Database, StoreError};

/// Record keys wrapped by the KEK, by generation. The highest is the current one; those below are there while a
/// rotation is not done.
pub(super) const WRAPPED: TableDefinition<'static, u32, &[u8]> = TableDefinition::new("wrapped_keys");
/// Generations under which nothing is sealed any more: false while the KEK has not destroyed them, true once it has.
pub(super) const RETIRED: TableDefinition<'static, u32, bool> = TableDefinition::new("retired_generations");

/// When the record key of a generation was made, in milliseconds since 1970.
const MADE_AT: TableDefinition<'static, u32, u64> = TableDefinition::new("generations_made_at");
/// The same by the running time. A generation from before the running time was counted has no row.
const MADE_AT_RUNNING: TableDefinition<'static, u32, u64> = TableDefinition::new("generations_made_at_running");

/// Time for one call of the KEK. A token on the network that takes longer is as good as away; what it does later is
/// found at the next look.
pub const KEK_DEADLINE: Duration = Duration::from_secs(30);
/// The same for a new generation. A TPM or a small HSM may search for minutes for the primes of an RSA key.
pub(super) const NEW_GENERATION_DEADLINE: Duration = Duration::from_secs(600);

/// The status of the store's KEK.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct KekStatus {
    /// Whether shares can be opened.
    pub unlocked: bool,
    /// The generation under which new record keys are wrapped; none while locked.
    pub current: Option<KekGeneration>,
    /// Whether a rotation is going on.
    pub rotating: bool,
    /// Records that it has not sealed again yet.
    pub records_left: u64,
    /// Generations that are retired but not destroyed yet.
    pub retired: BTreeSet<KekGeneration>,
    /// Generations that were destroyed.
    pub destroyed: BTreeSet<KekGeneration>,
    /// Why none can be made or destroyed, if the KEK cannot be written to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unwritable: Option<String>,
}

#[derive(Clone)]
pub(super) struct Unlocked {
    pub(super) kek: Arc<dyn KekProvider>,
    pub(super) sealer: Arc<RecordSealer>,
}

#[derive(Default)]
pub(super) struct Vault {
    unlocked: RwLock<Option<Unlocked>>,
    /// Held during an unlocking. One that is late goes on, and a second would make another first record key.
    unlocking: Mutex<()>,
    /// Writers share this lock from sealing until the record is queued for the disk, and the switch to a new generation
    /// takes it exclusively. No record of an old generation is therefore stored after the switch.
    pub(super) switching: Arc<tokio::sync::RwLock<()>>,
    /// One rotation at a time.
    pub(super) rotating: tokio::sync::Mutex<()>,
    pub(super) records_left: AtomicU64,
    unwritable: RwLock<Option<String>>,
}

impl Vault {
    pub(super) fn unlocked(&self) -> Result<Unlocked, LocalStoreError> {
        self.unlocked.read().clone().ok_or(LocalStoreError::Locked)
    }
}

/// Asks the KEK off the async runtime, within [`KEK_DEADLINE`].
pub(super) async fn ask<T: Send + 'static>(
    kek: &Arc<dyn KekProvider>,
    question: impl FnOnce(&dyn KekProvider) -> Result<T, KekError> + Send + 'static,
) -> Result<T, LocalStoreError> {
    ask_within(KEK_DEADLINE, kek, question).await
}

pub(super) async fn ask_within<T: Send + 'static>(
    deadline: Duration,
    kek: &Arc<dyn KekProvider>,
    question: impl FnOnce(&dyn KekProvider) -> Result<T, KekError> + Send + 'static,
) -> Result<T, LocalStoreError> {
    let kek = Arc::clone(kek);
    let answer = blocking::run(move || question(&*kek));
    match tokio::time::timeout(deadline, answer).await {
        Ok(Ok(answer)) => Ok(answer?),
        Ok(Err(_)) | Err(_) => Err(LocalStoreError::KekSilent { seconds: deadline.as_secs() }),
    }
}

/// Returns the context that record keys are wrapped with, so that another node's or cluster's keys do not unwrap.
pub(super) fn context(cluster: ClusterId, node: NodeId) -> Vec<u8> {
    [b"warifu-record-key-v1".as_slice(), cluster.as_ref(), &[node.get()]].concat()
}

pub(super) fn create_tables(database: &Database) -> Result<(), LocalStoreError> {
    Ok(database.write_blocking(|transaction| {
        transaction.open_table(WRAPPED)?;
        transaction.open_table(RETIRED)?;
        transaction.open_table(MADE_AT)?;
        transaction.open_table(MADE_AT_RUNNING)?;
        Ok(())
    })?)
}

/// Stores a record key's wrapped form: from then on it is the current one.
pub(super) fn store_wrapped(
    transaction: &redb::WriteTransaction,
    generation: KekGeneration,
    wrapped: &WrappedKey,
    made_at: Moment,
) -> Result<(), StoreError> {
    transaction.open_table(WRAPPED)?.insert(generation.0, wrapped.0.as_slice())?;
    transaction.open_table(MADE_AT)?.insert(generation.0, made_at.wall)?;
    transaction.open_table(MADE_AT_RUNNING)?.insert(generation.0, made_at.running)?;
    made_at.store(transaction)
}

/// Returns when the first generation from this one on was made; the beginning of time if that is not known.
pub(super) fn made_at(transaction: &redb::ReadTransaction, from: u32) -> Result<Moment, StoreError> {
    let table = transaction.open_table(MADE_AT)?;
    let Some((generation, wall)) = table.range(from..)?.next().transpose()? else {
        return Ok(Moment { wall: 0, running: 0 });
    };
    let running = transaction.open_table(MADE_AT_RUNNING)?.get(generation.value())?.map(|running| running.value());
    Ok(Moment { wall: wall.value(), running: running.unwrap_or_else(|| wall.value()) })
}

impl LocalStore {
    /// Takes the KEK and unwraps the record keys with it; makes the first one in a new store. Blocks, as the KEK does.
    ///
    /// # Errors
    /// When the KEK does not give back a record key of this store: it is another's, or the generation is destroyed. The
    /// store stays as it was.
    pub fn unlock(&self, kek: Arc<dyn KekProvider>) -> Result<(), LocalStoreError> {
        let _only =
            self.vault.unlocking.try_lock().ok_or(LocalStoreError::KekSilent { seconds: KEK_DEADLINE.as_secs() })?;
        if self.is_unlocked() {
            return Ok(());
        }
        let context = context(self.cluster, self.node);
        let mut stored = wrapped_keys(&self.database)?;
        if stored.is_empty() {
            let newest = kek.generations()?.last().copied();
            let generation = newest.map_or_else(|| kek.create(KekGeneration(0)), Ok)?;
            let fresh = FreshKey::make(&*kek, generation, &context)?;
            let (wrapped, now) = (fresh.wrapped().clone(), self.moment());
            // The wrapped key is on disk before anything is sealed under it, or a crash would lose those records.
            self.database.write_blocking(move |transaction| store_wrapped(transaction, generation, &wrapped, now))?;
            stored.insert(generation, fresh.wrapped().clone());
        }
        let sealer = Arc::new(RecordSealer::open(&*kek, &stored, &context)?);
        *self.vault.unlocked.write() = Some(Unlocked { kek, sealer });
        Ok(())
    }

    pub(crate) fn kek(&self) -> Result<Arc<dyn KekProvider>, LocalStoreError> {
        Ok(self.vault.unlocked()?.kek)
    }

    /// Whether shares can be sealed and opened.
    #[must_use]
    pub fn is_unlocked(&self) -> bool {
        self.vault.unlocked.read().is_some()
    }

    /// When the current generation was taken into use; the beginning of time if that is not known, none while locked.
    ///
    /// # Errors
    /// When the store fails.
    pub(crate) fn generation_made_at(&self) -> Result<Option<Moment>, LocalStoreError> {
        let Ok(unlocked) = self.vault.unlocked() else { return Ok(None) };
        Ok(Some(self.database.read(|transaction| made_at(transaction, unlocked.sealer.current().0))?))
    }

    /// Why the KEK cannot be written to, as far as [`Self::look_at_kek`] has seen: then no rotation ends, and nothing
    /// that was destroyed is put out of reach.
    #[must_use]
    pub fn kek_unwritable(&self) -> Option<String> {
        self.vault.unwritable.read().clone()
    }

    /// Checks whether the KEK can be written to. If it does not respond, the last finding stays.
    ///
    /// # Errors
    /// [`LocalStoreError::Locked`] and [`LocalStoreError::KekSilent`].
    pub async fn look_at_kek(&self) -> Result<(), LocalStoreError> {
        let unlocked = self.vault.unlocked()?;
        let found = ask(&unlocked.kek, |kek| Ok(kek.check_writable().err().map(|error| error.to_string()))).await?;
        let before = std::mem::replace(&mut *self.vault.unwritable.write(), found.clone());
        match found {
            Some(reason) if before.as_ref() != Some(&reason) => {
                tracing::warn!(reason, "this node can sign, but cannot rotate or destroy its keys at rest");
            }
            None if before.is_some() => tracing::info!("the key-encryption key is writable again"),
            Some(_) | None => {}
        }
        Ok(())
    }

    /// Returns the status of the store's KEK.
    ///
    /// # Errors
    /// When the store fails.
    pub fn kek_status(&self) -> Result<KekStatus, LocalStoreError> {
        let retired = retired(&self.database)?;
        let of = |done: bool| {
            retired.iter().filter(|(_, destroyed)| **destroyed == done).map(|(generation, _)| *generation).collect()
        };
        let unlocked = self.vault.unlocked().ok();
        Ok(KekStatus {
            unlocked: unlocked.is_some(),
            current: unlocked.map(|unlocked| unlocked.sealer.current()),
            rotating: self.vault.rotating.try_lock().is_err(),
            records_left: self.vault.records_left.load(std::sync::atomic::Ordering::Relaxed),
            retired: of(false),
            destroyed: of(true),
            unwritable: self.kek_unwritable(),
        })
    }
}

pub(super) fn wrapped_keys(database: &Database) -> Result<BTreeMap<KekGeneration, WrappedKey>, LocalStoreError> {
    Ok(database.read(|transaction| {
        let table = transaction.open_table(WRAPPED)?;
        let mut stored = BTreeMap::new();
        for pair in table.iter()? {
            let (generation, wrapped) = pair?;
            stored.insert(KekGeneration(generation.value()), WrappedKey(wrapped.value().to_vec()));
        }
        Ok(stored)
    })?)
}

/// Generations that are in use no more, and whether each is destroyed.
pub(super) fn retired(database: &Database) -> Result<BTreeMap<KekGeneration, bool>, LocalStoreError> {
    Ok(database.read(|transaction| {
        let table = transaction.open_table(RETIRED)?;
        let mut retired = BTreeMap::new();
        for pair in table.iter()? {
            let (generation, destroyed) = pair?;
            retired.insert(KekGeneration(generation.value()), destroyed.value());
        }
        Ok(retired)
    })?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::kek::FileKek;
    use crate::disk::store::DatabaseOptions;

    #[test]
    fn no_record_key_is_made_while_an_earlier_unlocking_goes_on() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let database = Database::open(&directory.path().join("local.redb"), DatabaseOptions::default())?;
        let store = LocalStore::open_locked(database, warifu_testkit::node(1), ClusterId::new([1; 32]))?;
        let kek: Arc<dyn KekProvider> = Arc::new(FileKek::init(&directory.path().join("kek"))?);
        let earlier = store.vault.unlocking.lock();
        assert!(matches!(store.unlock(Arc::clone(&kek)), Err(LocalStoreError::KekSilent { .. })));
        assert!(wrapped_keys(&store.database)?.is_empty());
        drop(earlier);
        store.unlock(Arc::clone(&kek))?;
        let sealer = store.vault.unlocked()?.sealer;
        store.unlock(kek)?;
        assert!(Arc::ptr_eq(&sealer, &store.vault.unlocked()?.sealer), "a rotation may be using it");
        Ok(())
    }
}
