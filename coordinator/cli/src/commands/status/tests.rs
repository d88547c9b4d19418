//! The output of `warifu status` for given answers.

use std::path::Path;

use warifu_api::{NodeReport, RosterHead, RsaKeysAtSites, StatusAnswer};
use warifu_desk::facts::Assessment;
use warifu_protocol::health::{LAG_MILLIS_MAX, RefreshProgress};
use warifu_protocol::wire::NodeStatus;
use warifu_protocol::{ClusterId, ConsentRule, NodeId, Sha256};

use super::coordinators::{Coordinator, best};
use super::nodes::row;
use super::report::Report;
use super::{comparison, output, runbooks};

fn report(status: &StatusAnswer) -> Report {
    Report {
        status: status.clone(),
        coordinators: Vec::new(),
        roster: Assessment::default(),
        consent_rule: None,
        generation: warifu_api::GenerationAnswer::default(),
        keys: None,
        reserve_warnings: Vec::new(),
    }
}

fn text(status: &StatusAnswer) -> String {
    output::text(&report(status))
}

fn text_under(rule: Option<&ConsentRule>, roster: &Assessment) -> String {
    output::text(&Report { consent_rule: rule.cloned(), roster: roster.clone(), ..report(&answer(&[], 0)) })
}

/// Returns a ready coordinator, but for what `change` does.
fn coordinator(url: &str, change: impl FnOnce(&mut StatusAnswer)) -> Coordinator {
    let mut status = answer(&[], 0);
    change(&mut status);
    let roster = Some(RosterHead { revision: 1, chain: Sha256::new([1; 32]) });
    Coordinator { url: url.to_owned(), status: Ok(status), roster, clock_ahead_millis: Some(0), lacks_recovery: false }
}

fn silent(url: &str) -> Coordinator {
    Coordinator { status: Err("it is silent".to_owned()), roster: None, ..coordinator(url, |_| {}) }
}

fn cut_off(url: &str) -> Coordinator {
    coordinator(url, |status| status.reasons = vec!["0 of 5 nodes are ready to sign".to_owned()])
}

fn retired(url: &str) -> Coordinator {
    Coordinator { lacks_recovery: true, ..coordinator(url, |_| {}) }
}

#[test]
fn reports_through_a_ready_coordinator_of_the_current_cluster() {
    let ready = |url| coordinator(url, |_| {});
    let foreign = coordinator("a", |status| status.cluster = ClusterId::new([2; 32]));
    for (both, expected) in [
        ([ready("a"), ready("b")], Some(0)),
        ([cut_off("a"), ready("b")], Some(1)),
        ([silent("a"), cut_off("b")], Some(1)),
        ([retired("a"), cut_off("b")], Some(1)),
        ([foreign, cut_off("b")], Some(1)),
        ([silent("a"), silent("b")], None),
    ] {
        assert_eq!(best(&both, Some(ClusterId::new([1; 32]))).map(|(place, _)| place), expected);
    }
}

#[test]
fn each_difference_between_coordinators_is_a_finding_with_a_runbook() {
    let other_roster = Some(RosterHead { revision: 0, chain: Sha256::new([2; 32]) });
    let usual = || coordinator("b", |_| {});
    for (other, words, runbook) in [
        (silent("b"), "at b gives no status", "coordinator-down"),
        (cut_off("b"), "at b cannot sign", "coordinator-down"),
        (retired("b"), "at b LACKS A RECOVERY", "recover"),
        (coordinator("b", |status| status.cluster = ClusterId::new([2; 32])), "another cluster", "coordinator-down"),
        (Coordinator { roster: other_roster, ..usual() }, "rosters differ", "change-roster"),
        (Coordinator { roster: None, ..usual() }, "at b was NOT COMPARED", "coordinator-down"),
        (coordinator("b", |status| status.nodes[1].usable = false), "at b cannot use node 2,", "coordinator-down"),
        (coordinator("b", |status| status.nodes[2].clock_wrong = Some(true)), "clock of node 3", "clock-behind"),
    ] {
        let first = coordinator("a", |status| status.nodes[2].clock_wrong = Some(false));
        let found = comparison::lines(&[first, other], ClusterId::new([1; 32]));
        let [line] = &found[..] else { panic!("{words}: {found:?}") };
        assert!(line.text.contains(words) && line.runbook.as_deref() == Some(runbook), "{line:?}");
    }
    assert!(comparison::lines(&[coordinator("a", |_| {}), usual()], ClusterId::new([1; 32])).is_empty());
}

