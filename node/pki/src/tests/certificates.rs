//! Parsing of certificates.

use std::assert_matches;

use der::asn1::BitString;
use der::{Any, Decode, Encode};
use rcgen::{KeyPair, PKCS_ECDSA_P384_SHA384};
use spki::{AlgorithmIdentifierOwned, SubjectPublicKeyInfoOwned};
use warifu_testkit::trial_key_pair;
use x509_cert::Certificate as Parts;
use x509_cert::serial_number::SerialNumber;

use super::support::{TestCa, card_params, extension, oid, resign};
use crate::certificate_key::{CertificateKeyError as K, RSA_BITS_MAX};
use crate::{Certificate, CertificateError as E, CertificateKey, ExtensionError as X, Profile, SignatureAlgorithm};

fn card() -> (TestCa, Vec<u8>) {
    let ca = TestCa::root("Card CA");
    let der = ca.issue(&card_params(), &KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap());
    (ca, der)
}

#[test]
fn bytes_that_are_not_one_whole_certificate_are_refused() {
    let (_, der) = card();
    assert!(Certificate::parse(&der).is_ok());
    assert_eq!(Certificate::parse(&[]), Err(E::Length { len: 0 }));
    let oversized = vec![0x30; Certificate::DER_LEN_MAX + 1];
    assert_eq!(Certificate::parse(&oversized), Err(E::Length { len: oversized.len() }));
    for len in 1..der.len() {
        assert_matches!(Certificate::parse(&der[..len]), Err(E::Malformed { .. }), "{len} bytes");
    }
    assert_matches!(Certificate::parse(&[&der[..], &[0]].concat()), Err(E::Malformed { .. }));
}

#[test]
fn no_certificate_with_a_changed_byte_verifies() {
    let (ca, der) = card();
    let issuer = ca.certificate();
    for index in 0..der.len() {
        let mut changed = der.clone();
        changed[index] ^= 0x01;
        let verified =
            Certificate::parse(&changed).is_ok_and(|certificate| certificate.verify_signature(issuer.key()).is_ok());
        assert!(!verified, "byte {index}");
    }
}

#[test]
fn certificates_outside_the_profile_are_refused() {
    let (ca, der) = card();

    let algorithm = |parts: &mut Parts, id: &str| {
        let identifier = AlgorithmIdentifierOwned { oid: oid(id), parameters: None };
        parts.tbs_certificate.signature = identifier.clone();
        parts.signature_algorithm = identifier;
    };
    let edited = |edit: &dyn Fn(&mut Parts)| Certificate::parse(&resign(&der, &ca.0.key, edit));
    let with_extension = |id: &str, critical, value: &[u8]| {
        edited(&|parts| parts.tbs_certificate.extensions.as_mut().unwrap().push(extension(id, critical, value)))
    };
    assert_eq!(edited(&|parts| parts.tbs_certificate.version = x509_cert::Version::V1), Err(E::Version));
    let rsassa_pss = edited(&|parts| algorithm(parts, "1.2.840.113549.1.1.10"));
    assert_matches!(rsassa_pss, Err(E::Key { source: K::SignatureAlgorithm { .. } }));
    let two_algorithms = edited(&|parts| parts.tbs_certificate.signature.oid = oid("1.2.840.10045.4.3.3"));
    assert_eq!(two_algorithms, Err(E::AlgorithmMismatch));
    let serial_zero = edited(&|parts| parts.tbs_certificate.serial_number = SerialNumber::new(&[0]).unwrap());
    assert_matches!(serial_zero, Err(E::Serial { .. }));
    for (name, id) in [("nameConstraints", "2.5.29.30"), ("subjectDirectoryAttributes", "2.5.29.9")] {
        let critical = with_extension(id, true, &[0x30, 0]);
        assert_matches!(critical, Err(E::Extension { source: X::UnknownCritical { .. } }), "{name}");
    }
    let key_usage_twice = with_extension("2.5.29.15", true, &[3, 2, 7, 0x80]);
    assert_matches!(key_usage_twice, Err(E::Extension { source: X::Duplicate { .. } }));
    for (name, value) in [("cut off", &[0x30, 1][..]), ("with trailing bytes", &[0x30, 0, 0])] {
        let basic_constraints = with_extension("2.5.29.19", true, value);
        assert_matches!(basic_constraints, Err(E::Extension { source: X::Malformed { .. } }), "{name}");
    }
    for (name, id) in [
        ("sha1WithRSAEncryption", "1.2.840.113549.1.1.5"),
        ("ecdsa-with-SHA1", "1.2.840.10045.4.1"),
        ("md5WithRSAEncryption", "1.2.840.113549.1.1.4"),
    ] {
        assert_matches!(edited(&|parts| algorithm(parts, id)), Err(E::Key { source: K::BrokenHash { .. } }), "{name}");
    }
    let unknown = with_extension("1.2.3.4", false, &[5, 0]);
    assert!(unknown.is_ok(), "an unknown extension that is not critical is passed over");
}

