//! Reads of keys by their handles.
//!
//! The key in use is in its credential's record. Every other key has a [`CredentialRecord`] of its own, without cards or a
//! certificate. Code about shares reads both through [`KeyReads::key_record`], and so does not notice a switch.

use std::collections::BTreeMap;

use warifu_protocol::CredentialId;
use warifu_protocol::renewal::{CredentialKeys, KeyHandle};

use super::keys::{key, prefix_end, table};
use super::reader::{Registry as _, page, read};
use super::records::CredentialRecord;
use super::store::{StateStore, StateStoreError};

/// Typed reads of keys. Each fails only if the store does.
pub trait KeyReads: StateStore {
    /// Returns a credential's keys; [`CredentialKeys::first`] if it never had a next key, or is unknown.
    fn credential_keys(&self, credential: CredentialId) -> Result<CredentialKeys, StateStoreError> {
        let stored = read(self, &key(table::CREDENTIAL_KEYS, &[credential.as_ref()]))?;
        Ok(stored.unwrap_or_else(|| CredentialKeys::first(credential)))
    }

    /// Lists the credentials that have had a next key, in ascending order.
    fn renewed_credentials(
        &self,
        after: Option<CredentialId>,
        limit: usize,
    ) -> Result<Vec<(CredentialId, CredentialKeys)>, StateStoreError> {
        page(self, table::CREDENTIAL_KEYS, after, limit)
    }

    fn key_in_use(&self, credential: CredentialId) -> Result<KeyHandle, StateStoreError> {
        Ok(self.credential_keys(credential)?.in_use)
    }

    /// Returns the credential that a key belongs to. A first key, like an unknown one, gives its own handle.
    fn owner_of_key(&self, handle: KeyHandle) -> Result<CredentialId, StateStoreError> {
        Ok(read(self, &key(table::KEY_OWNER, &[handle.as_ref()]))?.unwrap_or(handle))
    }

    /// Returns true for a next, former or cancelled key, which signs no documents.
    fn is_other_key(&self, handle: KeyHandle) -> Result<bool, StateStoreError> {
        Ok(self.get(&other_key(handle))?.is_some())
    }

    /// Returns the record that has a key's epoch and share nodes.
    fn key_record(&self, handle: KeyHandle) -> Result<Option<CredentialRecord>, StateStoreError> {
        read(self, &record_key(self, handle)?)
    }

    /// Lists all keys in ascending order of their handles, including queued and destroyed ones.
    fn key_records(
        &self,
        after: Option<KeyHandle>,
        limit: usize,
    ) -> Result<Vec<(KeyHandle, CredentialRecord)>, StateStoreError> {
        let mut found = BTreeMap::from_iter(self.credentials(after, limit)?);
        // A first key that is no longer in use replaces its credential here.
        found.extend(page::<_, CredentialRecord>(self, table::OTHER_KEY, after, limit)?);
        let end = found.keys().nth(limit.saturating_sub(1)).copied();
        for (handle, owner) in page::<_, CredentialId>(self, table::KEY_OWNER, after, limit)? {
            if end.is_none_or(|end| handle < end) && !found.contains_key(&handle) {
                found.extend(self.credential(owner)?.map(|record| (handle, record)));
            }
        }
        Ok(found.into_iter().take(limit).collect())
    }

    /// Lists the next and former keys that were destroyed after the entry at `index`, in the order of the log. The list
    /// exceeds `limit` only to complete its last entry. A key in use ends with its credential instead.
    fn ended_keys(&self, index: u64, limit: usize) -> Result<Vec<(u64, KeyHandle)>, StateStoreError> {
        let from = key(table::KEY_ENDED, &[&index.saturating_add(1).to_be_bytes()]);
        let mut found = self.scan(&from, &[table::KEY_ENDED + 1], limit)?;
        if let Some((last, _)) = found.pop() {
            let entry = key(table::KEY_ENDED, &[&indexed_handle(&last)?.0.to_be_bytes()]);
            found.extend(self.scan(&last, &prefix_end(&entry), usize::MAX)?);
        }
        found.iter().map(|(place, _)| indexed_handle(place)).collect()
    }
}

impl<S: StateStore + ?Sized> KeyReads for S {}

pub(super) fn other_key(handle: KeyHandle) -> Vec<u8> {
    key(table::OTHER_KEY, &[handle.as_ref()])
}

/// Returns the place of a key's record.
pub(super) fn record_key<S: StateStore + ?Sized>(state: &S, handle: KeyHandle) -> Result<Vec<u8>, StateStoreError> {
    if state.is_other_key(handle)? {
        return Ok(other_key(handle));
    }
    Ok(key(table::CREDENTIAL, &[state.owner_of_key(handle)?.as_ref()]))
}

/// Decodes a place that consists of a table, a log index and a handle.
pub(super) fn indexed_handle(place: &[u8]) -> Result<(u64, KeyHandle), StateStoreError> {
    let (index, handle) = place.get(1..).and_then(<[u8]>::split_first_chunk).ok_or_else(damaged)?;
    Ok((u64::from_be_bytes(*index), KeyHandle::new(handle.try_into().map_err(|_| damaged())?)))
}

pub(super) fn handle_in(place: &[u8]) -> Result<KeyHandle, StateStoreError> {
    place.last_chunk().map(|bytes| KeyHandle::new(*bytes)).ok_or_else(damaged)
}

fn damaged() -> StateStoreError {
    StateStoreError { reason: "a key's handle is damaged".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexed_handle_needs_its_exact_length() {
        let handle = KeyHandle::new([7; KeyHandle::LEN]);
        let place = key(table::KEY_ENDED, &[&9_u64.to_be_bytes(), handle.as_ref()]);
        assert_eq!(indexed_handle(&place).expect("a whole place"), (9, handle));
        assert!(indexed_handle(&place[..place.len() - 1]).is_err());
        assert!(indexed_handle(&[&place[..], &[7]].concat()).is_err());
    }
}