#[test]
fn a_wrong_clock_of_this_machine_is_a_finding() {
    for (ahead, expected) in [(5_000, None), (60_000, Some("60 s ahead of")), (-60_000, Some("60 s behind"))] {
        let one = Coordinator { clock_ahead_millis: Some(ahead), ..coordinator("a", |_| {}) };
        let found = comparison::lines(&[one], ClusterId::new([1; 32]));
        assert_eq!(found.len(), expected.iter().count(), "{found:?}");
        assert!(found.iter().zip(expected).all(|(line, words)| line.text.contains(words)), "{found:?}");
    }
}

#[test]
fn unready_node_is_shown_with_runbook() {
    let mut status = answer(&[], 300);
    let stalled = "the write to the store has waited 9 s; see runbooks/disk-stalled.md";
    status.nodes[0].status.iter_mut().for_each(|node| node.reasons = vec![stalled.to_owned()]);
    assert_eq!(row(&status.nodes[0])[1], "A DISK IS STALLED");
    let said = text(&status);
    assert!(said.lines().any(|line| line == format!("node 1: {stalled}")), "CRLs hide no other reason: {said}");
    assert!(said.contains("are refused; see runbooks/crl-stale.md"), "{said}");
    let findings = output::json(&report(&status))["findings"].take();
    let count = |name: &str| findings.as_array().into_iter().flatten().filter(|one| one["runbook"] == name).count();
    assert_eq!((count("disk-stalled"), count("crl-stale")), (2, 300));

    for (reason, is_confirmed, state) in [
        ("the key-encryption key is not writable", true, "confirmed, but NOT READY"),
        ("this node doubts its clock, which jumped", false, "DOUBTS ITS CLOCK"),
        ("this node is drained, until a restart", false, "drained"),
    ] {
        let node = status.nodes[0].status.as_mut().expect("a status");
        (node.reasons, node.confirmed) = (vec![reason.to_owned()], is_confirmed);
        assert_eq!(row(&status.nodes[0])[1], state);
    }
}

#[test]
fn a_reason_leads_to_its_runbook() {
    for (reason, runbook) in [
        ("this node is not confirmed since it started: see runbooks/lost-disk.md", "lost-disk"),
        ("this coordinator is stopping; use another one", "coordinator-down"),
        ("this coordinator is drained, until a restart or `drain --cancel`; use another one", "README"),
        ("node 2 has a clock 40 s ahead of this coordinator's", "clock-behind"),
        ("this node lags 9 s behind the log; check its network link, disk and clock", "no-leader"),
        ("1 of 3 nodes are ready to sign; a signature needs 2: node 1 does not respond", "node-unconfirmed"),
        ("ALARM: the key shares of credential 1 do not combine to a valid signature", "culprit-named"),
        ("something new; see runbooks/../x.md", "README"),
    ] {
        assert_eq!(runbooks::for_reason(reason), runbook, "{reason}");
    }
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/runbooks");
    for (_, runbook) in runbooks::BY_WORDS {
        assert!(directory.join(format!("{runbook}.md")).exists(), "{runbook}");
    }
}

