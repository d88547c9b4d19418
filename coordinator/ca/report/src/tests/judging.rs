//! The criteria follow the facts.

use warifu_protocol::recovery_status::{Recoverable, RecoveryStatus};
use warifu_protocol::strict::Strictness;
use warifu_protocol::{KeyRules, Threshold, UnixMillis};
use warifu_testkit::{DAY, NOW, node};

use super::fixture::{facts, unsigned};
use crate::facts::{
    Defect, DefectKind, Facts, Holder, Incident, IncidentKind, KeyOrigin, Keys, Listing, LogGap, Sample, SiteStatus,
    Supplement, Unread,
};
use crate::{Outcome, Status};

fn with_status(facts: Facts, status: Status) -> String {
    let criteria = unsigned(facts).report.criteria;
    criteria
        .iter()
        .filter(|criterion| criterion.status == status)
        .map(|met| met.id.as_str())
        .collect::<Vec<_>>()
        .join(" ")
}

fn keys(facts: &mut Facts) -> &mut Keys {
    facts.keys.as_mut().expect("keys")
}

fn site(facts: &mut Facts) -> &mut SiteStatus {
    facts.sites[2].status.as_mut().expect("heard")
}

fn more(facts: &mut Facts) -> &mut Supplement {
    facts.supplement.as_mut().expect("the second format")
}

fn listing(facts: &mut Facts, revoked_at: Option<UnixMillis>, later_documents: u64) {
    more(facts).listings = Some(vec![Listing {
        holder: Holder::default(),
        certificate: [1; 32].into(),
        at: Some(NOW),
        revoked_at,
        later_documents,
    }]);
}

fn incident(facts: &mut Facts, kind: IncidentKind) {
    facts.incidents.push(Incident { at: NOW, node: node(1), position: 7, kind, detail: String::new() });
}

fn defect(facts: &mut Facts, kind: DefectKind) {
    facts.sample.defects.insert(Defect { session: facts.sample.sessions[0], kind });
}

#[test]
fn a_sound_cluster_fails_only_the_certified_module() {
    assert_eq!(with_status(facts(), Status::NotMet), "K5");
    assert_eq!(with_status(facts(), Status::Met), "K2 K3 K4 K6 K8 R4 R5 A2");
    assert_eq!(with_status(facts(), Status::ToAttest), "K1 K7 K9 R1 R2 R3 A1 A3 A4 A5");
}

#[test]
fn findings_include_recovery_status() {
    let status = RecoveryStatus { state: Recoverable::OnDataDisk, recoverable_from: Some(NOW), ..Default::default() };
    let said = format!("{:?}", unsigned(Facts { recovery_status: Some(status), ..facts() }).report.criteria);
    assert!(said.contains("on the data disk") && !said.contains("can be recovered"), "{said}");
}

