//! The records of next and former keys, and their destruction.

use warifu_protocol::renewal::{CredentialKeys, FormerKey, KeyHandle};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, UnixMillis};

use super::ceremony::rsa;
use super::context::Context;
use super::key_reads::{KeyReads as _, handle_in, other_key};
use super::reader::{encode, key, read, table};
use super::records::{CredentialRecord, StoreNumbers};
use super::store::{Overlay, StateStore, StateStoreError};

/// Stores a key that has shares and is not in use.
pub(super) fn insert<S: StateStore>(state: &mut Overlay<'_, S>, handle: KeyHandle, record: &CredentialRecord) {
    state.put(other_key(handle), encode(record));
    state.put(held_key(handle), Vec::new());
}

/// Removes a key's record, and returns it.
pub(super) fn take<S: StateStore>(
    state: &mut Overlay<'_, S>,
    handle: KeyHandle,
) -> Result<CredentialRecord, StateStoreError> {
    let record = read(state, &other_key(handle))?.ok_or_else(|| damaged("a key has no record"))?;
    state.delete(other_key(handle));
    state.delete(held_key(handle));
    Ok(record)
}

/// Ends a next or former key for good, by the entry at `index`. Its public key stays known.
pub(super) fn destroy<S: StateStore>(
    state: &mut Overlay<'_, S>,
    index: u64,
    now: UnixMillis,
    handle: KeyHandle,
) -> Result<(), StateStoreError> {
    let record = take(state, handle)?;
    let ended =
        CredentialRecord { state: CredentialState::Destroyed, share_nodes: Vec::new(), previous: None, ..record };
    state.put(other_key(handle), encode(&ended));
    state.put(key(table::KEY_ENDED, &[&index.to_be_bytes(), handle.as_ref()]), Vec::new());

    let id = state.owner_of_key(handle)?;
    let mut keys = state.credential_keys(id)?;
    keys.cancelled.extend(keys.next.take_if(|next| next.handle == handle));
    if let Some(former) = keys.former.iter_mut().find(|former| former.handle == handle) {
        former.destroyed_at = Some(now);
        state.delete(retiring_key(former));
    }
    write_keys(state, id, &keys);
    rsa::refresh::key_destroyed(state, handle)
}

/// Destroys a next or former key that fewer than t nodes hold. It could be neither repaired nor refreshed, so backups,
/// changes of the roster and the shredding of old shares would wait for it for ever.
pub(super) fn destroy_if_lost<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    handle: KeyHandle,
) -> Result<(), StateStoreError> {
    let record: Option<CredentialRecord> = read(state, &other_key(handle))?;
    let Some(record) = record.filter(CredentialRecord::needs_shares) else { return Ok(()) };
    let share_nodes = StoreNumbers::of(context.cluster).share_nodes(&record.share_nodes);
    if share_nodes.len() < usize::from(context.cluster.threshold.0) {
        destroy(state, context.index, context.now, handle)?;
    }
    Ok(())
}

/// Destroys the next and former keys that are lost with a node or its store. `context` has the cluster without it.
pub(super) fn destroy_all_lost<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
) -> Result<(), StateStoreError> {
    let held = state.scan(&[table::OTHER_KEY_HELD], &[table::OTHER_KEY_HELD + 1], usize::MAX)?;
    held.iter().try_for_each(|(place, _)| destroy_if_lost(state, context, handle_in(place)?))
}

pub(super) fn write_keys<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId, keys: &CredentialKeys) {
    state.put(key(table::CREDENTIAL_KEYS, &[id.as_ref()]), encode(keys));
}

pub(super) fn retiring_key(former: &FormerKey) -> Vec<u8> {
    key(table::KEY_RETIRING, &[&former.switch_index.to_be_bytes(), former.handle.as_ref()])
}

fn held_key(handle: KeyHandle) -> Vec<u8> {
    key(table::OTHER_KEY_HELD, &[handle.as_ref()])
}

pub(super) fn damaged(what: &str) -> StateStoreError {
    StateStoreError { reason: format!("the keys of a credential are damaged: {what}") }
}
