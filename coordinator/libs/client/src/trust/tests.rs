#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use warifu_pki::Profile;
use warifu_protocol::AnchorKind;
use warifu_testkit::{Ca, HOUR, NOW};

use super::loaded::NAMED_MAX;
use super::stored::EARLIER_MAX;
use super::*;
use crate::files::CERTIFICATES_BYTES_MAX;
use warifu_protocol::der_or_pem::OBJECTS_MAX;

fn new_ca() -> Ca {
    Ca::new(AnchorKind::HpkiSigning, "CA")
}

fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    pem::encode(&pem::Pem::new(label, der)).into()
}

fn put(directory: &Path, name: &str, content: &[u8]) -> PathBuf {
    fs::write(directory.join(name), content).unwrap();
    directory.join(name)
}

fn parsed(bytes: &[u8]) -> Loaded<FetchedCrl> {
    crls_in(bytes, "all", Profile::RelyingParty).unwrap()
}

fn numbers(found: &Loaded<FetchedCrl>) -> Vec<u64> {
    found.usable().map(|one| one.crl.number().to_u64().unwrap()).collect()
}

#[track_caller]
fn assert_names(errors: &[LoadError], parts: &[&str]) {
    let lines = describe(errors);
    assert!(
        lines.len() == parts.len() && lines.iter().zip(parts).all(|(line, part)| line.contains(part)),
        "{lines:#?}"
    );
}

#[test]
fn an_unusable_object_in_a_bundle_hides_no_other() {
    let ca = new_ca();
    let [one, two] = [1, 2].map(|number| ca.crl(number, NOW, &[]));
    let [first, last] = [&one, &two].map(|der| pem("X509 CRL", der));
    let der = [&one[..], b"\x30\0", &two, b"\r\n"].concat();
    let between = |middle: &[u8]| [&first[..], middle, &last].concat();
    for (bundle, expected) in [
        (between(&pem("X509 CRL", b"\x30\0")), "object 2 of `all` is not used: the CRL is not valid DER"),
        (between(&first[..60]), "has no END line"),
        (between(&[&first[..60], b"!", &first[60..]].concat()), "is damaged"),
        (base64::engine::general_purpose::STANDARD.encode(&der).into(), "object 2"),
        (der, "object 2"),
        ([&one[..], &two, &one[..60]].concat(), "object 3"),
    ] {
        let found = parsed(&bundle);
        assert_eq!(numbers(&found), [1, 2], "{expected}");
        assert_names(&found.unusable, &[expected]);
    }
}

#[test]
fn a_flood_of_objects_is_counted_or_refused() {
    let with = |count| [new_ca().crl(1, NOW, &[]), b"\x30\0".repeat(count)].concat();
    assert_eq!(parsed(&with(NAMED_MAX + 3)).unused()[NAMED_MAX..], ["3 more files or objects are not used"]);
    assert_names(&[crls_in(&with(OBJECTS_MAX), "all", Profile::Current).map(drop).unwrap_err()], &["more than"]);
}

#[test]
fn each_file_among_the_crls_is_used_or_named() {
    let (ca, directory) = (new_ca(), tempfile::tempdir().unwrap());
    let place = directory.path();
    assert_names(&[load_crls(place, Profile::Current).unwrap_err()], &["it is empty"]);
    for (number, name) in (1..).zip(["a.CRL", "b.arl", "c.r0", "c.r12", "d.der", "e.crl.part", "._a.crl"]) {
        put(place, name, &ca.crl(number, NOW, &[]));
    }
    put(place, "f.der", &ca.der.0);
    put(place, "g.crl", &ca.der.0);
    put(place, "h.crl", b"\r\n<!DOCTYPE html>");
    fs::create_dir(place.join("i.crl")).unwrap();
    let found = load_crls(place, Profile::Current).unwrap();
    assert_eq!(numbers(&found), [1, 2, 3, 4, 5]);
    assert_names(&found.unusable, &["g.crl` is not used: it holds a certificate", "it is a web page"]);
    assert_names(&found.skipped, &["e.crl.part", "f.der", "i.crl"]);
}

