//! Handovers: how they are made, used and voided.

use rcgen::RevocationReason;
use warifu_core::recovery::JournalEntry;
use warifu_core::recovery_reads::CrlNumbers;
use warifu_core::registry::{Registry as _, handover_news, handovers, table};
use warifu_protocol::handover::{
    HandoverAction, HandoverNews, HandoverObstacle, HandoverState, HandoverStatement, HandoverVoid,
};
use warifu_protocol::{CertificateHash, Command, CredentialChange, CredentialId, OrderCommand, Refusal};
use warifu_testkit::{Card, DAY, HOUR, NOW, RETIRED, TestSigner, World, name, set_validity};

use crate::recovery::Disaster;
use crate::support::Steps as _;

/// A holder whose My Number Card ends in 30 days and has a handover. She also has an HPKI card.
struct Renewal {
    world: World,
    credential: CredentialId,
    old: Card,
    hpki: Card,
    new: Card,
    code: TestSigner,
}

impl Renewal {
    fn without_handover() -> Self {
        let (mut world, [holder, _]) = World::certified();
        let old = Card::p384(&world.card_ca, 11, |params| set_validity(params, NOW.minus(DAY), NOW.plus(30 * DAY)));
        let hpki = world.hpki_card(12, &holder.subject);
        world.must_bind(holder.credential, &old, None);
        world.must_bind(holder.credential, &hpki, Some(&old));
        let new = Card::p384(&world.card_ca, 13, |_| {});
        Self { world, credential: holder.credential, old, hpki, new, code: TestSigner::ed25519(0xc0) }
    }

    fn prepared() -> Self {
        let mut renewal = Self::without_handover();
        renewal.world.must(renewal.making());
        renewal
    }

    fn superseded() -> Self {
        let mut renewal = Self::prepared();
        renewal.list(&[Some(RevocationReason::Superseded)]);
        renewal
    }

    fn making(&self) -> Command {
        self.world.handover(self.credential, &self.old, Some(&self.code))
    }

    fn edited(&self, edit: impl FnOnce(&mut HandoverStatement)) -> Command {
        let mut statement = self.world.handover_statement(self.credential, Some(&self.code));
        edit(&mut statement);
        Command::Handover(self.old.handover(statement, &TestSigner::ed25519(0xd1)))
    }

    /// Loads a CRL that lists the old card once for each reason.
    fn list(&mut self, reasons: &[Option<RevocationReason>]) {
        let number = self.world.fresh();
        let der = self.world.card_ca.crl_with(number, self.world.now, &vec![self.old.serial; reasons.len()], |crl| {
            for (entry, reason) in crl.revoked_certs.iter_mut().zip(reasons) {
                entry.reason_code = *reason;
            }
        });
        self.world.must_load_list(&der, number);
    }

    fn binding(&self) -> OrderCommand {
        self.new.binding_by_handover(self.world.cluster(), self.credential, self.old.hash(), &self.code)
    }

    #[track_caller]
    fn refuses(&mut self, obstacle: HandoverObstacle) {
        assert_eq!(self.world.refuses_order("binding", "card-refused", self.binding()), Refusal::from(obstacle));
    }

    /// Checks that neither the renewal nor the card's end revives the handover.
    #[track_caller]
    fn must_be_void(&mut self, cause: HandoverVoid) {
        assert!(self.history().contains(&CredentialChange::HandoverVoid { card: self.old.hash(), cause }), "{cause:?}");
        self.world.now = NOW.plus(31 * DAY);
        self.list(&[Some(RevocationReason::Superseded)]);
        self.refuses(HandoverObstacle::Void(cause));
    }

    fn history(&self) -> Vec<CredentialChange> {
        self.world.store.history(self.credential).unwrap().into_iter().map(|event| event.change).collect()
    }

    fn cards(&self) -> Vec<CertificateHash> {
        self.world.credential(self.credential).authenticators.iter().map(|bound| bound.card).collect()
    }
}

