//! The doctor's next key and renewed card: the honest steps, and what the group makes of them.

use anyhow::Result;
use warifu_core::registry::{KeyReads as _, Registry as _};
use warifu_protocol::generation::{GenerationStep, RsaGeneration};
use warifu_protocol::handover::{HANDOVER_MILLIS_MAX, HandoverAction, HandoverStatement};
use warifu_protocol::renewal::{KeyHandle, NextKeyOrder};
use warifu_protocol::{Command, Epoch, OrderCommand, TerminalId};
use warifu_testkit::{Card, DESK, Dice, TestSigner, name, trial_confirmation};

use super::cast::{CAST, Holder, NEXT_KEY, NEXT_TRIAL_KEY, SPARE_TERMINAL};
use super::cluster::{CardListing, Cluster};
use super::table::Member;
use crate::people::CLINIC;

pub(super) fn next_key_order(holder: &Holder, key: KeyHandle) -> OrderCommand {
    let ordered = NextKeyOrder { credential: holder.credential(), holder: holder.enrolment.holder.clone(), key };
    OrderCommand::GenerateNextKeys { keys: vec![ordered], bits: 2048 }
}

pub(super) fn switch_order(holder: &Holder, key: KeyHandle) -> OrderCommand {
    let certificate = CAST.next_certificate.clone();
    OrderCommand::SwitchKey { credential: holder.credential(), key, certificate, intermediates: Vec::new() }
}

impl Cluster {
    pub(super) fn generate_next_key(&mut self) -> Result<()> {
        self.order(next_key_order(&CAST.doctor, NEXT_KEY))?;
        self.generate(NEXT_TRIAL_KEY)
    }

    /// Has all sites confirm a trial key as the first key of the queue.
    pub(super) fn generate(&mut self, trial_key: usize) -> Result<()> {
        let epoch = Epoch(self.state.dealing_epoch()?.0 + 1);
        let sites = self.seated(&self.record);
        let signed = |step: GenerationStep| {
            let body = RsaGeneration { epoch, step };
            sites.iter().map(move |site| Command::RsaGeneration(site.identity.sign(body.clone())))
        };
        signed(GenerationStep::Start)
            .take(1)
            .chain(signed(GenerationStep::Join))
            .try_for_each(|step| self.log(step))?;
        signed(trial_confirmation(&self.state, trial_key)).try_for_each(|step| self.log(step))
    }

    /// Returns the handle of the doctor's next key, or else of a key that signs.
    pub(super) fn pick_key(&self, dice: &mut Dice) -> Result<KeyHandle> {
        if dice.permille(700) { Ok(NEXT_KEY) } else { Ok(self.state.key_in_use(CAST.doctor.credential())?) }
    }

    pub(super) fn make_handover(&mut self) -> Result<()> {
        let statement = self.handover_statement(DESK, &CAST.code);
        self.log(Command::Handover(CAST.doctors_card.handover(statement, &CAST.doctors_key)))
    }

    /// Tries a handover to the group's key, without her card.
    pub(super) fn forge_handover(&mut self, dice: &mut Dice) -> Result<()> {
        let mut statement = self.handover_statement(SPARE_TERMINAL, &CAST.groups_key);
        statement.at = statement.at.plus(1);
        let mut signed = CAST.groups_card.handover(statement, &CAST.groups_key);
        if dice.permille(500) {
            signed.card_certificate = CAST.doctors_card.der.clone();
            signed.card_signature = CAST.doctors_card.sign(b"a login");
        }
        self.lead(Command::Handover(signed), dice)
    }

    /// Puts the doctor's card on its CRL. If the group has only her code, it has stolen it with the card.
    pub(super) fn list_card(&mut self) -> Result<()> {
        if self.group.has(Member::Renewal) {
            self.card_listing = Some(CardListing::Renewed);
        } else if self.group.has(Member::Code) && self.group.has(Member::Operator) {
            // An operator may stop her anyway, so the loss is not mistaken for a harm.
            self.card_listing = Some(CardListing::Lost);
        }
        self.load_crls()
    }

    /// Returns the card with which the doctor logs in. Honest operators bind a renewed one first.
    pub(super) fn present_card(&mut self) -> Result<&'static Card> {
        if self.card_listing.is_none() {
            return Ok(&CAST.doctors_card);
        }
        self.order(self.binding_by_handover(&CAST.renewed_card, &CAST.code))?;
        Ok(&CAST.renewed_card)
    }

    /// Binds the group's card by her code, or by its own key under either name.
    pub(super) fn write_handover_binding(&self, dice: &mut Dice) -> OrderCommand {
        let code = if self.group.has(Member::Code) { &CAST.code } else { &CAST.groups_key };
        let mut command = self.binding_by_handover(&CAST.groups_card, code);
        if let OrderCommand::BindByHandover { handover, .. } = &mut command
            && dice.permille(500)
        {
            handover.key = CAST.code.public();
        }
        command
    }

    fn binding_by_handover(&self, card: &Card, code: &TestSigner) -> OrderCommand {
        card.binding_by_handover(self.record.cluster, CAST.doctor.credential(), CAST.doctors_card.hash(), code)
    }

    fn handover_statement(&self, terminal: TerminalId, code: &TestSigner) -> HandoverStatement {
        HandoverStatement {
            cluster: self.record.cluster,
            credential: CAST.doctor.credential(),
            facility: name(CLINIC),
            terminal,
            at: self.now,
            action: HandoverAction::Make { key: code.public(), not_after: self.now.plus(HANDOVER_MILLIS_MAX) },
        }
    }
}
