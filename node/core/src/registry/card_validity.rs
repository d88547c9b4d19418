//! The end and the revocation of cards, for the desk. A login does not use them: it checks the card's certificate.

use warifu_pki::ListedAt;
use warifu_protocol::directory::CardStatus;
use warifu_protocol::{FeatureGate, Policy, UnixMillis};

use super::cards::CheckedCard;
use super::context::Context;
use super::crl::lookup::{covering, crl_tally, crl_to_rely_on};
use super::crl::serials::is_listed;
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
    if FeatureGate::CardValidity.is_in(context.version) && state.get(&place)?.is_none() {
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
    let kept: Option<(UnixMillis, ListedAt)> = read(state, &key(table::CARD_VALIDITY, &[card.serial_digest.as_ref()]))?;
    let (ends, listed) = kept.unzip();
    if listed.is_none() && crl_tally(state)?.is_some_and(|tally| tally.lists > SEARCHED_CRLS_MAX) {
        return Ok(CardStatus { card: card.card, kind: card.kind, ends, is_revoked: false, crl_fresh_until: None });
    }
    let mut is_revoked = false;
    for (series, crl) in
        listed.as_ref().map_or_else(|| state.crls_of(card.issuer), |at| covering(state, card.issuer, at))?
    {
        is_revoked |= is_listed(state, series, crl.revoked, card.serial_digest)?;
    }
    let crl_fresh_until =
        crl_to_rely_on(state, card.issuer, listed.as_ref(), policy)?.map(|crl| crl.fresh_until(policy));
    Ok(CardStatus { card: card.card, kind: card.kind, ends, is_revoked, crl_fresh_until })
}
