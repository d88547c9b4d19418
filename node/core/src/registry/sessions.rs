//! Opening and closing sessions.
//!
//! The terminal renders the statement, the card signs it, and the coordinator proposes the opening. Every node
//! checks all of it: times, the credential's state, terminal and facility, the card's chain, profile and revocation
//! status, its binding, the signatures of card, terminal and session key, and that the statement was never used. The
//! session's id is the statement's hash, so after a lost answer anybody can ask whether the session is open.
//!
//! A login ends the session that the same credential has at the same terminal, because a terminal that has lost
//! its key could not close it.

use warifu_protocol::limits::{SESSIONS_OPEN_MAX, STATEMENT_AGE_MILLIS_MAX};
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    CardClosing, CertificateHash, CredentialId, Name, PublicKey, Refusal, SessionClosing, SessionId, SessionOpening,
    Statement, TerminalId,
};

use super::bindings;
use super::cards::{self, Evidence};
use super::context::{ApplyAbort, Context};
use super::crl::lookup;
use super::old_rules::StampRule;
use super::reader::{Registry, encode, key, open_sessions, table};
use super::records::SessionRecord;
use super::store::{Changes, Overlay, StateStore, StateStoreError};
use super::{card_validity, credentials, ocsp, stops, workplaces};

/// Ended sessions that one opening clears away: more than one, so that they cannot pile up.
const CLEARED_PER_OPENING: usize = 8;

pub(super) fn open<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    opening: &SessionOpening,
) -> Result<Applied, ApplyAbort> {
    let statement = &opening.statement;
    let session = statement.session();
    if opening.ocsp.is_some() && !context.cluster.uses_ocsp() {
        return Err(Refusal::OcspUnsupported.into());
    }
    check_terms(context, statement)?;
    // The lost log may have used this statement, and its request numbers.
    if super::read(state, &[table::RECOVERED])? > Some(statement.not_before) {
        let reason = "the statement is from before the cluster was recovered; log in again".to_owned();
        return Err(Refusal::StatementTimes { reason }.into());
    }
    // The id is the statement's hash and a closed session keeps its record, so a statement opens one session only.
    if state.session(session)?.is_some() {
        return Err(Refusal::StatementUsed.into());
    }
    let credential_id = statement.credential;
    let credential = credentials::existing(state, credential_id)?;
    let card = CertificateHash::new(warifu_protocol::canonical::sha256(opening.card_certificate.as_slice()));
    if credential.is_certified()
        && credential.certificate.as_ref().is_some_and(|certificate| !certificate.is_valid_at(context.now))
    {
        return Err(Refusal::CertificateNotValid.into());
    }
    if credential.state != CredentialState::Active {
        // A credential is not active if its only card is suspended or pending. The holder is then told about the card,
        // which is the cause.
        if let Err(refusal @ (Refusal::CardSuspended | Refusal::CardPending { .. })) =
            bindings::usable(&credential, card)
            && credential.state == CredentialState::Certified
        {
            return Err(refusal.into());
        }
        return Err(credentials::wrong_state(&credential, &CredentialState::Active.to_string()).into());
    }
    check_terminal(state, context, opening)?;
    let bound = bindings::usable(&credential, card)?;
    let evidence = Evidence {
        kind: bound.kind,
        certificate: opening.card_certificate.as_slice(),
        intermediates: &opening.intermediates,
        message: &statement.message(),
        signature: opening.card_signature.as_slice(),
    };
    if let Some(answer) = &opening.ocsp {
        ocsp::answers::take(state, context, bound.issuer, &cards::serial_of(context, &evidence)?, answer)?;
    }
    let checked = cards::check(state, context, &evidence)?;
    if checked.serial_digest != bound.serial_digest || checked.certificate.spki_hash() != bound.spki {
        return Err(Refusal::CardUnbound.into());
    }
    clear_ended(state, context)?;
    if context.stamp.has(StampRule::LoginReplaces) {
        replace(state, statement)?;
    }
    if running_sessions(state, context, credential_id)? >= SESSIONS_OPEN_MAX {
        return Err(Refusal::SessionsTooMany { limit: SESSIONS_OPEN_MAX as u64 }.into());
    }
    if context.stamp.has(StampRule::LoginRemembered) {
        workplaces::remember(state, context, statement)?;
    }
    write(state, session, &SessionRecord { statement: statement.clone(), card, closed: false });
    lookup::keep_session_card(state, session, &checked.certificate)?;
    card_validity::keep(state, context, &checked)?;
    state.put(open_key(credential_id, session), encode(&card));
    // The record prevents a replay of the statement, so it stays until the statement would be refused for its times.
    let end = statement.not_after.plus(STATEMENT_AGE_MILLIS_MAX);
    state.put(key(table::SESSION_EXPIRY, &[&end.0.to_be_bytes(), session.as_ref()]), Vec::new());
    Ok(Applied::SessionOpened(session))
}

