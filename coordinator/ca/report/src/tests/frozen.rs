//! Signed reports, with the verdicts of the releases that wrote their formats: 0.3.0, 0.4.0 and 0.5.0.
//!
//! A failure means that reports which are already signed no longer verify. Undo the change that caused it: nothing
//! rewrites these files, and their hashes are fixed. Together they show every status, word and table of the three pages.

use std::path::Path;

use warifu_pages::Text;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Genesis, Sha256};

use crate::facts::{
    HandoverEvent, HandoverStep, KeyOrigin, OwedRevocation, RefusalCount, RefusalOf, Supplement, Switch, Unread,
};
use crate::page::v1::{DATA_END, DATA_START};
use crate::{ReportVerdict, SignedReport, verify};

/// The genesis of the reports that are not of a real cluster.
const GENESIS: &str = "fixtures/v1/genesis.toml";

/// A checkout may have changed the file's line endings.
fn read(path: &str) -> String {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect("a stored file");
    text.replace("\r\n", "\n")
}

/// Checks the page, and its data as a JSON file.
#[track_caller]
fn must_verify(path: &str, hash: &str, genesis: &str, expected: ReportVerdict) {
    let (page, genesis) = (read(path), Genesis::from_toml(&read(genesis)).expect("a genesis"));
    assert_eq!(Sha256::new(sha256(page.as_bytes())).to_string(), hash, "{path} was rewritten");
    let (json, _) = page.split_once(DATA_START).and_then(|(_, rest)| rest.split_once(DATA_END)).expect("data");
    for file in [&page, json] {
        let verification = verify(file.as_bytes(), &genesis);
        assert_eq!(verification.verdict, expected, "{path}: {:#?}", verification.lines());
    }
}

#[test]
fn the_report_of_a_real_cluster_that_the_release_signed_is_proved() {
    let hash = "1e6021f65660700c513ce8ae72b2794f25f3b0610f8fcdd8c7171f4039072263";
    must_verify("fixtures/v1/released.html", hash, "fixtures/v1/released.toml", ReportVerdict::Proved);
}

#[test]
fn the_sample_is_proved() {
    let hash = "85173e33d8d08423516e384bbac08db80fca0aa7fd2b29746df966e35b841d5c";
    must_verify("fixtures/v1/sample.html", hash, GENESIS, ReportVerdict::Proved);
}

/// It was read from archives, and lacks every fact that can be missing.
#[test]
fn a_report_that_nobody_signed_is_incomplete() {
    let hash = "20500660ee3afb429b8a2193c2798008f681d46fba5c212084d77e4a82f7397a";
    must_verify("fixtures/v1/unsigned.html", hash, GENESIS, ReportVerdict::Incomplete);
}

/// It has every kind of fault, extreme numbers, and more bindings than the page lists.
#[test]
fn a_report_that_only_the_preparer_signed_is_incomplete() {
    let hash = "2656a066bf060bcf285c07322d70e59e80af4f147f066985512c3c3bd51252ed";
    must_verify("fixtures/v1/prepared.html", hash, GENESIS, ReportVerdict::Incomplete);
}

/// It has every opinion, the longest answers and unusual characters. Its roster follows from every kind of order that
/// changes a cluster, so it also fails if the rules for those become stricter.
#[test]
fn a_report_that_only_the_custodian_signed_is_incomplete() {
    let hash = "41d78501ebb00946c499570899006cb42b58e80c8c341cf2ddef103aa00f7fea";
    must_verify("fixtures/v1/attested.html", hash, GENESIS, ReportVerdict::Incomplete);
}

/// The second is of a real cluster with a hundred revocations, a late CRL and a site that was away.
#[test]
fn reports_of_the_second_format_verify() {
    let hash = "f8a58f831c18c5795eec754b962fdaebd771d351e5c32621fbf7666716a3ce2a";
    must_verify("sample.html", hash, GENESIS, ReportVerdict::Proved);
    let hash = "c3a004486e70ba5962563978678e7e9b6cb57e7e0bfe94ee0a8cbcaf491e86e3";
    must_verify("fixtures/v2/prepared.html", hash, "fixtures/v2/genesis.toml", ReportVerdict::Incomplete);
}

