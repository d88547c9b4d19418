//! Card signatures, requests, and certificates for installation.

use std::assert_matches;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P384_SHA384_ASN1_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_SHA256,
    RSA_PKCS1_SHA384, RSA_PSS_SHA256, RsaKeyPair,
};
use ed25519_dalek::{Signer, SigningKey};
use rcgen::{CertificateParams, DnType, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};
use warifu_protocol::{AnchorKind, SubjectFields};
use warifu_testkit::trial_key_der;

use super::support::{
    CARD_POLICY, NOW, RawKey, SIGNING_POLICY, TestCa, hc_roles, policies, resign, signing_params, subject,
};
use crate::card::ECDSA_P384_RAW_LEN;
use crate::{
    CardSignatureError as C, Certificate, CertificateKey, CsrError, HcRoleError, PathError,
    SigningCertificateError as S, assemble_csr, check_signing_certificate, ecdsa_p384_raw_from_der, render_csr,
    verify_card_signature, verify_csr,
};

const STATEMENT: &[u8] = b"warifu-session-v1 {...}";

#[test]
fn rsa_card_must_sign_pkcs1_with_sha256() {
    let card = RsaKeyPair::from_pkcs8(trial_key_der(0)).unwrap();
    let key = CertificateKey::Rsa { pkcs1: card.public_key().as_ref().to_vec(), bits: 2048 };
    let sign = |encoding| {
        let mut signature = vec![0; card.public_modulus_len()];
        card.sign(encoding, &SystemRandom::new(), STATEMENT, &mut signature).unwrap();
        signature
    };
    let good = sign(&RSA_PKCS1_SHA256);
    assert_eq!(verify_card_signature(&key, STATEMENT, &good), Ok(()));
    assert_eq!(verify_card_signature(&key, b"another statement", &good), Err(C::Invalid));
    assert_eq!(verify_card_signature(&key, STATEMENT, &sign(&RSA_PKCS1_SHA384)), Err(C::Invalid));
    assert_eq!(verify_card_signature(&key, STATEMENT, &sign(&RSA_PSS_SHA256)), Err(C::Invalid));
    for wrong in [&[][..], &good[1..], &[&good[..], &[0]].concat(), &[&[0], &good[..]].concat()] {
        assert_eq!(verify_card_signature(&key, STATEMENT, wrong), Err(C::Length { len: wrong.len(), expected: 256 }));
    }
    for index in [0, 100, 255] {
        let mut changed = good.clone();
        changed[index] ^= 1;
        assert_eq!(verify_card_signature(&key, STATEMENT, &changed), Err(C::Invalid), "byte {index}");
    }
    let stranger = RsaKeyPair::from_pkcs8(trial_key_der(1)).unwrap();
    let stranger = CertificateKey::Rsa { pkcs1: stranger.public_key().as_ref().to_vec(), bits: 2048 };
    assert_eq!(verify_card_signature(&stranger, STATEMENT, &good), Err(C::Invalid));
}

#[test]
fn a_p384_card_signs_with_sha384_in_the_raw_form() {
    let random = SystemRandom::new();
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ECDSA_P384_SHA384_FIXED_SIGNING, &random).unwrap();
    let raw = EcdsaKeyPair::from_pkcs8(&ECDSA_P384_SHA384_FIXED_SIGNING, pkcs8.as_ref()).unwrap();
    let asn1 = EcdsaKeyPair::from_pkcs8(&ECDSA_P384_SHA384_ASN1_SIGNING, pkcs8.as_ref()).unwrap();
    let key = CertificateKey::EcdsaP384(raw.public_key().as_ref().to_vec());

    let good = raw.sign(&random, STATEMENT).unwrap();
    assert_eq!(verify_card_signature(&key, STATEMENT, good.as_ref()), Ok(()));
    assert_eq!(verify_card_signature(&key, b"another statement", good.as_ref()), Err(C::Invalid));
    assert_eq!(verify_card_signature(&key, STATEMENT, &[0; ECDSA_P384_RAW_LEN]), Err(C::Invalid));
    let der = asn1.sign(&random, STATEMENT).unwrap();
    let refused = verify_card_signature(&key, STATEMENT, der.as_ref());
    assert_matches!(refused, Err(C::Length { expected: ECDSA_P384_RAW_LEN, .. }), "DER is not the wire form");
    let converted = ecdsa_p384_raw_from_der(der.as_ref()).unwrap();
    assert_eq!(verify_card_signature(&key, STATEMENT, &converted), Ok(()));

    assert_eq!(
        ecdsa_p384_raw_from_der(&[0x30, 6, 2, 1, 5, 2, 1, 7]).unwrap()[47..49],
        [5, 0],
        "short scalars are padded in front"
    );
    let long = [&[0x30, 54, 2, 49, 1][..], &[0; 48], &[2, 1, 1]].concat();
    for wrong in [&[][..], &[0x30, 0], &[0x30, 6, 2, 1, 5, 2, 1, 0x80], &der.as_ref()[1..], &long] {
        assert_eq!(ecdsa_p384_raw_from_der(wrong), Err(C::NotEcdsaDer), "{wrong:02x?}");
    }
}