#[test]
fn each_defect_fails_only_its_criteria() {
    type Case = (&'static str, fn(&mut Facts));
    let cases: [Case; 45] = [
        ("K1 K5", |facts| keys(facts).without_dual_control = 1),
        ("K3 K5", |facts| facts.cluster.nodes[1].sealing_key = facts.cluster.nodes[0].sealing_key.clone()),
        ("K4 K5", |facts| facts.refresh.as_mut().expect("known").waits_for.push(node(2))),
        ("K4 K5", |facts| facts.replacements_need_consent = Some(false)),
        ("K5 K6", |facts| keys(facts).repeated_holders = 1),
        ("K5 K6", |facts| keys(facts).repeated_keys = 1),
        ("K5", |facts| incident(facts, IncidentKind::BackedUp)),
        ("K5", |facts| listing(facts, Some(NOW), 0)),
        ("K5 K8", |facts| listing(facts, Some(NOW), 1)),
        ("K5 K8", |facts| listing(facts, None, 0)),
        ("K5 K8 K9", |facts| more(facts).listings = None),
        ("K5 K9", |facts| more(facts).listed_keys = 1),
        ("K5 R4", |facts| more(facts).sites_max = 6),
        ("K5 A2", |facts| {
            more(facts).retired_logs.push(Unread { node: Some(node(1)), reason: warifu_pages::Text::default() })
        }),
        ("K5 A2 A3", |facts| more(facts).retained.has_dropped_cards = true),
        ("K5 A2 A3", |facts| more(facts).retained.erased_through = "2099-01".parse().ok()),
        ("K5 A3", |facts| more(facts).retained.erased_through = "2020-01".parse().ok()),
        ("K5 K8", |facts| facts.endings[0].receipts.truncate(3)),
        ("K5 K8", |facts| facts.endings[0].late_signatures = 1),
        ("K5 K8 R2", |facts| facts.crls.as_mut().expect("CRLs").stale = 1),
        ("K5 K9", |facts| facts.endings[1].erasures.truncate(4)),
        ("K5 K9", |facts| keys(facts).destruction_unscheduled = 1),
        ("K5 R1", |facts| facts.bindings[0].officers.truncate(1)),
        ("K5 R1", |facts| facts.bindings[0].officers.clear()),
        ("K5 R2", |facts| defect(facts, DefectKind::Card)),
        ("K5 R3", |facts| defect(facts, DefectKind::Consent)),
        ("K5 R4", |facts| defect(facts, DefectKind::Replay)),
        ("K5 R4", |facts| defect(facts, DefectKind::OfficerKey)),
        ("K5 R4", |facts| facts.cluster.threshold = Threshold(2)),
        ("K5 R5", |facts| defect(facts, DefectKind::Role)),
        ("K5 R5", |facts| facts.sample.roles_checked -= 1),
        ("K5 R2 R3 R4 R5", |facts| facts.sample = Sample::default()),
        ("K5 R2 R3 R4 R5", |facts| facts.sample.sessions_without_opening = 1),
        ("K5 A1", |facts| facts.cluster.officers.truncate(4)),
        ("K5 A2", |facts| site(facts).archive_checked_at = None),
        ("K5 A2", |facts| site(facts).cosigned = None),
        ("K5 A2", |facts| site(facts).archive_problems.push("a segment is missing".to_owned())),
        ("K5 A2", |facts| site(facts).accuses.push(node(1))),
        ("K5 A2", |facts| incident(facts, IncidentKind::LogBroken)),
        ("K5 A3", |facts| site(facts).retention.logs = 11),
        ("K5 A3", |facts| site(facts).retention.cards = 0),
        ("K5 A3", |facts| site(facts).records_missing = 1),
        ("K5 A4", |facts| site(facts).clock_offset_millis = -30_001),
        ("K5 A4", |facts| facts.prepared_at = UnixMillis(1_924_959_600_000)),
        ("K5 A5", |facts| site(facts).alarm = Some("the state differs".to_owned())),
    ];
    let sound = facts();
    for (place, (expected, spoil)) in cases.into_iter().enumerate() {
        let mut facts = sound.clone();
        spoil(&mut facts);
        assert_eq!(with_status(facts, Status::NotMet), expected, "case {place}");
    }
}

#[test]
fn imported_keys_or_kek_files_need_attestation() {
    let mut facts = facts();
    keys(&mut facts).groups[0].origin = KeyOrigin::Imported;
    for site in &mut facts.sites[..2] {
        site.status.as_mut().expect("heard").kek_in_token = false;
    }
    assert_eq!(with_status(facts.clone(), Status::Met), "K4 K6 K8 R4 R5 A2", "two files are fewer than t");
    site(&mut facts).kek_in_token = false;
    assert_eq!(with_status(facts, Status::Met), "K6 K8 R4 R5 A2");
}

#[test]
fn unknown_consent_rule_counts_as_not_met() {
    let unknown = Facts { replacements_need_consent: None, ..facts() };
    assert_eq!(with_status(unknown.clone(), Status::NotMet), "K4 K5");
    let signed = unsigned(unknown);
    assert!(signed.to_html().contains("two security officers can collect every key"));
    assert!(!signed.to_json().contains("replacements_need_consent"));
}

#[test]
fn a_site_that_was_not_heard_never_counts_as_met() {
    let mut facts = facts();
    facts.sites[4].status = None;
    facts.gaps.push(LogGap { node: Some(node(5)), reason: "it did not respond".to_owned() });
    more(&mut facts).gaps.push(Unread { node: Some(node(5)), reason: warifu_pages::Text::default() });
    facts.endings[1].erasures.truncate(4);
    assert_eq!(with_status(facts.clone(), Status::Met), "K2 K3 K6", "these rest on the replicated state alone");
    assert_eq!(with_status(facts.clone(), Status::ToAttest), "K1 A1");
    let signed = unsigned(facts.clone());
    let failed = signed.report.criteria.iter().filter(|criterion| criterion.has(Outcome::Failed));
    assert_eq!(failed.count(), 1, "silence is not a failure of the site, and only K5 fails");
    assert!(signed.to_html().contains("Data that could not be read"));

    (facts.keys, facts.crls) = (None, None);
    assert_eq!(with_status(facts, Status::Met), "");
}

#[test]
fn ten_times_the_ended_keys_lengthen_the_annex_but_not_the_page() {
    let [few, many] =
        [10, 100].map(|count| unsigned(Facts { endings: vec![facts().endings; count].concat(), ..facts() }));
    assert_eq!(few.to_html().matches("<tr>").count(), many.to_html().matches("<tr>").count());
    assert_eq!(many.annex().len() - few.annex().len(), 90 * facts().endings.len());
}

#[test]
fn a_report_is_not_whole_without_a_retired_log_or_the_keys_histories() {
    let [mut retired, mut unread] = [facts(), facts()];
    more(&mut retired).retired_logs.push(Unread { node: Some(node(1)), reason: warifu_pages::Text::default() });
    more(&mut unread).listings = None;
    assert_eq!([facts(), retired, unread].map(|facts| facts.is_whole()), [true, false, false]);
}

#[test]
fn destruction_receipts_are_overdue_after_three_days() {
    let status = |is_strict: bool, age: u64| {
        let mut facts = facts();
        facts.cluster.strict = is_strict.then(|| Strictness { since: 0, key_rules: KeyRules::default() });
        facts.endings[1].erasures.truncate(4);
        facts.endings[1].at = facts.prepared_at.minus(age);
        let criteria = unsigned(facts).report.criteria;
        let destruction = criteria.iter().find(|criterion| criterion.id == "K9").expect("K9");
        (destruction.status, destruction.has(Outcome::Failed))
    };
    for is_strict in [true, false] {
        assert_eq!(status(is_strict, 3 * DAY - 1), (Status::ToAttest, false));
        assert_eq!(status(is_strict, 3 * DAY), (Status::NotMet, true));
    }
}
