//! Stops that give a reason, and the key that the reason "leak" marks.

use warifu_protocol::stop_reason::{CredentialStop, GivenReason, LeakedKey, MarkSource, OrderedReason, StopRecord};
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{CredentialChange, CredentialId, OrderBody, OrderId, Sha256, UnixMillis};

use super::context::{ApplyAbort, Context};
use super::key_reads::KeyReads as _;
use super::reader::Registry as _;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{credentials, marks};

pub(super) fn stop<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    (id, stop): (CredentialId, CredentialStop),
    reason: OrderedReason,
) -> Result<Applied, ApplyAbort> {
    let credential = credentials::existing(state, id)?;
    // A key can leak before its first certificate, and after its end.
    let has_leaked = matches!(reason, OrderedReason::Leak(_)) && credential.key.is_some();
    match stop {
        CredentialStop::Suspend if has_leaked => credentials::suspend_if_alive(state, id)?,
        CredentialStop::Revoke if has_leaked && credential.state == CredentialState::Destroyed => {}
        CredentialStop::Suspend => _ = credentials::suspend(state, id)?,
        CredentialStop::Revoke => _ = credentials::revoke(state, context, id)?,
        CredentialStop::Destroy => _ = credentials::destroy(state, context, id)?,
    }
    if let OrderedReason::Leak(leaked) = reason
        && let Some(key) = own_key(&*state, id, leaked)?
    {
        marks::mark(state, id, key, MarkSource::Order(order), context.now)?;
    }
    let mut record = marks::stop_record(&*state, id)?;
    if record.reason_for(stop) != reason.into() {
        record.reasons.retain(|given| given.stop != stop);
        record.reasons.push(GivenReason { stop, reason: reason.into(), at: context.now });
        marks::write(state, id, &record);
    }
    Ok(Applied::Done)
}

/// Returns the key that an order marks. It is `None` unless the key is the credential's own, so that no order reaches
/// beyond the credential that it stops.
pub(super) fn own_key<S: StateStore>(
    state: &S,
    id: CredentialId,
    leaked: LeakedKey,
) -> Result<Option<Sha256>, StateStoreError> {
    match leaked {
        LeakedKey::Key(key) => Ok((state.credential_with_key(key.as_bytes())? == Some(id)).then_some(key)),
        LeakedKey::InUseAt(at) => in_use_at(state, id, at),
    }
}

fn in_use_at<S: StateStore>(state: &S, id: CredentialId, at: UnixMillis) -> Result<Option<Sha256>, StateStoreError> {
    let history = state.history(id)?;
    for former in state.credential_keys(id)?.former {
        // After a recovery that repeated the switch, only the history has its first time.
        let switch = history
            .iter()
            .find(|event| matches!(event.change, CredentialChange::KeySwitched { from, .. } if from == former.handle));
        if at <= switch.map_or(former.switched_at, |event| event.at) {
            return Ok(Some(former.key));
        }
    }
    Ok(state.credential(id)?.and_then(|credential| credential.key_id()))
}

/// Sets the mark of an order that a recovery carries over, whatever has become of its stop. A key that came after the
/// point is marked too, so that nobody imports it again.
pub(super) fn recover_mark<S: StateStore>(
    state: &mut Overlay<'_, S>,
    body: &OrderBody,
    at: UnixMillis,
) -> Result<(), ApplyAbort> {
    let Some((id, leaked)) = body.command.credential().zip(body.command.leaked_key()) else { return Ok(()) };
    let key = match leaked {
        LeakedKey::Key(key) if state.credential_with_key(key.as_bytes())?.is_none() => Some(key),
        _ => own_key(&*state, id, leaked)?,
    };
    key.map_or(Ok(()), |key| marks::mark(state, id, key, MarkSource::Order(body.id), at))
}

/// Ends what belongs to a suspension: its reason, and the question which key a CRL meant.
pub(super) fn resumed<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId) -> Result<(), StateStoreError> {
    let mut record = marks::stop_record(&*state, id)?;
    if record != StopRecord::default() {
        record.reasons.retain(|given| given.stop != CredentialStop::Suspend);
        record.unknown_keys.iter_mut().for_each(|unknown| unknown.is_open = false);
        marks::write(state, id, &record);
    }
    Ok(())
}

/// Returns the history's events for a change of a credential's record.
pub(super) fn changes(old: &StopRecord, new: &StopRecord) -> Vec<CredentialChange> {
    let given = new.reasons.iter().filter(|given| !old.reasons.contains(given));
    let mut changes =
        Vec::from_iter(given.map(|given| CredentialChange::ReasonGiven { stop: given.stop, reason: given.reason }));
    for (place, mark) in new.marks.iter().enumerate() {
        match old.marks.get(place) {
            None => changes.push(CredentialChange::KeyMarked { key: mark.key }),
            Some(before) if before != mark => changes.push(CredentialChange::MarkWithdrawn { key: mark.key }),
            Some(_) => {}
        }
    }
    changes.dedup();
    changes
}
