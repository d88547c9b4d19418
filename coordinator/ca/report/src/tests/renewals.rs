//! Former keys, owed revocations and handovers, from a registry to the page.

use warifu_core::directory::keys_of_credentials;
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::{CredentialState, CredentialView};
use warifu_protocol::{Origin, UnixMillis};
use warifu_testkit::{DAY, NOW, World, name, node};

use super::fixture::{PERIOD, facts, fully_signed, genesis, unsigned};
use crate::facts::{Erasure, Facts, HandoverEvent, HandoverStep, Holder, KeyCensus, Renewals};
use crate::{Outcome, Period, ReportVerdict, verify};

fn imported() -> Origin {
    Origin::Imported { order: [1; 16].into(), officers: vec![name("so-1")] }
}

/// A credential that has switched from a key of this origin to one whose certificate ends with this year.
fn switched(origin: Origin, last_year: i32) -> (CredentialView, CredentialKeys) {
    let (mut world, [holder, _]) = World::ready();
    let mut record = world.credential(holder.credential);
    record.origin = origin;
    world.put_credential(holder.credential, &record);
    world.switch_as_if(holder.credential, [0xa1; 16].into(), 1);
    let page = keys_of_credentials(&world.store, None).expect("a page");
    let (view, keys) = page.into_iter().find(|(view, _)| view.credential == holder.credential).expect("the holder");
    let certificate = warifu_testkit::Card::rsa(&world.signing_ca, 0xabcd, |params| {
        params.not_after = params.not_after.replace_year(last_year).expect("a year");
    });
    (CredentialView { certificate: Some(certificate.der), ..view }, keys)
}

fn counted((view, keys): &(CredentialView, CredentialKeys), period: Period, now: UnixMillis) -> Renewals {
    let mut renewals = Renewals::default();
    renewals.add(view, super::facts::certificate_of(view).as_ref(), keys, period, now);
    renewals
}

fn with(renewals: &Renewals) -> Facts {
    let mut facts = facts();
    facts.supplement.as_mut().expect("a supplement").renewals = Some(renewals.clone());
    facts
}

pub(super) fn after_switch_from_import() -> Facts {
    with(&counted(&switched(imported(), 2029), PERIOD, NOW))
}

/// Returns the outcome of a criterion's finding with these words.
fn outcome(renewals: &Renewals, id: &str, words: &str) -> Option<Outcome> {
    let criterion = unsigned(with(renewals)).report.criteria.into_iter().find(|criterion| criterion.id == id)?;
    criterion.findings.iter().find(|finding| finding.text.en.contains(words)).map(|finding| finding.outcome)
}

#[test]
fn key_switch_keeps_import_visible_without_duplicate() {
    let credential = switched(imported(), 2029);
    let renewals = counted(&credential, PERIOD, NOW);
    assert_eq!(outcome(&renewals, "K1", "1 imported"), Some(Outcome::Passed));
    assert_eq!(outcome(&renewals, "K2", "Every imported key"), Some(Outcome::ToAttest));
    assert_eq!(outcome(&renewals, "K6", "in the period: 1."), Some(Outcome::Note));
    let mut census = KeyCensus::default();
    census.add(&credential.0, super::facts::certificate_of(&credential.0).as_ref(), NOW);
    census.add_former(&credential.1.former[0]);
    let keys = census.finish();
    assert_eq!((keys.live(), keys.repeated_holders, keys.without_dual_control), (1, 0, 1));
    for other in [Period { from: NOW.minus(DAY), to: NOW }, Period { from: PERIOD.to, to: PERIOD.to.plus(DAY) }] {
        assert_eq!(counted(&credential, other, NOW), Renewals { switches: Vec::new(), ..renewals.clone() });
    }
}

#[test]
fn the_ca_owes_a_revocation_until_a_crl_lists_the_certificate_or_it_ends() {
    let owes = |credential: &_, now| outcome(&counted(credential, PERIOD, now), "K8", "the CA owes").is_some();
    let mut credential = switched(imported(), 2029);
    assert_eq!([NOW, NOW.plus(36_500 * DAY)].map(|now| owes(&credential, now)), [true, false]);
    credential.1.former[0].listed_at = Some(NOW);
    assert!(!owes(&credential, NOW));

    let mut credential = switched(Origin::Generated, 2029);
    assert!(!owes(&credential, NOW));
    for state in [CredentialState::Revoked, CredentialState::Destroyed] {
        credential.0.state = state;
        assert_eq!([NOW, NOW.plus(36_500 * DAY)].map(|now| owes(&credential, now)), [true, false]);
        assert!(outcome(&counted(&credential, PERIOD, NOW), "K8", "serial numbers abcd").is_some());
    }
}

