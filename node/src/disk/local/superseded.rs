//! Superseded shares: those of retired epochs, and those of keys whose destruction this store missed.

use std::collections::BTreeSet;

use warifu_protocol::{CredentialId, Epoch, UnixMillis};

use super::destroyed::{Destruction, bury};
use super::shares::{SHARES, parse_share_key, share_key};
use super::sweep::SweepCursor;
use super::{LocalStore, LocalStoreError};

/// The status of a share according to the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareStatus {
    /// It signs, may sign again, or is of an epoch that is still to come.
    Lives,
    /// Its epoch is over, or no key ever came of it.
    Over,
    /// Its key is destroyed.
    Destroyed(Destruction),
}

/// The result of scanning a page of shares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Swept {
    /// Shares that were over and deleted.
    pub superseded: usize,
    /// Destroyed keys whose shares were found and deleted; they are shredded as those of an order are.
    pub destroyed: usize,
    /// Whether that page was the last: the next call begins anew.
    pub is_last: bool,
}

impl LocalStore {
    /// Deletes these shares, and returns how many of them were there.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn erase_shares(&self, shares: Vec<(CredentialId, Epoch)>) -> Result<u64, LocalStoreError> {
        let erased = self.database.write(move |transaction| {
            let (mut table, mut erased) = (transaction.open_table(SHARES)?, 0);
            for (credential, epoch) in &shares {
                erased += u64::from(table.remove(share_key(*credential, *epoch).as_slice())?.is_some());
            }
            Ok(erased)
        });
        Ok(erased.await?)
    }

    /// Deletes the shares among the next page of all that `status` says are over.
    ///
    /// Deleting is not shredding: what the disk remembers of an ended epoch goes with the next rotation of the
    /// key-encryption key; for a destroyed credential such a rotation follows.
    ///
    /// # Errors
    /// When the store fails, or with the first error of `status`.
    pub fn sweep_shares<E: From<LocalStoreError>>(
        &self,
        cursor: &mut SweepCursor,
        now: UnixMillis,
        status: impl Fn(CredentialId, Epoch) -> Result<ShareStatus, E>,
    ) -> Result<Swept, E> {
        let (page, is_last) = self.next_page(SHARES, cursor)?;
        let (mut over, mut destroyed) = (Vec::new(), BTreeSet::new());
        for key in page {
            let Some((credential, epoch)) = parse_share_key(&key) else { continue };
            match status(credential, epoch)? {
                ShareStatus::Lives => {}
                ShareStatus::Over => over.push(key),
                ShareStatus::Destroyed(destruction) => {
                    destroyed.insert(destruction);
                }
            }
        }
        let swept = Swept { superseded: over.len(), destroyed: destroyed.len(), is_last };
        if swept.superseded + swept.destroyed > 0 {
            let deleted = self.database.write_blocking(move |transaction| {
                {
                    let mut table = transaction.open_table(SHARES)?;
                    for key in &over {
                        table.remove(key.as_slice())?;
                    }
                }
                destroyed.iter().try_for_each(|destruction| bury(transaction, destruction, now))
            });
            deleted.map_err(LocalStoreError::from)?;
        }
        Ok(swept)
    }
}
