//! Cards whose CA goes by OCSP.

use warifu_core::registry::{cards_to_ask, handovers, login, table};
use warifu_pki::ocsp::CertificateStatus::{self, Good, Held, Revoked, Superseded};
use warifu_protocol::canonical::sha256;
use warifu_protocol::card_status::{CardAnswer, CardsQuery, Source, StatusSource};
use warifu_protocol::handover::{HandoverState, HandoverVoid};
use warifu_protocol::{
    AnchorKind, Blob, Command, CredentialId, ObjectVersion, Order, OrderCommand, SessionOpening, Sha256, UnixMillis,
};
use warifu_testkit::{Ca, Card, DAY, HOUR, NOW, TestSigner, World, set_validity};

use crate::inbox::post;
use crate::recovery::Disaster;
use crate::support::Steps as _;

/// The end of the doctor's card.
const ENDS: UnixMillis = NOW.plus(30 * DAY);

struct Doctor {
    world: World,
    credential: CredentialId,
    card: Card,
    code: TestSigner,
    /// The order that made her card's CA go by OCSP.
    pinning: Order,
}

impl Doctor {
    /// Her card is not bound yet, and nobody has asked about it.
    fn unbound() -> Self {
        let (mut world, [holder, _]) = World::certified();
        let pinning =
            world.applied_order(OrderCommand::SetStatusSources { sources: vec![world.card_ca.ocsp_source()] });
        let card = Card::p384(&world.card_ca, 11, |params| set_validity(params, NOW.minus(DAY), ENDS));
        Self { world, credential: holder.credential, card, code: TestSigner::ed25519(0xc0), pinning }
    }

    fn bound() -> Self {
        let mut her = Self::unbound();
        her.tell(Good, NOW);
        her.world.must_bind(her.credential, &her.card, None);
        her
    }

    fn with_handover() -> Self {
        let mut her = Self::bound();
        her.world.must(her.world.handover(her.credential, &her.card, Some(&her.code)));
        her
    }

    fn recovered(self) -> Self {
        let mut disaster = Disaster::after(self.world);
        disaster.note(&self.pinning, None);
        Self { world: disaster.recover(), ..self }
    }

    /// An answer without a nextUpdate.
    fn answer(&self, status: CertificateStatus, at: UnixMillis) -> CardAnswer {
        self.world.card_ca.answer(&self.card.der, status, at, None)
    }

    #[track_caller]
    fn tell(&mut self, status: CertificateStatus, at: UnixMillis) {
        self.world.must(Command::CardStatus(self.answer(status, at)));
    }

    fn login_with(&mut self, answer: CardAnswer) -> Command {
        let opening = self.world.login(self.credential, &self.card);
        Command::SessionOpened(SessionOpening { ocsp: Some(answer.answer), ..opening })
    }

    #[track_caller]
    fn logs_in(&mut self) -> warifu_protocol::SessionId {
        self.world.must_open(self.credential, &self.card)
    }

    #[track_caller]
    fn is_refused(&mut self, case: &str, code: &str) {
        self.world.refuses_login(case, code, self.credential, &self.card);
    }

    /// The order that binds a good new card by her handover.
    fn renewal(&mut self) -> OrderCommand {
        let new = Card::p384(&self.world.card_ca, 12, |_| {});
        self.world.must(Command::CardStatus(self.world.card_ca.answer(&new.der, Good, self.world.now, None)));
        new.binding_by_handover(self.world.cluster(), self.credential, self.card.hash(), &self.code)
    }

    fn pin(&mut self, responders: &[&Ca]) {
        let source = Source::Ocsp { responders: responders.iter().map(|one| one.der.clone()).collect() };
        let sources = vec![StatusSource { ca: self.world.card_ca.spki(), source }];
        self.world.must_order(OrderCommand::SetStatusSources { sources });
    }

    /// The number of cards that a coordinator is to ask about.
    fn to_ask(&self, query: &CardsQuery, at: UnixMillis) -> usize {
        cards_to_ask(&self.world.store, query, at, &|_| Some(Blob(vec![11]))).unwrap().cards.len()
    }
}

#[test]
fn a_fresh_crl_does_not_stand_in_for_an_answer() {
    let mut her = Doctor::unbound();
    her.world.refuses_binding("no answer", "ocsp-missing", her.credential, &her.card, None);
    her.tell(Good, NOW);
    her.world.must_bind(her.credential, &her.card, None);
}

