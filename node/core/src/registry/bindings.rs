//! Bindings of cards to credentials: bound, pending, suspended, unbound.
//!
//! A first card is bound with the approval of two operators, and a further one needs a bound card's signature too. If a
//! credential ever had a card, no later one counts as its first: otherwise two operators could unbind a holder's cards
//! and bind their own. Without a bound card's signature, a binding is announced and waits for the policy's delay. It is
//! cancelled meanwhile if the credential is suspended or revoked, or if the card is suspended, unbound or revoked.

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    AuthenticatorKind, Binding, Blob, BoundCardApproval, CertificateHash, CredentialChange, CredentialId, OrderId,
    Refusal, Sha256, UnixMillis,
};

use super::card_validity;
use super::cards::{self, Evidence};
use super::context::{ApplyAbort, Context};
use super::credentials::{existing, write_changed, wrong_state};
use super::due;
use super::old_rules::{Rule, StampRule};
use super::reader::{Registry, encode, key, table};
use super::records::{AuthenticatorRecord, CredentialRecord, Due, PendingBinding, SerialOwner};
use super::refusals::too_large;
use super::sessions;
use super::store::{Overlay, StateStore, StateStoreError};

/// All that a binding rests on.
pub(super) struct BindingEvidence<'a> {
    pub(super) binding: &'a Binding,
    pub(super) certificate: &'a Blob,
    pub(super) intermediates: &'a [Blob],
    pub(super) card_signature: &'a Blob,
}

/// Binds a first card, or a further one that a bound card approves.
pub(super) fn bind<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    evidence: &BindingEvidence<'_>,
    bound_card: Option<&BoundCardApproval>,
) -> Result<Applied, ApplyAbort> {
    let (mut credential, authenticator) = admit(state, context, evidence)?;
    match bound_card {
        Some(approval) => check_bound_card(state, context, &credential, evidence, approval)?,
        // This holds even if no card is bound now. Two operators could otherwise unbind a holder's cards and bind one
        // of their own at once.
        None if credential.ever_bound => return Err(Refusal::BoundCardNeeded.into()),
        None => {}
    }
    own_serial(state, evidence.binding.credential, &authenticator);
    take_effect(&mut credential, authenticator);
    write_changed(state, evidence.binding.credential, credential);
    Ok(Applied::Done)
}

/// Binds a card in the place of another, as one change. The caller has checked who agrees to it.
pub(super) fn replace<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    evidence: &BindingEvidence<'_>,
    old_card: CertificateHash,
) -> Result<(), ApplyAbort> {
    let id = evidence.binding.credential;
    // The old card leaves first, so that a holder with the most cards can renew one.
    let mut without = existing(state, id)?;
    let place = place_of(&without, old_card)?;
    let old = without.authenticators.remove(place);
    state.put(key(table::CREDENTIAL, &[id.as_ref()]), encode(&without));
    let (mut credential, authenticator) = admit(state, context, evidence)?;
    card_validity::release(state, &old);
    own_serial(state, id, &authenticator);
    take_effect(&mut credential, authenticator);
    write_changed(state, id, credential);
    Ok(sessions::close_all(state, id, Some(old_card))?)
}

/// Announces a card that is bound when the policy's delay is over.
pub(super) fn bind_with_notice<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    evidence: &BindingEvidence<'_>,
) -> Result<Applied, ApplyAbort> {
    let id = evidence.binding.credential;
    let (mut credential, authenticator) = admit(state, context, evidence)?;
    own_serial(state, id, &authenticator);
    let effective_at = context.now.plus(context.cluster.policy.binding_delay_millis);
    due::add(state, effective_at, &Due::Binding { credential: id, card: authenticator.card });
    credential.pending.push(PendingBinding { authenticator, effective_at, order });
    write_changed(state, id, credential);
    Ok(Applied::Done)
}

