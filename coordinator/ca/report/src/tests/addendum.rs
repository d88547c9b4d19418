//! The fourth format: its scopes, its stops and leaks, and the chain up to the expert meeting.

use std::collections::BTreeSet;

use warifu_protocol::renewal::{GeneratedKey, NextKey};
use warifu_protocol::stop_reason::{
    CompromiseEntry, CredentialStop, KeyMark, MarkSource, MarkWithdrawal, StopReason, StopRecord, UnknownKey,
};
use warifu_protocol::{Blob, CredentialId, SessionId};
use warifu_testkit::{DAY, NOW, name, node};

use super::fixture::{PERIOD, confirming, facts, fully_signed, genesis, officer, sign, unsigned};
use super::renewals::after_switch_from_import;
use super::strict::{judged, saying};
use crate::facts::{
    Addendum, Defect, DefectKind, Facts, HandoverEvent, HandoverStep, Holder, Incident, IncidentKind, Issuer, Leak,
    LeakSource, Listing, StopOrder, Stops, Switch, WithdrawnMark, Withheld,
};
use crate::{
    Answers, AnswersError, ChainError, Deviation, Opinion, Outcome, Party, ReportVerdict, SignedReport, Status,
    answers_template, japan_time, verify,
};

const OTHERS_SESSION: SessionId = SessionId::new([0x6f; 32]);
const OTHERS_CREDENTIAL: CredentialId = CredentialId::new([0x7d; 16]);
/// Every row about a holder has this time, which no other fact has.
const THEN: warifu_protocol::UnixMillis = NOW.plus(3 * DAY + 12_345_000);

fn more(facts: &mut Facts) -> &mut Addendum {
    facts.supplement.as_mut().expect("a supplement").addendum.get_or_insert_default()
}

/// Returns a month with a row of every kind.
fn eventful() -> Facts {
    let mut facts = after_switch_from_import();
    let (holder, officers) = (facts.bindings[0].holder.clone(), facts.bindings[0].officers.clone());
    facts.bindings[0].at = THEN;
    facts.sample.sessions.push(OTHERS_SESSION);
    facts.sample.defects.insert(Defect { session: OTHERS_SESSION, kind: DefectKind::Role });
    let detail = format!("credential {OTHERS_CREDENTIAL}");
    facts.sites[0].status.as_mut().expect("heard").alarm = Some(detail.clone());
    for kind in [IncidentKind::Alarm, IncidentKind::ShareDamaged] {
        facts.incidents.push(Incident { at: NOW, node: node(1), position: 1, kind, detail: detail.clone() });
    }
    let supplement = facts.supplement.as_mut().expect("a supplement");
    let (at, certificate) = (Some(THEN), [0xce; 32].into());
    supplement.listings =
        Some(vec![Listing { holder: holder.clone(), certificate, at, revoked_at: at, later_documents: 0 }]);
    let renewals = supplement.renewals.as_mut().expect("renewals");
    let step = HandoverStep::Used;
    renewals.handovers.push(HandoverEvent { at: THEN, holder: holder.clone(), step, officers: officers.clone() });
    renewals.withdrawn_marks.push(WithdrawnMark { at: THEN, holder: holder.id.clone(), officers: officers.clone() });

    let generated = Some(GeneratedKey { key: [0xcb; 32].into(), index: 1 });
    let next = NextKey { handle: [0xca; 16].into(), bits: 2048, order: [1; 16].into(), since: NOW, generated };
    let stop = |stop, reason| StopOrder { at: THEN, holder: holder.clone(), stop, reason, officers: officers.clone() };
    let orders = vec![
        stop(CredentialStop::Suspend, Some(StopReason::Leak)),
        stop(CredentialStop::Revoke, Some(StopReason::Leak)),
        stop(CredentialStop::Suspend, Some(StopReason::Leak)),
        stop(CredentialStop::Destroy, None),
    ];
    let key = Some([0x1e; 32].into());
    let leak = Leak { at, holder: holder.clone(), key, source: LeakSource::Order, is_withdrawn: true };
    *more(&mut facts) = Addendum {
        stops: Stops::new(orders, Some(vec![leak; 6])),
        cancelled_keys: 1,
        cancellations: Switch::of_cancelled(holder, &next, THEN).into_iter().collect(),
        announced_cards: facts.bindings.clone(),
        ..Addendum::default()
    };
    facts
}