#[test]
fn two_operators_bind_renewed_card_immediately_once() {
    let mut her = Renewal::prepared();
    her.refuses(HandoverObstacle::CardStillValid);
    her.world.must_open(her.credential, &her.old);
    her.list(&[Some(RevocationReason::Superseded)]);
    her.world.refuses_approvals("one operator", "approvals-missing", her.binding(), &["op-1"]);
    her.world.must_order_by(her.binding(), &["op-1", "op-2"]);
    her.world.must_open(her.credential, &her.new);
    assert_eq!(her.cards(), [her.hpki.hash(), her.new.hash()]);
    let card = her.old.hash();
    let told = [
        CredentialChange::HandoverMade { card, facility: name("clinic-1"), not_after: NOW.plus(120 * DAY) },
        CredentialChange::HandoverUsed { card },
        CredentialChange::Unbound { card },
        CredentialChange::Bound { card: her.new.hash(), kind: her.new.kind },
    ];
    assert!(her.history().ends_with(&told), "{:?}", her.history());
    her.new = Card::p384(&her.world.card_ca, 14, |_| {});
    her.refuses(HandoverObstacle::Used);
    her.list(&[Some(RevocationReason::Superseded)]);
    assert_eq!(her.world.records_in(table::HANDOVER_SUPERSEDED), 0);
}

#[test]
fn expired_card_hands_over_under_fresh_crl() {
    let mut her = Renewal::prepared();
    her.world.now = NOW.plus(30 * DAY).minus(HOUR);
    her.list(&[]);
    let session = her.world.must_open(her.credential, &her.old);
    her.world.now = NOW.plus(30 * DAY);
    her.refuses(HandoverObstacle::CardStillValid);
    her.world.now = NOW.plus(40 * DAY);
    let refusal = her.world.refuses_order("stale", "crl-stale", her.binding());
    assert!(refusal.to_string().contains("the old card"), "{refusal}");
    her.list(&[]);
    her.world.must_order(her.binding());
    assert!(her.world.session(session).closed);
}

#[test]
fn a_handover_expires() {
    let mut her = Renewal::prepared();
    her.world.now = NOW.plus(120 * DAY + 1);
    her.list(&[]);
    her.refuses(HandoverObstacle::Expired);
}

#[test]
fn a_holder_with_the_most_cards_can_renew_one() {
    let mut her = Renewal::without_handover();
    for serial in [21, 22] {
        her.world.must_bind(her.credential, &Card::p384(&her.world.card_ca, serial, |_| {}), Some(&her.old));
    }
    her.world.must_hand_over(her.credential, &her.old, &her.new, 2);
}

#[test]
fn binding_needs_code_for_its_card() {
    let mut her = Renewal::superseded();
    let cluster = her.world.cluster();
    let other = TestSigner::ed25519(0xc1);
    let hpki = her.world.hpki_card(15, &her.world.credential(her.credential).subject);
    for (new, old, code, obstacle) in [
        (&her.new, &her.old, &other, HandoverObstacle::WrongCode),
        (&her.new, &her.hpki, &her.code, HandoverObstacle::WrongCode),
        (&hpki, &her.old, &her.code, HandoverObstacle::CardKind),
    ] {
        let order = new.binding_by_handover(cluster, her.credential, old.hash(), code);
        assert_eq!(her.world.refuses_order("binding", "card-refused", order), Refusal::from(obstacle));
    }
    let mut unsigned = her.new.binding_by_handover(cluster, her.credential, her.old.hash(), &other);
    if let OrderCommand::BindByHandover { handover, .. } = &mut unsigned {
        handover.key = her.code.public();
    }
    her.world.refuses_order("only the public key", "signature-invalid", unsigned);
    let mut without_card = her.binding();
    if let OrderCommand::BindByHandover { card_signature, .. } = &mut without_card {
        card_signature.0[0] ^= 1;
    }
    her.world.refuses_order("without the new card", "card-signature-invalid", without_card);
    her.world.must_order(her.binding());
}

