//! The service's own samples, which are not in the repository.

use warifu_client::verify::timestamp::verify_token;
use warifu_client::verify::{Check, Report, Verifier, VerifyOptions};
use warifu_document::XmlDocument;
use warifu_pki::Certificate;
use warifu_protocol::DocumentKind;
use warifu_testkit::{DAY, NOW, public_sample};

use super::support::{CA, check, must_accept};
use super::tampering::{replace_byte, signed_range};
use super::timestamps::{text_range, timestamp, unsigned, with_token};
use crate::support::command::must_contain;

/// Each signed sample, with the time of its outermost signature's timestamp. The second contains the first.
const SAMPLES: [(&str, &str); 2] = [
    ("prescription-004-signed-rsa.xml", "2022-09-07T08:18:25.197Z"),
    ("dispensing-005-signed-rsa.xml", "2022-09-30T09:40:56.797Z"),
];
const ROOT: &str = "MHLW HPKI Root CA V2";
const TIMESTAMP_CA: &str = "Test CA for TimeStampServer";

/// Verifies a sample under one of the CAs inside it, long after all its certificates have expired.
fn verify_under(ca: &str, xml: &str) -> Report {
    let named = |name: &str| {
        let is_named = |certificate: &Certificate| certificate.subject().to_string().contains(name);
        vec![unsigned(xml).certificates.into_iter().find(is_named).unwrap()]
    };
    let options = VerifyOptions {
        anchors: named(ca),
        timestamp_anchors: named(TIMESTAMP_CA),
        allow_test_policy: true,
        ..VerifyOptions::default()
    };
    Verifier::new(options, &[]).verify(xml.as_bytes(), NOW.plus(30 * 365 * DAY))
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn the_rsa_sample_is_valid_as_it_stands() {
    let xml = public_sample("prescription-004-signed-rsa.xml");
    let report = must_accept(&xml);
    let signature = &report.signatures[0];
    assert_eq!(signature.claimed_signing_time.as_deref(), Some("2022-09-07T08:08:01Z"));
    assert_eq!(signature.signer.as_ref().unwrap().roles, ["Medical Doctor"]);
    let uncovered = ["AdditionalPrescriptionInformation", "PrescriptionManagement", "xa:UnsignedProperties"];
    must_contain(&report.to_string(), &uncovered).unwrap();
    must_contain(&report.to_string(), &["claimed", "Medical Doctor"]).unwrap();
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn rsa_sample_chains_through_signing_ca_to_root() {
    let xml = public_sample(SAMPLES[0].0);
    for (name, valid) in [("HPKI-01-MedisSignCA2", true), (ROOT, true), (TIMESTAMP_CA, false)] {
        let report = verify_under(name, &xml);
        assert_eq!(report.valid, valid, "{name}: {report}");
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn both_samples_are_judged_at_their_timestamps() {
    for (index, (name, _)) in SAMPLES.into_iter().enumerate() {
        let report = verify_under(ROOT, &public_sample(name));
        assert!(report.valid && report.signatures.len() == index + 1, "{report}");
        for (index, signature) in report.signatures.iter().enumerate() {
            assert_eq!(signature.checked_at.as_deref(), Some(SAMPLES[index].1), "{report}");
            assert_eq!(signature.checks.chain, Check::Passed, "{report}");
            assert_eq!(signature.timestamps.archive_not_checked, index);
        }
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn tampered_sample_is_not_judged_at_its_timestamp() {
    for (index, (name, _)) in SAMPLES.into_iter().enumerate() {
        let xml = public_sample(name);
        let token = timestamp(&xml).token;
        let in_token = |position: usize| {
            let mut changed = token.clone();
            changed[position] ^= 1;
            with_token(&xml, index, &changed)
        };
        let in_element = |name, offset: usize| replace_byte(&xml, text_range(&xml, name, index).start + offset);
        let seconds = token.windows(6).position(|bytes| bytes == b"202209").unwrap() + 13;
        for changed in [
            in_token(seconds),
            in_token(token.len() - 1),
            in_element("xs:SignatureValue", 9),
            in_element("xa:SigningTime", 18),
        ] {
            let report = verify_under(ROOT, &changed);
            let signature = &report.signatures[index];
            assert!(signature.checked_at.iter().all(|time| !time.starts_with("2022")), "{report}");
            assert_ne!(signature.checks.chain, Check::Passed, "{report}");
        }
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES and a release run"]
fn every_bit_of_the_samples_tokens_counts() {
    for (name, _) in SAMPLES {
        let xml = public_sample(name);
        let (stamp, others) = (timestamp(&xml), unsigned(&xml).certificates);
        verify_token(&stamp.token, &stamp.stamped, &others).unwrap();
        for bit in 0..stamp.token.len() * 8 {
            let mut changed = stamp.token.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(verify_token(&changed, &stamp.stamped, &others).is_err(), "bit {bit} in {name}");
        }
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES and a release run"]
fn unsigned_token_bytes_allow_only_algorithm_alias() {
    let xml = public_sample(SAMPLES[0].0);
    let (stamp, others) = (timestamp(&xml), unsigned(&xml).certificates);
    // The gaps are the statement, the certificate, its issuer's name, the signed attributes and the signature.
    let positions = [0..62, 158..166, 1103..1118, 1219..1241, 1512..1531].into_iter().flatten();
    let changes = positions.flat_map(|position: usize| (0..=u8::MAX).map(move |byte| (position, byte)));
    let accepted = changes.filter(|&(position, byte)| {
        let mut changed = stamp.token.clone();
        changed[position] = byte;
        changed != stamp.token && verify_token(&changed, &stamp.stamped, &others).is_ok()
    });
    // This turns sha512WithRSAEncryption into rsaEncryption, which OpenSSL writes.
    assert_eq!(Vec::from_iter(accepted), [(1524, 1)]);
}

#[test]
#[ignore = "needs WARIFU_SAMPLES and a release run"]
fn the_rsa_sample_is_refused_after_a_change_to_any_signed_byte() {
    let xml = public_sample("prescription-004-signed-rsa.xml");
    for name in ["PrescriptionDocument", "xs:KeyInfo", "xa:SignedProperties", "xs:SignedInfo", "xs:SignatureValue"] {
        for position in signed_range(&xml, name) {
            // Line breaks inside the value are no part of the value.
            if name == "xs:SignatureValue" && xml.as_bytes()[position].is_ascii_whitespace() {
                continue;
            }
            assert!(!check(&replace_byte(&xml, position)).valid, "byte {position} in {name}");
        }
    }
}

#[test]
#[ignore = "needs WARIFU_SAMPLES"]
fn the_unsigned_sample_comes_out_signed_in_the_shape_of_the_signed_one() {
    let unsigned = public_sample("prescription-004-unsigned.xml");
    let theirs = public_sample("prescription-004-signed-rsa.xml");
    let ours = CA.doctor().sign(&unsigned, DocumentKind::Prescription);
    assert!(check(&ours).valid);
    assert_eq!(shape(&ours), shape(&theirs));
}

/// Names of elements and attributes in document order, without what archiving adds.
fn shape(xml: &str) -> Vec<String> {
    let document = XmlDocument::parse(xml.as_bytes()).unwrap();
    let tree = document.tree();
    let archived = document
        .nodes()
        .find(|&node| tree.element(node).is_some_and(|element| element.name.local_name == "UnsignedProperties"));
    let mut shape = Vec::new();
    for node in document.nodes() {
        let Some(element) = tree.element(node) else { continue };
        if archived.is_some_and(|archived| node == archived || tree.ancestors(node).contains(&archived)) {
            continue;
        }
        shape.push(element.name.prefixed_name().into_owned());
        shape.extend(element.attributes.iter().map(|attribute| format!("@{}", attribute.name.prefixed_name())));
        shape.extend(element.namespace_declarations.iter().map(|(prefix, uri)| format!("xmlns:{prefix}={uri}")));
    }
    shape
}