pub(crate) fn answer(reasons: &[&str], stale: usize) -> StatusAnswer {
    let nodes = (1..=5).filter_map(NodeId::new).map(|node| {
        let reason =
            |number| format!("the CRL of CN=City {number} is stale; sessions with its certificates are refused");
        let status = NodeStatus { reasons: (0..stale).map(reason).collect(), ..warifu_testkit::node_status(node) };
        NodeReport {
            node,
            status: Some(status),
            unreachable: None,
            usable: true,
            excluded: false,
            commitments: 16,
            latency_micros: None,
            clock_wrong: None,
            lag_millis: None,
            missed_stops: None,
        }
    });
    StatusAnswer {
        cluster: ClusterId::new([1; 32]),
        coordinator: "coordinator-1".parse().expect("a name"),
        version: "0.1.0".to_owned(),
        threshold: 3,
        signers_ready: 5,
        reasons: reasons.iter().map(|&reason| reason.to_owned()).collect(),
        login_reasons: Vec::new(),
        refused_to_some: Vec::new(),
        rsa_keys: None,
        tree_signatures: true,
        suites: Vec::new(),
        refresh: None,
        warnings: Vec::new(),
        nodes: nodes.collect(),
    }
}

#[test]
fn the_summary_follows_the_table() {
    let mut status = answer(&[], 0);
    assert!(
        text(&status).ends_with("signing is possible: 5 nodes are ready, 3 are needed\nlogins are possible"),
        "{}",
        text(&status)
    );
    status.login_reasons = vec!["no leader".to_owned()];
    status.refused_to_some = vec!["cards of one city".to_owned()];
    let said = text(&status);
    assert!(said.contains("signing is possible") && said.contains("LOGINS ARE NOT POSSIBLE: no leader"), "{said}");
    assert!(said.ends_with("SOME HOLDERS ARE REFUSED: cards of one city; see runbooks/README.md"), "{said}");
    status.reasons = vec!["no leader".to_owned()];
    let said = text(&status);
    assert!(
        said.contains("SIGNING IS NOT POSSIBLE: no leader") && said.contains("NOT POSSIBLE, for the same reason"),
        "{said}"
    );
}

#[test]
fn reports_due_refreshes_with_awaited_nodes() {
    let said = |due, waits_for| {
        text(&StatusAnswer { refresh: Some(RefreshProgress { due, rsa_due: due / 2, waits_for }), ..answer(&[], 0) })
    };
    assert!(!said(0, Vec::new()).to_lowercase().contains("refresh"));
    assert!(said(8, Vec::new()).ends_with("keys due for a refresh: 8 (RSA: 4)"));
    assert!(said(8, Vec::from_iter(NodeId::new(5))).contains("THE REFRESH OF RSA KEYS WAITS FOR node 5:"));
}

#[test]
fn warns_when_rsa_keys_tolerate_no_node_loss() {
    let rests = |sites| {
        let status = StatusAnswer { rsa_keys: Some(vec![RsaKeysAtSites { sites, keys: 1_000 }]), ..answer(&[], 0) };
        text(&status).lines().last().unwrap_or_default().to_owned()
    };
    assert_eq!(rests(4), "1000 RSA keys are held by 4 nodes, 3 are needed to sign");
    assert_eq!(
        rests(3),
        "1000 RSA keys are held by 3 nodes, 3 are needed to sign: no further node may be lost; see runbooks/keys-cannot-sign.md"
    );
    assert!(rests(2).contains("TOO FEW, these keys cannot sign"), "{}", rests(2));
}