#[test]
fn owed_revocation_is_overdue_after_a_week() {
    let mut credential = switched(imported(), 2029);
    for (age, expected, on_page, in_annex) in [
        (7 * DAY - 1, Outcome::ToAttest, ">Due by<", "due by"),
        (7 * DAY, Outcome::Failed, ">Overdue since<", "OVERDUE"),
    ] {
        credential.1.former[0].switched_at = facts().prepared_at.minus(age);
        let mut renewals = Renewals { switches: Vec::new(), ..counted(&credential, PERIOD, NOW) };
        assert_eq!(outcome(&renewals, "K8", "Revocations by the CA"), Some(expected));
        let signed = unsigned(with(&renewals));
        assert!(signed.to_html().contains(on_page) && signed.annex().concat().concat().contains(in_annex));
        renewals.owed_revocations[0].due = None;
        assert_eq!(outcome(&renewals, "K8", "Revocations by the CA"), Some(Outcome::Unknown));
    }
}

#[test]
fn the_annex_has_the_owed_revocations_that_the_finding_leaves_out() {
    let mut renewals = counted(&switched(imported(), 2029), PERIOD, NOW);
    renewals.owed_revocations = vec![renewals.owed_revocations[0].clone(); 11];
    renewals.owed_revocations[10].serial = "c0ffee".to_owned();
    assert!(outcome(&renewals, "K8", "c0ffee").is_none());
    assert!(unsigned(with(&renewals)).annex().concat().concat().contains("c0ffee"));
}

#[test]
fn a_withdrawn_mark_is_listed_for_a_person_to_attest() {
    let officers = vec![name("so-1"), name("so-2")];
    let mark = crate::facts::WithdrawnMark { at: NOW, holder: Some(name("dr-7")), officers };
    let report = unsigned(with(&Renewals { withdrawn_marks: vec![mark], ..Renewals::default() }));
    assert!(report.to_html().contains("so-1, so-2 withdrew the mark of a leaked key of holder dr-7"));
    assert_eq!(report.report.facts.renewals().map(|all| all.withdrawn_marks.len()), Some(0), "as in its file");
}

#[test]
fn third_page_dates_unfinished_destruction() {
    let mut facts =
        with(&Renewals { switches: Vec::new(), ..counted(&switched(Origin::Generated, 2029), PERIOD, NOW) });
    facts.endings[1].erasures.truncate(4);
    facts.endings[1].at = facts.prepared_at.minus(DAY);
    let page = unsigned(facts).to_html();
    assert!(page.contains(">Due by<") && page.contains(">鍵の永久停止<"));
    assert_eq!(["Unfinished", "鍵の失効", ">失効<", "名簿"].iter().find(|word| page.contains(**word)), None);
}

#[test]
fn a_former_key_needs_every_sites_receipt_within_three_days() {
    let mut renewals = counted(&switched(Origin::Generated, 2029), PERIOD, NOW);
    let prepared_at = facts().prepared_at;
    for (receipts, age, expected) in [
        (5, Some(3 * DAY), None),
        (4, Some(3 * DAY), Some(Outcome::Failed)),
        (4, Some(3 * DAY - 1), Some(Outcome::ToAttest)),
        (0, None, Some(Outcome::Failed)),
    ] {
        let switch = &mut renewals.switches[0];
        switch.destroyed_at = age.map(|age| prepared_at.minus(age));
        switch.erasures_owed = (1..=5).map(node).collect();
        switch.erasures =
            (1..=receipts).map(|number| Erasure { node: node(number), at: NOW, position: 1, proved: true }).collect();
        assert_eq!(outcome(&renewals, "K9", "Destructions of former keys"), expected, "{receipts}, {age:?}");
    }
}

#[test]
fn rsa_2048_past_2030_is_flagged() {
    for (last_year, expected) in [(2029, None), (2031, Some(Outcome::ToAttest))] {
        let renewals = counted(&switched(Origin::Generated, last_year), PERIOD, NOW);
        assert_eq!(outcome(&renewals, "A4", "run past 2030: 1."), expected);
        assert!(outcome(&renewals, "A4", "rsa-2048 (1,204)").is_some());
    }
}

#[test]
fn report_shows_renewal_activity() {
    let switch = counted(&switched(imported(), 2029), PERIOD, NOW);
    let owed = Renewals { owed_revocations: switch.owed_revocations.clone(), ..Renewals::default() };
    let event = HandoverEvent { at: NOW, holder: Holder::default(), step: HandoverStep::Used, officers: Vec::new() };
    let handover = Renewals { handovers: vec![event], ..Renewals::default() };
    let plain_rows = unsigned(facts()).annex().len();
    for (renewals, shown, rows) in [
        (owed, "Revocations that the CA owes: 1", 1),
        (switch, "Former key<", 2),
        (handover, "Used for the renewed card", 1),
    ] {
        let signed = fully_signed(with(&renewals));
        assert_eq!(signed.annex().len(), plain_rows + rows);
        assert!(signed.to_html().contains(shown), "{shown}");
        for file in [signed.to_html(), signed.to_json()] {
            assert_eq!(verify(file.as_bytes(), &genesis()).verdict, ReportVerdict::Proved);
        }
    }
}