fn files(signed: &SignedReport) -> String {
    [signed.to_html(), signed.to_json(), signed.annex().concat().join(",")].concat()
}

fn statuses(signed: &SignedReport) -> Vec<Status> {
    signed.report.criteria.iter().map(|criterion| criterion.status).collect()
}

#[track_caller]
fn must_be_proved(signed: &SignedReport) {
    for file in [signed.to_html(), signed.to_json()] {
        assert_eq!(verify(file.as_bytes(), &genesis()).verdict, ReportVerdict::Proved);
        assert_eq!(SignedReport::read(file.as_bytes()).expect("a report").0, *signed);
    }
}

#[test]
fn form_without_names_has_nothing_that_identifies_a_holder() {
    let mut facts = eventful();
    let named = fully_signed(facts.clone());
    let renewals = facts.renewals().expect("renewals");
    let (switch, owed) = (&renewals.switches[0], &renewals.owed_revocations[0]);
    let mut secrets = Vec::from(["a7", "5e", "6f", "7d", "ce", "ca", "cb", "1e"].map(|byte| byte.repeat(16)));
    // The coordinator's key has the same digits as this credential, but more of them.
    secrets.extend([format!("\"{}\"", "c1".repeat(16)), format!(">{}<", "c1".repeat(16))]);
    for holder in [&switch.holder, &facts.bindings[0].holder] {
        secrets.extend(holder.name.clone().into_iter().chain(holder.id.iter().map(ToString::to_string)));
    }
    secrets.extend([switch.handle.to_string(), switch.key.to_string(), format!("serial numbers {}", owed.serial)]);
    secrets.extend([THEN, owed.not_after].iter().flat_map(|at| [japan_time(*at), at.0.to_string()]));
    secrets.push(japan_time(owed.due.expect("a deadline")));
    more(&mut facts).scope.without_names = true;
    let nameless = fully_signed(facts);
    let (with, without) = (files(&named), files(&nameless));
    for secret in secrets {
        assert_eq!((with.contains(&secret), without.contains(&secret)), (true, false), "{secret}");
    }

    assert_eq!(statuses(&nameless), statuses(&named));
    let more = nameless.report.facts.addendum().expect("an addendum");
    let one = Some(1);
    let counted = Withheld {
        bindings: 1,
        applications: 1,
        announced_cards: 1,
        handovers: 1,
        revocations: 1,
        destructions: 1,
        listings: one,
        switches: one,
        cancellations: one,
        owed_revocations: one,
    };
    assert_eq!(more.withheld, Some(counted));
    assert_eq!(more.stops.counts, named.report.facts.addendum().expect("an addendum").stops.counts);
    let page = nameless.to_html();
    assert_eq!(page.matches("<time>2026-01-04</time>").count(), 6, "every leak keeps its day");
    assert!(!page.contains("Bindings and applications"), "no table claims to be empty");
    must_be_proved(&nameless);
}

#[test]
fn report_of_one_ca_judges_the_whole_sample_but_lists_no_other_holder() {
    let mut facts = eventful();
    facts.sample.of_other_cas = BTreeSet::from([OTHERS_SESSION]);
    more(&mut facts).scope.issuers.push(Issuer { subject: "CN=<First CA>".to_owned(), key: [3; 32].into() });
    let signed = fully_signed(facts);
    let all = files(&signed);
    assert!(!all.contains(&OTHERS_SESSION.to_string()) && !all.contains(&OTHERS_CREDENTIAL.to_string()));
    assert!(all.contains(&"5e".repeat(32)) && all.contains("Sample Physician") && all.contains("CN=&lt;First CA&gt;"));
    let purpose = signed.report.criteria.iter().find(|criterion| criterion.id == "R5").expect("R5");
    assert_eq!(saying(purpose, "failed sessions: 1"), [Outcome::Failed]);
    must_be_proved(&signed);
}

