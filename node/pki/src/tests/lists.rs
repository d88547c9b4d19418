//! CRLs: parsing, issuer, scope and freshness.

use std::assert_matches;
use std::time::Duration;

use der::asn1::{Int, OctetString};
use der::{Decode, Encode};
use rcgen::{
    CrlDistributionPoint, CrlIssuingDistributionPoint, CrlScope, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P384_SHA384,
    SerialNumber,
};
use spki::AlgorithmIdentifierOwned;
use x509_cert::crl::{CertificateList, TbsCertList};
use x509_cert::ext::pkix::crl::CrlDistributionPoints;
use x509_cert::ext::pkix::crl::dp::{DistributionPoint, Reasons};

use super::support::{DAY, NOW, TestCa, card_params, extension, oid, resign, resign_crl};
use crate::certificate_key::CertificateKeyError as K;
use crate::{Certificate, CertificateSerial, Crl, CrlError as E, ExtensionError as X, Profile, RevocationReason};

const SERIAL: [u8; 2] = [0x15, 0x5e];
const FAR: &str = "http://crl.example/far.crl";
const NEAR: &str = "http://crl.example/near.crl";

fn card(ca: &TestCa, points: &[&str]) -> Certificate {
    let mut params = card_params();
    params.serial_number = Some(SerialNumber::from_slice(&SERIAL));
    params.crl_distribution_points =
        points.iter().map(|uri| CrlDistributionPoint { uris: vec![(*uri).to_owned()] }).collect();
    let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
    Certificate::parse(&ca.issue(&params, &key)).unwrap()
}

fn scoped(ca: &TestCa, uri: &str, scope: Option<CrlScope>) -> Crl {
    let distribution_point = CrlDistributionPoint { uris: vec![uri.to_owned()] };
    let point = CrlIssuingDistributionPoint { distribution_point, scope };
    Crl::parse(&ca.crl_with(&[], |params| params.issuing_distribution_point = Some(point))).unwrap()
}

#[test]
fn only_revoked_certificate_is_listed() {
    let ca = TestCa::root("CA");
    let (issuer, card) = (ca.certificate(), card(&ca, &[]));
    let check = |list: &Crl| list.check_not_revoked(&card, &issuer, NOW, 2 * DAY, 0);

    let clean = Crl::parse(&ca.crl(&[])).unwrap();
    assert_eq!(
        (clean.number(), clean.revoked().len(), clean.this_update(), clean.next_update()),
        (7.into(), 0, NOW, NOW.plus(4 * DAY))
    );
    assert_eq!(check(&clean), Ok(()));
    let others = Crl::parse(&ca.crl(&[&[0x15, 0x5d], &[0x15, 0x5f], &[0x5e], &[0x15, 0x5e, 0x01]])).unwrap();
    assert_eq!(check(&others), Ok(()));

    let listed = Crl::parse(&ca.crl(&[&[0x7f; 20], &SERIAL, &[1]])).unwrap();
    let revoked = E::Revoked { since: NOW.minus(DAY), reason: Some(RevocationReason::KeyCompromise) };
    assert_eq!(check(&listed), Err(revoked));
    let serials: Vec<&[u8]> = listed.revoked().map(|entry| entry.serial.as_bytes()).collect();
    assert_eq!(serials, [&[1][..], &SERIAL, &[0x7f; 20]]);
    assert!(listed.is_revoked(&CertificateSerial::new(&[2]).unwrap()).is_none());
}

#[test]
fn a_list_counts_from_its_date_until_its_successor_or_the_policys_age() {
    let list = Crl::parse(&TestCa::root("CA").crl(&[])).unwrap();
    assert_eq!(list.freshness(NOW, DAY, 0), Ok(()));
    assert_eq!(list.freshness(NOW.minus(1), DAY, 0), Err(E::FromTheFuture { this_update: NOW, now: NOW.minus(1) }));
    assert_eq!(list.freshness(NOW.minus(1000), DAY, 1000), Ok(()));
    assert_eq!(list.freshness(NOW.plus(DAY), DAY, 0), Ok(()));
    let now = NOW.plus(DAY + 1);
    assert_eq!(list.freshness(now, DAY, 1000), Err(E::Stale { until: NOW.plus(DAY), now }));
    assert_eq!(list.freshness(NOW.plus(4 * DAY), u64::MAX, 0), Ok(()));
    let now = NOW.plus(4 * DAY + 1);
    assert_eq!(list.freshness(now, u64::MAX, u64::MAX), Err(E::Stale { until: NOW.plus(4 * DAY), now }));
}