/// Makes a pending binding effective when its delay is over.
pub(super) fn come_due<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    card: CertificateHash,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let Some(mut credential) = state.credential(id)? else { return Ok(()) };
    let is_due = |pending: &PendingBinding| pending.authenticator.card == card && pending.effective_at <= now;
    if let Some(place) = credential.pending.iter().position(is_due) {
        let pending = credential.pending.remove(place);
        take_effect(&mut credential, pending.authenticator);
        write_changed(state, id, credential);
    }
    Ok(())
}

pub(super) fn unbind<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    card: CertificateHash,
) -> Result<Applied, ApplyAbort> {
    let mut credential = existing(state, id)?;
    if !end_pending(state, id, &mut credential, |pending| pending.authenticator.card == card) {
        let place = place_of(&credential, card)?;
        let bound = credential.authenticators.remove(place);
        card_validity::release(state, &bound);
        credential.settle();
    }
    write_changed(state, id, credential);
    // Signing does not check the binding again, so the card's sessions must end with it.
    sessions::close_all(state, id, Some(card))?;
    Ok(Applied::Done)
}

/// Suspends a binding. A pending one is ended instead, so a new request starts a new notice period.
pub(super) fn suspend<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    card: CertificateHash,
) -> Result<Applied, ApplyAbort> {
    let mut credential = existing(state, id)?;
    if !end_pending(state, id, &mut credential, |pending| pending.authenticator.card == card) {
        if !set_suspended(&mut credential, card, true)? {
            return Ok(Applied::Done);
        }
        credential.settle();
    }
    write_changed(state, id, credential);
    sessions::close_all(state, id, Some(card))?;
    Ok(Applied::Done)
}

pub(super) fn resume<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    card: CertificateHash,
) -> Result<Applied, ApplyAbort> {
    let mut credential = existing(state, id)?;
    if set_suspended(&mut credential, card, false)? {
        credential.settle();
        write_changed(state, id, credential);
    }
    Ok(Applied::Done)
}

/// Ends the pending binding and the sessions of a card that is revoked or on hold.
pub(super) fn end_revoked_card<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    serial_digest: Sha256,
) -> Result<(), StateStoreError> {
    let Some(mut credential) = state.credential(id)? else { return Ok(()) };
    let card = credential.card_with_serial(serial_digest);
    if end_pending(state, id, &mut credential, |pending| pending.authenticator.serial_digest == serial_digest) {
        write_changed(state, id, credential);
    }
    card.map_or(Ok(()), |card| sessions::close_all(state, id, Some(card)))
}

/// Ends the pending bindings that `which` names and frees their cards; says whether there were any. The caller writes
/// the record.
pub(super) fn end_pending<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    credential: &mut CredentialRecord,
    which: impl Fn(&PendingBinding) -> bool,
) -> bool {
    let ended = Vec::from_iter(credential.pending.extract_if(.., |pending| which(pending)));
    for pending in &ended {
        let card = pending.authenticator.card;
        due::remove(state, pending.effective_at, &Due::Binding { credential: id, card });
        card_validity::release(state, &pending.authenticator);
    }
    !ended.is_empty()
}

