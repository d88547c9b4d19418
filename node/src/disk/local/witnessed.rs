//! The checkpoints of other nodes' audit logs that this node cosigned last.

use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use warifu_core::audit::WitnessRecord;
use warifu_protocol::{AuditEntry, LogId, NodeId};

use super::{LocalStore, LocalStoreError, audit};
use crate::disk::store::StoreError;

/// Encoded records by node and store number.
const WITNESSED: TableDefinition<'static, (u8, u32), &[u8]> = TableDefinition::new("witnessed");

impl LocalStore {
    /// Reads the records of all logs that this node has witnessed.
    ///
    /// # Errors
    /// When the store fails or a record is damaged.
    pub fn witness_records(&self) -> Result<Vec<(LogId, WitnessRecord)>, LocalStoreError> {
        let damaged = |detail: String| StoreError::Corrupt { what: "a witnessed checkpoint", detail };
        Ok(self.database.read(|transaction| {
            let table = match transaction.open_table(WITNESSED) {
                Ok(table) => table,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
                Err(error) => return Err(error.into()),
            };
            let mut records = Vec::new();
            for pair in table.iter()? {
                let (key, value) = pair?;
                let (node, store) = key.value();
                let node = NodeId::new(node).ok_or_else(|| damaged(format!("there is no node {node}")))?;
                let record = postcard::from_bytes(value.value()).map_err(|error| damaged(error.to_string()))?;
                records.push((LogId { node, store }, record));
            }
            Ok(records)
        })?)
    }

    /// Stores the record of a log durably, in one transaction with the audit entry that names the log, if any.
    ///
    /// # Errors
    /// When the store fails. The checkpoint must not be cosigned then.
    ///
    /// # Panics
    /// Never: a record has no unsized sequences.
    pub async fn keep_witnessed(
        &self,
        log: LogId,
        record: &WitnessRecord,
        entry: Option<AuditEntry>,
    ) -> Result<(), LocalStoreError> {
        let bytes = postcard::to_vec(record).expect("witness records serialize to postcard");
        let write = move |transaction: &WriteTransaction| {
            transaction.open_table(WITNESSED)?.insert((log.node.get(), log.store), bytes.as_slice())?;
            entry.as_ref().map_or(Ok(()), |entry| audit::append_plain(transaction, entry))
        };
        Ok(self.database.write(write).await?)
    }
}