#[test]
fn keys_that_no_card_has_verify_nothing() {
    for key in [
        CertificateKey::EcdsaP256(vec![4; 65]),
        CertificateKey::EcdsaP521(vec![4; 133]),
        CertificateKey::Ed25519([1; 32]),
    ] {
        assert_eq!(verify_card_signature(&key, STATEMENT, &[0; 64]), Err(C::KeyKind { kind: key.kind() }));
    }
}

fn group_key() -> SigningKey {
    SigningKey::from_bytes(&[7; 32])
}

fn csr(subject: &SubjectFields, key: &SigningKey) -> Vec<u8> {
    let info = render_csr(subject, &CertificateKey::Ed25519(key.verifying_key().to_bytes())).info;
    assemble_csr(&info, &key.sign(&info).to_bytes()).unwrap()
}

#[test]
fn signed_rendered_request_verifies() {
    let key = group_key();
    let without = SubjectFields::new("JP", None, "Taro Yakuzai", "TRIAL-0002").unwrap();
    for subject in [subject(), without] {
        let der = csr(&subject, &key);
        assert_eq!(verify_csr(&der).unwrap(), (subject, CertificateKey::Ed25519(key.verifying_key().to_bytes())));
    }
}

#[test]
fn requests_that_were_not_rendered_here_are_refused() {
    let key = group_key();
    let der = csr(&subject(), &key);
    assert_eq!(verify_csr(&[]), Err(CsrError::Length { len: 0 }));
    assert_matches!(verify_csr(&vec![0x30; 4096]), Err(CsrError::Length { len: 4096 }));
    assert_matches!(verify_csr(&[&der[..], &[0]].concat()), Err(CsrError::Malformed { .. }));
    for len in 1..der.len() {
        assert!(verify_csr(&der[..len]).is_err(), "{len} bytes");
    }
    for index in 0..der.len() {
        let mut changed = der.clone();
        changed[index] ^= 1;
        assert!(verify_csr(&changed).is_err(), "byte {index}");
    }
    let info = render_csr(&subject(), &CertificateKey::Ed25519(key.verifying_key().to_bytes())).info;
    let stranger = SigningKey::from_bytes(&[8; 32]);
    let foreign = assemble_csr(&info, &stranger.sign(&info).to_bytes()).unwrap();
    assert_matches!(verify_csr(&foreign), Err(CsrError::Signature { .. }));

    let other_kind = CertificateParams::default()
        .serialize_request(&KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap();
    assert_eq!(verify_csr(other_kind.der()), Err(CsrError::KeyKind));
    let ed25519 = KeyPair::generate_for(&PKCS_ED25519).unwrap();
    let other_subject = CertificateParams::default().serialize_request(&ed25519).unwrap();
    assert_matches!(verify_csr(other_subject.der()), Err(CsrError::Subject { .. }));
    let mut params = signing_params();
    params.custom_extensions.truncate(1);
    params.use_authority_key_identifier_extension = false;
    let with_attributes = params.serialize_request(&ed25519).unwrap();
    assert_eq!(verify_csr(with_attributes.der()), Err(CsrError::NotCanonical));
    assert_matches!(assemble_csr(&info[1..], &[0; 64]), Err(CsrError::Malformed { .. }));
}

#[test]
#[ignore = "needs openssl"]
fn openssl_accepts_the_request() {
    let mut child = std::process::Command::new("openssl")
        .args(["req", "-verify", "-noout", "-inform", "DER"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .expect("openssl");
    std::io::Write::write_all(&mut child.stdin.take().unwrap(), &csr(&subject(), &group_key())).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// A certificate for the holder's group key.
fn certify(ca: &TestCa, edit: fn(&mut CertificateParams)) -> Vec<u8> {
    let mut params = signing_params();
    edit(&mut params);
    ca.issue(&params, &RawKey(&PKCS_ED25519, group_key().verifying_key().to_bytes().to_vec()))
}

/// Its roles, and whether its subject says more than who the holder is.
fn check_for_installation(pinned: &TestCa, der: &[u8]) -> Result<(Vec<String>, bool), S> {
    let anchors = [pinned.anchor(AnchorKind::HpkiSigning, &[SIGNING_POLICY])];
    let key = CertificateKey::Ed25519(group_key().verifying_key().to_bytes());
    check_signing_certificate(&Certificate::parse(der).unwrap(), &key, &subject(), &[], &anchors, NOW)
        .map(|checked| (checked.roles, checked.has_more))
}

#[test]
fn only_the_right_certificate_is_installed() {
    let ca = TestCa::root("Signing CA");
    let check = |der: &[u8]| check_for_installation(&ca, der).map(|(roles, _)| roles);
    let issue = |edit: fn(&mut CertificateParams)| certify(&ca, edit);
    assert_eq!(check(&issue(|_| {})), Ok(vec!["Medical Doctor".to_owned()]));

    let no_role = check(&issue(|params| params.custom_extensions = vec![policies(&[SIGNING_POLICY], true)]));
    assert_eq!(no_role, Err(S::NoHcRole));
    let bad_role = check(&issue(|params| params.custom_extensions[1] = hc_roles(vec![0x30, 2, 0x30, 0])));
    assert_matches!(bad_role, Err(S::HcRole { source: HcRoleError::Malformed { .. } }));
    let card_usage = check(&issue(|params| params.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature]));
    assert_matches!(card_usage, Err(S::Path { source: PathError::EndEntityUsage { .. } }));
    let card_policy = check(&issue(|params| params.custom_extensions[0] = policies(&[CARD_POLICY], true)));
    assert_matches!(card_policy, Err(S::Path { source: PathError::Policy { .. } }));
    let other_person = check(&issue(|params| params.distinguished_name.push(DnType::CommonName, "Hanako Other")));
    assert_eq!(other_person, Err(S::OtherSubject));
    let other_organization = check(&issue(|params| _ = params.distinguished_name.remove(DnType::OrganizationName)));
    assert_eq!(other_organization, Err(S::OtherSubject));
    let other = RawKey(&PKCS_ED25519, SigningKey::from_bytes(&[9; 32]).verifying_key().to_bytes().to_vec());
    assert_eq!(check(&ca.issue(&signing_params(), &other)), Err(S::OtherKey));
    let p256 = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    assert_eq!(check(&ca.issue(&signing_params(), &p256)), Err(S::KeyKind { kind: "P-256", needs: "Ed25519" }));
    let stranger = TestCa::root("Signing CA");
    assert_matches!(check(&certify(&stranger, |_| {})), Err(S::Path { source: PathError::NoAnchor { .. } }));
    let forged = resign(&issue(|_| {}), &stranger.0.key, |_| {});
    assert_matches!(check(&forged), Err(S::Path { source: PathError::Signature { .. } }));
}

#[test]
fn holder_identity_ignores_encoding_or_extra_attributes() {
    let ca = TestCa::root("Signing CA");
    let check = |der: &[u8]| check_for_installation(&ca, der).map(|(_, has_more)| has_more);
    let issue = |edit: fn(&mut CertificateParams)| certify(&ca, edit);
    let manager = issue(|params| params.distinguished_name.push(DnType::OrganizationalUnitName, "Director"));
    let titled =
        issue(|params| params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 12]), "Head of the clinic"));
    let utf8 = issue(|params| params.distinguished_name.push(DnType::CommonName, "Hanako Iryo"));
    // All in one relative name, as a set.
    let one_set = resign(&issue(|_| {}), &ca.0.key, |certificate| {
        let names = &mut certificate.tbs_certificate.subject.0;
        let all: Vec<_> = names.drain(..).flat_map(|name| name.0.into_vec()).collect();
        names.push(x509_cert::name::RelativeDistinguishedName(all.try_into().unwrap()));
    });
    let twice = resign(&manager, &ca.0.key, |certificate| {
        let names = &mut certificate.tbs_certificate.subject.0;
        names.push(names[2].clone());
    });
    for (name, der, has_more) in [
        ("a manager", manager, true),
        ("a title", titled, true),
        ("UTF8String", utf8, false),
        ("one set", one_set, false),
    ] {
        assert_eq!(check(&der), Ok(has_more), "{name}");
    }
    assert_matches!(check(&twice), Err(S::Subject { .. }), "two common names");
}
