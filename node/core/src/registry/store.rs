//! The ordered key-value store under the registry, and the pending changes of entries that are being applied.

use std::collections::BTreeMap;

use super::reader::scan_prefix;
use super::{CredentialRecord, Holding, decode, table};

/// The disk or its stand-in failed; nothing about the request is wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the state store failed: {reason}")]
pub struct StateStoreError {
    /// What the store says.
    pub reason: String,
}

/// Keys with their values, ascending.
pub type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// One consistent view of an ordered map from keys to values.
pub trait StateStore {
    /// The value under `key`.
    ///
    /// # Errors
    /// When the store fails.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateStoreError>;

    /// Up to `limit` pairs with `from <= key < to`, ascending.
    ///
    /// # Errors
    /// When the store fails.
    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Pairs, StateStoreError>;

    /// Returns every set of nodes' holdings that a key in use has, and possibly more, if the store keeps track of them. It only
    /// spares a scan of all credentials: no verdict may depend on whether it is known.
    fn known_holdings(&self) -> Option<Vec<Vec<Holding>>> {
        None
    }
}

impl<S: StateStore + ?Sized> StateStore for &S {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateStoreError> {
        (**self).get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Pairs, StateStoreError> {
        (**self).scan(from, to, limit)
    }

    fn known_holdings(&self) -> Option<Vec<Vec<Holding>>> {
        (**self).known_holdings()
    }
}

/// A map in memory: for the simulator and for tests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemoryStore(pub BTreeMap<Vec<u8>, Vec<u8>>);

impl MemoryStore {
    /// Carries out changes as a shell's store does.
    pub fn write(&mut self, changes: &Changes) {
        for (key, value) in changes {
            match value {
                Some(value) => self.0.insert(key.clone(), value.clone()),
                None => self.0.remove(key),
            };
        }
    }
}

impl StateStore for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateStoreError> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Pairs, StateStoreError> {
        if from >= to {
            return Ok(Vec::new());
        }
        Ok(self
            .0
            .range(from.to_vec()..to.to_vec())
            .take(limit)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect())
    }
}

/// Keys with their new value, or `None` to delete; in key order.
pub type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// A store with changes on top that are not written yet.
pub struct Overlay<'a, S> {
    base: &'a S,
    changes: Changes,
}

impl<'a, S: StateStore> Overlay<'a, S> {
    /// Starts without changes.
    pub const fn new(base: &'a S) -> Self {
        Self { base, changes: BTreeMap::new() }
    }

    /// Sets a value.
    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.changes.insert(key, Some(value));
    }

    /// Deletes a value, if there is one.
    pub fn delete(&mut self, key: Vec<u8>) {
        self.changes.insert(key, None);
    }

    /// Deletes a value only if it exists, so that a log from before such records makes exactly its release's changes.
    pub(super) fn delete_existing(&mut self, key: Vec<u8>) -> Result<(), StateStoreError> {
        if self.get(&key)?.is_some() {
            self.delete(key);
        }
        Ok(())
    }

    /// Deletes every value whose key begins with `prefix`.
    pub(super) fn delete_prefix(&mut self, prefix: &[u8]) -> Result<(), StateStoreError> {
        for (key, _) in scan_prefix(self, prefix, usize::MAX)? {
            self.delete(key);
        }
        Ok(())
    }

    /// The changes so far.
    #[must_use]
    pub const fn changes(&self) -> &Changes {
        &self.changes
    }

    /// Ends with the changes.
    #[must_use]
    pub fn into_changes(self) -> Changes {
        self.changes
    }

    /// Takes over changes made on an overlay on top of this one.
    pub fn absorb(&mut self, changes: Changes) {
        self.changes.extend(changes);
    }
}

impl<S: StateStore> StateStore for Overlay<'_, S> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateStoreError> {
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => self.base.get(key),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Pairs, StateStoreError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let changed: Vec<_> = self.changes.range(from.to_vec()..to.to_vec()).collect();
        if changed.is_empty() {
            return self.base.scan(from, to, limit);
        }
        // Deleted keys may hide up to that many of the base's pairs.
        let mut base = self.base.scan(from, to, limit.saturating_add(changed.len()))?.into_iter().peekable();
        let mut merged = Vec::with_capacity(base.len() + changed.len());
        for (key, change) in changed {
            merged.extend(std::iter::from_fn(|| base.next_if(|(before, _)| before < key)));
            base.next_if(|(replaced, _)| replaced == key);
            merged.extend(change.clone().map(|value| (key.clone(), value)));
        }
        merged.extend(base);
        merged.truncate(limit);
        Ok(merged)
    }

    fn known_holdings(&self) -> Option<Vec<Vec<Holding>>> {
        let mut all = self.base.known_holdings()?;
        for bytes in
            self.changes.range(vec![table::CREDENTIAL]..vec![table::CREDENTIAL + 1]).flat_map(|(_, value)| value)
        {
            let record: CredentialRecord = decode(bytes).ok()?;
            all.extend(record.needs_shares().then_some(record.share_nodes));
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlay_is_scanned_as_the_store_that_it_would_make() {
        // Each of four keys is there or not, and is left, put or deleted.
        for case in 0..6_u32.pow(4) {
            let of = |key: u8| case / 6_u32.pow(key.into()) % 6;
            let base = || MemoryStore((0..4).filter(|key| of(*key) < 3).map(|key| (vec![key], vec![0])).collect());
            let changed = (0..4).filter(|key| of(*key) % 3 > 0);
            let changes: Changes = changed.map(|key| (vec![key], (of(key) % 3 == 1).then(|| vec![1]))).collect();
            let mut written = base();
            written.write(&changes);
            let overlay = Overlay { base: &base(), changes };
            for limit in 0..5 {
                assert_eq!(overlay.scan(&[0], &[4], limit), written.scan(&[0], &[4], limit), "{case}, {limit}");
            }
        }
    }
}
