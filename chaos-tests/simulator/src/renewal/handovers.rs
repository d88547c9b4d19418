//! Holders who make handovers, renew their cards, and try their codes whether or not these are still good.

use warifu_protocol::handover::{HandoverAction, HandoverStatement, SignedHandover};
use warifu_protocol::{CertificateHash, Command};
use warifu_testkit::{DAY, name};

use crate::cards::How;
use crate::people::{CLINIC, desk, public, sign};
use crate::pki::TrialPki;
use crate::world::World;

/// Chances in a thousand, at each try with a new card: that she gives her code up, and that she mistypes it.
const GIVES_UP: u32 = 150;
const MISTYPES: u32 = 100;

#[derive(Clone, Copy)]
pub(super) struct Code {
    /// The number of its key.
    key: u64,
    card: CertificateHash,
}

impl World {
    /// Now and then makes or ends a handover, or renews the card that has one. Returns true if it did.
    pub(crate) fn renew_card(&mut self, number: usize) -> bool {
        if !self.plan.renews() || self.is_quiet || self.is_warming {
            return false;
        }
        let card = self.workload.holders[number].card.clone();
        let has_code = self.renewing.codes.get(&number).is_some_and(|code| code.card == card.hash());
        match (self.workload.dice.below(1_000), has_code) {
            (0..100, false) | (0..10, true) => {
                let code = Code { key: self.workload.next(), card: card.hash() };
                self.renewing.codes.insert(number, code);
                let key = public(&self.people.session(code.key));
                self.state_handover(number, HandoverAction::Make { key, not_after: self.unix().plus(DAY) });
            }
            (10..20, true) => self.state_handover(number, HandoverAction::End),
            (20..150, true) => {
                self.known.cards.entry(card.hash()).and_modify(|life| life.is_renewed = true);
                self.lose_card(number);
            }
            _ => return false,
        }
        true
    }

    /// Returns how a holder applies with a new card.
    pub(crate) fn way_to_bind(&mut self, number: usize) -> How {
        let Some(code) = self.renewing.codes.get(&number).copied() else { return How::WithNotice };
        if self.workload.dice.permille(GIVES_UP) {
            self.renewing.codes.remove(&number);
        }
        let key = code.key + u64::from(self.workload.dice.permille(MISTYPES));
        How::ByHandover { old_card: code.card, key }
    }

    fn state_handover(&mut self, number: usize, action: HandoverAction) {
        let holder = &self.workload.holders[number];
        let terminal = desk(self.workload.desk);
        let statement = HandoverStatement {
            cluster: self.people.cluster(),
            credential: holder.credential,
            facility: name(CLINIC),
            terminal,
            at: self.unix(),
            action,
        };
        let signed = SignedHandover {
            card_certificate: holder.card.der.clone(),
            intermediates: Vec::new(),
            card_signature: TrialPki::get().card_sign(&statement.message()),
            terminal_signature: sign(&self.people.desk(terminal), &statement.terminal_message()),
            statement,
        };
        self.begin_errand(Some(number), Command::Handover(signed));
    }
}