#[test]
fn a_list_of_another_ca_or_key_does_not_count() {
    let ca = TestCa::root("CA");
    let (issuer, card) = (ca.certificate(), card(&ca, &[]));
    let check = |list: &[u8]| Crl::parse(list).unwrap().check_not_revoked(&card, &issuer, NOW, DAY, 0);
    assert_matches!(check(&TestCa::root("Other").crl(&[])), Err(E::WrongIssuer { .. }));
    let impostor = TestCa::root("CA");
    assert_matches!(check(&impostor.crl(&[])), Err(E::WrongIssuer { .. }), "same name, another key identifier");
    let foreign = Crl::parse(&impostor.crl(&[])).unwrap();
    assert_matches!(foreign.verify(&issuer), Err(E::WrongIssuer { .. }), "the list's own check sees it too");
    assert_matches!(check(&resign_crl(&ca.crl(&[]), &impostor.0.key, |_| {})), Err(E::Signature { .. }));

    // rcgen itself will not sign a list for such a CA, so the list is made over.
    let mute = TestCa::root_with("CA", |params| params.key_usages = vec![KeyUsagePurpose::KeyCertSign]);
    let speaking = TestCa(warifu_testkit::Ca { key: KeyPair::from_pem(&mute.0.key.serialize_pem()).unwrap(), ..ca.0 });
    let list = Crl::parse(&speaking.crl(&[])).unwrap();
    assert_eq!(list.verify(&mute.certificate()), Err(E::IssuerMayNotSign));
}

#[test]
fn a_list_counts_only_for_the_certificates_that_it_covers() {
    let ca = TestCa::root("CA");
    let child = ca.under("Child", |params| {
        params.crl_distribution_points = vec![CrlDistributionPoint { uris: vec![NEAR.to_owned()] }];
    });
    let (child, near, plain) = (child.certificate(), card(&ca, &[FAR, NEAR]), card(&ca, &[]));
    let outside = |list: &Crl, certificate: &Certificate| matches!(list.covers(certificate), Err(E::OutOfScope { .. }));

    let all = scoped(&ca, NEAR, None);
    assert!(!outside(&all, &near) && !outside(&all, &child) && outside(&all, &plain));
    assert!(outside(&scoped(&ca, "http://crl.example/third.crl", None), &near));
    let authorities = scoped(&ca, NEAR, Some(CrlScope::CaCertsOnly));
    assert!(outside(&authorities, &near) && !outside(&authorities, &child));
    let refused = authorities.check_not_revoked(&near, &ca.certificate(), NOW, DAY, 0);
    assert_matches!(refused, Err(E::OutOfScope { .. }));
    let holders = scoped(&ca, NEAR, Some(CrlScope::UserCertsOnly));
    assert!(!outside(&holders, &near) && outside(&holders, &child));

    let whole = Crl::parse(&ca.crl(&[])).unwrap();
    let series =
        [whole.series(), all.series(), authorities.series(), holders.series(), scoped(&ca, FAR, None).series()];
    for (index, one) in series.iter().enumerate() {
        assert!(!series[..index].contains(one), "series {index} is its own");
    }
    assert_eq!(whole.series(), Crl::parse(&ca.crl(&[&[1]])).unwrap().series(), "the next list of the same series");
    let namesake = Crl::parse(&TestCa::root("CA").crl(&[])).unwrap();
    assert_ne!(whole.series(), namesake.series(), "another key of the same name");
}

#[test]
fn partial_or_indirect_distribution_point_is_out_of_scope() {
    let ca = TestCa::root("CA");
    let list = scoped(&ca, NEAR, None);
    let with_point = |edit: fn(&mut DistributionPoint)| {
        let der = resign(card(&ca, &[NEAR]).der(), &ca.0.key, |parts| {
            let extensions = parts.tbs_certificate.extensions.as_mut().unwrap();
            let extension = extensions.iter_mut().find(|extension| extension.extn_id == oid("2.5.29.31")).unwrap();
            let mut points = CrlDistributionPoints::from_der(extension.extn_value.as_bytes()).unwrap();
            edit(&mut points.0[0]);
            extension.extn_value = OctetString::new(points.to_der().unwrap()).unwrap();
        });
        list.covers(&Certificate::parse(&der).unwrap())
    };
    assert_eq!(with_point(|_| {}), Ok(()));
    let some_reasons: fn(&mut DistributionPoint) = |point| point.reasons = Some(Reasons::KeyCompromise.into());
    let other_issuer: fn(&mut DistributionPoint) = |point| point.crl_issuer = Some(Vec::new());
    for edit in [some_reasons, other_issuer] {
        assert_matches!(with_point(edit), Err(E::OutOfScope { .. }));
    }
}

