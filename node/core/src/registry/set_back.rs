//! Sets back the times of a backup point that lies in the future, and undoes what came due too early.
//!
//! Orders and sessions keep their future expiry, so they stay known as used until then. Times that only people read,
//! such as those of marks and former names, stay as the log gave them.

use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::{CredentialState, Workplace};
use warifu_protocol::{CertificateHash, CredentialChange, CredentialEvent, CredentialId, UnixMillis};

use super::ceremony::rsa;
use super::context::{ApplyAbort, Context};
use super::records::Due;
use super::recovery::Steps;
use super::{
    CredentialRecord, CrlRecord, Overlay, Registry as _, StateStore, StateStoreError, bindings, decode, due, encode,
    handover, history, table,
};

/// `context` has the true time.
pub(super) fn all<S: StateStore>(steps: &mut Steps<'_, S>, context: &Context<'_>) -> Result<(), StateStoreError> {
    let now = context.now;
    let back = |at: &mut UnixMillis| *at = now.min(*at);
    // This needs the false times of the history.
    steps.each(table::CREDENTIAL, |state, key, value| credential(state, context, key, decode(value)?))?;
    steps.edit(table::HISTORY, |events: &mut Vec<CredentialEvent>| {
        events.iter_mut().for_each(|event| back(&mut event.at));
    })?;
    for table in [table::CREDENTIAL, table::OTHER_KEY] {
        steps.edit(table, |record: &mut CredentialRecord| back(&mut record.epoch_made.at))?;
    }
    steps.edit(table::CREDENTIAL_KEYS, |keys: &mut CredentialKeys| {
        keys.since.iter_mut().for_each(back);
        keys.next.iter_mut().chain(&mut keys.cancelled).for_each(|next| back(&mut next.since));
        for former in &mut keys.former {
            back(&mut former.since);
            back(&mut former.switched_at);
            former.listed_at.iter_mut().chain(&mut former.destroyed_at).for_each(back);
        }
    })?;
    steps.run(|state| Ok(rsa::generation::set_back(state, now)?))?;
    steps.edit(table::WORKPLACES, |places: &mut Vec<Workplace>| {
        places.iter_mut().for_each(|place| back(&mut place.last_login));
    })?;
    steps.edit(table::CRL, |record: &mut CrlRecord| back(&mut record.this_update))?;
    steps.each(table::HANDOVERS, |state, key, _| Ok(handover::recovery::set_back(state, decode(&key[1..])?, now)?))
}

fn credential<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    key: Vec<u8>,
    before: CredentialRecord,
) -> Result<(), ApplyAbort> {
    let (id, now): (CredentialId, _) = (decode(&key[1..])?, context.now);
    let (events, mut record) = (state.history(id)?, before.clone());
    let mut trial = Overlay::new(&*state);
    revive_certificate(&mut trial, id, &mut record, now);
    reschedule_destruction(&mut trial, id, &mut record, &events, now);
    if record != before {
        trial.put(key, encode(&record));
    }
    // A card that officers have suspended keeps that stop.
    for bound in record.authenticators.iter().filter(|bound| !bound.suspended) {
        if was_bound_early(&events, bound.card, now) {
            bindings::unbind(&mut trial, id, bound.card)?;
        }
    }
    history::note(&*state, &mut trial, (context.index, now, context.stamp), None)?;
    let changes = trial.into_changes();
    state.absorb(changes);
    Ok(())
}

/// Lifts the suspension for a certificate that has ended only by the false time. Other suspensions stay.
fn revive_certificate<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    record: &mut CredentialRecord,
    now: UnixMillis,
) {
    let Some(end) = record.certificate.as_ref().map(|certificate| certificate.ends_at()) else { return };
    if record.certificate_ended && now < end {
        record.certificate_ended = false;
        record.settle();
        due::add(state, end, &Due::CertificateEnd { credential });
    }
}

/// Counts the delay after a revocation from now, if the revocation has a false time.
fn reschedule_destruction<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    record: &mut CredentialRecord,
    events: &[CredentialEvent],
    now: UnixMillis,
) {
    let revocation = CredentialChange::State { state: CredentialState::Revoked };
    let revoked = events.iter().find(|event| event.change == revocation && now < event.at);
    let Some((revoked, planned)) = revoked.zip(record.destroy_at) else { return };
    let (at, destruction) = (now.plus(planned.distance(revoked.at)), Due::Destruction { credential });
    due::remove(state, planned, &destruction);
    due::add(state, at, &destruction);
    record.destroy_at = Some(at);
}

/// Returns true if the false time has ended a card's notice period, so that nobody had the time to object.
fn was_bound_early(events: &[CredentialEvent], card: CertificateHash, now: UnixMillis) -> bool {
    let mut latest_first = events.iter().rev();
    let binding =
        latest_first.find(|event| matches!(event.change, CredentialChange::Bound { card: bound, .. } if bound == card));
    let notice_end = latest_first.find_map(|event| match event.change {
        CredentialChange::CardPending { card: pending, effective_at } if pending == card => Some(effective_at),
        _ => None,
    });
    binding.is_some_and(|event| event.order.is_none()) && notice_end.is_some_and(|end| now < end)
}
