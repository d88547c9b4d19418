//! A card's statements that make and end handovers, and that cancel a waiting card.

use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::{
    HANDOVER_MILLIS_MAX, Handover, HandoverAction, HandoverObstacle, HandoverState, HandoverStatement, HandoverVoid,
    SignedHandover,
};
use warifu_protocol::limits::STATEMENT_AGE_MILLIS_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{AuthenticatorKind, CertificateHash, PublicKey, Refusal, UnixMillis};

use super::{records, recovery, voiding};
use crate::registry::cards::{self, CheckedCard, Evidence};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials::{existing, write_changed, wrong_state};
use crate::registry::reader::{read, table};
use crate::registry::records::CredentialRecord;
use crate::registry::store::{Overlay, StateStore};
use crate::registry::{bindings, card_validity, sessions};

pub(in crate::registry) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &SignedHandover,
) -> Result<Applied, ApplyAbort> {
    let statement = &signed.statement;
    context.check_cluster(statement.cluster)?;
    check_fresh(&*state, context, statement)?;
    let terminal = sessions::terminal_key(&*state, &statement.facility, statement.terminal)?;
    if terminal.verify(&statement.terminal_message(), signed.terminal_signature.as_slice()).is_err() {
        return Err(Refusal::SignatureInvalid { signer: "the terminal".to_owned() }.into());
    }
    let credential = existing(&*state, statement.credential)?;
    let kind = bindings::usable(&credential, CertificateHash::new(sha256(signed.card_certificate.as_slice())))?.kind;
    match statement.action {
        HandoverAction::Make { .. } if kind != AuthenticatorKind::MyNumberCard => {
            return Err(Refusal::from(HandoverObstacle::CardKind).into());
        }
        HandoverAction::Make { key, not_after } => make(state, context, &credential, signed, (key, not_after))?,
        HandoverAction::End => end(state, signed)?,
        HandoverAction::CancelCard { card } => cancel_card(state, context, credential, signed, (kind, card))?,
    }
    records::edit(state, statement.credential, |all| all.stated_at = Some(statement.at))?;
    Ok(Applied::Done)
}

/// The times of a credential's statements only rise, so that none brings back a handover that was ended or replaced.
fn check_fresh<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    statement: &HandoverStatement,
) -> Result<(), ApplyAbort> {
    let skew = context.cluster.policy.clock_skew_millis_max;
    let previous = records::handovers(state, statement.credential)?.stated_at;
    if previous == Some(statement.at) {
        return Err(Refusal::StatementUsed.into());
    }
    if previous > Some(statement.at) {
        return Err(times("the holder has signed a later statement; check the terminal's clock, and try again"));
    }
    if statement.at > context.now.plus(skew) || statement.at < context.now.minus(STATEMENT_AGE_MILLIS_MAX) {
        return Err(times("its time is not the present; check the terminal's clock, and try again"));
    }
    // The lost log took statements from clocks that were ahead, too.
    let recovered: Option<UnixMillis> = read(state, &[table::RECOVERED])?;
    if recovered.is_some_and(|at| statement.at <= at.plus(skew)) {
        return Err(times("it may be from before the cluster was recovered; try again in five minutes"));
    }
    if recovery::may_be_used(state, statement.credential, statement.at)? {
        return Err(times("it may be from a time when the cluster's clocks were ahead; try again tomorrow"));
    }
    Ok(())
}

fn make<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    credential: &CredentialRecord,
    signed: &SignedHandover,
    (key, not_after): (PublicKey, UnixMillis),
) -> Result<(), ApplyAbort> {
    let statement = &signed.statement;
    if credential.state != CredentialState::Active {
        return Err(wrong_state(credential, "an active credential").into());
    }
    if not_after <= context.now || not_after > statement.at.plus(HANDOVER_MILLIS_MAX) {
        return Err(times("a handover must end within the next 120 days"));
    }
    // A handover can bind a new card, so the old one must pass every check of a login.
    let checked = check_card(&*state, context, signed, AuthenticatorKind::MyNumberCard)?;
    card_validity::keep(state, context, &checked)?;
    let made = Handover {
        card: checked.certificate.hash(),
        card_ends: checked.certificate.not_after(),
        is_superseded: false,
        key,
        made_at: context.now,
        not_after,
        state: HandoverState::Open,
    };
    Ok(records::edit(state, statement.credential, |all| {
        all.handovers
            .retain(|old| old.card != made.card && credential.has_card(records::successor(old).unwrap_or(old.card)));
        all.handovers.push(made);
    })?)
}

/// Neither an expired card nor a stale CRL keeps a holder from ending her handover.
fn end<S: StateStore>(state: &mut Overlay<'_, S>, signed: &SignedHandover) -> Result<(), ApplyAbort> {
    let message = signed.statement.message();
    let is_signed = Certificate::parse(signed.card_certificate.as_slice())
        .is_ok_and(|card| verify_card_signature(card.key(), &message, signed.card_signature.as_slice()).is_ok());
    if !is_signed {
        return Err(Refusal::CardSignatureInvalid.into());
    }
    Ok(voiding::void(state, signed.statement.credential, |_| Some(HandoverVoid::Ended))?)
}

/// The card is checked as at a login. A thief who has it could otherwise cancel every card that is to replace it.
fn cancel_card<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    mut credential: CredentialRecord,
    signed: &SignedHandover,
    (kind, waiting): (AuthenticatorKind, CertificateHash),
) -> Result<(), ApplyAbort> {
    if credential.state != CredentialState::Active {
        return Err(wrong_state(&credential, "an active credential").into());
    }
    check_card(&*state, context, signed, kind)?;
    let id = signed.statement.credential;
    if !bindings::end_pending(state, id, &mut credential, |pending| pending.authenticator.card == waiting) {
        let reason = "the card to cancel is not waiting: it is cancelled already, or in effect; ask the CA's desk";
        return Err(Refusal::CardRefused { reason: reason.to_owned() }.into());
    }
    write_changed(state, id, credential);
    Ok(())
}

fn check_card<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    signed: &SignedHandover,
    kind: AuthenticatorKind,
) -> Result<CheckedCard, ApplyAbort> {
    let evidence = Evidence {
        kind,
        certificate: signed.card_certificate.as_slice(),
        intermediates: &signed.intermediates,
        message: &signed.statement.message(),
        signature: signed.card_signature.as_slice(),
    };
    cards::check(state, context, &evidence)
}

fn times(reason: &str) -> ApplyAbort {
    Refusal::StatementTimes { reason: reason.to_owned() }.into()
}
