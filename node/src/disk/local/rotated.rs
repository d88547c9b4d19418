//! The rotations whose destruction receipts still wait for a backup point.
//!
//! They are stored, because a node that forgot one would rotate again after each start, and its receipts would wait anew.

use redb::{ReadableTable as _, TableDefinition};
use serde::{Deserialize, Serialize};

use super::destroyed::{Ended, UNSHREDDED};
use super::{LocalStore, LocalStoreError};
use crate::disk::kek::KekGeneration;
use crate::disk::store::StoreError;

/// Each [`Rotated`], by its current generation.
const ROTATED: TableDefinition<'static, u32, &[u8]> = TableDefinition::new("destroyed_rotated");

/// A finished rotation whose receipts are not signed yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Rotated {
    /// What was deleted before it began, sorted.
    pub(crate) waiting: Vec<Ended>,
    /// The generation that it made.
    pub(crate) current: KekGeneration,
    /// The generations that the receipts name, with those that still wait to be destroyed.
    pub(crate) destroyed: Vec<KekGeneration>,
    pub(crate) proves_destruction: bool,
}

impl LocalStore {
    pub(crate) async fn keep_rotated(&self, rotated: &Rotated) -> Result<(), LocalStoreError> {
        let (generation, bytes) = (rotated.current.0, postcard::to_vec(rotated).expect("a rotation serializes"));
        let keep = self.database.write(move |transaction| {
            transaction.open_table(ROTATED)?.insert(generation, bytes.as_slice())?;
            Ok(())
        });
        Ok(keep.await?)
    }

    pub(crate) async fn forget_rotated(&self, current: KekGeneration) -> Result<(), LocalStoreError> {
        let forget = self.database.write(move |transaction| {
            transaction.open_table(ROTATED)?.remove(current.0)?;
            Ok(())
        });
        Ok(forget.await?)
    }

    /// Returns the kept rotations, the oldest first, without what has got its receipt. Blocks.
    pub(crate) fn rotated(&self) -> Result<Vec<Rotated>, LocalStoreError> {
        Ok(self.database.read(|transaction| {
            let table = match transaction.open_table(ROTATED) {
                Ok(table) => table,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
                Err(error) => return Err(error.into()),
            };
            let (unshredded, mut all) = (transaction.open_table(UNSHREDDED)?, Vec::new());
            for pair in table.iter()? {
                let mut rotated: Rotated = postcard::from_bytes_exact(pair?.1.value())
                    .map_err(|error| StoreError::Corrupt { what: "a kept rotation", detail: error.to_string() })?;
                for ended in std::mem::take(&mut rotated.waiting) {
                    rotated.waiting.extend(unshredded.get(ended.place().as_slice())?.map(|_| ended));
                }
                all.push(rotated);
            }
            Ok(all)
        })?)
    }
}