#[test]
fn a_statement_is_checked_like_a_login() {
    type Edit = fn(&mut HandoverStatement);
    let mut her = Renewal::without_handover();
    let edits: [(&str, Edit); 5] = [
        ("wrong-cluster", |statement| statement.cluster = [1; 32].into()),
        ("terminal-unknown", |statement| statement.terminal = RETIRED),
        ("terminal-unknown", |statement| statement.facility = name("pharmacy-1")),
        ("statement-times", |statement| statement.at = NOW.plus(HOUR)),
        ("statement-times", |statement| (statement.at, statement.action) = (NOW.minus(HOUR), HandoverAction::End)),
    ];
    for (code, edit) in edits {
        her.world.refuses("edited", code, her.edited(edit));
    }
    for not_after in [NOW, NOW.plus(120 * DAY + 1)] {
        let action = HandoverAction::Make { key: her.code.public(), not_after };
        her.world.refuses("its end", "statement-times", her.edited(|statement| statement.action = action));
    }
    for code in [Some(&her.code), None] {
        let statement = her.world.handover_statement(her.credential, code);
        let elsewhere = her.old.handover(statement.clone(), &TestSigner::ed25519(0xd3));
        her.world.refuses("another terminal", "signature-invalid", Command::Handover(elsewhere));
        let mut unsigned = her.old.handover(statement, &TestSigner::ed25519(0xd1));
        unsigned.card_signature.0[0] ^= 1;
        her.world.refuses("without the PIN", "card-signature-invalid", Command::Handover(unsigned));
        her.world.refuses("not her card", "card-unbound", her.world.handover(her.credential, &her.new, code));
    }
}

#[test]
fn only_a_valid_my_number_card_of_an_active_holder_makes_one() {
    let mut her = Renewal::without_handover();
    let credential = her.credential;
    let by_hpki = her.world.handover(credential, &her.hpki, Some(&her.code));
    assert_eq!(her.world.refuses("HPKI", "card-refused", by_hpki), Refusal::from(HandoverObstacle::CardKind));
    her.world.must_order(OrderCommand::Suspend { credential });
    her.world.refuses("suspended", "credential-state", her.making());
    her.world.must_order(OrderCommand::Resume { credential });
    her.world.must_order(OrderCommand::SuspendBinding { credential, card: her.old.hash() });
    her.world.refuses("lost", "card-suspended", her.making());
    her.world.must_order(OrderCommand::ResumeBinding { credential, card: her.old.hash() });
    her.list(&[Some(RevocationReason::Superseded)]);
    her.world.refuses("listed", "card-revoked", her.making());
    her.world.now = NOW.plus(31 * DAY);
    her.list(&[]);
    her.world.refuses("expired", "card-refused", her.making());
}

#[test]
fn replay_cannot_restore_replaced_handover() {
    let mut her = Renewal::without_handover();
    let first = her.making();
    her.world.must(first.clone());
    her.world.refuses("again", "statement-used", first.clone());
    let newer = TestSigner::ed25519(0xc1);
    her.world.must(her.world.handover(her.credential, &her.old, Some(&newer)));
    her.world.refuses("replayed", "statement-times", first);
    her.list(&[Some(RevocationReason::Superseded)]);
    her.refuses(HandoverObstacle::WrongCode);
    her.code = newer;
    her.world.must_order(her.binding());
}

#[test]
fn any_bound_card_ends_it_even_after_its_own_end() {
    for is_expired in [false, true] {
        let mut her = Renewal::prepared();
        her.world.now = NOW.plus(if is_expired { 31 * DAY } else { HOUR });
        let withheld = her.making();
        her.world.now = her.world.now.plus(1);
        her.world.must(her.world.handover(her.credential, if is_expired { &her.old } else { &her.hpki }, None));
        her.world.refuses("signed before the ending", "statement-times", withheld);
        her.must_be_void(HandoverVoid::Ended);
    }
}