#[test]
fn bytes_that_are_not_one_whole_list_are_refused() {
    let ca = TestCa::root("CA");
    let der = ca.crl(&[&SERIAL]);
    assert_eq!(Crl::parse(&[]), Err(E::Length { len: 0 }));
    let oversized = vec![0x30; Crl::DER_LEN_MAX + 1];
    assert_eq!(Crl::parse(&oversized), Err(E::Length { len: oversized.len() }));
    for len in 1..der.len() {
        assert!(Crl::parse(&der[..len]).is_err(), "{len} bytes");
    }
    assert_matches!(Crl::parse(&[&der[..], &[0]].concat()), Err(E::Malformed { .. }));
    let issuer = ca.certificate();
    for index in 0..der.len() {
        let mut changed = der.clone();
        changed[index] ^= 0x01;
        assert!(!Crl::parse(&changed).is_ok_and(|list| list.verify(&issuer).is_ok()), "byte {index}");
    }
}

#[test]
fn lists_outside_the_profile_are_refused() {
    let ca = TestCa::root("CA");
    let der = ca.crl(&[&SERIAL]);
    let refusal = |edit: fn(&mut CertificateList)| Crl::parse(&resign_crl(&der, &ca.0.key, edit)).err();
    assert_eq!(refusal(|list| list.tbs_cert_list.version = x509_cert::Version::V1), Some(E::Version));
    assert_eq!(refusal(|list| list.tbs_cert_list.next_update = None), Some(E::Missing { part: "nextUpdate" }));
    assert_eq!(refusal(|list| drop_extension(list, NUMBER)), Some(E::Missing { part: "CRLNumber" }));
    assert_matches!(refusal(|list| list.tbs_cert_list.crl_extensions = None), Some(E::Missing { .. }));
    assert_matches!(refusal(|list| drop_extension(list, AUTHORITY_KEY)), Some(E::Missing { .. }));
    let sha1_with_rsa = refusal(|list| set_algorithm(list, "1.2.840.113549.1.1.5"));
    assert_matches!(sha1_with_rsa, Some(E::Algorithm { source: K::BrokenHash { .. } }));
    let two_algorithms = refusal(|list| list.tbs_cert_list.signature.oid = oid("1.2.840.10045.4.3.3"));
    assert_eq!(two_algorithms, Some(E::AlgorithmMismatch));
    assert_eq!(refusal(|list| set_number(list, &[1; 21])), Some(E::NumberTooLarge));
    let two_numbers = refusal(|list| add(list, NUMBER, false, &[2, 1, 8]));
    assert_matches!(two_numbers, Some(E::Extension { source: X::Duplicate { .. } }));
    for (name, error) in [
        ("a delta", refusal(|list| add(list, "2.5.29.27", true, &[2, 1, 1]))),
        ("a delta that hides it", refusal(|list| add(list, "2.5.29.27", false, &[2, 1, 1]))),
        ("indirect", refusal(|list| add(list, POINT, true, &[0x30, 3, 0x84, 1, 0xff]))),
        ("some reasons", refusal(|list| add(list, POINT, true, &[0x30, 4, 0x83, 2, 6, 0x40]))),
        ("attribute certificates", refusal(|list| add(list, POINT, true, &[0x30, 3, 0x85, 1, 0xff]))),
        ("entry of another issuer", refusal(|list| add_to_entry(list, "2.5.29.29", true, &[0x30, 0]))),
        ("removeFromCRL", refusal(|list| set_reason(list, 8))),
    ] {
        assert_matches!(error, Some(E::NotComplete { .. }), "{name}");
    }
    for (name, error) in [
        ("unknown critical", refusal(|list| add(list, "1.2.392.1.1", true, &[5, 0]))),
        ("unknown critical in an entry", refusal(|list| add_to_entry(list, "1.2.392.1.1", true, &[5, 0]))),
    ] {
        assert_matches!(error, Some(E::Extension { source: X::UnknownCritical { .. } }), "{name}");
    }
    let held = Crl::parse(&resign_crl(&der, &ca.0.key, |list| set_reason(list, 6))).unwrap();
    assert_eq!(
        held.check_not_revoked(&card(&ca, &[]), &ca.certificate(), NOW, DAY, 0),
        Err(E::Revoked { since: NOW.minus(DAY), reason: Some(RevocationReason::CertificateHold) }),
        "a certificate on hold is revoked"
    );
}