#[test]
fn each_file_among_the_anchors_is_used_or_named() {
    let (ca, directory) = (new_ca(), tempfile::tempdir().unwrap());
    let place = directory.path();
    let old_root = warifu_testkit::resign(&new_ca().der.0, &ca.key, |root| {
        root.signature_algorithm.oid = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.5");
        root.signature_algorithm.parameters = Some(der::Any::null());
        root.tbs_certificate.signature = root.signature_algorithm.clone();
    });
    put(place, "all.pem", &[pem("CERTIFICATE", b"\x30\0"), pem("CERTIFICATE", &ca.der.0)].concat());
    put(place, "copy.cer", &ca.der.0);
    put(place, "list.pem", &pem("X509 CRL", &ca.crl(1, NOW, &[])));
    put(place, "sha1.crt", &old_root);
    put(place, "withdrawn.crt.bak", &new_ca().der.0);
    let found = load_anchors(&[place.to_owned()]).unwrap();
    assert_names(&found.unusable, &["object 1 of"]);
    assert_names(&found.skipped, &["list.pem` is not used: it holds a PEM X509 CRL", "withdrawn.crt.bak"]);
    assert_eq!(Vec::from_iter(found.usable().map(|one| one.der().to_vec())), [ca.der.0, old_root]);
}

#[test]
fn a_source_without_a_usable_ca_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let unconstrained = Ca::with(AnchorKind::HpkiSigning, "Time", |params| params.is_ca = rcgen::IsCa::NoCa).der.0;
    assert_eq!(load_timestamp_anchors(&[put(directory.path(), "time", &unconstrained)]).unwrap().usable().count(), 1);
    for (content, expected) in [
        (unconstrained, "not a CA certificate"),
        (pem("PRIVATE KEY", &[1]), "holds a PEM PRIVATE KEY"),
        (new_ca().crl(1, NOW, &[]), "holds a CRL"),
        (Vec::new(), "neither DER nor PEM"),
        (vec![b'x'; CERTIFICATES_BYTES_MAX + 1], "bytes allowed"),
        ((0..=TRUST_ANCHORS_MAX).flat_map(|_| new_ca().der.0).collect(), "trusted certificates were given"),
    ] {
        for path in [put(directory.path(), "ca.pem", &content), directory.path().to_owned()] {
            assert_names(&[load_anchors(&[path]).unwrap_err()], &[expected]);
        }
    }
}

#[test]
fn a_mistyped_policy_is_refused() {
    assert_eq!(parse_policy(" 1.2.392.100495.1.5.1.1.3.1 ").unwrap().to_string(), "1.2.392.100495.1.5.1.1.3.1");
    for text in ["", "1", "production", "1.2.392..1", "1.2.392.", "1.2.99999999999", "7.2.392.1"] {
        assert!(parse_policy(text).is_err(), "{text}");
    }
}

/// Stores a CRL, and returns the numbers of those that a restart finds.
fn store(directory: &Path, der: &[u8]) -> Vec<u64> {
    store_crls(directory, parsed(der).usable(), |_| true).unwrap();
    numbers(&load_crls(directory, Profile::RelyingParty).unwrap())
}

#[test]
fn an_earlier_crl_is_stored_while_it_alone_proves_a_revocation() {
    let (ca, directory) = (new_ca(), tempfile::tempdir().unwrap());
    let crl = |number, hour, serials: &[u64], reason| {
        ca.crl_with(number, NOW, serials, |crl| {
            crl.this_update += std::time::Duration::from_millis(hour * HOUR);
            crl.revoked_certs.iter_mut().for_each(|entry| entry.reason_code = reason);
        })
    };
    let place = directory.path();
    assert_eq!(store(place, &crl(499, 0, &[9], Some(rcgen::RevocationReason::CertificateHold))), [499]);
    assert_eq!(store(place, &crl(500, 2, &[1], None)), [500], "the hold was released");
    assert_eq!(store(place, &crl(470, 3, &[2], None)), [470, 500]);
    assert_eq!(store(place, &crl(471, 4, &[2], None)), [471, 500]);
    assert_eq!(store(place, &crl(400, 1, &[3], None)), [471, 500, 400], "it came late");
    assert_eq!(store(place, &crl(472, 5, &[1, 2, 3], None)), [472]);
    let genuine = crl(1, 0, &[], None);
    store_crls(place, parsed(&genuine).usable(), |_| false).unwrap();
    assert_eq!(store(place, &genuine), [1], "a damaged copy displaces nothing");
}

#[test]
fn a_series_keeps_a_bounded_number_of_earlier_crls() {
    let (ca, directory) = (new_ca(), tempfile::tempdir().unwrap());
    let all = Vec::from_iter((1..=20).flat_map(|number| ca.crl(number, NOW.plus(number * HOUR), &[number])));
    assert_eq!(store(directory.path(), &all), Vec::from_iter((1..=20).rev().take(EARLIER_MAX + 1)));
}
