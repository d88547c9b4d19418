//! Exit codes, trusted files, and the two forms of output.

use tempfile::TempDir;
use warifu_testkit::DAY;

use super::support::{CA, Ca, SIGNING_TIME, check, signed_prescription};
use crate::support::command::{Ended, Ends as _, must_contain, warifu};

/// Returns a directory with these files.
fn directory_with<const N: usize>(files: [(&str, Vec<u8>); N]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    directory
}

#[track_caller]
fn verify(directory: &TempDir, code: i32, arguments: &str) -> Ended {
    warifu(directory.path(), &format!("verify {arguments}")).ends(code).unwrap()
}

#[test]
fn exit_code_distinguishes_failure_kinds() {
    let xml = signed_prescription(&CA.doctor());
    let directory = directory_with([
        ("bad.xml", xml.replace("U0ox", "U0oy").into()),
        ("good.xml", xml.into()),
        ("ca.der", CA.der.clone()),
        ("stranger.pem", pem::encode(&pem::Pem::new("CERTIFICATE", Ca::new("Stranger").der)).into()),
        ("garbage.txt", "garbage".into()),
    ]);
    let unverified = (3, &["good.xml", "good.xml --trust ca.der", "good.xml --trust ."][..]);
    let invalid = (1, &["bad.xml", "good.xml --trust stranger.pem"][..]);
    let unreadable = (2, &["missing", "good.xml --trust missing", "good.xml --trust garbage.txt", "."][..]);
    for (code, lines) in [unverified, invalid, unreadable] {
        for arguments in lines {
            verify(&directory, code, &format!("--json {arguments}"));
        }
    }
}

#[test]
fn unusable_inputs_are_skipped_with_report() {
    let ca = Ca::new("Trial CA");
    let crl =
        |ca: &Ca, number, days: u64, serials: &[u64]| ca.issuer.crl(number, SIGNING_TIME.minus(days * DAY), serials);
    let directory = directory_with([
        ("signed.xml", signed_prescription(&ca.rsa_doctor(7, "試験 医師")).into_bytes()),
        ("cas/ca.der", ca.der.clone()),
        ("cas/list.der", crl(&ca, 1, 2, &[])),
        ("crls/all.arl", [crl(&ca, 500, 2, &[]), vec![0x30, 0]].concat()),
        ("crls/foreign.crl", crl(&Ca::new("Other"), 1, 2, &[])),
        ("restored.crl", crl(&ca, 470, 1, &[7])),
    ]);
    let own_policy = format!("--policy 1.2.392.1 --policy {}", super::support::PRODUCTION_POLICY);
    let rows: [(&str, i32, &[&str]); 13] = [
        ("--crl crls", 0, &["revocation passed", "list.der` is not used", "object 2 of", "foreign.crl` is not used"]),
        ("--crl crls --crl restored.crl", 1, &["revocation FAILED"]),
        ("--crl crls/foreign.crl", 2, &["foreign.crl` is not used"]),
        ("--crl crls --crl absent", 2, &["cannot read `absent`"]),
        ("--trust crls", 2, &["`crls` has nothing usable"]),
        ("--timestamp-trust crls", 2, &["`crls` has nothing usable"]),
        ("--timestamp-trust cas --json --checks", 3, &["\"timestamps\"", "\"valid\": false"]),
        (&own_policy, 3, &["UNVERIFIED", "--crl"]),
        ("--waive revocation --json", 0, &["\"revocation\": \"waived\""]),
        ("--waive revocation --crl restored.crl", 1, &["revocation FAILED"]),
        ("--waive signature", 2, &["chain, revocation"]),
        ("--policy 1.2.392.1", 1, &["polic"]),
        ("--policy production", 2, &["write its OID"]),
    ];
    for (options, code, parts) in rows {
        let mut command = warifu(directory.path(), &format!("verify signed.xml --trust cas {options}"));
        let Ended { out, err, .. } = command.args(["--at", "2026-04-01 10:00"]).ends(code).unwrap();
        must_contain(&(out + &err), parts).expect(options);
    }
}

#[test]
fn text_output_describes_signatures_with_coverage() {
    let report = check(&signed_prescription(&CA.doctor()));
    let text = report.to_string();
    for expected in [
        "VALID prescription 0b7a3c52-6f0e-4a5e-9f0d-3a1f5b2c4d6e",
        "/Document/Prescription/PrescriptionDocument",
        "CN=Taro Shiken",
        "[Medical Doctor]",
        "Ed25519",
        "2026-04-01T00:00:00Z (claimed by the signer)",
        "no timestamp was verified",
        "trust      not checked, since no trusted CA certificate was given",
        "Not covered by any valid signature:",
        "/Document/Prescription/PrescriptionManagement",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(json["valid"], true);
    assert_eq!(json["signatures"][0]["trust"]["status"], "not_checked");
    assert_eq!(json["signatures"][0]["signer"]["roles"][0], "Medical Doctor");
}

#[test]
fn json_output_is_single_verdict() {
    let xml = signed_prescription(&CA.doctor());
    for (xml, code) in [(xml.clone(), 0), (xml.replace("U0ox", "U0oy"), 1)] {
        let directory = directory_with([("document.xml", xml.clone().into())]);
        let ended = verify(&directory, code, "document.xml --json --waive=chain,revocation");
        assert_eq!(ended.err, "");
        let printed = ended.json().unwrap();
        let mut expected = serde_json::to_value(check(&xml)).unwrap();
        expected["signatures"][0]["checked_at"] = printed["signatures"][0]["checked_at"].clone();
        assert_eq!(printed, expected);
        assert_eq!(printed["valid"], code == 0);
    }
}
