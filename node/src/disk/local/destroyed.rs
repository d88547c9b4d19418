//! Destroyed credentials and keys: their shares are deleted, new shares are refused, and the destruction is recorded.

use redb::{ReadableTable as _, ReadableTableMetadata as _, TableDefinition, WriteTransaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{
    AuditEntry, AuditEvent, CredentialId, DestructionReceipt, KeyDestructionReceipt, NodeSigned, UnixMillis,
};

use super::audit::append_plain;
use super::shares::delete_shares;
use super::{LocalStore, LocalStoreError};
use crate::disk::store::StoreError;

/// The handles of the keys of which no share is stored any more.
const TOMBSTONES: TableDefinition<'static, &[u8], ()> = TableDefinition::new("destroyed");
/// Log index up to which destroyed credentials and keys were dealt with.
const THROUGH: TableDefinition<'static, (), u64> = TableDefinition::new("destroyed_through");
/// Each [`Ended`] whose shares are deleted, but may still be readable in old pages and backups.
pub(super) const UNSHREDDED: TableDefinition<'static, &[u8], ()> = TableDefinition::new("destroyed_unshredded");
/// This node's destruction receipts.
const GONE: TableDefinition<'static, &[u8], &[u8]> = TableDefinition::new("destroyed_gone");

/// The subject of a destruction. A first key's handle is its credential's identifier, so that alone does not tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ended {
    pub credential: CredentialId,
    /// The one key that ends; `None` for the credential with all its keys.
    pub key: Option<KeyHandle>,
}

impl Ended {
    /// Returns its place in the tables, which sorts as the value does.
    pub(super) fn place(self) -> Vec<u8> {
        std::iter::once(self.credential).chain(self.key).flat_map(|id| *id.as_bytes()).collect()
    }

    fn parse(place: &[u8]) -> Option<Self> {
        let (credential, rest) = place.split_first_chunk::<{ CredentialId::LEN }>()?;
        let key = if rest.is_empty() { None } else { Some(KeyHandle::new(rest.try_into().ok()?)) };
        Some(Self { credential: CredentialId::new(*credential), key })
    }
}

/// A destruction, with the keys whose shares it deletes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destruction {
    ended: Ended,
    handles: Vec<KeyHandle>,
}

impl Destruction {
    /// Ends a credential that has had these keys.
    #[must_use]
    pub const fn of_credential(credential: CredentialId, handles: Vec<KeyHandle>) -> Self {
        Self { ended: Ended { credential, key: None }, handles }
    }

    /// Ends one former or cancelled key.
    #[must_use]
    pub fn of_key(credential: CredentialId, key: KeyHandle) -> Self {
        Self { ended: Ended { credential, key: Some(key) }, handles: vec![key] }
    }
}

/// This node's receipt for an [`Ended`].
pub enum Gone {
    Credential(NodeSigned<DestructionReceipt>),
    Key(NodeSigned<KeyDestructionReceipt>),
}

impl Gone {
    fn record(&self, transaction: &WriteTransaction) -> Result<(), StoreError> {
        let (ended, bytes, entry) = match self {
            Self::Credential(signed) => (
                Ended { credential: signed.body.credential, key: None },
                postcard::to_vec(signed),
                AuditEntry::new(signed.body.at, AuditEvent::GoneGiven { gone: signed.body.clone() }),
            ),
            Self::Key(signed) => (
                Ended { credential: signed.body.credential, key: Some(signed.body.key) },
                postcard::to_vec(signed),
                AuditEntry::new(signed.body.at, AuditEvent::KeyGoneGiven { gone: signed.body.clone() }),
            ),
        };
        let place = ended.place();
        let bytes = bytes.expect("a statement serializes");
        transaction.open_table(GONE)?.insert(place.as_slice(), bytes.as_slice())?;
        transaction.open_table(UNSHREDDED)?.remove(place.as_slice())?;
        append_plain(transaction, &entry)
    }
}

impl LocalStore {
    /// The log index up to which destroyed credentials were dealt with here.
    ///
    /// # Errors
    /// When the store fails.
    pub fn destroyed_through(&self) -> Result<u64, LocalStoreError> {
        Ok(self.database.read(|transaction| match transaction.open_table(THROUGH) {
            Ok(table) => Ok(table.get(())?.map_or(0, |index| index.value())),
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
            Err(error) => Err(error.into()),
        })?)
    }

