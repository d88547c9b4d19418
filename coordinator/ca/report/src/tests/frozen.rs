//! Signed reports. Release 0.3.0 verifies those of the first format with the verdicts given here.
//!
//! A failure means that reports which are already signed no longer verify. Undo the change that caused it: nothing
//! rewrites these files, and their hashes are fixed. Together they show every status, word and table of the first page.

use std::path::Path;

use warifu_protocol::canonical::sha256;
use warifu_protocol::{Genesis, Sha256};

use crate::page::v1::{DATA_END, DATA_START};
use crate::{Verdict, verify};

/// The genesis of all reports but the released one.
const GENESIS: &str = "fixtures/v1/genesis.toml";

/// A checkout may have changed the file's line endings.
fn read(path: &str) -> String {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect("a stored file");
    text.replace("\r\n", "\n")
}

/// Checks the page, and its data as a JSON file.
#[track_caller]
fn must_verify(path: &str, hash: &str, genesis: &str, expected: Verdict) {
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
    must_verify("fixtures/v1/released.html", hash, "fixtures/v1/released.toml", Verdict::Proved);
}

#[test]
fn the_sample_is_proved() {
    let hash = "85173e33d8d08423516e384bbac08db80fca0aa7fd2b29746df966e35b841d5c";
    must_verify("fixtures/v1/sample.html", hash, GENESIS, Verdict::Proved);
}

/// It was read from archives, and lacks every fact that can be missing.
#[test]
fn a_report_that_nobody_signed_is_incomplete() {
    let hash = "20500660ee3afb429b8a2193c2798008f681d46fba5c212084d77e4a82f7397a";
    must_verify("fixtures/v1/unsigned.html", hash, GENESIS, Verdict::Incomplete);
}

/// It has every kind of fault, extreme numbers, and more bindings than the page lists.
#[test]
fn a_report_that_only_the_preparer_signed_is_incomplete() {
    let hash = "2656a066bf060bcf285c07322d70e59e80af4f147f066985512c3c3bd51252ed";
    must_verify("fixtures/v1/prepared.html", hash, GENESIS, Verdict::Incomplete);
}

/// It has every opinion, the longest answers and unusual characters. Its roster follows from every kind of order that
/// changes a cluster, so it also fails if the rules for those become stricter.
#[test]
fn a_report_that_only_the_custodian_signed_is_incomplete() {
    let hash = "41d78501ebb00946c499570899006cb42b58e80c8c341cf2ddef103aa00f7fea";
    must_verify("fixtures/v1/attested.html", hash, GENESIS, Verdict::Incomplete);
}

/// The second is of a real cluster with a hundred revocations, a late CRL and a site that was away.
#[test]
fn reports_of_the_second_format_verify() {
    let hash = "f8a58f831c18c5795eec754b962fdaebd771d351e5c32621fbf7666716a3ce2a";
    must_verify("sample.html", hash, GENESIS, Verdict::Proved);
    let hash = "c3a004486e70ba5962563978678e7e9b6cb57e7e0bfe94ee0a8cbcaf491e86e3";
    must_verify("fixtures/v2/prepared.html", hash, "fixtures/v2/genesis.toml", Verdict::Incomplete);
}
