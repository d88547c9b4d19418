//! The retention record, and the facts about a login that the audit log keeps.

use warifu_pki::ListedAt;
use warifu_protocol::wire::Applied;
use warifu_protocol::{Login, Retention, RetentionOrder, SessionId, Sha256, SpkiHash};

use super::context::{ApplyAbort, Context};
use super::crl::lookup::{covering, session_card_listed};
use super::ocsp::stored::answer_of;
use super::reader::{Registry, encode, key, read, table};
use super::records::AuthenticatorRecord;
use super::store::{Overlay, StateStore, StateStoreError};

/// Returns the retention record, which a stored cluster lacks until an order changes it.
///
/// # Errors
/// When the store fails.
pub fn retention<S: StateStore>(state: &S) -> Result<Retention, StateStoreError> {
    Ok(read(state, &key(table::RETENTION, &[]))?.unwrap_or_default())
}

pub(super) fn order_retention<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: RetentionOrder,
) -> Result<Applied, ApplyAbort> {
    let mut record = retention(&*state)?;
    record.apply(order, context.index, context.now)?;
    state.put(key(table::RETENTION, &[]), encode(&record));
    Ok(Applied::Done)
}

/// Describes the login that opened a session. `state` must be the state directly after the entry at `index`, because
/// the active CRLs change.
///
/// # Errors
/// When the store fails or does not have the session.
pub fn login<S: StateStore>(state: &S, index: u64, session: SessionId) -> Result<Login, StateStoreError> {
    let missing = || StateStoreError { reason: format!("session {session} was opened but has no record") };
    let record = state.session(session)?.ok_or_else(missing)?;
    let statement = record.statement;
    let credential = state.credential(statement.credential)?.ok_or_else(missing)?;
    let card = credential.authenticators.iter().find(|bound| bound.card == record.card).ok_or_else(missing)?;
    Ok(Login {
        index,
        at: state.time()?,
        session,
        credential: statement.credential,
        facility: statement.facility,
        terminal: statement.terminal,
        card: record.card,
        crls: status_hashes(state, session, card)?,
    })
}

/// Returns the hash of the OCSP answer or of the CRLs by which a session's card was judged.
fn status_hashes<S: StateStore>(
    state: &S,
    session: SessionId,
    card: &AuthenticatorRecord,
) -> Result<Vec<Sha256>, StateStoreError> {
    let cluster = state.cluster()?;
    if cluster.ocsp_responders(card.issuer).is_some() {
        let answer = answer_of(state, &cluster, card.issuer, card.serial_digest)?;
        return Ok(answer.into_iter().map(|record| record.hash).collect());
    }
    // Entries of version 1 did not record where a certificate is listed; all CRLs of its CA are named then.
    let lists_of = |issuer: SpkiHash, listed: Option<ListedAt>| {
        listed.map_or_else(|| state.crls_of(issuer), |listed| covering(state, issuer, &listed))
    };
    let mut lists = lists_of(card.issuer, session_card_listed(state, session)?)?;
    if let Some(anchor) = lists.iter().find_map(|(_, list)| list.vouched_by) {
        lists.extend(lists_of(anchor, read(state, &key(table::AUTHORITY_LISTED, &[card.issuer.as_ref()]))?)?);
    }
    Ok(lists.into_iter().map(|(_, list)| list.hash).collect())
}
