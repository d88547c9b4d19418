//! Exit codes, trusted files, and the two forms of output.

use std::path::Path;
use std::process::Command;

use warifu_testkit::DAY;

use super::support::{Ca, SIGNING_TIME, check, signed_prescription};

fn must_run(file: &Path, trust: &[&Path]) -> Option<i32> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_warifu"));
    command.args(["verify", "--json"]).arg(file).args(trust.iter().flat_map(|path| [Path::new("--trust"), path]));
    command.output().unwrap().status.code()
}

#[test]
fn exit_code_distinguishes_failure_kinds() {
    let ca = Ca::new("Trial CA");
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, content: &[u8]| {
        let path = directory.path().join(name);
        std::fs::write(&path, content).unwrap();
        path
    };
    let xml = signed_prescription(&ca.doctor());
    let good = file("good.xml", xml.as_bytes());
    let bad = file("bad.xml", xml.replace("U0ox", "U0oy").as_bytes());
    let anchor = file("ca.der", &ca.der);
    let stranger = file("stranger.pem", pem::encode(&pem::Pem::new("CERTIFICATE", Ca::new("Stranger").der)).as_bytes());
    let garbage = file("garbage.txt", b"garbage");
    let missing = directory.path().join("missing");
    let [unverified, invalid, unreadable] = [3, 1, 2].map(Some);
    assert_eq!(must_run(&good, &[]), unverified);
    assert_eq!(must_run(&good, &[&anchor]), unverified);
    assert_eq!(must_run(&good, &[directory.path()]), unverified);
    assert_eq!(must_run(&bad, &[]), invalid);
    assert_eq!(must_run(&good, &[&stranger]), invalid);
    assert_eq!(must_run(&missing, &[]), unreadable);
    assert_eq!(must_run(&good, &[&missing]), unreadable);
    assert_eq!(must_run(&good, &[&garbage]), unreadable);
    assert_eq!(must_run(directory.path(), &[]), unreadable);
}

#[test]
fn unusable_inputs_are_skipped_with_report() {
    let (ca, directory) = (Ca::new("Trial CA"), tempfile::tempdir().unwrap());
    let crl =
        |ca: &Ca, number, days: u64, serials: &[u64]| ca.issuer.crl(number, SIGNING_TIME.minus(days * DAY), serials);
    for (name, content) in [
        ("signed.xml", signed_prescription(&ca.rsa_doctor(7, "試験 医師")).into_bytes()),
        ("cas/ca.der", ca.der.clone()),
        ("cas/list.der", crl(&ca, 1, 2, &[])),
        ("crls/all.arl", [crl(&ca, 500, 2, &[]), vec![0x30, 0]].concat()),
        ("crls/foreign.crl", crl(&Ca::new("Other"), 1, 2, &[])),
        ("restored.crl", crl(&ca, 470, 1, &[7])),
    ] {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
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
        let mut command = Command::new(env!("CARGO_BIN_EXE_warifu"));
        command.current_dir(directory.path()).args([
            "verify",
            "signed.xml",
            "--trust",
            "cas",
            "--at",
            "2026-04-01 10:00",
        ]);
        let output = command.args(options.split(' ')).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && parts.iter().all(|part| said.contains(part)),
            "{options}: {said}"
        );
    }
}

#[test]
fn text_output_describes_signatures_with_coverage() {
    let ca = Ca::new("Trial CA");
    let report = check(&signed_prescription(&ca.doctor()));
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
    let ca = Ca::new("Trial CA");
    let directory = tempfile::tempdir().unwrap();
    let xml = signed_prescription(&ca.doctor());
    for (xml, code) in [(xml.clone(), 0), (xml.replace("U0ox", "U0oy"), 1)] {
        let file = directory.path().join("document.xml");
        std::fs::write(&file, &xml).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_warifu"))
            .arg("verify")
            .arg(&file)
            .args(["--json", "--waive=chain,revocation"])
            .output()
            .unwrap();
        assert_eq!((output.status.code(), String::from_utf8_lossy(&output.stderr).as_ref()), (Some(code), ""));
        let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let mut expected = serde_json::to_value(check(&xml)).unwrap();
        expected["signatures"][0]["checked_at"] = printed["signatures"][0]["checked_at"].clone();
        assert_eq!(printed, expected);
        assert_eq!(printed["valid"], code == 0);
    }
}
