//! Validation of a stop by a single node, before the stop is in the log.

use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::SIGNATURE_BYTES_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CardClosing, CertificateHash, Order, Refusal, SessionClosing, SessionId, StopCommand, StopKind, StopObject,
    UnixMillis, card_closing_message, closing_message,
};

use super::context::{ApplyAbort, Context, verdict_of};
use super::old_rules::{self, Stamp};
use super::reader::Registry;
use super::records::{CredentialRecord, SessionRecord};
use super::refusals::too_large;
use super::store::{StateStore, StateStoreError};
use super::{marks, orders, reasons, sessions};
use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::printable::error_chain;

/// The status of a valid stop relative to applied state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopStatus {
    /// The state does not say so yet: the object must be held until the log does.
    Hold {
        /// Whether the state knows the object.
        known: bool,
    },
    /// The stop names a holder, and the state does not know its credential or card. It is held without a receipt,
    /// because a coordinator may have invented them.
    HolderUnknown,
    /// The state refuses the object by itself, until an order that comes after this stop says otherwise.
    Applied,
}

/// Judges a stop as the log will: cluster, officers and their signatures or the session key's, and time. What the state
/// says of the object matters only if the stop names its holder, since this node may be behind.
///
/// # Errors
/// The inner one is the refusal; the outer one means that the store failed.
pub fn check_stop<S: StateStore>(
    state: &S,
    now: UnixMillis,
    stop: &StopCommand,
) -> Result<Result<StopStatus, Refusal>, StateStoreError> {
    if let Some(refusal) = old_rules::stop_too_new(state, stop)? {
        return Ok(Err(refusal));
    }
    let outcome = match stop {
        StopCommand::Order(order) => check_order(state, now, order),
        StopCommand::SessionClosing(closing) => {
            check_closing(state, closing.session, |record| check_closing_signature(record, closing))
        }
        StopCommand::CardClosing(closing) => {
            check_closing(state, closing.session, |record| check_closing_card(record, closing))
        }
    };
    verdict_of(outcome)
}

/// Whether the log has taken this stop, as far as the state tells: an order until its end, the end of a session for
/// good.
///
/// # Errors
/// When the store fails.
pub fn is_stop_logged<S: StateStore>(state: &S, stop: &StopCommand) -> Result<bool, StateStoreError> {
    Ok(match stop {
        StopCommand::Order(order) => state.order_applied(order.body.digest())? || is_closed(state, order)?,
        StopCommand::SessionClosing(closing) => session_closed(state, closing.session)?,
        StopCommand::CardClosing(closing) => session_closed(state, closing.session)?,
    })
}

/// Returns true if the state knows the credential of a stop as anything but the newest of the holder that it names.
///
/// # Errors
/// When the store fails.
pub fn is_stop_misnamed<S: StateStore>(state: &S, order: &Order) -> Result<bool, StateStoreError> {
    Ok(verdict_of(orders::check_holder(state, &order.body))?.is_err())
}

fn check_order<S: StateStore>(state: &S, now: UnixMillis, order: &Order) -> Result<StopStatus, ApplyAbort> {
    let body = &order.body;
    let (object, kind) = body.command.stops().ok_or(Refusal::NotStopping)?;
    let cluster = state.cluster()?;
    // As in the log, time does not go back.
    let now = now.max(state.time()?);
    let context = Context { index: u64::MAX, now, stamp: Stamp::in_use(state)?, cluster: &cluster, verified: None };
    cluster.check_authority(order)?;
    orders::check_not_lost(state, body.digest())?;
    if state.order_applied(body.digest())? {
        // An order that was undone later stays undone, however often it is sent.
        return if is_stopped(state, object, kind)? {
            Ok(StopStatus::Applied)
        } else {
            Err(Refusal::OrderReplayed.into())
        };
    }
    orders::check_holder(state, body)?;
    // Only a permanent state counts here. A suspension may have been resumed in entries that this node lacks.
    if is_final(state, object, kind)? && !lacks_mark(state, order)? {
        return Ok(StopStatus::Applied);
    }
    orders::check_time(&context, order)?;
    let known = is_stop_object_known(state, object)?;
    let is_doubtful = body.names_holder() && !known && !is_pending_card(state, object)?;
    Ok(if is_doubtful { StopStatus::HolderUnknown } else { StopStatus::Hold { known } })
}

/// Returns true if the order marks a key that is not marked yet. No other stop can then stand in for it.
pub(crate) fn lacks_mark<S: StateStore>(state: &S, order: &Order) -> Result<bool, StateStoreError> {
    let command = &order.body.command;
    let Some((id, leaked)) = command.credential().zip(command.leaked_key()) else { return Ok(false) };
    reasons::own_key(state, id, leaked)?.map_or(Ok(false), |key| Ok(!marks::is_key_marked(state, key)?))
}

