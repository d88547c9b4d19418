//! Roles, validity periods and certificate chains.

use std::assert_matches;

use warifu_client::verify::Check::{Failed, NotChecked, Passed};
use warifu_client::verify::{Checks, Report, TrustReport, VerifyOptions};
use warifu_protocol::{DocumentKind, UnixMillis};

use super::case::{Case, DOCTOR};
use super::support::{
    CA, Ca, SIGNING_TIME, check, ed25519, must_refuse, problems, signed_dispensing, signed_prescription, verify,
};

const YEAR_MS: u64 = 365 * 24 * 3600 * 1000;

fn check_with(xml: &str, anchors: &[&Ca], at: Option<UnixMillis>) -> Report {
    let anchors = anchors.iter().map(|ca| ca.certificate()).collect();
    verify(xml.as_bytes(), &VerifyOptions { anchors, at, ..VerifyOptions::default() })
}

#[test]
fn a_licence_for_the_other_document_is_refused() {
    let rows: [(&[&str], DocumentKind, bool); 7] = [
        (&["Medical Doctor"], DocumentKind::Prescription, true),
        (&["Dentist"], DocumentKind::Prescription, true),
        (&["Pharmacist", "Medical Doctor"], DocumentKind::Prescription, true),
        (&["Pharmacist"], DocumentKind::Prescription, false),
        (&["General Nurse"], DocumentKind::Prescription, false),
        (&[], DocumentKind::Prescription, false),
        (&["Medical Doctor"], DocumentKind::Dispensing, false),
    ];
    for (roles, kind, valid) in rows {
        let signer = CA.signer(ed25519(), roles);
        let xml = match kind {
            DocumentKind::Prescription => signed_prescription(&signer),
            DocumentKind::Dispensing => signed_dispensing(&CA.doctor(), &signer),
        };
        let report = check(&xml);
        assert_eq!(report.valid, valid, "{roles:?} {kind}: {report}");
        assert!(valid || problems(&report).contains("must be signed by"), "{report}");
    }
}

#[test]
fn a_certificate_that_is_not_for_non_repudiation_is_refused() {
    let signer = CA.signer_with(ed25519(), &["Medical Doctor"], &[rcgen::KeyUsagePurpose::DigitalSignature]);
    must_refuse(&signed_prescription(&signer), "nonRepudiation");
}

#[test]
fn certificates_are_checked_at_the_claimed_time_or_at_the_given_one() {
    let mut doctor = CA.doctor();
    let xml = signed_prescription(&doctor);
    for (at, valid) in
        [(SIGNING_TIME.minus(YEAR_MS), false), (SIGNING_TIME, true), (SIGNING_TIME.plus(1000 * YEAR_MS), false)]
    {
        let report = check_with(&xml, &[], Some(at));
        assert_eq!(report.valid, valid, "{report}");
        assert!(valid || problems(&report).contains("is valid from"), "{report}");
    }
    doctor.signing_time = SIGNING_TIME.plus(1000 * YEAR_MS);
    must_refuse(&signed_prescription(&doctor), "is valid from");
}

#[test]
fn a_chain_to_a_trusted_ca_is_needed_when_one_is_given() {
    let (ca, other) = (Ca::new("Trial CA"), Ca::new("Trial CA"));
    let xml = signed_dispensing(&ca.doctor(), &ca.pharmacist());
    let report = check_with(&xml, &[&other, &ca], None);
    assert!(report.valid, "{report}");
    for signature in &report.signatures {
        assert_matches!(&signature.trust, TrustReport::Chained { anchor } if anchor.contains("Trial CA"));
    }
    let report = check_with(&xml, &[&other], Some(SIGNING_TIME));
    assert!(!report.valid && problems(&report).contains("does not chain"), "{report}");
    let signature = &report.signatures[0];
    let reason = signature.problem.clone().unwrap();
    assert_eq!(signature.trust, TrustReport::Refused { reason: reason.clone() });
    let text = report.to_string();
    assert!(text.contains(&format!("refused at 2026-04-01T00:00:00Z: {reason}")), "{text}");
    assert!(!text.contains("no trusted CA"), "{text}");

    let untold = check(&xml);
    assert_eq!(untold.signatures[0].trust, TrustReport::NotAsked);
    assert!(untold.to_string().contains("not checked, since no trusted CA certificate was given"), "{untold}");
    let nurse = ca.signer(ed25519(), &["General Nurse"]);
    let early = check_with(&signed_prescription(&nurse), &[&ca], None);
    assert_eq!(early.signatures[0].trust, TrustReport::NotReached);
    assert!(early.to_string().contains("not checked, since an earlier check failed"), "{early}");
}

#[test]
fn each_fault_fails_its_own_check() {
    let ca = Ca::new("Other");
    let good = Case::by(&ca.rsa_doctor(DOCTOR, "旧姓〔試験〕医師"));
    let changed = Case::of(good.xml.replacen(":00:00", ":00:01", 1));
    for (case, checks, warnings) in [
        (changed, [Failed, NotChecked, NotChecked, NotChecked], ""),
        (Ca::new("Other").prescription(), [Passed, Failed, Passed, NotChecked], ""),
        (Case::by(&ca.pharmacist()), [Passed, NotChecked, Failed, NotChecked], ""),
        (Case::by(&ca.rsa_doctor(DOCTOR, "別人 太郎")), [Passed; 4], "signer-differs"),
        (good, [Passed; 4], ""),
    ] {
        let found = case.under(&ca).report().signatures.remove(0);
        let Checks { signature, chain, role, revocation } = found.checks;
        assert_eq!([signature, chain, role, revocation], checks);
        assert_eq!(String::from_iter(found.warnings.into_iter().map(|warning| warning.code)), warnings);
    }
}

#[test]
fn the_signing_certificate_must_be_the_one_that_was_signed_for() {
    use base64::Engine as _;
    let (doctor, stranger) = (CA.doctor(), CA.doctor());
    let base64 = |der: &[u8]| base64::engine::general_purpose::STANDARD.encode(der);
    let xml = signed_prescription(&doctor).replace(&base64(&doctor.certificate), &base64(&stranger.certificate));
    must_refuse(&xml, "SigningCertificateV2 names none");
}

#[test]
fn a_certificate_signed_with_sha_1_is_refused() {
    use der::{Decode as _, Encode as _};
    let mut doctor = CA.doctor();
    let mut certificate = x509_cert::Certificate::from_der(&doctor.certificate).unwrap();
    // ecdsa-with-SHA1
    certificate.signature_algorithm.oid = "1.2.840.10045.4.1".parse().unwrap();
    certificate.tbs_certificate.signature.oid = certificate.signature_algorithm.oid;
    doctor.certificate = certificate.to_der().unwrap();
    must_refuse(&signed_prescription(&doctor), "uses a broken hash");
}