#[test]
fn rfc_5280_edge_cases_parse_except_in_first_profile() {
    let ca = TestCa::root("CA");
    let der = ca.crl(&[&SERIAL, &[1]]);

    let serial = |list: &mut CertificateList, der: &[u8]| {
        entry(list).serial_number = x509_cert::serial_number::SerialNumber::from_der(der).unwrap()
    };
    type Edit<'a> = &'a dyn Fn(&mut CertificateList);
    let cases: [(&str, Edit<'_>); 4] = [
        ("a number of 9 octets", &|list| set_number(list, &[0x40, 0, 0, 0, 0, 0, 0xab, 0xcd, 0xef])),
        ("a number of 20 octets", &|list| set_number(list, &[0x7a; 20])),
        ("an entry with serial 0", &|list| serial(list, &[2, 1, 0])),
        ("an entry with a negative serial", &|list| serial(list, &[2, 1, 0x80])),
    ];
    for (name, edit) in cases {
        // The first of two entries is the one that is changed.
        let changed = resign_crl(&der, &ca.0.key, edit);
        let list = Crl::parse(&changed).unwrap_or_else(|error| panic!("{name}: {error:?}"));
        assert_eq!(list.verify(&ca.certificate()), Ok(()), "{name}");
        assert!(list.is_revoked(&CertificateSerial::new(&[1]).unwrap()).is_some(), "{name}");
        assert!(Crl::parse_in(Profile::First, &changed).is_err(), "{name}");
    }
}

#[test]
fn a_list_of_many_entries_is_read_quickly() {
    let ca = TestCa::root("CA");
    let template = Crl::parse(&ca.crl(&[])).unwrap();
    let serials: Vec<[u8; 4]> = (0..20_000_u32).rev().map(|number| (0x1000_0000 + number).to_be_bytes()).collect();
    let borrowed: Vec<&[u8]> = serials.iter().map(|serial| &serial[..]).collect();
    let der = ca.crl_with(&borrowed, |params| params.this_update += Duration::from_secs(1));
    let list = Crl::parse(&der).unwrap();
    assert_eq!((list.revoked().len(), list.series()), (serials.len(), template.series()));
    assert!(serials.iter().all(|serial| list.is_revoked(&CertificateSerial::new(serial).unwrap()).is_some()));
}

const NUMBER: &str = "2.5.29.20";
const AUTHORITY_KEY: &str = "2.5.29.35";
const POINT: &str = "2.5.29.28";

fn add(list: &mut CertificateList, id: &str, critical: bool, value: &[u8]) {
    list.tbs_cert_list.crl_extensions.get_or_insert_default().push(extension(id, critical, value));
}

fn add_to_entry(list: &mut CertificateList, id: &str, critical: bool, value: &[u8]) {
    entry(list).crl_entry_extensions.get_or_insert_default().push(extension(id, critical, value));
}

fn entry(list: &mut CertificateList) -> &mut x509_cert::crl::RevokedCert {
    let TbsCertList { revoked_certificates: Some(entries), .. } = &mut list.tbs_cert_list else { panic!("no entries") };
    &mut entries[0]
}

fn drop_extension(list: &mut CertificateList, id: &str) {
    list.tbs_cert_list.crl_extensions.as_mut().unwrap().retain(|extension| extension.extn_id != oid(id));
}

fn set_number(list: &mut CertificateList, octets: &[u8]) {
    drop_extension(list, NUMBER);
    add(list, NUMBER, false, &Int::new(octets).unwrap().to_der().unwrap());
}

fn set_reason(list: &mut CertificateList, code: u8) {
    entry(list).crl_entry_extensions = Some(vec![extension("2.5.29.21", false, &[0x0a, 1, code])]);
}

fn set_algorithm(list: &mut CertificateList, id: &str) {
    let identifier = AlgorithmIdentifierOwned { oid: oid(id), parameters: None };
    list.tbs_cert_list.signature = identifier.clone();
    list.signature_algorithm = identifier;
}
