//! The end and the revocation of cards, for the desk. A login does not use them: it checks the card's certificate.

use warifu_pki::ListedAt;
use warifu_protocol::directory::CardStatus;
use warifu_protocol::{Policy, UnixMillis};

use super::cards::CheckedCard;
use super::context::Context;
use super::crl::lookup::{covering, crl_tally, crl_to_rely_on};
use super::crl::serials::is_listed;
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
    Ok(())
}

/// Forgets a card's owner and its validity.
pub(super) fn release<S: StateStore>(state: &mut Overlay<'_, S>, card: &AuthenticatorRecord) {
    for table in [table::SERIAL, table::CARD_VALIDITY] {
        state.delete(key(table, &[card.serial_digest.as_ref()]));
    }
}

pub(crate) fn card_status(
    state: &impl StateStore,
    policy: &Policy,
    card: &AuthenticatorRecord,
) -> Result<CardStatus, StateStoreError> {
    let ((ends, is_revoked), (_, listed)) = (card_end(state, card)?, kept(state, card)?.unzip());
    let mut crl_fresh_until = None;
    if listed.is_some() || searches_all_crls(state)? {
        crl_fresh_until =
            crl_to_rely_on(state, card.issuer, listed.as_ref(), policy)?.map(|crl| crl.fresh_until(policy));
    }
    Ok(CardStatus { card: card.card, kind: card.kind, ends, is_revoked, crl_fresh_until })
}

/// Returns the end of a card if it is known, and whether a CRL is known to list the card.
pub(crate) fn card_end(
    state: &impl StateStore,
    card: &AuthenticatorRecord,
) -> Result<(Option<UnixMillis>, bool), StateStoreError> {
    let (ends, listed) = kept(state, card)?.unzip();
    let crls = match listed {
        Some(at) => covering(state, card.issuer, &at)?,
        None if searches_all_crls(state)? => state.crls_of(card.issuer)?,
        None => Vec::new(),
    };
    let mut is_revoked = false;
    for (series, crl) in crls {
        is_revoked |= is_listed(state, series, crl.revoked, card.serial_digest)?;
    }
    Ok((ends, is_revoked))
}

/// Returns true while the CRLs are few enough to be searched for a card whose CRL location is not kept.
pub(crate) fn searches_all_crls(state: &impl StateStore) -> Result<bool, StateStoreError> {
    Ok(crl_tally(state)?.is_none_or(|tally| tally.lists <= SEARCHED_CRLS_MAX))
}

fn kept(
    state: &impl StateStore,
    card: &AuthenticatorRecord,
) -> Result<Option<(UnixMillis, ListedAt)>, StateStoreError> {
    read(state, &key(table::CARD_VALIDITY, &[card.serial_digest.as_ref()]))
}
