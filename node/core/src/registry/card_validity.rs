//! The end and the revocation of cards, for the desk. A login does not use them: it checks the card's certificate.

use warifu_pki::ListedAt;
use warifu_protocol::directory::CardStatus;
use warifu_protocol::{ClusterRecord, Sha256, UnixMillis};

use super::cards::{CheckedCard, lists_card};
use super::context::Context;
use super::crl::lookup::{covering, crl_tally, crl_to_rely_on};
use super::crl::needed;
use super::ocsp::stored::{is_answered_revoked, status_of};
use super::old_rules::StampRule;
use super::reader::{Registry as _, encode, key, read, table};
use super::records::AuthenticatorRecord;
use super::store::{Overlay, StateStore, StateStoreError};

/// The CRLs that are searched for a card whose CRL location is not kept.
const SEARCHED_CRLS_MAX: u32 = 32;

/// Keeps the validity of a card that is bound or logs in.
pub(super) fn keep<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    card: &CheckedCard,
) -> Result<(), StateStoreError> {
    let place = key(table::CARD_VALIDITY, &[card.serial_digest.as_ref()]);
    if context.stamp.has(StampRule::CardValidity) && state.get(&place)?.is_none() {
        state.put(place, encode(&(card.certificate.not_after(), ListedAt::of(&card.certificate))));
    }
    needed::note(state, card.issuer, &card.certificate)
}

/// Forgets a card's owner and its validity.
pub(super) fn release<S: StateStore>(state: &mut Overlay<'_, S>, card: &AuthenticatorRecord) {
    for table in [table::SERIAL, table::CARD_VALIDITY] {
        state.delete(key(table, &[card.serial_digest.as_ref()]));
    }
}

pub(crate) fn card_status(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    card: &AuthenticatorRecord,
) -> Result<CardStatus, StateStoreError> {
    let ((ends, is_revoked), (_, listed)) = (card_end(state, card)?, kept(state, card.serial_digest)?.unzip());
    let policy = &cluster.policy;
    let crl_fresh_until = if cluster.ocsp_responders(card.issuer).is_some() {
        status_of(state, cluster, card.issuer, card.serial_digest)?.1
    } else if listed.is_some() || searches_all_crls(state)? {
        crl_to_rely_on(state, card.issuer, listed.as_ref(), policy)?.map(|crl| crl.fresh_until(policy))
    } else {
        None
    };
    Ok(CardStatus { card: card.card, kind: card.kind, ends, is_revoked, crl_fresh_until })
}

/// Returns the end of a card if it is known, and whether a CRL or an OCSP answer is known to show it as revoked.
pub(crate) fn card_end(
    state: &impl StateStore,
    card: &AuthenticatorRecord,
) -> Result<(Option<UnixMillis>, bool), StateStoreError> {
    let (ends, listed) = kept(state, card.serial_digest)?.unzip();
    let crls = match listed {
        Some(at) => covering(state, card.issuer, &at)?,
        None if searches_all_crls(state)? => state.crls_of(card.issuer)?,
        None => Vec::new(),
    };
    Ok((ends, lists_card(state, crls, card.serial_digest)? || is_answered_revoked(state, card)?))
}

/// Returns true while the CRLs are few enough to be searched for a card whose CRL location is not kept.
pub(crate) fn searches_all_crls(state: &impl StateStore) -> Result<bool, StateStoreError> {
    Ok(crl_tally(state)?.is_none_or(|tally| tally.lists <= SEARCHED_CRLS_MAX))
}

pub(super) fn kept(
    state: &impl StateStore,
    serial_digest: Sha256,
) -> Result<Option<(UnixMillis, ListedAt)>, StateStoreError> {
    read(state, &key(table::CARD_VALIDITY, &[serial_digest.as_ref()]))
}
