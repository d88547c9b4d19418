//! The questions about cards that the nodes name, truly or falsely.

use std::collections::BTreeSet;

use warifu_pki::ocsp::CertificateStatus::{Good, Revoked};
use warifu_protocol::card_status::{CardSerial, CardsQuery, CardsToAsk};
use warifu_protocol::wire::{OrderCall, Read};
use warifu_protocol::{Blob, Endorsement, InboxCommand, Posting};
use warifu_testkit::until;

use super::ocsp::{other_card, stored};
use super::support::{CREDENTIAL, Conduct, Fixture, code, must_fixture_by_ocsp, order};

/// A single page with these serial numbers.
pub fn list(fixture: &Fixture, serials: impl IntoIterator<Item = u64>) -> CardsToAsk {
    let ca = fixture.sites.world().card_ca.spki();
    let card = |serial: u64| CardSerial {
        ca,
        serial: Blob(serial.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect()),
    };
    CardsToAsk { cards: serials.into_iter().map(card).collect(), next: None }
}

/// Waits until each site has been asked for the due cards this often from now on.
async fn until_rounds(fixture: &Fixture, rounds: usize) {
    let is_first_page =
        |call: &OrderCall| matches!(call, OrderCall::Read(Read::CardsToAsk(CardsQuery::Due { after: None })));
    let counts = || (1..=5).map(|number| fixture.sites.calls(|site, call| site == number && is_first_page(call)));
    let before = Vec::from_iter(counts());
    until("rounds", async || Ok(counts().zip(&before).all(|(count, before)| count >= before + rounds))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_due_card_on_one_sites_last_page_is_asked_about_once() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    responder.set(&fixture.holder.card, Conduct::Says(Revoked));
    let last = list(&fixture, [1001]);
    fixture.sites.name_cards(move |site, query| match (site, query) {
        (4, CardsQuery::Due { after: None }) => Some(CardsToAsk { cards: Vec::new(), next: Some(Blob(vec![1])) }),
        (4, CardsQuery::Due { .. }) => Some(last.clone()),
        _ => None,
    });
    until("an answer", async || Ok(stored(&fixture) == 1)).await.unwrap();
    until_rounds(&fixture, 2).await;
    assert_eq!(responder.asked(), [1001]);
    responder.set(&fixture.holder.card, Conduct::ErrorStatus);
    assert_eq!(code(&fixture.open().await.unwrap_err()), ("card-revoked", 403));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_names_cards_falsely_causes_no_question_about_them() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let endless = CardsToAsk { next: Some(Blob(vec![1])), ..list(&fixture, 5_000..5_020) };
    let bound = list(&fixture, [1001]);
    fixture.sites.name_cards(move |site, query| match (site, query) {
        (3, CardsQuery::Due { .. }) => Some(endless.clone()),
        (3, _) => Some(CardsToAsk { cards: [&bound.cards[..], &endless.cards].concat(), next: None }),
        _ => None,
    });
    until("an answer", async || Ok(stored(&fixture) == 1)).await.unwrap();
    until_rounds(&fixture, 2).await;
    assert_eq!(responder.asked(), [1001], "only the bound card, and only once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_binding_in_the_inbox_goes_ahead_once_the_responder_knows_its_card() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    let new = other_card(&fixture, 7);
    responder.set(&new, Conduct::SaysUnknown);
    let binding = order(&fixture, new.binding(fixture.statement.cluster, CREDENTIAL, Some(&fixture.holder.card)));
    let batch = binding.body.digest();
    let by = fixture
        .sites
        .world()
        .officers
        .signature(&Posting::message(batch, batch), binding.approvals[0].officer.as_str());
    let posting = Posting { order: binding, batch, by };
    let is_bound = || fixture.record().authenticators.len() == 2;
    fixture.client("authority").change_inbox(&InboxCommand::Post(vec![posting])).await.unwrap();
    until("a question", async || Ok(responder.asked().contains(&7))).await.unwrap();
    assert!(!is_bound());
    responder.set(&new, Conduct::Says(Good));
    until("the binding", async || Ok(is_bound())).await.unwrap();
    assert_eq!(BTreeSet::from_iter(responder.asked()), BTreeSet::from([7, 1001]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_approval_that_completes_a_binding_in_the_inbox_brings_its_answers_first() {
    let (fixture, responder) = must_fixture_by_ocsp(true).await;
    // No site names the cards, so the upkeep cannot bring the answers.
    fixture.sites.name_cards(|_, _| Some(CardsToAsk::default()));
    let new = other_card(&fixture, 7);
    let mut binding = order(&fixture, new.binding(fixture.statement.cluster, CREDENTIAL, Some(&fixture.holder.card)));
    let (batch, approvals) = (binding.body.digest(), std::mem::take(&mut binding.approvals));
    let by = fixture.sites.world().officers.signature(&Posting::message(batch, batch), approvals[0].officer.as_str());
    let desk = fixture.client("authority");
    desk.change_inbox(&InboxCommand::Post(vec![Posting { order: binding, batch, by }])).await.unwrap();
    assert_eq!(responder.asked(), [0; 0], "the card is not being bound yet");
    let endorsement = Endorsement { order: batch, approvals, consents: Vec::new() };
    desk.change_inbox(&InboxCommand::Endorse(vec![endorsement])).await.unwrap();
    assert_eq!((responder.asked(), fixture.record().authenticators.len()), (vec![7, 1001], 2));
}