#[test]
fn a_stop_voids_it_though_the_stop_is_lifted() {
    use HandoverVoid::{CardStopped, CredentialStopped};
    use OrderCommand::{Resume, ResumeBinding, Revoke, Suspend, SuspendBinding, UnbindAuthenticator};
    type Orders = fn(CredentialId, CertificateHash) -> Vec<OrderCommand>;
    let cases: [(Orders, _); 4] = [
        (|credential, _| vec![Suspend { credential }, Resume { credential }], CredentialStopped),
        (|credential, _| vec![Revoke { credential }], CredentialStopped),
        (|credential, card| vec![SuspendBinding { credential, card }, ResumeBinding { credential, card }], CardStopped),
        (|credential, card| vec![UnbindAuthenticator { credential, card }], CardStopped),
    ];
    for (orders, cause) in cases {
        let mut her = Renewal::prepared();
        for order in orders(her.credential, her.old.hash()) {
            her.world.must_order(order);
        }
        her.must_be_void(cause);
    }
}

#[test]
fn a_stop_of_her_other_card_leaves_it() {
    let mut her = Renewal::superseded();
    her.world.must_order(OrderCommand::SuspendBinding { credential: her.credential, card: her.hpki.hash() });
    her.world.must_order(her.binding());
}

#[test]
fn any_binding_voids_it() {
    for has_notice in [false, true] {
        let mut her = Renewal::prepared();
        let further = Card::p384(&her.world.card_ca, 14, |_| {});
        if has_notice {
            her.world.must_bind_with_notice(her.credential, &further);
            her.refuses(HandoverObstacle::CardStillValid);
            her.world.pass_to(NOW.plus(4 * DAY));
        } else {
            her.world.must_bind(her.credential, &further, Some(&her.hpki));
        }
        her.must_be_void(HandoverVoid::CardBound);
    }
}

#[test]
fn every_crl_voids_it_for_any_other_reason_than_a_renewal() {
    use RevocationReason::{AffiliationChanged, CertificateHold, CessationOfOperation, KeyCompromise, Superseded};
    let listings: [&[Option<RevocationReason>]; 6] = [
        &[Some(CertificateHold)],
        &[Some(CessationOfOperation)],
        &[Some(AffiliationChanged)],
        &[Some(KeyCompromise)],
        &[None],
        &[Some(Superseded), Some(KeyCompromise)],
    ];
    for reasons in listings {
        for mut her in [Renewal::prepared(), Renewal::superseded()] {
            her.list(reasons);
            her.list(&[]);
            her.must_be_void(HandoverVoid::CardListed);
        }
    }
}

#[test]
fn a_card_that_leaves_the_crl_is_not_superseded() {
    let mut her = Renewal::superseded();
    her.list(&[]);
    her.refuses(HandoverObstacle::CardStillValid);
}

#[test]
fn a_stop_that_the_binding_has_overtaken_suspends_the_new_card() {
    let mut her = Renewal::superseded();
    let stop = her.world.order(OrderCommand::SuspendBinding { credential: her.credential, card: her.old.hash() });
    her.world.must_order(her.binding());
    let session = her.world.must_open(her.credential, &her.new);
    her.world.must(her.world.handover(her.credential, &her.new, Some(&TestSigner::ed25519(0xc1))));
    her.world.must(Command::Order(stop));
    assert!(her.world.session(session).closed);
    her.world.refuses_login("stopped", "card-suspended", her.credential, &her.new);
}

#[test]
fn a_card_cannot_crowd_out_her_history() {
    let mut her = Renewal::without_handover();
    let before = her.history().len();
    for _ in 0..12 {
        her.world.now = her.world.now.plus(1);
        her.world.must(her.making());
    }
    assert_eq!(her.history().len(), before + 8);
    assert_eq!(her.world.records_in(table::HANDOVER_NEWS), 1);
}

