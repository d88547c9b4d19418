//! The cards that coordinators are to ask a responder about.

use warifu_pki::ocsp::Authority;
use warifu_pki::{Certificate, serial_digest};
use warifu_protocol::card_status::{CardSerial, CardsQuery, CardsToAsk};
use warifu_protocol::limits::{DAY_MILLIS, HOUR_MILLIS};
use warifu_protocol::{Blob, ClusterRecord, CredentialId, OrderCommand, SessionId, Sha256, UnixMillis};

use super::stored::{answer_of, check_good, check_handed_over};
use crate::registry::context::verdict_of;
use crate::registry::handover::records::handovers;
use crate::registry::inbox::order_at;
use crate::registry::reader::{Registry as _, prefix_end, table};
use crate::registry::records::{AuthenticatorRecord, Due};
use crate::registry::store::{Pairs, StateStore, StateStoreError};

/// The age at which the answer about the card of an open session is renewed.
const SESSION_CARD_MILLIS: u64 = 6 * HOUR_MILLIS;
/// The same for a card with a handover or a waiting binding.
const OTHER_CARD_MILLIS: u64 = DAY_MILLIS;
/// The records that one page looks at.
const PAGE_RECORDS: usize = 512;

/// Returns a page of cards. The registry has no serial numbers, so `serial_of` gives that of a digest of issuer and serial.
///
/// # Errors
/// When the store fails.
pub fn cards_to_ask<S: StateStore>(
    state: &S,
    query: &CardsQuery,
    now: UnixMillis,
    serial_of: &dyn Fn(Sha256) -> Option<Blob>,
) -> Result<CardsToAsk, StateStoreError> {
    let mut search = Search { state, cluster: state.cluster()?, now, serial_of, cards: Vec::new() };
    let mut next = None;
    match query {
        _ if !search.cluster.uses_ocsp() => {}
        CardsQuery::Due { after } => {
            let records;
            (records, next) = page(state, &[table::OPEN_SESSION, table::DUE, table::HANDOVERS], after.as_ref())?;
            records.iter().try_for_each(|(key, _)| search.add_if_due(key))?;
        }
        CardsQuery::Inbox { after } => {
            let records;
            (records, next) = page(state, &[table::INBOX_COMPLETE], after.as_ref())?;
            for place in records.iter().filter_map(|(key, _)| key.last_chunk().copied().map(u64::from_be_bytes)) {
                if let Some(order) = order_at(state, place)?.filter(|order| now <= order.body.not_after) {
                    search.add_cards_of(&order.body.command)?;
                }
            }
        }
        CardsQuery::Handover(credential) => {
            search.handing_over(*credential)?.iter().for_each(|(card, _)| search.add(card));
        }
    }
    Ok(CardsToAsk { cards: search.cards, next })
}

/// Returns the next records of some tables, which are in ascending order, and the key after which more may follow.
fn page<S: StateStore>(
    state: &S,
    tables: &[u8],
    after: Option<&Blob>,
) -> Result<(Pairs, Option<Blob>), StateStoreError> {
    let (from, mut records) = (after.map(|key| prefix_end(key.as_slice())).unwrap_or_default(), Vec::new());
    for &table in tables {
        let from = from.as_slice().max(std::slice::from_ref(&table));
        records.extend(state.scan(from, &[table + 1], PAGE_RECORDS - records.len())?);
        if records.len() == PAGE_RECORDS {
            let next = records.last().map(|(key, _)| Blob(key.clone()));
            return Ok((records, next));
        }
    }
    Ok((records, None))
}

struct Search<'a, S> {
    state: &'a S,
    cluster: ClusterRecord,
    now: UnixMillis,
    serial_of: &'a dyn Fn(Sha256) -> Option<Blob>,
    cards: Vec<CardSerial>,
}

