//! The binding of a renewed card by its predecessor's handover.

use warifu_protocol::handover::{HandoverApproval, HandoverObstacle, HandoverState};
use warifu_protocol::wire::Applied;
use warifu_protocol::{AuthenticatorKind, CertificateHash, CredentialId, Refusal};

use super::records;
use crate::registry::bindings::{self, BindingEvidence};
use crate::registry::card_validity::card_status;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials::existing;
use crate::registry::ocsp::stored::check_handed_over;
use crate::registry::store::{Overlay, StateStore};

pub(in crate::registry) fn bind<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    evidence: &BindingEvidence<'_>,
    old_card: CertificateHash,
    approval: &HandoverApproval,
) -> Result<Applied, ApplyAbort> {
    let binding = evidence.binding;
    if binding.kind != AuthenticatorKind::MyNumberCard {
        return Err(Refusal::from(HandoverObstacle::CardKind).into());
    }
    let known = records::handovers(&*state, binding.credential)?;
    let handover = known.usable(&approval.key, context.now).map_err(Refusal::from)?;
    if handover.card != old_card {
        return Err(Refusal::from(HandoverObstacle::WrongCode).into());
    }
    // The handover key signs this very binding, so whoever sees the approval cannot use it for another card.
    if approval.verify(binding).is_err() {
        return Err(Refusal::SignatureInvalid { signer: "the handover key".to_owned() }.into());
    }
    // Only a fresh CRL or answer shows that the old card was not reported lost.
    let credential = existing(&*state, binding.credential)?;
    let old = bindings::usable(&credential, old_card)?;
    if context.cluster.ocsp_responders(old.issuer).is_some() {
        check_handed_over(&*state, context.cluster, (old, handover.card_ends), context.now)?;
    } else if card_status(&*state, context.cluster, old)?.crl_fresh_until < Some(context.now) {
        return Err(Refusal::CrlStale { issuer: "the old card's CA".to_owned() }.into());
    }
    bindings::replace(state, context, evidence, old_card)?;
    records::edit(state, binding.credential, |all| {
        for used in all.handovers.iter_mut().filter(|one| one.card == old_card) {
            used.state = HandoverState::Used { card: binding.card, at: context.now };
        }
    })?;
    Ok(Applied::Done)
}

/// Suspends a card, or else the card that its handover has bound. Sites hold a stop before the log has it, and a binding
/// that overtakes the stop must not escape it.
pub(in crate::registry) fn suspend_or_successor<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    card: CertificateHash,
) -> Result<Applied, ApplyAbort> {
    let outcome = bindings::suspend(state, credential, card);
    if matches!(outcome, Err(ApplyAbort::Refused(Refusal::CardUnbound)))
        && let Some(successor) = records::handed_over_to(&*state, credential, card)?
    {
        return bindings::suspend(state, credential, successor);
    }
    outcome
}