#[test]
fn lagging_or_wrong_clock_site_is_not_ready() {
    let suite = |suite: &str, keys_unable, reserve, reasons: &[&str]| warifu_api::SuiteReport {
        suite: suite.to_owned(),
        keys: Some(9),
        keys_unable,
        reserve,
        reasons: reasons.iter().map(|&reason| reason.to_owned()).collect(),
    };
    let table = [
        (suite("rsa", 9, 0, &["too few"]), "RSA keys (9 in use): CANNOT SIGN"),
        (suite("rsa", 4, 0, &[]), "RSA keys (9 in use): 4 CANNOT SIGN"),
        (suite("rsa", 0, 0, &[]), "RSA keys (9 in use): can sign; NO RESERVE, no further node may be lost"),
        (suite("ed25519", 0, 2, &[]), "Ed25519 keys (9 in use): can sign; 2 more nodes can be lost"),
    ];
    for (suite, line) in table {
        let said = text(&StatusAnswer { suites: vec![suite], ..answer(&[], 0) });
        assert!(said.lines().any(|said| said.trim_end_matches("; see runbooks/keys-cannot-sign.md") == line), "{said}");
    }
    let mut status = answer(&[], 0);
    (status.nodes[0].clock_wrong, status.nodes[1].lag_millis) = (Some(true), Some(LAG_MILLIS_MAX));
    let states = status.nodes.iter().take(3).map(|report| row(report)[1].clone());
    assert_eq!(Vec::from_iter(states), ["WRONG CLOCK", "LAGS BEHIND THE LOG", "ready"]);
    let now = warifu_testkit::NOW.plus(1_000);
    status.nodes.iter_mut().take(3).for_each(|report| {
        report.clock_wrong = Some(true);
        report.status.iter_mut().for_each(|status| status.now = now.plus(120_000));
    });
    assert_eq!(warifu_client::terminal::clock_ahead(&status, now), Some(1_000), "a terminal goes by the other sites");
}

#[test]
fn says_whether_replacements_are_known_to_need_consent() {
    for (holds, words) in
        [(Some(true), "needs the consent of 3 sites"), (Some(false), "WITHOUT CONSENT"), (None, "NOT KNOWN")]
    {
        let consent_rule = holds.map(|holds| ConsentRule { holds, demanded_by: Vec::from_iter(NodeId::new(2)) });
        let said = text_under(consent_rule.as_ref(), &Assessment::default());
        assert!(said.contains(words), "{said}");
        assert_eq!(said.contains("two security officers can collect every key"), holds == Some(false), "{said}");
    }
}

#[test]
fn lists_the_steps_that_a_conversion_still_needs() {
    use warifu_protocol::facts::ConversionStage::{Applied, Done, NeedsBackup, Possible};

    for (stage, count, first) in
        [(NeedsBackup, 3, "backup point"), (Possible, 2, "make-strict"), (Applied, 1, "backs up"), (Done, 0, "")]
    {
        let said = text_under(None, &Assessment { conversion: Some(stage), ..Assessment::default() });
        let steps = Vec::from_iter(said.lines().filter(|line| line.starts_with("the conversion still needs")));
        assert!(steps.len() == count && steps.iter().take(1).all(|step| step.contains(first)), "{said}");
    }
}

#[test]
fn calls_a_cluster_strict_only_if_that_was_verified() {
    let rule = ConsentRule { holds: true, demanded_by: Vec::new() };
    for is_strict in [Some(true), Some(false), None] {
        let said = text_under(Some(&rule), &Assessment { is_strict, ..Assessment::default() });
        let found = ["strict cluster", "legacy cluster", "NOT VERIFIED"].map(|words| said.contains(words));
        assert_eq!(found, [Some(true), Some(false), None].map(|kind| kind == is_strict), "{said}");
    }
}

#[test]
fn does_not_say_that_a_retired_cluster_can_sign() {
    for is_retired in [true, false] {
        let roster = Assessment { is_retired, ..Assessment::default() };
        assert_eq!(Report { roster: roster.clone(), ..report(&answer(&[], 0)) }.can_sign(), !is_retired);
        let said = text_under(None, &roster);
        assert_eq!(said.contains("signing is possible"), !is_retired, "{said}");
    }
}

#[test]
fn hundreds_of_stale_crls_fit_on_a_screen() {
    let said = text(&answer(&["all are stale"], 300));
    assert!(said.lines().count() <= 24, "{} lines:\n{said}", said.lines().count());
    assert!(
        said.contains("node 1, 2, 3, 4, 5: the CRL of CN=City 0 is stale") && said.contains("and 292 more messages"),
        "{said}"
    );
}