/// Checks everything about the new card but who agrees to it, and keeps its validity.
fn admit<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    evidence: &BindingEvidence<'_>,
) -> Result<(CredentialRecord, AuthenticatorRecord), ApplyAbort> {
    let binding = evidence.binding;
    context.check_cluster(binding.cluster)?;
    let credential = existing(state, binding.credential)?;
    if !matches!(credential.state, CredentialState::Certified | CredentialState::Active) {
        return Err(wrong_state(&credential, "a certified or active credential").into());
    }
    if credential.authenticators.len() + credential.pending.len() >= AUTHENTICATORS_MAX {
        return Err(too_large("the number of bound and pending cards", AUTHENTICATORS_MAX).into());
    }
    let checked = cards::check(
        state,
        context,
        &Evidence {
            kind: binding.kind,
            certificate: evidence.certificate.as_slice(),
            intermediates: evidence.intermediates,
            message: &binding.message(),
            signature: evidence.card_signature.as_slice(),
        },
    )?;
    let card = checked.certificate.hash();
    // Only the binding is signed by the cards, so a bound card's approval would otherwise serve any certificate.
    if card != binding.card {
        return Err(Refusal::CardRefused { reason: "the binding names another certificate".to_owned() }.into());
    }
    // A My Number Card's authentication certificate has no name, so only an HPKI card can be compared with the holder.
    if binding.kind == AuthenticatorKind::HpkiCard {
        let named = checked.certificate.subject();
        let subject = named.to_subject_fields().map_err(|_| Refusal::CardSubjectMismatch)?;
        if subject != credential.subject
            || (named.has_more_than_a_holder() && !context.stamp.has(StampRule::MoreInCertificates))
        {
            return Err(Refusal::CardSubjectMismatch.into());
        }
    }
    // A card serves one credential, so that its revocation finds every session that it opened.
    if state.serial_owner(checked.serial_digest)?.is_some() {
        return Err(Refusal::CardBoundAlready.into());
    }
    let void = CredentialChange::Annotated { note: binding.void_note().note };
    if Rule::VoidBindings.holds(state)? && state.history(binding.credential)?.iter().any(|event| event.change == void) {
        return Err(Refusal::CardRefused { reason: "its application was refused".to_owned() }.into());
    }
    card_validity::keep(state, context, &checked)?;
    let authenticator = AuthenticatorRecord {
        card,
        kind: binding.kind,
        serial_digest: checked.serial_digest,
        spki: checked.certificate.spki_hash(),
        issuer: checked.issuer,
        // A recovery may have lost the binding but kept its stop. Binding the card again must not undo that stop.
        suspended: super::recovery::has_tombstone(state, table::SERIAL, card.as_ref())?,
    };
    Ok((credential, authenticator))
}

/// Checks the approving card as a login would, so that a lost or expired card cannot bring in another. The order's
/// intermediates serve both cards.
fn check_bound_card<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    credential: &CredentialRecord,
    evidence: &BindingEvidence<'_>,
    approval: &BoundCardApproval,
) -> Result<(), ApplyAbort> {
    let bound = usable(credential, CertificateHash::new(sha256(approval.certificate.as_slice())))?;
    cards::check(
        state,
        context,
        &Evidence {
            kind: bound.kind,
            certificate: approval.certificate.as_slice(),
            intermediates: evidence.intermediates,
            message: &evidence.binding.message(),
            signature: approval.signature.as_slice(),
        },
    )?;
    Ok(())
}

/// The binding of a card that may be used now.
pub(super) fn usable(credential: &CredentialRecord, card: CertificateHash) -> Result<&AuthenticatorRecord, Refusal> {
    if let Some(pending) = credential.pending.iter().find(|pending| pending.authenticator.card == card) {
        return Err(Refusal::CardPending { at: pending.effective_at });
    }
    let bound = credential.authenticators.iter().find(|bound| bound.card == card).ok_or(Refusal::CardUnbound)?;
    if bound.suspended { Err(Refusal::CardSuspended) } else { Ok(bound) }
}

fn place_of(credential: &CredentialRecord, card: CertificateHash) -> Result<usize, Refusal> {
    credential.authenticators.iter().position(|bound| bound.card == card).ok_or(Refusal::CardUnbound)
}

/// Returns whether the binding has changed.
fn set_suspended(credential: &mut CredentialRecord, card: CertificateHash, suspended: bool) -> Result<bool, Refusal> {
    let bound = credential.authenticators.iter_mut().find(|bound| bound.card == card).ok_or(Refusal::CardUnbound)?;
    Ok(std::mem::replace(&mut bound.suspended, suspended) != suspended)
}

/// Reserves the card for this credential. A pending card is reserved too, so that no other credential can bind it.
fn own_serial<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    authenticator: &AuthenticatorRecord,
) {
    state.put(key(table::SERIAL, &[authenticator.serial_digest.as_ref()]), encode(&SerialOwner::Card(credential)));
}

fn take_effect(credential: &mut CredentialRecord, authenticator: AuthenticatorRecord) {
    credential.authenticators.push(authenticator);
    credential.ever_bound = true;
    credential.settle();
}