pub(super) fn close_by_key<S: StateStore>(
    state: &mut Overlay<'_, S>,
    closing: &SessionClosing,
) -> Result<Applied, ApplyAbort> {
    let record = existing(state, closing.session)?;
    stops::check_closing_signature(&record, closing)?;
    close(state, closing.session)
}

pub(super) fn close_by_card<S: StateStore>(
    state: &mut Overlay<'_, S>,
    closing: &CardClosing,
) -> Result<Applied, ApplyAbort> {
    let record = existing(state, closing.session)?;
    stops::check_closing_card(&record, closing)?;
    close(state, closing.session)
}

/// Closes the credential's earlier sessions at the terminal of a new login, because a terminal that has lost their keys
/// could not close them.
fn replace<S: StateStore>(state: &mut Overlay<'_, S>, statement: &Statement) -> Result<(), StateStoreError> {
    for (session, _) in open_sessions(state, statement.credential)? {
        if let Some(record) = state.session(session)?
            && record.statement.terminal == statement.terminal
        {
            end(state, session, record);
        }
    }
    Ok(())
}

/// Returns true if these changes touch nothing but what logins and logouts write.
#[must_use]
pub fn are_only_sessions(changes: &Changes) -> bool {
    let own = [
        table::TIME,
        table::SESSION,
        table::OPEN_SESSION,
        table::SESSION_EXPIRY,
        table::SESSION_CARD_LISTED,
        table::WORKPLACES,
        table::CARD_VALIDITY,
        table::CARD_LOCATION,
        table::CARD_ANSWER,
    ];
    let mut tables = changes.range(vec![table::HASHED_FROM]..).filter_map(|(changed, _)| changed.first());
    tables.all(|changed| own.contains(changed))
}

/// The sessions that are closed by these changes.
pub(super) fn closed_in(changes: &Changes) -> Result<Vec<SessionId>, StateStoreError> {
    let mut closed = Vec::new();
    for (changed, value) in changes.range(vec![table::SESSION]..vec![table::SESSION + 1]) {
        let Some(value) = value else { continue };
        let record: SessionRecord = super::reader::decode(value)?;
        if record.closed
            && let Some(id) = changed.get(1..).and_then(|id| <[u8; SessionId::LEN]>::try_from(id).ok())
        {
            closed.push(SessionId::new(id));
        }
    }
    Ok(closed)
}

/// Closes a session; closing it again changes nothing.
pub(super) fn close<S: StateStore>(state: &mut Overlay<'_, S>, session: SessionId) -> Result<Applied, ApplyAbort> {
    let record = existing(state, session)?;
    end(state, session, record);
    Ok(Applied::Done)
}

pub(super) fn existing<S: StateStore>(state: &S, session: SessionId) -> Result<SessionRecord, ApplyAbort> {
    state.session(session)?.ok_or(ApplyAbort::Refused(Refusal::SessionUnknown))
}

fn end<S: StateStore>(state: &mut Overlay<'_, S>, session: SessionId, mut record: SessionRecord) {
    record.closed = true;
    state.delete(open_key(record.statement.credential, session));
    write(state, session, &record);
}

/// Closes the sessions of a credential: all, or those that one card opened.
pub(super) fn close_all<S: StateStore>(
    state: &mut Overlay<'_, S>,
    credential: CredentialId,
    card: Option<CertificateHash>,
) -> Result<(), StateStoreError> {
    for (session, opened_by) in open_sessions(state, credential)? {
        if card.is_none_or(|card| card == opened_by)
            && let Some(record) = state.session(session)?
        {
            end(state, session, record);
        }
    }
    Ok(())
}