#[test]
fn login_brings_an_answer_or_uses_the_stored_one() {
    let mut her = Doctor::bound();
    her.world.now = NOW.plus(10 * DAY);
    her.is_refused("the binding's answer is too old", "ocsp-missing");

    let until = her.world.now.plus(2 * HOUR);
    let answer = her.world.card_ca.answer(&her.card.der, Good, her.world.now, Some(until));
    let bringing = her.login_with(answer.clone());
    her.world.must(bringing);
    her.world.now = until;
    let session = her.logs_in();
    let hash = Sha256::new(sha256(answer.answer.as_slice()));
    assert_eq!(login(&her.world.store, 1, session).unwrap().crls, [hash]);

    her.world.now = until.plus(1);
    her.is_refused("after nextUpdate", "ocsp-missing");
    let replay = her.login_with(answer);
    her.world.refuses("a stale answer", "ocsp-refused", replay);
}

#[test]
fn a_bad_answer_refuses_the_login() {
    let mut her = Doctor::bound();
    let (ca, other_card) = (her.world.card_ca.clone(), Card::p384(&her.world.card_ca, 99, |_| {}));
    let stranger = Ca::new(AnchorKind::JpkiUserAuthentication, "Stranger");
    for (cause, answer) in [
        ("another certificate", ca.answer(&other_card.der, Good, NOW, None)),
        ("does not know", ca.answer(&her.card.der, None, NOW, None)),
        ("from the future", ca.answer(&her.card.der, Good, NOW.plus(HOUR), None)),
        ("has not issued", ca.answer_by(&stranger, her.card.der.as_slice(), Some(Good), NOW, None)),
    ] {
        let bringing = her.login_with(answer);
        let refusal = her.world.refuses(cause, "ocsp-refused", bringing);
        assert!(refusal.to_string().contains(cause), "{refusal}");
    }
    let of_crls = her.world.hpki_card_ca.answer(&her.card.der, Good, NOW, None);
    her.world.refuses("a CA that goes by CRLs", "ocsp-unsupported", Command::CardStatus(of_crls));
}

#[test]
fn a_revocation_closes_sessions_and_lasts_whatever_its_date() {
    for status in [Superseded, Revoked] {
        let mut her = Doctor::bound();
        let session = her.logs_in();
        her.tell(status, NOW.minus(20 * DAY));
        assert!(her.world.session(session).closed);
        her.world.now = NOW.plus(HOUR);
        let bringing = her.login_with(her.answer(Good, her.world.now));
        her.world.refuses("a later good", "card-revoked", bringing);
        her.world.must_order(OrderCommand::SetStatusSources { sources: Vec::new() });
        her.is_refused("back at CRLs", "card-revoked");
    }
}

#[test]
fn a_hold_counts_only_while_it_is_the_newest_answer() {
    let mut her = Doctor::bound();
    her.world.now = NOW.plus(3 * HOUR);
    let session = her.logs_in();
    her.tell(Held, NOW.plus(HOUR));
    assert!(her.world.session(session).closed);
    for at in [NOW, NOW.plus(HOUR)] {
        her.tell(Good, at);
        her.is_refused("a good that is not later", "card-revoked");
    }
    her.tell(Good, NOW.plus(2 * HOUR));
    let session = her.logs_in();
    her.tell(Held, NOW.plus(HOUR));
    assert!(!her.world.session(session).closed, "a released hold was replayed");
}

#[test]
fn a_crl_revokes_a_card_that_goes_by_ocsp() {
    let mut her = Doctor::bound();
    let session = her.logs_in();
    her.world.must_load_card_list(9, &[her.card.serial]);
    assert!(her.world.session(session).closed);
    her.is_refused("good by OCSP", "card-revoked");
}

#[test]
fn a_revocation_ends_a_waiting_binding() {
    let mut her = Doctor::unbound();
    her.tell(Good, NOW);
    her.world.must_bind_with_notice(her.credential, &her.card);
    assert_eq!([23, 24].map(|hours| her.to_ask(&CardsQuery::Due { after: None }, NOW.plus(hours * HOUR))), [0, 1]);
    her.tell(Revoked, NOW);
    assert_eq!(her.world.credential(her.credential).pending, []);
}

