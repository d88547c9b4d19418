//! Evidence for a card whose CA goes by OCSP, or by the CRLs of another key.

use warifu_pki::ocsp::CertificateStatus;
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_protocol::{AnchorKind, Blob, Genesis, GenesisBody, ObjectVersion, OrderCommand, UnixMillis};
use warifu_testkit::{Ca, Card, DAY, HOUR, NOW, World, set_validity};

use super::super::{ReportVerdict, Verification};
use super::story::{CARD_SERIAL, Story};
use super::{named, verified};

/// Returns a story whose genesis is changed once its CAs exist.
fn story_with(edit: impl FnOnce(&World, &mut GenesisBody)) -> Story {
    let mut world = World::founded();
    let genesis: Genesis = world.officers.found(|body| {
        body.anchors.clone_from(&world.genesis.body().anchors);
        edit(&world, body);
    });
    world.found_again(genesis);
    Story::of(world)
}

fn by_ocsp() -> Story {
    let mut story = story_with(|world, body| body.status_sources = vec![world.card_ca.ocsp_source()]);
    story.crls = vec![answer(&story.world.card_ca, &story.card, CertificateStatus::Good, NOW.minus(20 * HOUR))];
    story
}

fn answer(ca: &Ca, card: &Card, status: CertificateStatus, at: UnixMillis) -> Vec<u8> {
    ca.answer(card.der.as_slice(), status, at, Some(at.plus(DAY))).answer.0
}

fn judged(story: &mut Story) -> Verification {
    let evidence = story.evidence();
    verified(story, &evidence)
}

#[track_caller]
fn must_be(verification: &Verification, verdict: ReportVerdict, words: &str) {
    assert_eq!(verification.verdict, verdict, "{words}: {:#?}", verification.lines());
    let check = verification.checks.iter().find(|check| check.name == "revocation").unwrap();
    assert!(check.verdict == verdict && check.reason.contains(words), "{words}: {check:#?}");
    assert!(verdict == ReportVerdict::Proved || named(verification, verdict) == ["revocation"]);
}

#[test]
fn a_good_answer_proves_the_login_and_a_missing_one_leaves_it_incomplete() {
    let mut story = by_ocsp();
    let mut evidence = story.evidence();
    must_be(&verified(&story, &evidence), ReportVerdict::Proved, "OCSP answer of the card's issuer");
    evidence.crls = vec![Blob(answer(&story.world.card_ca, &story.card, CertificateStatus::Good, NOW))];
    must_be(&verified(&story, &evidence), ReportVerdict::Refuted, "not one that the login was checked against");
    evidence.crls.clear();
    must_be(&verified(&story, &evidence), ReportVerdict::Incomplete, "OCSP answer");
}

#[test]
fn an_answer_that_no_node_may_accept_is_refuted_although_the_login_names_it() {
    use CertificateStatus::{Good, Held, Revoked, Superseded};

    let mut story = by_ocsp();
    let (ca, card) = (&story.world.card_ca, &story.card);
    let impostor = Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
    let mut changed = answer(ca, card, Good, NOW);
    // The first time in an answer is that of its production, which is signed.
    let year = changed.windows(4).position(|four| four == b"2026").unwrap();
    changed[year + 3] = b'5';
    let rows = [
        (answer(ca, &Card::p384(ca, CARD_SERIAL + 1, |_| {}), Good, NOW), "not valid for the card"),
        (answer(&impostor, card, Good, NOW), "not valid for the card"),
        (changed, "not valid for the card"),
        (answer(ca, card, Good, NOW.minus(2 * DAY)), "not valid for the card"),
        (answer(ca, card, Good, NOW.plus(HOUR)), "not valid for the card"),
        (b"<html>".to_vec(), "not valid for the card"),
        (answer(ca, card, Held, NOW), "revoked or on hold"),
        (answer(ca, card, Superseded, NOW), "revoked or on hold"),
        (answer(ca, card, Revoked, NOW), "revoked or on hold"),
    ];
    for (der, words) in rows {
        story.crls = vec![der];
        must_be(&judged(&mut story), ReportVerdict::Refuted, words);
    }
}

#[test]
fn a_stored_answer_outlasts_its_responder_but_not_its_own_end() {
    let ended = NOW.minus(2 * HOUR);
    let responder =
        Ca::with(AnchorKind::JpkiUserAuthentication, "Responder", |params| set_validity(params, NOW.minus(DAY), ended));
    let mut story = story_with(|world, body| {
        let source = Source::Ocsp { responders: vec![responder.der.clone()] };
        body.status_sources = vec![StatusSource { ca: world.card_ca.spki(), source }];
    });
    for (from, to, verdict, words) in [
        (ended.minus(HOUR), NOW.plus(HOUR), ReportVerdict::Proved, "pinned responder"),
        (ended.minus(HOUR), NOW.minus(HOUR), ReportVerdict::Refuted, "stale"),
        (ended.plus(HOUR), NOW.plus(HOUR), ReportVerdict::Refuted, "not valid for the card"),
    ] {
        let (card, good) = (story.card.der.as_slice(), Some(CertificateStatus::Good));
        story.crls = vec![story.world.card_ca.answer_by(&responder, card, good, from, Some(to)).answer.0];
        must_be(&judged(&mut story), verdict, words);
    }
}

#[test]
fn an_answer_counts_only_if_some_revision_has_its_ca_go_by_ocsp() {
    let mut story = Story::new();
    story.crls = vec![answer(&story.world.card_ca, &story.card, CertificateStatus::Good, NOW)];
    must_be(&judged(&mut story), ReportVerdict::Refuted, "a CRL is malformed");

    let mut evidence = story.evidence();
    (evidence.cluster_orders, evidence.consents) = (Vec::new(), Some(Vec::new()));
    for (version, sources) in [(1, vec![story.world.card_ca.ocsp_source()]), (2, Vec::new())] {
        let mut body = story.world.order_body(OrderCommand::SetStatusSources { sources });
        body.object_version = ObjectVersion(version);
        evidence.cluster_orders.push(story.world.officers.approve(body, &[1, 2, 3]));
        must_be(&verified(&story, &evidence), ReportVerdict::Proved, "OCSP answer");
    }
}

#[test]
fn the_crl_of_another_key_counts_only_if_that_key_is_pinned_as_its_signer() {
    let next = Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
    for (is_signer, listed, verdict, words) in [
        (true, 999, ReportVerdict::Proved, "CRL number 4"),
        (true, CARD_SERIAL, ReportVerdict::Refuted, "was revoked"),
        (false, 999, ReportVerdict::Refuted, "CRL for the card"),
    ] {
        let mut story = story_with(|world, body| {
            body.anchors.push(next.anchor());
            let source = StatusSource { ca: world.card_ca.spki(), source: Source::Crls { signer: next.spki() } };
            body.status_sources.extend(is_signer.then_some(source));
        });
        story.crls = vec![next.crl(4, NOW, &[listed])];
        must_be(&judged(&mut story), verdict, words);
    }
}
