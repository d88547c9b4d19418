//! The life cycle of cards: binding, loss and revocation, replacement with notice, and a second card that expires soon.

use warifu_core::registry::{CredentialRecord, Registry as _};
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::HandoverApproval;
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::{
    AuthenticatorKind, Binding, BoundCardApproval, CertificateHash, Challenge, CredentialId, OrderCommand, Purpose,
    SessionOpening, Statement, UnixMillis,
};

use super::attack::Stolen;
use super::fact::CardLife;
use super::people::{CLINIC, desk, public, sign};
use super::pki::{Card, EPOCH, TrialPki};
use super::workload::{SESSION_SIGNATURES, WantedList, YEAR};
use super::world::World;

/// A second card lives so long.
const BRIEF_MILLIS: (u64, u64) = (5_000, 30_000);
/// A session lasts this long, or so long that a run sees its end.
const SESSION_MILLIS: u64 = 8 * 60 * 60 * 1000;
const SESSION_MILLIS_BRIEF: (u64, u64) = (4_000, 20_000);

impl World {
    /// A card that nobody had before, with its end a whole second.
    pub(super) fn new_card(&mut self, ends: UnixMillis) -> Card {
        let serial = 100_000 + self.workload.next();
        let card = TrialPki::get().card(serial, UnixMillis(ends.as_secs() * 1_000));
        self.know_card(&card);
        card
    }

    /// Remembers a card for what may be done with it.
    pub(super) fn know_card(&mut self, card: &Card) {
        self.known
            .cards
            .insert(card.hash(), CardLife { serial: card.serial, ends: card.ends, listed_at: None, is_renewed: false });
    }