#[test]
fn news_reports_handover_creation_then_use() {
    let mut her = Renewal::superseded();
    let made = HandoverNews { at: NOW, credential: her.credential };
    assert_eq!(handover_news(&her.world.store, HandoverNews { at: NOW.minus(1), ..made }).unwrap(), [made]);
    assert!(handover_news(&her.world.store, made).unwrap().is_empty());
    her.world.now = NOW.plus(HOUR);
    her.world.must_order(her.binding());
    assert_eq!(handover_news(&her.world.store, made).unwrap(), [HandoverNews { at: NOW.plus(HOUR), ..made }]);
}

#[test]
fn none_is_valid_after_a_recovery_not_even_by_replay() {
    let mut her = Renewal::prepared();
    let from_fast_clock = her.edited(|statement| statement.at = NOW.plus(20_000));
    let mut disaster = Disaster::after(her.world);
    disaster.world.must(from_fast_clock.clone());
    her.world = disaster.recover();
    her.list(&[]);
    her.world.refuses("from the lost log", "statement-times", from_fast_clock);
    her.refuses(HandoverObstacle::Void(HandoverVoid::Recovery));
    her.world.now = NOW.plus(HOUR);
    her.world.must(her.making());
    assert_eq!(handovers(&her.world.store, her.credential).unwrap().handovers[0].state, HandoverState::Open);
}

#[test]
fn the_old_card_cannot_log_in_after_a_recovery() {
    let mut her = Renewal::without_handover();
    let making = her.making();
    let binding = her.binding();
    let mut disaster = Disaster::after(her.world);
    disaster.world.must(making);
    disaster.world.must_load_list(&disaster.world.card_ca.crl_of_renewed(2, NOW, &[her.old.serial]), 2);
    disaster.order(binding);
    assert!(matches!(disaster.journal[..], [JournalEntry::Other(_)]), "a card's certificate is in the journal");
    disaster.journal.extend(CrlNumbers::default().update(&disaster.world.store).unwrap());
    her.world = disaster.recover();
    her.world.refuses_login("before any CRL", "crl-stale", her.credential, &her.old);
    let earlier = her.world.card_ca.crl(1, NOW, &[]);
    assert_eq!(her.world.load_list(&earlier, 1).outcome, Err(Refusal::CrlOlder));
    her.list(&[Some(RevocationReason::Superseded)]);
    her.world.refuses_login("superseded", "card-revoked", her.credential, &her.old);
    her.refuses(HandoverObstacle::WrongCode);
}

#[test]
fn only_a_card_that_can_log_in_cancels_a_waiting_one() {
    let waiting = || {
        let mut her = Renewal::without_handover();
        her.world.must_bind_with_notice(her.credential, &her.new);
        her
    };
    let cancelling = |her: &Renewal, by: &Card, card| {
        let statement = HandoverStatement {
            action: HandoverAction::CancelCard { card },
            ..her.world.handover_statement(her.credential, None)
        };
        Command::Handover(by.handover(statement, &TestSigner::ed25519(0xd1)))
    };
    let mut her = waiting();
    let card = her.new.hash();
    assert_eq!(cancelling(&her, &her.old, card).since(), 6);
    her.world.refuses("the waiting card itself", "card-pending", cancelling(&her, &her.new, card));
    her.world.refuses("a bound card", "card-refused", cancelling(&her, &her.old, her.hpki.hash()));
    her.list(&[None]);
    her.world.refuses("a revoked card", "card-revoked", cancelling(&her, &her.old, card));

    let mut her = waiting();
    let card = her.new.hash();
    her.world.must_order(OrderCommand::SuspendBinding { credential: her.credential, card: her.old.hash() });
    her.world.refuses("a suspended card", "card-suspended", cancelling(&her, &her.old, card));
    her.world.must(cancelling(&her, &her.hpki, card));
    assert!(her.world.credential(her.credential).pending.is_empty());
}
