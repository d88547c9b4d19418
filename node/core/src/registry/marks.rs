//! The marks of leaked keys: setting them, withdrawing them, and the check that every use of a key makes.
//!
//! A credential whose key in use is marked is never active. The mark suspends it, and only a resumption or a certificate
//! could end that, both of which ask [`check_unmarked`].

use warifu_protocol::stop_reason::{CompromiseEntry, KeyMark, MARKS_MAX, MarkSource, MarkWithdrawal, StopRecord};
use warifu_protocol::wire::Applied;
use warifu_protocol::{CredentialId, Order, Refusal, Sha256, UnixMillis};

use super::context::ApplyAbort;
use super::key_reads::KeyReads as _;
use super::reader::{Registry as _, encode, key, read, table};
use super::refusals::too_large;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{credentials, other_keys};

/// Returns the reasons for a credential's stops, and the marks of its keys.
pub fn stop_record<S: StateStore + ?Sized>(state: &S, id: CredentialId) -> Result<StopRecord, StateStoreError> {
    Ok(read(state, &key(table::STOP_RECORD, &[id.as_ref()]))?.unwrap_or_default())
}

pub(super) fn write<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId, record: &StopRecord) {
    state.put(key(table::STOP_RECORD, &[id.as_ref()]), encode(record));
}

/// Returns true if the public key with this identifier is marked as leaked.
pub fn is_key_marked<S: StateStore + ?Sized>(state: &S, public: Sha256) -> Result<bool, StateStoreError> {
    Ok(state.get(&marked_key(public))?.is_some())
}

pub(super) fn check_unmarked<S: StateStore>(state: &S, public: Sha256) -> Result<(), ApplyAbort> {
    if is_key_marked(state, public)? { Err(Refusal::KeyLeaked { key: public }.into()) } else { Ok(()) }
}

/// Marks a key of this credential. If it is the key in use, the credential is suspended, unless a CRL has done that.
pub(super) fn mark<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    public: Sha256,
    source: MarkSource,
    at: UnixMillis,
) -> Result<(), ApplyAbort> {
    let mut record = stop_record(&*state, id)?;
    // Every CRL entry is kept, because a withdrawal must name it.
    if matches!(source, MarkSource::Order(_)) && record.marks_of(public).next().is_some() {
        return Ok(());
    }
    record.marks.push(KeyMark { key: public, at, source, withdrawal: None });
    write(state, id, &record);
    state.put(marked_key(public), Vec::new());

    // A recovery may have lost the credential.
    let Some(credential) = state.credential(id)? else { return Ok(()) };
    let mut keys = state.credential_keys(id)?;
    if let Some(former) = keys.former.iter_mut().find(|former| former.key == public) {
        former.is_routine = false;
        other_keys::write_keys(state, id, &keys);
    }
    let must_stop = credential.key_id() == Some(public) && !credential.certificate_listed;
    // The new version outdates a withdrawal whose officers have not seen this mark.
    credentials::write_changed(state, id, credential);
    if must_stop {
        credentials::suspend_if_alive(state, id)?;
    }
    Ok(())
}

/// Withdraws all marks of a key. The credential stays as it is.
pub(super) fn withdraw<S: StateStore>(
    state: &mut Overlay<'_, S>,
    (order, now): (&Order, UnixMillis),
    id: CredentialId,
    public: Sha256,
    entries: &[CompromiseEntry],
) -> Result<Applied, ApplyAbort> {
    let credential = credentials::existing(state, id)?;
    let mut record = stop_record(&*state, id)?;
    // The officers must have seen every CRL entry that they overrule, because an entry marks the key only once.
    if record.marks_of(public).next().is_none() || record.entries_of(public) != entries {
        let needs = "a marked key, and an order that names all CRL entries which mark it";
        return Err(credentials::wrong_state(&credential, needs).into());
    }
    if record.marks.len() >= MARKS_MAX {
        return Err(too_large("the number of the credential's marks", MARKS_MAX).into());
    }
    let officers = Vec::from_iter(order.approvals.iter().map(|approval| approval.officer.clone()));
    for mark in record.marks.iter_mut().filter(|mark| mark.key == public) {
        mark.withdrawal.get_or_insert_with(|| MarkWithdrawal { at: now, officers: officers.clone() });
    }
    write(state, id, &record);
    state.delete(marked_key(public));
    credentials::write_changed(state, id, credential);
    Ok(Applied::Done)
}

fn marked_key(public: Sha256) -> Vec<u8> {
    key(table::KEY_MARKED, &[public.as_ref()])
}