#[test]
fn stops_are_counted_by_reason_and_every_leak_is_shown() {
    let mut facts = eventful();
    let counts = more(&mut facts).stops.counts.iter();
    let counts = Vec::from_iter(counts.map(|one| (one.reason, one.suspensions, one.revocations, one.destructions)));
    assert_eq!(counts, [(Some(StopReason::Leak), 2, 1, 0), (None, 0, 0, 1)]);
    assert_eq!(unsigned(facts.clone()).to_html().matches("Withdrawn as mistaken").count(), 6);
    assert_eq!(saying(&judged(&facts, "A5"), "Every leak of a key (6,"), [Outcome::ToAttest]);
    assert!(facts.is_whole());
    more(&mut facts).stops.leaks = None;
    assert_eq!(saying(&judged(&facts, "A5"), "leaked keys"), [Outcome::Unknown]);
    assert!(!facts.is_whole());
}

#[test]
fn a_key_leaks_once_until_its_mark_is_withdrawn() {
    let entry = CompromiseEntry { digest: [9; 32].into(), serial: Blob(vec![9]) };
    let mark = |key: u8, at, source, withdrawn: Option<u64>| KeyMark {
        key: [key; 32].into(),
        at,
        source,
        withdrawal: withdrawn.map(|days| MarkWithdrawal { at: NOW.plus(days * DAY), officers: vec![name("so-1")] }),
    };
    let (order, crl) = (|| MarkSource::Order([1; 16].into()), || MarkSource::Crl(entry.clone()));
    let marks = vec![
        mark(1, PERIOD.from.minus(1), order(), None),
        mark(1, NOW, crl(), None),
        mark(2, NOW, order(), Some(2)),
        mark(2, NOW.plus(DAY), crl(), Some(2)),
        mark(2, NOW.plus(3 * DAY), crl(), None),
    ];
    let unknown_keys = [true, false].map(|is_open| UnknownKey { entry: entry.clone(), is_open }).into();
    let leaks = Leak::all_of(&Holder::default(), &StopRecord { marks, unknown_keys, reasons: Vec::new() }, PERIOD);
    assert_eq!(
        Vec::from_iter(leaks.iter().map(|leak| (leak.at, leak.source, leak.is_withdrawn))),
        [
            (Some(NOW), LeakSource::Order, true),
            (Some(NOW.plus(3 * DAY)), LeakSource::Crl, false),
            (None, LeakSource::Crl, false)
        ]
    );
}

#[test]
fn cancelled_keys_count_as_generated_but_announced_cards_not_as_bound() {
    let mut facts = eventful();
    let mut without = facts.clone();
    more(&mut without).cancelled_keys = 0;
    assert_eq!(saying(&judged(&without, "K1"), ": 0 generated jointly"), [Outcome::Passed]);
    assert_eq!(saying(&judged(&facts, "K1"), ": 1 generated jointly"), [Outcome::Passed]);
    assert_eq!(saying(&judged(&facts, "K9"), "cancelled keys that are overdue: 1"), [Outcome::Failed]);
    let cards = judged(&facts, "R1");
    assert_eq!(saying(&cards, "Cards bound in the period: 1."), [Outcome::Passed]);
    assert_eq!(saying(&cards, "cancelled or still wait: 1."), [Outcome::Passed]);
    more(&mut facts).unconfirmed_bindings = 1;
    assert_eq!(judged(&facts, "R1").status, Status::NotMet);
}

#[test]
fn the_ca_must_answer_on_the_custodians_part() {
    let mut signed = unsigned(eventful());
    sign(&mut signed, Party::Custodian, "auditor-1");
    let (report, whole) = (&signed.report, confirming(&signed, Party::Ca));
    let with = |change: fn(&mut Answers)| {
        let mut answers = whole.clone();
        change(&mut answers);
        answers.check(Party::Ca, report)
    };
    let unanswered = Err(AnswersError::NoReview { party: Party::Ca });
    assert_eq!(with(|answers| answers.review = None), unanswered);
    assert_eq!(with(|answers| answers.review.as_mut().expect("a review").answer = Opinion::Noted), unanswered);
    assert!(matches!(
        with(|answers| answers.review.as_mut().expect("a review").statement.clear()),
        Err(AnswersError::Empty { .. })
    ));
    let needless = Answers { review: whole.review.clone(), ..confirming(&signed, Party::Custodian) };
    assert_eq!(
        needless.check(Party::Custodian, report),
        Err(AnswersError::NothingToReview { party: Party::Custodian })
    );

    let template = answers_template(Party::Ca, report);
    let filled = template.replace("answer = \"\"", "answer = \"denied\"").replace("= \"\"", "= \"記録\"");
    let (entry, key) = officer("auditor-2");
    let body = signed.draft(Party::Ca, &entry, toml::from_str(&filled).expect("parses"), NOW).expect("valid");
    signed.add(body.clone(), key.sign(&body.message())).expect("valid");
    let lines = verify(signed.to_html().as_bytes(), &genesis()).lines().join("\n");
    assert!(lines.contains("DENIES the custodian's part"), "{lines}");
}

