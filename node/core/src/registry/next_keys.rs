//! A next key before its switch: ordered, generated, and perhaps cancelled or lost.

use warifu_protocol::renewal::{CredentialKeys, GeneratedKey, KeyHandle, NextKey, NextKeyOrder, PAST_KEYS_MAX};
use warifu_protocol::wire::Applied;
use warifu_protocol::{CredentialId, OrderId, Origin, Refusal};

use super::ceremony::rsa;
use super::context::{ApplyAbort, Context};
use super::key_reads::{KeyReads as _, other_key};
use super::reader::{encode, key, table};
use super::records::CredentialRecord;
use super::refusals::too_large;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{credentials, other_keys};

/// Creates the record of a next key that enters the queue. The credential's version stays, so no waiting order is outdated.
pub(super) fn admit<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    ordered: &NextKeyOrder,
    bits: u16,
) -> Result<(), ApplyAbort> {
    let NextKeyOrder { credential: id, key: handle, .. } = *ordered;
    let credential = credentials::existing(state, id)?;
    if credential.holder != ordered.holder {
        let needs = format!("the credential of holder {}; report the coordinator that looked it up", ordered.holder);
        return Err(Refusal::CredentialState { state: "another holder's".to_owned(), needs }.into());
    }
    if !credential.is_certified() {
        return Err(credentials::wrong_state(&credential, "a certified, active or suspended credential").into());
    }
    let mut keys = state.credential_keys(id)?;
    if keys.next.is_some() {
        return Err(Refusal::NextKeyExists { credential: id }.into());
    }
    if keys.former.len() + keys.cancelled.len() >= PAST_KEYS_MAX {
        return Err(too_large("the number of the credential's former and cancelled keys", PAST_KEYS_MAX).into());
    }
    credentials::check_unused(state, handle)?;
    keys.next = Some(NextKey { handle, bits, order, since: context.now, generated: None });
    other_keys::write_keys(state, id, &keys);
    let record = CredentialRecord::enrolled(credential.holder, credential.subject, order, Origin::Generated);
    state.put(other_key(handle), encode(&record));
    state.put(key(table::KEY_OWNER, &[handle.as_ref()]), encode(&id));
    Ok(())
}

/// Undoes [`admit`] for a key that the queue has abandoned.
pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, handle: KeyHandle) -> Result<(), StateStoreError> {
    let id = state.owner_of_key(handle)?;
    let keys = CredentialKeys { next: None, ..state.credential_keys(id)? };
    other_keys::write_keys(state, id, &keys);
    state.delete(other_key(handle));
    state.delete(key(table::KEY_OWNER, &[handle.as_ref()]));
    Ok(())
}

/// Stores a credential's next key, which all nodes have confirmed.
pub(super) fn generated<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    record: &CredentialRecord,
    generated: GeneratedKey,
) -> Result<(), StateStoreError> {
    let mut keys = state.credential_keys(id)?;
    let next = keys.next.as_mut().ok_or_else(|| other_keys::damaged("a queued key is no next key"))?;
    next.generated = Some(generated);
    other_keys::insert(state, next.handle, record);
    other_keys::write_keys(state, id, &keys);
    Ok(())
}

/// Returns the next key that an order names.
pub(super) fn named(keys: &CredentialKeys, credential: CredentialId, handle: KeyHandle) -> Result<NextKey, Refusal> {
    keys.next.filter(|next| next.handle == handle).ok_or(Refusal::NextKeyUnknown { credential, key: handle })
}

pub(super) fn cancel<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
    handle: KeyHandle,
) -> Result<Applied, ApplyAbort> {
    let credential = credentials::existing(state, id)?;
    let next = named(&state.credential_keys(id)?, id, handle)?;
    end(state, context, &next)?;
    // The new version outdates a switch that waits in the inbox.
    credentials::write_changed(state, id, credential);
    Ok(Applied::Done)
}

/// Destroys every key but the one in use, because the credential is revoked or destroyed.
pub(super) fn end_with_credential<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
) -> Result<(), ApplyAbort> {
    let keys = state.credential_keys(id)?;
    for former in keys.former.iter().filter(|former| former.destroyed_at.is_none()) {
        other_keys::destroy(state, context.index, context.now, former.handle)?;
    }
    keys.next.map_or(Ok(()), |next| end(state, context, &next))
}

fn end<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>, next: &NextKey) -> Result<(), ApplyAbort> {
    if next.generated.is_none() {
        rsa::generation::withdraw(state, next.handle)?;
    }
    Ok(other_keys::destroy(state, context.index, context.now, next.handle)?)
}
