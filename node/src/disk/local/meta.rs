//! The identity and start count of this store, which distinguish it from an older copy of itself.

use rand_core::{OsRng, RngCore as _};
use redb::{ReadableTable, TableDefinition, WriteTransaction};
use warifu_core::site::StartRecord;
use warifu_protocol::{BootId, ClusterId, NodeId, StoreId};

use super::{LocalStoreError, audit};
use crate::disk::store::{Database, StoreError};

const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");
const START: &str = "start";
/// Index of the last applied entry whose outcome is in the audit log.
const RECORDED: TableDefinition<'static, &str, u64> = TableDefinition::new("recorded");
const THROUGH: &str = "through";

/// The identity of this store and this start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreMeta {
    /// Drawn when the store was founded.
    pub store: StoreId,
    /// This start's number, from 1.
    pub incarnation: u64,
    /// Drawn for this start.
    pub boot: BootId,
}

/// Draws a boot id.
#[must_use]
pub fn draw_boot() -> BootId {
    let mut boot = [0; BootId::LEN];
    OsRng.fill_bytes(&mut boot);
    BootId::new(boot)
}

/// Gives an empty database the identifier that an order names.
pub(crate) fn found_as(
    database: &Database,
    node: NodeId,
    cluster: ClusterId,
    store: StoreId,
) -> Result<(), StoreError> {
    let bytes = postcard::to_vec(&StartRecord::founded(node, cluster, store)).expect("a start record serializes");
    database.write_blocking(move |transaction| {
        Ok(transaction.open_table(META)?.insert(START, bytes.as_slice()).map(drop)?)
    })
}

pub(super) fn start(database: &Database, node: NodeId, cluster: ClusterId) -> Result<StoreMeta, LocalStoreError> {
    let mut fresh = [0; StoreId::LEN];
    OsRng.fill_bytes(&mut fresh);
    let boot = draw_boot();
    let record = database.write_blocking(move |transaction| {
        let mut table = transaction.open_table(META)?;
        let found = table.get(START)?.map(|bytes| postcard::from_bytes::<StartRecord>(bytes.value()));
        let mut record = match found {
            Some(Ok(record)) => record,
            Some(Err(error)) => {
                return Err(StoreError::Corrupt { what: "the start record", detail: error.to_string() });
            }
            None => StartRecord::founded(node, cluster, StoreId::new(fresh)),
        };
        if record.node == node && record.cluster == cluster {
            record.begin(boot, audit::size(transaction)?, recorded(transaction)?);
            let bytes = postcard::to_vec(&record).expect("a start record serializes");
            table.insert(START, bytes.as_slice())?;
        }
        Ok(record)
    })?;
    if record.node != node || record.cluster != cluster {
        return Err(LocalStoreError::OtherNode { found_node: record.node, found_cluster: record.cluster });
    }
    Ok(StoreMeta { store: record.store, incarnation: record.incarnation, boot })
}

pub(super) fn read(database: &Database) -> Result<StartRecord, StoreError> {
    database.read(|transaction| decode(transaction.open_table(META)?.get(START)?.map(|bytes| bytes.value().to_vec())))
}

/// Changes the record durably and returns it.
pub(super) async fn change(
    database: &Database,
    change: impl Fn(&WriteTransaction, &mut StartRecord) -> Result<(), StoreError> + Send + 'static,
) -> Result<StartRecord, StoreError> {
    database
        .write(move |transaction| {
            let mut table = transaction.open_table(META)?;
            let mut record = decode(table.get(START)?.map(|bytes| bytes.value().to_vec()))?;
            change(transaction, &mut record)?;
            let bytes = postcard::to_vec(&record).expect("a start record serializes");
            table.insert(START, bytes.as_slice())?;
            Ok(record)
        })
        .await
}

pub(super) fn note_recorded(transaction: &WriteTransaction, through: u64) -> Result<(), StoreError> {
    transaction.open_table(RECORDED)?.insert(THROUGH, through)?;
    Ok(())
}

pub(super) fn recorded_through(database: &Database) -> Result<u64, StoreError> {
    database.read(|transaction| match transaction.open_table(RECORDED) {
        Ok(table) => through(&table),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
        Err(error) => Err(error.into()),
    })
}

pub(super) fn recorded(transaction: &WriteTransaction) -> Result<u64, StoreError> {
    through(&transaction.open_table(RECORDED)?)
}

fn through(table: &impl ReadableTable<&'static str, u64>) -> Result<u64, StoreError> {
    Ok(table.get(THROUGH)?.map_or(0, |through| through.value()))
}

pub(super) async fn begin(database: &Database, boot: BootId) -> Result<StartRecord, StoreError> {
    change(database, move |transaction, record| {
        record.begin(boot, audit::size(transaction)?, recorded(transaction)?);
        Ok(())
    })
    .await
}

fn decode(bytes: Option<Vec<u8>>) -> Result<StartRecord, StoreError> {
    let corrupt = |detail: String| StoreError::Corrupt { what: "the start record", detail };
    postcard::from_bytes(&bytes.ok_or_else(|| corrupt("it is missing".to_owned()))?)
        .map_err(|error| corrupt(error.to_string()))
}
