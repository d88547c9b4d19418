//! The events that void a handover for good.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::{Crl, RevocationReason, RevokedEntry, serial_digest};
use warifu_protocol::handover::{Handover, HandoverState, HandoverVoid};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, CredentialId, Sha256, SpkiHash};

use super::records;
use crate::registry::context::Context;
use crate::registry::reader::{Registry as _, decode, encode, key, scan_prefix, table};
use crate::registry::records::{CredentialRecord, SerialOwner};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Voids each open handover of a credential for which `cause` returns one.
pub(in crate::registry) fn void<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    cause: impl Fn(&Handover) -> Option<HandoverVoid>,
) -> Result<(), StateStoreError> {
    records::edit(state, credential, |all| {
        for open in all.handovers.iter_mut().filter(|one| one.state == HandoverState::Open) {
            open.state = cause(open).map_or(HandoverState::Open, HandoverState::Void);
        }
    })
}

/// Voids the handovers that the changes on top of `before` rule out. It compares the records, so that it sees every way
/// to bind or stop.
pub(in crate::registry) fn follow_changes<S: StateStore>(
    before: &impl StateStore,
    state: &mut Overlay<'_, S>,
) -> Result<(), StateStoreError> {
    for id in records::changed_in(state, table::CREDENTIAL) {
        if !records::handovers(&*state, id)?.handovers.is_empty()
            && let (Some(old), Some(new)) = (before.credential(id)?, state.credential(id)?)
        {
            void(state, id, |handover| cause_in(&old, &new, handover.card))?;
        }
    }
    Ok(())
}

fn cause_in(old: &CredentialRecord, new: &CredentialRecord, card: CertificateHash) -> Option<HandoverVoid> {
    if new.suspended_by_order || matches!(new.state, CredentialState::Revoked | CredentialState::Destroyed) {
        Some(HandoverVoid::CredentialStopped)
    } else if !new.authenticators.iter().any(|bound| bound.card == card && !bound.suspended) {
        Some(HandoverVoid::CardStopped)
    } else if !new.authenticators.iter().all(|bound| old.has_card(bound.card)) {
        Some(HandoverVoid::CardBound)
    } else {
        None
    }
}

/// Applies the reasons in a CRL that becomes active. `cards` has the digests of the bound cards that it lists for the
/// first time. Those that its series listed as superseded are checked again, because a CA may change the reason.
pub(in crate::registry) fn follow_crl<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    (issuer, crl): (SpkiHash, &Crl),
    mut cards: BTreeSet<Sha256>,
) -> Result<(), StateStoreError> {
    let series = key(table::HANDOVER_SUPERSEDED, &[crl.series().as_ref()]);
    for (place, digest) in scan_prefix(state, &series, usize::MAX)? {
        cards.insert(decode(&digest)?);
        state.delete(place);
    }
    let mut concerned = BTreeMap::new();
    for digest in cards {
        concerned.extend(with_handover(&*state, context, digest)?.map(|card| (digest, card)));
    }
    if concerned.is_empty() {
        return Ok(());
    }
    let entries = crl.revoked().map(|entry| (serial_digest(issuer, &entry.serial), entry));
    let listed = BTreeMap::from_iter(entries.filter(|(digest, _)| concerned.contains_key(digest)));
    for (digest, (credential, card)) in concerned {
        let is_superseded = listed.get(&digest).copied().is_some_and(is_renewal);
        if is_superseded {
            state.put(key(table::HANDOVER_SUPERSEDED, &[crl.series().as_ref(), digest.as_ref()]), encode(&digest));
        } else if listed.contains_key(&digest) {
            void(state, credential, |one| (one.card == card).then_some(HandoverVoid::CardListed))?;
        }
        set_superseded(state, credential, card, is_superseded)?;
    }
    Ok(())
}

/// Applies an OCSP answer that shows a card as revoked or on hold, as [`follow_crl`] applies an entry.
pub(in crate::registry) fn follow_answer<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    digest: Sha256,
    is_superseded: bool,
) -> Result<(), StateStoreError> {
    let Some((credential, card)) = with_handover(&*state, context, digest)? else { return Ok(()) };
    if !is_superseded {
        void(state, credential, |one| (one.card == card).then_some(HandoverVoid::CardListed))?;
    }
    set_superseded(state, credential, card, is_superseded)
}

fn set_superseded<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    card: CertificateHash,
    is_superseded: bool,
) -> Result<(), StateStoreError> {
    records::edit(state, credential, |all| {
        for handover in all.handovers.iter_mut().filter(|one| one.card == card) {
            handover.is_superseded = is_superseded;
        }
    })
}

/// The effect also counts further entries of the same serial.
fn is_renewal(entry: &RevokedEntry) -> bool {
    entry.reason == Some(RevocationReason::Superseded) && entry.effect.routine_end().is_some()
}

/// Returns the card with this digest of issuer and serial, if it has a handover that holds.
fn with_handover<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    digest: Sha256,
) -> Result<Option<(CredentialId, CertificateHash)>, StateStoreError> {
    let Some(SerialOwner::Card(id)) = state.serial_owner(digest)? else { return Ok(None) };
    let Some(credential) = state.credential(id)? else { return Ok(None) };
    let card = credential.card_with_serial(digest);
    let all = records::handovers(state, id)?.handovers;
    Ok(all.iter().find(|one| Some(one.card) == card && one.holds_at(context.now)).map(|one| (id, one.card)))
}