fn is_pending_card<S: StateStore>(state: &S, object: StopObject) -> Result<bool, StateStoreError> {
    let StopObject::Card { credential, card } = object else { return Ok(false) };
    Ok(state
        .credential(credential)?
        .is_some_and(|record| record.pending.iter().any(|pending| pending.authenticator.card == card)))
}

fn check_closing<S: StateStore>(
    state: &S,
    session: SessionId,
    check: impl FnOnce(&SessionRecord) -> Result<(), Refusal>,
) -> Result<StopStatus, ApplyAbort> {
    let record = sessions::existing(state, session)?;
    check(&record)?;
    Ok(if record.closed { StopStatus::Applied } else { StopStatus::Hold { known: true } })
}

/// The session key must have signed the end of its session.
pub(super) fn check_closing_signature(record: &SessionRecord, closing: &SessionClosing) -> Result<(), Refusal> {
    let key = &record.statement.session_key;
    if key.verify(&closing_message(closing.session), closing.signature.as_slice()).is_err() {
        return Err(Refusal::SignatureInvalid { signer: "the session key".to_owned() });
    }
    Ok(())
}

/// The card that opened the session must have signed its end. Its validity is not checked, because a holder must be
/// able to end her session even with an expired or revoked card.
pub(super) fn check_closing_card(record: &SessionRecord, closing: &CardClosing) -> Result<(), Refusal> {
    let refused = |reason: String| Refusal::CardRefused { reason };
    if closing.card_signature.len() > SIGNATURE_BYTES_MAX {
        return Err(too_large("the card's signature", SIGNATURE_BYTES_MAX));
    }
    if CertificateHash::new(sha256(closing.card_certificate.as_slice())) != record.card {
        let reason = "another card opened this session: end it with that one, log out at its terminal, or have an operator close it";
        return Err(refused(reason.to_owned()));
    }
    let certificate =
        Certificate::parse(closing.card_certificate.as_slice()).map_err(|error| refused(error_chain(&error)))?;
    let message = card_closing_message(closing.session);
    if verify_card_signature(certificate.key(), &message, closing.card_signature.as_slice()).is_err() {
        return Err(Refusal::CardSignatureInvalid);
    }
    Ok(())
}

/// Whether the state knows what a stop is about.
///
/// # Errors
/// When the store fails.
pub fn is_stop_object_known<S: StateStore>(state: &S, object: StopObject) -> Result<bool, StateStoreError> {
    Ok(match object {
        StopObject::Credential(credential) => state.credential(credential)?.is_some(),
        StopObject::Session(session) => state.session(session)?.is_some(),
        StopObject::Card { credential, card } => {
            state.credential(credential)?.is_some_and(|record| record.has_card(card))
        }
    })
}

/// Whether the state refuses the object at least as strongly as this kind of stop does.
pub(crate) fn is_stopped<S: StateStore>(
    state: &S,
    object: StopObject,
    kind: StopKind,
) -> Result<bool, StateStoreError> {
    if is_final(state, object, kind)? {
        return Ok(true);
    }
    Ok(match (object, kind) {
        (StopObject::Credential(credential), StopKind::Suspend) => {
            state.credential(credential)?.is_some_and(|record| record.suspended_by_order)
        }
        (StopObject::Card { credential, card }, _) => {
            let usable = |record: &CredentialRecord| {
                record.authenticators.iter().any(|bound| bound.card == card && !bound.suspended)
            };
            state.credential(credential)?.is_some_and(|record| !usable(&record))
        }
        (StopObject::Credential(_) | StopObject::Session(_), _) => false,
    })
}

/// Whether the state already stops the object permanently, so that no later entry can undo it.
fn is_final<S: StateStore>(state: &S, object: StopObject, kind: StopKind) -> Result<bool, StateStoreError> {
    Ok(match object {
        StopObject::Credential(credential) | StopObject::Card { credential, .. } => {
            let ended = |state| {
                state == CredentialState::Destroyed || (state == CredentialState::Revoked && kind != StopKind::Destroy)
            };
            state.credential(credential)?.is_some_and(|record| ended(record.state))
        }
        StopObject::Session(session) => session_closed(state, session)?,
    })
}

fn is_closed<S: StateStore>(state: &S, order: &Order) -> Result<bool, StateStoreError> {
    match order.body.command.stops() {
        Some((StopObject::Session(session), _)) => session_closed(state, session),
        Some((StopObject::Credential(_) | StopObject::Card { .. }, _)) | None => Ok(false),
    }
}

fn session_closed<S: StateStore>(state: &S, session: SessionId) -> Result<bool, StateStoreError> {
    Ok(state.session(session)?.is_some_and(|record| record.closed))
}