#[test]
fn unpinning_a_responder_drops_its_answers() {
    let responder = Ca::new(AnchorKind::JpkiUserAuthentication, "The CA's own responder");
    let by_responder = |her: &Doctor, status| {
        Command::CardStatus(her.world.card_ca.answer_by(
            &responder,
            her.card.der.as_slice(),
            Some(status),
            her.world.now,
            None,
        ))
    };
    for status in [Good, Revoked] {
        let mut her = Doctor::bound();
        her.world.now = NOW.plus(HOUR);
        her.world.refuses("not pinned", "ocsp-refused", by_responder(&her, status));
        her.pin(&[&responder]);
        her.world.must(by_responder(&her, status));
        her.pin(&[]);
        her.is_refused("unpinned", "ocsp-missing");
        her.tell(Good, NOW);
        her.logs_in();
    }
    for order in [[0, 1], [1, 0]] {
        let mut her = Doctor::bound();
        her.pin(&[&responder]);
        her.world.now = NOW.plus(HOUR);
        let answers = [Command::CardStatus(her.answer(Revoked, NOW)), by_responder(&her, Revoked)];
        for place in order {
            her.world.must(answers[place].clone());
        }
        her.pin(&[]);
        her.is_refused("the CA itself has revoked it", "card-revoked");
    }
}

#[test]
fn sources_must_fit_the_pinned_cas() {
    let mut world = World::founded();
    let (cards, stranger) = (world.card_ca.ocsp_source(), Ca::new(AnchorKind::JpkiUserAuthentication, "Stranger"));
    let with = |source| vec![StatusSource { ca: cards.ca, source }];
    for (cause, sources) in [
        ("no pinned CA", vec![stranger.ocsp_source()]),
        ("two sources", vec![cards.clone(), cards.clone()]),
        ("only for signing", vec![world.signing_ca.ocsp_source()]),
        ("not accepted", with(Source::Ocsp { responders: vec![Blob(vec![1])] })),
        ("more than 4", with(Source::Ocsp { responders: vec![stranger.der; 5] })),
        ("the same name", with(Source::Crls { signer: world.hpki_card_ca.spki() })),
        ("another pinned key", with(Source::Crls { signer: cards.ca })),
    ] {
        let refusal = world.refuses_order(cause, "anchors-refused", OrderCommand::SetStatusSources { sources });
        assert!(refusal.to_string().contains(cause), "{refusal}");
    }
}

#[test]
fn after_a_recovery_yesterdays_good_needs_an_operators_order() {
    let accept = |world: &World, since| {
        let roster = warifu_core::registry::Registry::cluster(&world.store).unwrap().roster_version;
        OrderCommand::AcceptAnswers { since, roster }
    };
    let mut her = Doctor::bound();
    her.world.refuses_order("no recovery", "anchors-refused", accept(&her.world, NOW));
    her = her.recovered();
    her.world.now = NOW.plus(HOUR);
    her.is_refused("the point's answer", "ocsp-missing");

    let yesterday = NOW.minus(19 * HOUR);
    her.tell(Good, yesterday);
    her.is_refused("twenty hours old", "ocsp-missing");
    let withheld = OrderCommand::AcceptAnswers { since: yesterday, roster: ObjectVersion(1) };
    her.world.refuses_order("from before the recovery", "object-version-moved", withheld);
    her.world.must_order(accept(&her.world, yesterday.plus(1)));
    her.is_refused("earlier than the order's time", "ocsp-missing");
    her.world.must_order(accept(&her.world, yesterday));
    her.logs_in();
}

#[test]
fn after_a_recovery_a_later_good_counts_and_a_revocation_stays() {
    for (before, code) in [(Good, None), (Held, None), (Revoked, Some("card-revoked"))] {
        let mut her = Doctor::bound();
        her.tell(before, NOW);
        her = her.recovered();
        her.world.now = NOW.plus(HOUR);
        her.tell(Good, her.world.now);
        match code {
            Some(code) => her.is_refused("revoked", code),
            None => drop(her.logs_in()),
        }
    }
}