#[test]
fn a_deviation_needs_a_failed_check_a_name_and_a_reason() {
    let mut facts = eventful();
    more(&mut facts).unconfirmed_bindings = 1;
    let mut signed = unsigned(facts);
    let accepting = |signed: &SignedReport, party, id: &str, accepted_by: &str, reason: &str| {
        let deviation = Deviation { accepted_by: accepted_by.to_owned(), reason: reason.to_owned() };
        let answers = Answers { deviations: [(id.to_owned(), deviation)].into(), ..confirming(signed, party) };
        answers.check(party, &signed.report)
    };
    assert_eq!(accepting(&signed, Party::Ca, "K5", "Director", "Split keys"), Ok(()));
    let stored = unsigned(super::fixture::facts());
    for (report, party, id) in [
        (&signed, Party::Ca, "K3"),
        (&signed, Party::Custodian, "K5"),
        (&signed, Party::Custodian, "R1"),
        (&signed, Party::Preparer, "K5"),
        (&stored, Party::Ca, "K5"),
    ] {
        let refused = accepting(report, party, id, "Director", "Split keys");
        assert!(matches!(refused, Err(AnswersError::NoDeviation { .. })), "{party} {id}");
    }
    for (accepted_by, reason) in [(" ", "Split keys"), ("Director", "")] {
        assert!(matches!(accepting(&signed, Party::Ca, "K5", accepted_by, reason), Err(AnswersError::Empty { .. })));
    }

    sign(&mut signed, Party::Custodian, "auditor-1");
    let filled = answers_template(Party::Ca, &signed.report)
        .replace(
            "# [deviations.K5]\n# accepted_by = \"\"\n# reason",
            "[deviations.K5]\naccepted_by = \"<所長>\"\nreason",
        )
        .replace("answer = \"\"", "answer = \"confirmed\"")
        .replace("= \"\"", "= \"記録\"");
    let ((entry, key), before) = (officer("auditor-2"), statuses(&signed));
    let body = signed.draft(Party::Ca, &entry, toml::from_str(&filled).expect("parses"), NOW).expect("valid");
    signed.add(body.clone(), key.sign(&body.message())).expect("valid");
    let page = signed.to_html();
    assert!(page.contains("Accepted deviations") && page.contains("<td>&lt;所長&gt;</td>"));
    assert_eq!(statuses(&signed), before);
    must_be_proved(&signed);
    let edited = signed.to_json().replace("<所長>", "somebody");
    assert_eq!(verify(edited.as_bytes(), &genesis()).verdict, ReportVerdict::Refuted);
}

#[test]
fn the_meeting_signs_last_with_an_officer_of_its_own() {
    let refusal = |signed: &SignedReport, id| signed.check_signer(Party::Meeting, &officer(id).0).expect_err("refused");
    assert_eq!(refusal(&fully_signed(facts()), "security-1"), ChainError::NoPlaceForMeeting);
    let mut signed = unsigned(eventful());
    sign(&mut signed, Party::Custodian, "auditor-1");
    assert_eq!(refusal(&signed, "security-1"), ChainError::CaFirst);
    sign(&mut signed, Party::Ca, "auditor-2");
    for id in ["auditor-1", "auditor-2"] {
        assert!(matches!(refusal(&signed, id), ChainError::SameOfficer { .. }));
    }
    must_be_proved(&signed);
    assert!(signed.to_html().contains("Signature or seal"));

    sign(&mut signed, Party::Meeting, "security-1");
    must_be_proved(&signed);
    let page = signed.to_html();
    assert!(page.contains("Sample expert meeting") && !page.contains("Signature or seal"));
}