#[test]
fn the_report_that_the_fourth_release_signed_is_proved() {
    let hash = "d4f8d5655d524ab51cbfca4474f93a09c7b568cb0dd4edafb35dbe3d92b961d0";
    must_verify("fixtures/v2/released.html", hash, "fixtures/v2/released.toml", ReportVerdict::Proved);
}

/// The stored reports of the second format lack the rare cases, so this takes them from those of the first. The hashes
/// are of the pages that the code of release 0.4.0 renders.
#[test]
fn the_second_page_shows_rare_cases_as_released() {
    const CODES: &str = "card-revoked card-pending card-x credential-x certificate-x session-x statement-x seq-x \
        signing-time role-x crl-x terminal-x facility-x order-x approval other";
    let mut pages = Vec::new();
    for name in ["unsigned", "prepared", "attested"] {
        let (mut signed, _) = SignedReport::read(read(&format!("fixtures/v1/{name}.html")).as_bytes()).expect(name);
        "warifu-report-v2".clone_into(&mut signed.format);
        let facts = &mut signed.report.facts;
        let refusal = |code: &str| RefusalCount { of: RefusalOf::Call, code: code.to_owned(), count: 1 };
        facts.activity.refusals.extend(CODES.split(' ').map(refusal));
        let retired_logs = vec![Unread { node: None, reason: Text::new("理由", "a reason") }];
        facts.supplement = Some(Supplement { retired_logs, ..Supplement::default() });
        pages.push(Sha256::new(sha256(signed.to_html().as_bytes())).to_string());
    }
    let released = [
        "0b591af46c8956da04da9a92092ddcc10d0f455c747aae0ce317fe57a21fbf9d",
        "0c7efca7b60c1581d37e6adde897e0d7ce51e16139c7082976f277f47113a36a",
        "4bd44926f54fa664abe57579c155ffa420e86ccf05dc9f3334ea3cc3fc8cf150",
    ];
    assert_eq!(pages, released);
}

#[test]
fn the_report_that_the_fifth_release_signed_is_proved() {
    let hash = "f61304acca794653d285033cbd093e84efe7787f9e4ce2c0df6be2fb1f574d4d";
    must_verify("fixtures/v3/released.html", hash, "fixtures/v3/released.toml", ReportVerdict::Proved);
}

/// The hashes are of the pages that the code of release 0.5.0 renders.
#[test]
fn the_third_page_shows_rare_cases_as_released() {
    let (mut signed, _) = SignedReport::read(read("fixtures/v3/released.html").as_bytes()).expect("a report");
    let facts = &mut signed.report.facts;
    facts.endings.iter_mut().for_each(|ending| ending.erasures.truncate(2));
    let renewals = facts.supplement.as_mut().and_then(|more| more.renewals.as_mut()).expect("renewals");
    let (switch, owed) = (renewals.switches[0].clone(), renewals.owed_revocations[0].clone());
    let mut unattested = Switch { origin: KeyOrigin::Generated, ..switch.clone() };
    unattested.erasures.truncate(2);
    unattested.erasures[0].proved = true;
    let waiting = Switch { origin: KeyOrigin::Dealt, destroyed_at: None, erasures: Vec::new(), ..switch };
    renewals.switches.extend([unattested, waiting]);
    renewals.owed_revocations.push(OwedRevocation { due: None, ..owed });
    renewals.handovers.push(HandoverEvent { step: HandoverStep::Ended, ..renewals.handovers[0].clone() });

    let hash = |signed: &SignedReport| Sha256::new(sha256(signed.to_html().as_bytes())).to_string();
    let in_time = hash(&signed);
    signed.report.facts.prepared_at = signed.report.facts.prepared_at.plus(30 * warifu_testkit::DAY);
    let overdue = hash(&signed);
    signed.report.facts.keys = None;
    let released = [
        "5119d5be465b8e49ba0fc2a609c952b7e5b1f7baaa6d462327fd0f9827088615",
        "8112e0459a1d110a8c480c7a32a13cd49d59fca75e2f8f5d156a06695c8f52b3",
        "74cf85e03f2eba63dcd59c333bfa11a9d9302107fe51035cce95dcd065b7f259",
    ];
    assert_eq!([in_time, overdue, hash(&signed)], released);
}
