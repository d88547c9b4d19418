//! Applications whose card's CA goes by OCSP.

use warifu_application::{Hindrance, Outlook, Stage};
use warifu_pki::ocsp::CertificateStatus::{self, Good, Revoked, Superseded};
use warifu_protocol::{Blob, Command, OrderCommand};
use warifu_testkit::DAY;

use super::{Model, Step};
use crate::applications::Need;

impl Model {
    /// Pins OCSP for the cards' CA, and lets its last CRL go stale.
    fn by_ocsp(mut self) -> Self {
        self.world.must_order(OrderCommand::SetStatusSources { sources: vec![self.world.card_ca.ocsp_source()] });
        self.wait_without_card_crl();
        self
    }

    fn wait_without_card_crl(&mut self) {
        self.world.now = self.world.now.plus(4 * DAY);
        let number = self.world.fresh();
        self.world.must_load_list(&self.world.signing_ca.crl(number, self.world.now, &[]), number);
    }

    /// A coordinator brings an answer about a card.
    fn hear(&mut self, card: &Blob, status: CertificateStatus) {
        self.world.must(Command::CardStatus(self.world.card_ca.answer(card, status, self.world.now, None)));
    }
}

#[test]
fn an_application_is_done_and_stays_ready_without_a_crl_of_its_card() {
    let mut model = Model::new(0, None).by_ocsp();
    let card = model.card.der.clone();
    model.take(Step::Accept);
    (0..3).for_each(|_| model.round());
    assert_eq!(model.dossier.status.stage, Stage::Installation, "nodes bind no card without an answer");
    model.hear(&card, Good);
    model.round();
    assert!(model.dossier.status.stage == Stage::Done && model.is_shown_ready() && model.can_log_in());

    model.wait_without_card_crl();
    assert!(model.is_shown_ready(), "her next login brings a new answer");
    model.hear(&card, Revoked);
    [Step::Read, Step::Follow].into_iter().for_each(|step| model.take(step));
    assert_eq!(model.dossier.status.hindrance, Some(Hindrance::CardEnded));
}

#[test]
fn a_handover_is_ordered_at_once_and_binds_when_the_old_card_is_superseded() {
    let mut model = Model::with_code(1).by_ocsp();
    let (old, new) = (model.old.der.clone(), model.card.der.clone());
    model.hear(&old, Good);
    model.hear(&new, Good);
    model.take(Step::Accept);
    model.round();
    assert!(matches!(model.next(), Need::Orders(changes) if changes.old_card == Some(model.old.hash())));
    assert!(!model.can_log_in());
    assert_eq!(model.dossier.status.outlook, Some(Outlook::AfterOldCard));
    model.hear(&old, Superseded);
    (0..2).for_each(|_| model.round());
    assert!(model.dossier.status.stage == Stage::Done && model.is_shown_ready() && model.can_log_in());
}