    /// Binds a card: a first one, a further one with the word of a bound one, or one with notice.
    pub(super) fn bind(&mut self, number: usize, card: &Card, how: How) {
        let holder = &self.workload.holders[number];
        let (credential, bound) = (holder.credential, holder.card.clone());
        let nonce = Challenge::new(self.workload.dice.bytes());
        let (cluster, kind) = (self.people.cluster(), AuthenticatorKind::MyNumberCard);
        let binding = Binding { cluster, credential, kind, card: card.hash(), nonce };
        let card_signature = TrialPki::get().card_sign(&binding.message());
        let (certificate, intermediates) = (card.der.clone(), Vec::new());
        let bound_card = (how == How::Further).then(|| BoundCardApproval {
            certificate: bound.der,
            signature: TrialPki::get().card_sign(&binding.message()),
        });
        let order = match how {
            How::First | How::Further => {
                OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, bound_card }
            }
            How::ByHandover { old_card, key } => {
                let code = self.people.session(key);
                let handover = HandoverApproval { key: public(&code), signature: sign(&code, &binding.message()) };
                OrderCommand::BindByHandover { binding, certificate, intermediates, card_signature, old_card, handover }
            }
            How::WithNotice => OrderCommand::BindWithNotice { binding, certificate, intermediates, card_signature },
        };
        self.order(Some(number), order);
    }

    /// The holder's card is lost or renewed: its CA lists it, and the holder gets another.
    pub(super) fn lose_card(&mut self, number: usize) {
        let card = self.new_card(EPOCH.plus(YEAR));
        let holder = &mut self.workload.holders[number];
        let lost = std::mem::replace(&mut holder.card, card);
        holder.brief = None;
        self.workload.lost.push(lost.clone());
        self.workload.revoked.push(lost.serial);
        let revoked = self.workload.revoked.clone();
        self.workload.lists_wanted.push(WantedList { of_cards: true, number: 1 + revoked.len() as u64, revoked });
        self.counters.injected("card revoked", 1);
    }

    /// The holder gets a second card that ends soon.
    pub(super) fn take_brief_card(&mut self, number: usize) {
        let ends = self.unix().plus(self.workload.dice.within(BRIEF_MILLIS));
        let card = self.new_card(ends);
        self.workload.holders[number].brief = Some(card.clone());
        self.workload.lost.push(card.clone());
        self.bind(number, &card, How::Further);
    }

    /// Whether the holder's card opens sessions; if it is not bound and not announced, has it bound.
    pub(super) fn has_card(&mut self, number: usize, record: &CredentialRecord) -> bool {
        let card = self.workload.holders[number].card.clone();
        let hash = card.hash();
        if record.authenticators.iter().any(|bound| bound.card == hash && !bound.suspended) {
            return true;
        }
        let is_known = record.authenticators.iter().any(|bound| bound.card == hash);
        if !is_known && !record.pending.iter().any(|pending| pending.authenticator.card == hash) {
            if self.is_quiet && self.make_room_for_card(number, record) {
                return false;
            }
            let how = if record.ever_bound { self.way_to_bind(number) } else { How::First };
            self.bind(number, &card, how);
        }
        false
    }

    /// Unbinds the oldest card if lost and ended ones fill the credential. Returns true if it has ordered that.
    fn make_room_for_card(&mut self, number: usize, record: &CredentialRecord) -> bool {
        if record.authenticators.len() < AUTHENTICATORS_MAX {
            return false;
        }
        let credential = self.workload.holders[number].credential;
        self.order(Some(number), OrderCommand::UnbindAuthenticator { credential, card: record.authenticators[0].card });
        true
    }

    /// What the terminal and the card say to open a session with a key of its own.
    pub(super) fn login(
        &mut self,
        credential: CredentialId,
        card: &Card,
        terminal: u8,
        key_number: u64,
    ) -> SessionOpening {
        let (now, nonce) = (self.unix(), Challenge::new(self.workload.dice.bytes()));
        let is_brief = !self.is_quiet && self.workload.dice.permille(200);
        let drawn = if is_brief { self.workload.dice.within(SESSION_MILLIS_BRIEF) } else { SESSION_MILLIS };
        let millis = self.workload.session_millis.take().unwrap_or(drawn);
        let key = self.people.session(key_number);
        let statement = Statement {
            cluster: self.people.cluster(),
            credential,
            session_key: public(&key),
            facility: warifu_testkit::name(CLINIC),
            terminal: desk(terminal),
            purpose: Purpose::EPrescription,
            not_before: now,
            not_after: now.plus(millis),
            max_signatures: SESSION_SIGNATURES,
            nonce,
        };
        SessionOpening {
            card_certificate: card.der.clone(),
            intermediates: Vec::new(),
            card_signature: TrialPki::get().card_sign(&statement.message()),
            terminal_signature: sign(&self.people.desk(desk(terminal)), &statement.terminal_message()),
            possession: sign(&key, &statement.possession_message()),
            ocsp: None,
            statement,
        }
    }

    /// A login that must be refused, with all that the adversary has for it: a card that was lost or ended, a terminal
    /// that was stolen and retired.
    pub(super) fn dead_login(&mut self) -> Option<SessionOpening> {
        let dead: Vec<Card> = self.workload.lost.iter().filter(|card| self.is_dead(card)).cloned().collect();
        let retired = self.workload.desk.checked_sub(1);
        let (card, terminal) = match (self.workload.dice.pick(&dead).cloned(), retired) {
            (Some(card), Some(_)) if self.workload.dice.permille(600) => (Some(card), self.workload.desk),
            (Some(card), None) => (Some(card), self.workload.desk),
            (_, Some(retired)) => (None, retired),
            (None, None) => return None,
        };
        // The owner of a lost card is the one whose credential it is bound to; the adversary knows whom it took it
        // from.
        let owner = |card: &Card| {
            self.workload.holders.iter().map(|holder| holder.credential).find(|id| self.is_bound(*id, card))
        };
        let (credential, card) = match card {
            Some(card) => (owner(&card)?, card),
            None => {
                let holder = self.workload.holders.first()?;
                (holder.credential, holder.card.clone())
            }
        };
        let key_number = self.workload.next();
        let opening = self.login(credential, &card, terminal, key_number);
        let (session, kind) = (opening.statement.session(), warifu_protocol::DocumentKind::Prescription);
        self.adversary.steal(Stolen { session, credential, key: key_number, kind });
        Some(opening)
    }

    /// Whether the log has a card bound to a credential.
    pub(super) fn is_bound(&self, credential: CredentialId, card: &Card) -> bool {
        let (record, hash) = (self.truth().credential(credential).ok().flatten(), card.hash());
        record.is_some_and(|record| record.authenticators.iter().any(|bound| bound.card == hash))
    }

    fn is_dead(&self, card: &Card) -> bool {
        self.known.cards.get(&card.hash()).is_some_and(|life| life.listed_at.is_some() || life.ends < self.unix())
    }

    /// The list that the CA made, and what is on it.
    pub(super) fn make_list(&mut self, wanted: &WantedList) -> Vec<u8> {
        let is_renewed = |serial| self.known.cards.values().any(|life| life.serial == serial && life.is_renewed);
        let revoked = Vec::from_iter(wanted.revoked.iter().map(|serial| (*serial, is_renewed(*serial))));
        let der = TrialPki::get().list(wanted.of_cards, wanted.number, &revoked);
        if wanted.of_cards {
            self.known.lists.insert(sha256(der.as_slice()), wanted.revoked.clone());
        }
        der.0
    }
}

/// On whose word a card is bound.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum How {
    /// Of operators alone, as there was none before.
    First,
    /// Of a bound card too.
    Further,
    /// Of officers, with a delay.
    WithNotice,
    /// Of the key with this number, which the old card has signed.
    ByHandover { old_card: CertificateHash, key: u64 },
}