    /// Deletes all shares of these keys, of every epoch, with their audit entries, and takes none of them any more.
    ///
    /// # Errors
    /// When the store fails: then nothing is deleted.
    pub async fn destroy_shares(
        &self,
        destructions: Vec<Destruction>,
        through: u64,
        now: UnixMillis,
    ) -> Result<(), LocalStoreError> {
        let destroy = move |transaction: &WriteTransaction| {
            destructions.iter().try_for_each(|destruction| bury(transaction, destruction, now))?;
            // The index advances in the transaction of the deletions, so a crash skips no destruction.
            transaction.open_table(THROUGH)?.insert((), through)?;
            Ok(())
        };
        Ok(self.database.write(destroy).await?)
    }

    /// Credentials and keys whose deleted shares the next [`LocalStore::shred`] puts out of reach.
    ///
    /// # Errors
    /// When the store fails.
    pub fn unshredded(&self, limit: usize) -> Result<Vec<Ended>, LocalStoreError> {
        Ok(self.database.read(|transaction| {
            let table = match transaction.open_table(UNSHREDDED) {
                Ok(table) => table,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
                Err(error) => return Err(error.into()),
            };
            let mut found = Vec::new();
            for pair in table.iter()?.take(limit) {
                found.push(Ended::parse(pair?.0.value()).ok_or_else(|| corrupt("its key has the wrong length"))?);
            }
            Ok(found)
        })?)
    }

    /// Returns the number of [those](Self::unshredded).
    pub(crate) fn unshredded_count(&self) -> Result<u64, LocalStoreError> {
        Ok(self.database.read(|transaction| match transaction.open_table(UNSHREDDED) {
            Ok(table) => Ok(table.len()?),
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
            Err(error) => Err(error.into()),
        })?)
    }

    /// Stores destruction receipts with their audit entries. The caller releases a receipt only after this.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn record_gone(&self, gone: Vec<Gone>) -> Result<(), LocalStoreError> {
        let record = move |transaction: &WriteTransaction| gone.iter().try_for_each(|one| one.record(transaction));
        Ok(self.database.write(record).await?)
    }

    /// Returns this node's receipt for a destroyed credential.
    ///
    /// # Errors
    /// When the store fails or the record is damaged.
    pub fn gone(&self, credential: CredentialId) -> Result<Option<NodeSigned<DestructionReceipt>>, LocalStoreError> {
        self.receipt_for(Ended { credential, key: None })
    }

    /// As [`Self::gone`], for one key.
    pub fn key_gone(
        &self,
        credential: CredentialId,
        key: KeyHandle,
    ) -> Result<Option<NodeSigned<KeyDestructionReceipt>>, LocalStoreError> {
        self.receipt_for(Ended { credential, key: Some(key) })
    }

    fn receipt_for<T: DeserializeOwned>(&self, ended: Ended) -> Result<Option<T>, LocalStoreError> {
        Ok(self.database.read(|transaction| {
            let table = match transaction.open_table(GONE) {
                Ok(table) => table,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            let found = table.get(ended.place().as_slice())?.map(|bytes| postcard::from_bytes(bytes.value()));
            found.transpose().map_err(|error| corrupt(&error.to_string()))
        })?)
    }
}

/// Deletes all shares of the keys and takes none of them any more; they are to be shredded.
pub(super) fn bury(
    transaction: &WriteTransaction,
    Destruction { ended, handles }: &Destruction,
    now: UnixMillis,
) -> Result<(), StoreError> {
    for handle in handles {
        delete_shares(transaction, *handle)?;
        transaction.open_table(TOMBSTONES)?.insert(handle.as_ref(), ())?;
    }
    // Old pages and backups keep the sealed share, so the receipt waits until the KEK has been rotated.
    transaction.open_table(UNSHREDDED)?.insert(ended.place().as_slice(), ())?;
    let event = match *ended {
        Ended { credential, key: Some(key) } => AuditEvent::KeySharesDeleted { credential, key },
        Ended { credential, key: None } => AuditEvent::SharesDeleted { credential },
    };
    append_plain(transaction, &AuditEntry::new(now, event))
}

/// Whether no share of the key with this handle is to be stored.
pub(super) fn is_destroyed(transaction: &WriteTransaction, handle: &[u8]) -> Result<bool, StoreError> {
    Ok(transaction.open_table(TOMBSTONES)?.get(handle)?.is_some())
}

fn corrupt(detail: &str) -> StoreError {
    StoreError::Corrupt { what: "the record of a destroyed credential", detail: detail.to_owned() }
}