#[test]
fn a_superseded_card_hands_over_under_a_fresh_answer() {
    let mut her = Doctor::with_handover();
    let renewal = her.renewal();
    her.world.refuses_order("still good", "card-refused", renewal);
    her.tell(Superseded, NOW);
    her.world.now = NOW.plus(4 * DAY);
    let renewal = her.renewal();
    her.world.refuses_order("the reason may have changed", "ocsp-missing", renewal.clone());
    assert_eq!(her.to_ask(&CardsQuery::Handover(her.credential), her.world.now), 1);
    her.tell(Superseded, her.world.now);
    her.world.must_order(renewal);
}

#[test]
fn any_other_revocation_voids_the_handover() {
    for answers in [&[Held][..], &[Revoked], &[Superseded, Revoked], &[Revoked, Superseded]] {
        let mut her = Doctor::with_handover();
        answers.iter().for_each(|status| her.tell(*status, NOW));
        let state = handovers(&her.world.store, her.credential).unwrap().handovers[0].state;
        assert_eq!(state, HandoverState::Void(HandoverVoid::CardListed), "{answers:?}");
    }
}

#[test]
fn an_expired_card_hands_over_with_a_good_from_its_last_72_hours() {
    for (last_good, is_bound) in [(ENDS.minus(72 * HOUR), true), (ENDS.minus(72 * HOUR + 1000), false)] {
        let mut her = Doctor::with_handover();
        her.world.now = last_good;
        her.tell(Good, last_good);
        her.world.now = ENDS.plus(10 * DAY);
        // The responder may have forgotten a revocation by now.
        her.tell(Good, her.world.now);
        let renewal = her.renewal();
        if is_bound {
            her.world.must_order(renewal);
        } else {
            her.world.refuses_order("no good from its last days", "card-refused", renewal);
        }
    }
}

#[test]
fn cards_are_asked_about_again_every_six_hours_or_daily() {
    let due = |her: &Doctor, hours: u64| her.to_ask(&CardsQuery::Due { after: None }, NOW.plus(hours * HOUR));
    let mut her = Doctor::bound();
    assert_eq!(due(&her, 7), 0, "she has no session");
    her.logs_in();
    assert_eq!([5, 6, 9].map(|hours| due(&her, hours)), [0, 1, 0]);
    let her = Doctor::with_handover();
    assert_eq!([23, 24, 31 * 24].map(|hours| due(&her, hours)), [0, 1, 0]);
}

#[test]
fn due_cards_are_listed_page_by_page() {
    let mut her = Doctor::with_handover();
    (0..1200_u64).for_each(|number| her.world.put(table::OPEN_SESSION, &number.to_be_bytes(), Vec::new()));
    let (mut after, mut pages) = (None, Vec::new());
    while pages.is_empty() || after.is_some() {
        let page = cards_to_ask(&her.world.store, &CardsQuery::Due { after }, NOW.plus(DAY), &|_| Some(Blob(vec![11])));
        let page = page.unwrap();
        pages.push(page.cards.len());
        after = page.next;
    }
    assert_eq!(pages, [0, 0, 1]);
}

#[test]
fn a_complete_binding_in_the_inbox_lists_its_card_until_it_has_an_answer() {
    let mut her = Doctor::unbound();
    let binding = her.world.binding(her.credential, &her.card, None);
    let order = her.world.order(binding);
    her.world.must(post(&her.world, &order, "op-1"));
    let inbox = CardsQuery::Inbox { after: None };
    assert_eq!(her.to_ask(&inbox, NOW), 1);
    her.tell(Good, NOW);
    assert_eq!(her.to_ask(&inbox, NOW), 0);
}

#[test]
fn old_answers_about_unbound_cards_are_cleared_away() {
    let mut her = Doctor::bound();
    let tell_of = |world: &mut World, serials: std::ops::Range<u64>| {
        for card in Vec::from_iter(serials.map(|serial| Card::p384(&world.card_ca, serial, |_| {}))) {
            world.must(Command::CardStatus(world.card_ca.answer(&card.der, Good, world.now, None)));
        }
    };
    her.tell(Revoked, NOW);
    tell_of(&mut her.world, 100..140);
    assert_eq!(her.world.records_in(table::CARD_ANSWER), 41);
    her.world.now = NOW.plus(4 * DAY);
    tell_of(&mut her.world, 200..240);
    // The CA's key is random, and with it the records that each answer looks at.
    assert!(her.world.records_in(table::CARD_ANSWER) < 71);
    her.is_refused("her card is bound, so its answer stays", "card-revoked");
}