#[test]
fn rsa_parameters_are_optional_except_in_first_profile() {
    let mut ca = TestCa::root("RSA CA");
    ca.0.key = trial_key_pair(0);
    let der = ca.issue(&card_params(), &KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap());
    let key = Certificate::parse(ca.0.params.self_signed(&ca.0.key).unwrap().der()).unwrap().key().clone();
    let bare = resign(&der, &ca.0.key, |parts| {
        parts.tbs_certificate.signature.parameters = None;
        parts.signature_algorithm.parameters = None;
    });
    for (der, by_first) in [(&der, true), (&bare, false)] {
        assert_eq!(Certificate::parse(der).unwrap().verify_signature(&key), Ok(()));
        assert_eq!(Certificate::parse_in(Profile::First, der).is_ok(), by_first);
    }
    let wrong = resign(&der, &ca.0.key, |parts| {
        let other = Some(Any::from(oid("1.2.3")));
        parts.tbs_certificate.signature.parameters.clone_from(&other);
        parts.signature_algorithm.parameters = other;
    });
    assert_matches!(Certificate::parse(&wrong), Err(E::Key { source: K::Parameters { .. } }));
}

#[test]
fn keys_outside_the_profile_are_refused() {
    let parse = |algorithm: &str, parameters: Option<Any>, key: &[u8]| {
        let algorithm = AlgorithmIdentifierOwned { oid: oid(algorithm), parameters };
        let spki = SubjectPublicKeyInfoOwned { algorithm, subject_public_key: BitString::from_bytes(key).unwrap() };
        CertificateKey::parse_spki(&spki.to_der().unwrap())
    };
    const RSA: &str = "1.2.840.113549.1.1.1";
    const EC: &str = "1.2.840.10045.2.1";
    const ED25519: &str = "1.3.101.112";
    let curve = |id: &str| Some(Any::encode_from(&oid(id)).unwrap());
    let rsa = |modulus_bytes: usize, exponent: &[u8]| {
        let mut modulus = vec![0xff; modulus_bytes];
        modulus[0] = 0x80;
        let integer = |bytes: &[u8]| der::asn1::Uint::new(bytes).unwrap();
        vec![integer(&modulus), integer(exponent)].to_der().unwrap()
    };
    let f4 = [1, 0, 1];
    let null = || Some(Any::null());
    let (point, compressed) = ([&[4_u8][..], &[1; 64]].concat(), [&[2_u8][..], &[1; 32]].concat());
    let p256 = "1.2.840.10045.3.1.7";

    assert_matches!(parse(RSA, null(), &rsa(256, &f4)), Ok(CertificateKey::Rsa { bits: 2048, .. }));
    assert!(parse(RSA, null(), &rsa(RSA_BITS_MAX / 8, &f4)).is_ok());

    assert_eq!(parse(RSA, null(), &rsa(128, &f4)), Err(K::RsaBits { bits: 1024 }));
    assert_eq!(parse(RSA, null(), &rsa(513, &f4)), Err(K::RsaBits { bits: 4104 }));
    assert_eq!(parse(RSA, null(), &rsa(256, &[3])), Err(K::RsaExponent), "small");
    assert_eq!(parse(RSA, null(), &rsa(256, &[1, 0, 2])), Err(K::RsaExponent), "even");
    assert_eq!(parse(RSA, null(), &rsa(256, &[1, 0, 0, 0, 1])), Err(K::RsaExponent), "huge");
    assert_matches!(parse(RSA, None, &rsa(256, &f4)), Err(K::Parameters { .. }));
    assert_matches!(parse(RSA, null(), &[0x30, 5]), Err(K::Malformed { .. }));
    assert_matches!(parse(EC, curve(p256), &compressed), Err(K::Length { .. }));
    assert_matches!(parse(EC, curve(p256), &point[..64]), Err(K::Length { .. }));
    assert_matches!(parse(EC, curve("1.3.132.0.10"), &point), Err(K::Algorithm { .. }), "secp256k1");
    assert_matches!(parse(EC, null(), &point), Err(K::Parameters { .. }), "no curve");
    assert_matches!(parse(ED25519, null(), &[1; 32]), Err(K::Parameters { .. }));
    assert_matches!(parse(ED25519, None, &[1; 31]), Err(K::Length { .. }));
    assert_matches!(parse("1.3.101.113", None, &[1; 57]), Err(K::Algorithm { .. }), "Ed448");
}

#[test]
fn a_small_order_ed25519_key_verifies_nothing() {
    // The identity: with the commitment at infinity and s = 0 a lenient verifier accepts any message.
    let mut identity = [0; 32];
    identity[0] = 1;
    let mut signature = [0; 64];
    signature[0] = 1;
    assert!(CertificateKey::Ed25519(identity).verify(SignatureAlgorithm::Ed25519, b"anything", &signature).is_err());
}

#[test]
fn a_key_does_not_verify_another_kinds_signature() {
    let (ca, der) = card();
    let parts = Parts::from_der(&der).unwrap();
    let signed = parts.tbs_certificate.to_der().unwrap();
    let signature = parts.signature.raw_bytes();
    let issuer = ca.certificate();
    assert!(issuer.key().verify(SignatureAlgorithm::EcdsaSha256, &signed, signature).is_ok());
    for algorithm in [SignatureAlgorithm::RsaPkcs1Sha256, SignatureAlgorithm::EcdsaSha384, SignatureAlgorithm::Ed25519]
    {
        assert!(issuer.key().verify(algorithm, &signed, signature).is_err(), "{algorithm:?}");
    }
}