fn check_terms(context: &Context<'_>, statement: &Statement) -> Result<(), Refusal> {
    let policy = &context.cluster.policy;
    let (not_before, not_after, now) = (statement.not_before, statement.not_after, context.now);
    let times = |reason: &str| Refusal::StatementTimes { reason: reason.to_owned() };
    context.check_cluster(statement.cluster)?;
    if not_after <= not_before {
        return Err(times("not-after must be later than not-before"));
    }
    if not_after.0 - not_before.0 > policy.session_millis_max {
        return Err(times("the session is longer than the policy allows"));
    }
    if not_before > now.plus(policy.clock_skew_millis_max) {
        return Err(times("not-before is in the future; check the terminal's clock"));
    }
    // The limit keeps a coordinator from withholding a signed statement and opening its session much later.
    if not_before < now.minus(STATEMENT_AGE_MILLIS_MAX) {
        return Err(times("the statement is too old; log in again"));
    }
    if not_after <= now {
        return Err(times("the session has expired"));
    }
    if statement.max_signatures == 0 || statement.max_signatures > policy.session_signatures_max {
        return Err(Refusal::SessionSignatures { limit: policy.session_signatures_max });
    }
    check_key(&statement.session_key, "a session key")
}

/// Accepts only the algorithms that browsers and TPMs have, for the keys of terminals and sessions.
pub(super) fn check_key(key: &PublicKey, what: &str) -> Result<(), Refusal> {
    match key {
        PublicKey::Ed25519(_) | PublicKey::EcdsaP256(_) => Ok(()),
        PublicKey::EcdsaP384(_) => Err(Refusal::KeyAlgorithm { what: what.to_owned() }),
    }
}

/// Returns the key of a terminal that is in use at this facility.
pub(super) fn terminal_key<S: StateStore>(state: &S, facility: &Name, id: TerminalId) -> Result<PublicKey, ApplyAbort> {
    if state.facility(facility)?.is_none() {
        return Err(Refusal::FacilityUnknown { facility: facility.clone() }.into());
    }
    let unknown = || Refusal::TerminalUnknown { terminal: id };
    let terminal = state.terminal(id)?.ok_or_else(unknown)?;
    if terminal.retired || terminal.facility != *facility {
        return Err(unknown().into());
    }
    Ok(terminal.key)
}

fn check_terminal<S: StateStore>(state: &S, context: &Context<'_>, opening: &SessionOpening) -> Result<(), ApplyAbort> {
    let statement = &opening.statement;
    let terminal_key = terminal_key(state, &statement.facility, statement.terminal)?;
    let verified_under = context.verified.and_then(|login| login.terminal_for(opening));
    // The key is compared, because the earlier trial may have read the terminal from another state.
    if verified_under.is_some_and(|known| known.get() == Some(&terminal_key)) {
        return Ok(());
    }
    let session_key = &statement.session_key;
    let invalid = |signer: &str| Err(Refusal::SignatureInvalid { signer: signer.to_owned() }.into());
    if terminal_key.verify(&statement.terminal_message(), opening.terminal_signature.as_slice()).is_err() {
        return invalid("the terminal");
    }
    // The opener proves that it has the session key, so nobody opens a session under somebody else's key.
    if session_key.verify(&statement.possession_message(), opening.possession.as_slice()).is_err() {
        return invalid("the session key");
    }
    if let Some(known) = verified_under {
        known.get_or_init(|| terminal_key);
    }
    Ok(())
}

fn clear_ended<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>) -> Result<(), ApplyAbort> {
    let to = key(table::SESSION_EXPIRY, &[&context.now.0.to_be_bytes()]);
    for (expiry, _) in state.scan(&[table::SESSION_EXPIRY], &to, CLEARED_PER_OPENING)? {
        let id = expiry.get(1 + size_of::<u64>()..).and_then(|id| <[u8; SessionId::LEN]>::try_from(id).ok());
        if let Some(session) = id.map(SessionId::new)
            && let Some(record) = state.session(session)?
        {
            state.delete(open_key(record.statement.credential, session));
            state.delete(key(table::SESSION, &[session.as_ref()]));
            lookup::forget_session_card(state, session)?;
        }
        state.delete(expiry);
    }
    Ok(())
}

/// Counts the open sessions of a credential. Those that have ended no longer count as open; their records stay until
/// they are cleared.
fn running_sessions<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    credential: CredentialId,
) -> Result<usize, ApplyAbort> {
    let mut running = 0;
    for (session, _) in open_sessions(state, credential)? {
        if state.session(session)?.is_some_and(|record| record.statement.not_after > context.now) {
            running += 1;
        } else {
            state.delete(open_key(credential, session));
        }
    }
    Ok(running)
}

fn open_key(credential: CredentialId, session: SessionId) -> Vec<u8> {
    key(table::OPEN_SESSION, &[credential.as_ref(), session.as_ref()])
}

fn write<S: StateStore>(state: &mut Overlay<'_, S>, session: SessionId, record: &SessionRecord) {
    state.put(key(table::SESSION, &[session.as_ref()]), encode(record));
}