impl<S: StateStore> Search<'_, S> {
    /// Adds the cards of an open session, a scheduled event or a credential's handovers whose answers are old.
    fn add_if_due(&mut self, key: &[u8]) -> Result<(), StateStoreError> {
        let (cards, age) = match key.first() {
            Some(&table::OPEN_SESSION) => (self.session_card(key)?, SESSION_CARD_MILLIS),
            Some(&table::DUE) => (self.waiting_card(key)?, OTHER_CARD_MILLIS),
            _ => {
                let Some(credential) = key.last_chunk().copied().map(CredentialId::new) else { return Ok(()) };
                // An answer about an expired card would change nothing.
                let valid = self.handing_over(credential)?.into_iter().filter(|(_, ends)| self.now <= *ends);
                (valid.map(|(card, _)| card).collect(), OTHER_CARD_MILLIS)
            }
        };
        // A policy with a short limit needs answers more often.
        let age = age.min(self.cluster.policy.crl_age_millis_max / 2);
        for card in cards {
            // The responder signs the time of production, so no coordinator can make an answer look new to the others.
            let known = answer_of(self.state, &self.cluster, card.issuer, card.serial_digest)?;
            if known.is_none_or(|record| record.answer.produced_at.plus(age) <= self.now) {
                self.add(&card);
            }
        }
        Ok(())
    }

    fn session_card(&self, key: &[u8]) -> Result<Vec<AuthenticatorRecord>, StateStoreError> {
        let Some(id) = key.last_chunk().copied().map(SessionId::new) else { return Ok(Vec::new()) };
        let Some(session) = self.state.session(id)?.filter(|session| self.now < session.statement.not_after) else {
            return Ok(Vec::new());
        };
        let bound = self.state.credential(session.statement.credential)?.into_iter().flat_map(|all| all.authenticators);
        Ok(bound.filter(|bound| bound.card == session.card).collect())
    }

    fn waiting_card(&self, key: &[u8]) -> Result<Vec<AuthenticatorRecord>, StateStoreError> {
        let Some(Due::Binding { credential, card }) = Due::read(key) else { return Ok(Vec::new()) };
        let pending = self.state.credential(credential)?.into_iter().flat_map(|all| all.pending);
        Ok(pending.map(|pending| pending.authenticator).filter(|waiting| waiting.card == card).collect())
    }

    /// Returns a credential's cards whose handover holds, each with its end.
    fn handing_over(&self, id: CredentialId) -> Result<Vec<(AuthenticatorRecord, UnixMillis)>, StateStoreError> {
        let mut open = handovers(self.state, id)?.handovers;
        open.retain(|handover| handover.holds_at(self.now));
        if open.is_empty() {
            return Ok(Vec::new());
        }
        let ends = |card: &AuthenticatorRecord| open.iter().find(|one| one.card == card.card).map(|one| one.card_ends);
        let bound = self.state.credential(id)?.into_iter().flat_map(|all| all.authenticators);
        Ok(bound.filter_map(|card| ends(&card).map(|ends| (card, ends))).collect())
    }

    /// Adds the cards of a binding that would be refused for want of an answer.
    fn add_cards_of(&mut self, command: &OrderCommand) -> Result<(), StateStoreError> {
        if let OrderCommand::BindAuthenticator { certificate, .. }
        | OrderCommand::BindWithNotice { certificate, .. }
        | OrderCommand::BindByHandover { certificate, .. } = command
        {
            self.add_unless_good(certificate)?;
        }
        if let OrderCommand::BindAuthenticator { bound_card: Some(approval), .. } = command {
            self.add_unless_good(&approval.certificate)?;
        }
        if let OrderCommand::BindByHandover { binding, old_card, .. } = command {
            for (card, ends) in self.handing_over(binding.credential)? {
                let allowed = verdict_of(check_handed_over(self.state, &self.cluster, (&card, ends), self.now))?;
                if card.card == *old_card && allowed.is_err() {
                    self.add(&card);
                }
            }
        }
        Ok(())
    }

    fn add_unless_good(&mut self, der: &Blob) -> Result<(), StateStoreError> {
        let Ok(card) = Certificate::parse(der.as_slice()) else { return Ok(()) };
        let Some(authority) = Authority::of_card(&self.cluster, &card) else { return Ok(()) };
        let ca = authority.certificate.spki_hash();
        let digest = serial_digest(ca, card.serial());
        let known = answer_of(self.state, &self.cluster, ca, digest)?;
        let is_final = known.is_some_and(|record| record.answer.status.is_final());
        if !is_final && verdict_of(check_good(self.state, &self.cluster, (ca, digest), self.now))?.is_err() {
            self.cards.push(CardSerial { ca, serial: card.serial().as_bytes().into() });
        }
        Ok(())
    }

    fn add(&mut self, card: &AuthenticatorRecord) {
        if self.cluster.ocsp_responders(card.issuer).is_some()
            && let Some(serial) = (self.serial_of)(card.serial_digest)
        {
            let card = CardSerial { ca: card.issuer, serial };
            // The sessions of one credential follow each other.
            if self.cards.last() != Some(&card) {
                self.cards.push(card);
            }
        }
    }
}
