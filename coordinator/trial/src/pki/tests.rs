//! Checks the output of the trial CAs with the nodes' own validation, and with openssl.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use aws_lc_rs::encoding::{AsDer, PublicKeyX509Der};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RsaKeyPair};
use ed25519_dalek::{Signer, SigningKey};
use pem::Pem;
use warifu_pki::{
    Certificate, CertificateKey, CertificateSerial, Crl, CrlError, TrustAnchor, assemble_csr,
    check_signing_certificate, render_csr, verify_path,
};
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{AnchorKind, SubjectFields, UnixMillis};

use super::{
    HPKI_PRODUCTION_POLICY, RevocationReason, Revoked, TrialHpki, TrialHpkiAuthentication, TrialJpki, TrialPkiError,
    TrialResponder, Validity, list_times, publish_crl,
};

/// 2026-01-01T00:00:00Z.
const NOW: UnixMillis = UnixMillis(1_767_225_600_000);
const YEAR: Validity = Validity { not_before: NOW, not_after: UnixMillis(NOW.0 + 365 * DAY_MILLIS) };

fn subject() -> SubjectFields {
    SubjectFields::new("JP", Some("Trial Clinic".to_owned()), "Hanako Iryo", "TRIAL-0001").unwrap()
}

fn request(key: &SigningKey) -> Vec<u8> {
    let info = render_csr(&subject(), &CertificateKey::Ed25519(key.verifying_key().to_bytes())).info;
    assemble_csr(&info, &key.sign(&info).to_bytes()).unwrap()
}

fn rsa_spki() -> Vec<u8> {
    let key = RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
    AsDer::<PublicKeyX509Der<'_>>::as_der(key.public_key()).unwrap().as_ref().to_vec()
}

fn p384_spki() -> Vec<u8> {
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ECDSA_P384_SHA384_FIXED_SIGNING, &SystemRandom::new()).unwrap();
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P384_SHA384_FIXED_SIGNING, pkcs8.as_ref()).unwrap();
    AsDer::<PublicKeyX509Der<'_>>::as_der(key.public_key()).unwrap().as_ref().to_vec()
}

#[test]
fn a_signing_certificate_may_be_installed_until_it_is_revoked() {
    let ca = TrialHpki::new(NOW).unwrap();
    let key = SigningKey::from_bytes(&[7; 32]);
    let der = ca.issue_signing_certificate(&request(&key), &["Medical Doctor", "Pharmacist"], YEAR).unwrap();
    let certificate = Certificate::parse(&der).unwrap();
    let anchors = [TrustAnchor::from_entry(&ca.anchor()).unwrap()];
    let group_key = CertificateKey::Ed25519(key.verifying_key().to_bytes());
    let checked = check_signing_certificate(&certificate, &group_key, &subject(), &[], &anchors, NOW).unwrap();
    let mut roles = checked.roles;
    roles.sort();
    assert_eq!(roles, ["Medical Doctor", "Pharmacist"]);
    assert_eq!((certificate.not_before(), certificate.not_after()), (YEAR.not_before, YEAR.not_after));

    let issuer = checked.path.issuer();
    assert!(issuer.subject().to_string().contains("TRIAL"));
    let list = |number, revoked: &[CertificateSerial]| {
        Crl::parse(&ca.crl(number, revoked, NOW, NOW.plus(4 * DAY_MILLIS)).unwrap()).unwrap()
    };
    let clean = list(1, &[]);
    assert_eq!(clean.check_not_revoked(&certificate, issuer, NOW, DAY_MILLIS, 0), Ok(()));
    let next = list(2, &[*certificate.serial()]);
    assert_eq!((clean.series() == next.series(), next.number()), (true, 2.into()));
    assert!(matches!(next.check_not_revoked(&certificate, issuer, NOW, DAY_MILLIS, 0), Err(CrlError::Revoked { .. })));
}

#[test]
fn the_root_can_be_pinned_in_place_of_the_ca() {
    let ca = TrialHpki::new(NOW).unwrap();
    let der = ca.issue_signing_certificate(&request(&SigningKey::from_bytes(&[7; 32])), &["Dentist"], YEAR).unwrap();
    let mut entry = ca.anchor();
    entry.certificate = ca.root_der().unwrap().into();
    let anchors = [TrustAnchor::from_entry(&entry).unwrap()];
    let intermediates = [Certificate::parse(ca.certificate_der()).unwrap()];
    let certificate = Certificate::parse(&der).unwrap();
    let path = verify_path(&certificate, &intermediates, &anchors, AnchorKind::HpkiSigning, NOW).unwrap();
    assert_eq!(path.intermediate(), Some(&intermediates[0]));
}

#[test]
fn stored_root_replaces_ca_with_successor() {
    let directory = tempfile::tempdir().unwrap();
    TrialHpki::new(NOW).unwrap().save(directory.path()).unwrap();
    let old = TrialHpki::load(directory.path()).unwrap();
    let new = old.successor(NOW).unwrap();
    let mut entry = old.anchor();
    entry.certificate = old.root_der().unwrap().into();
    entry.policies = vec![HPKI_PRODUCTION_POLICY.to_owned()];
    let anchors = [TrustAnchor::from_entry(&entry).unwrap()];
    let both = [&old, &new].map(|ca| Certificate::parse(ca.certificate_der()).unwrap());
    let issuer_of = |der: Result<Vec<u8>, TrialPkiError>| {
        let certificate = Certificate::parse(&der.unwrap()).unwrap();
        verify_path(&certificate, &both, &anchors, AnchorKind::HpkiSigning, NOW).ok().map(|path| path.issuer().hash())
    };
    let request = request(&SigningKey::from_bytes(&[7; 32]));
    assert_eq!(issuer_of(new.issue_production_certificate(&request, &["Dentist"], YEAR)), Some(both[1].hash()));
    assert_eq!(issuer_of(new.issue_signing_certificate(&request, &["Dentist"], YEAR)), None);

    let revoked = Revoked { serial: *both[0].serial(), since: NOW, reason: RevocationReason::Superseded };
    let list = new.authority().root().unwrap().dated_crl(None, 1, &[revoked], NOW, NOW.plus(DAY_MILLIS)).unwrap();
    let list = Crl::parse(&list).unwrap();
    let reason = Some(warifu_pki::RevocationReason::Superseded);
    assert_eq!(
        both.map(|ca| list.check_not_revoked(&ca, &anchors[0].certificate, NOW, DAY_MILLIS, 0)),
        [Err(CrlError::Revoked { since: NOW, reason }), Ok(())]
    );

    fs::remove_file(directory.path().join("root.key")).unwrap();
    let released = TrialHpki::load(directory.path()).unwrap();
    assert_eq!(released.root_der(), old.root_der());
    assert!(matches!(released.successor(NOW), Err(TrialPkiError::NoRootKey)));
}

#[test]
fn cards_chain_only_to_their_own_ca() {
    let (jpki, hpki) = (TrialJpki::new(NOW).unwrap(), TrialHpkiAuthentication::new(NOW).unwrap());
    let anchors = [TrustAnchor::from_entry(&jpki.anchor()).unwrap(), TrustAnchor::from_entry(&hpki.anchor()).unwrap()];
    let serial = CertificateSerial::new(&[0x15, 0x5e]).unwrap();
    for spki in [rsa_spki(), p384_spki()] {
        let mnc = Certificate::parse(&jpki.issue_card_certificate(&spki, &serial, YEAR).unwrap()).unwrap();
        assert_eq!(mnc.serial(), &serial);
        assert_eq!(
            (mnc.subject().country(), mnc.subject().organization(), mnc.hc_roles().unwrap().len()),
            (Some("JP"), None, 0)
        );
        let hpki_card = hpki.issue_card_certificate(&spki, &subject(), &["Pharmacist"], YEAR).unwrap();
        let hpki_card = Certificate::parse(&hpki_card).unwrap();
        assert_eq!(hpki_card.subject().to_subject_fields().unwrap(), subject());
        assert_eq!(hpki_card.hc_roles().unwrap(), ["Pharmacist"]);
        for (card, own) in [(&mnc, AnchorKind::JpkiUserAuthentication), (&hpki_card, AnchorKind::HpkiAuthentication)] {
            for kind in [AnchorKind::JpkiUserAuthentication, AnchorKind::HpkiAuthentication, AnchorKind::HpkiSigning] {
                assert_eq!(verify_path(card, &[], &anchors, kind, NOW).is_ok(), kind == own, "{kind:?}");
            }
        }
    }
    let list = Crl::parse(&jpki.crl(9, &[serial], NOW, NOW.plus(DAY_MILLIS)).unwrap()).unwrap();
    assert!(list.is_revoked(&serial).is_some());
}

#[test]
fn what_cannot_be_certified_is_refused() {
    let (ca, jpki) = (TrialHpki::new(NOW).unwrap(), TrialJpki::new(NOW).unwrap());
    let request = request(&SigningKey::from_bytes(&[7; 32]));
    let mut changed = request.clone();
    *changed.last_mut().unwrap() ^= 1;
    let serial = CertificateSerial::new(&[1]).unwrap();
    let backwards = Validity { not_before: YEAR.not_after, not_after: YEAR.not_before };
    assert!(matches!(ca.issue_signing_certificate(&changed, &["Dentist"], YEAR), Err(TrialPkiError::Request { .. })));
    assert!(matches!(ca.issue_signing_certificate(&[], &["Dentist"], YEAR), Err(TrialPkiError::Request { .. })));
    assert!(matches!(ca.issue_signing_certificate(&request, &[], YEAR), Err(TrialPkiError::Roles { .. })));
    assert!(matches!(ca.issue_signing_certificate(&request, &["Dentist"], backwards), Err(TrialPkiError::Validity)));
    assert!(matches!(jpki.issue_card_certificate(&[0x30, 0], &serial, YEAR), Err(TrialPkiError::CardKey { .. })));
    let ed25519 = [&[0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0][..], &[1; 32]].concat();
    assert!(matches!(jpki.issue_card_certificate(&ed25519, &serial, YEAR), Err(TrialPkiError::CardKeyKind { .. })));
    assert!(matches!(jpki.crl(1, &[], NOW, NOW), Err(TrialPkiError::Make { .. })));
}

#[test]
fn reloaded_ca_continues_issuing() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path().join("hpki");
    let ca = TrialHpki::new(NOW).unwrap();
    ca.save(&here).unwrap();
    assert_eq!(fs::metadata(here.join("ca.key")).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(matches!(ca.save(&here), Err(TrialPkiError::File { .. })), "nothing is overwritten");

    let back = TrialHpki::load(&here).unwrap();
    assert_eq!((back.anchor(), back.root_der()), (ca.anchor(), ca.root_der()));
    let der = back.issue_signing_certificate(&request(&SigningKey::from_bytes(&[7; 32])), &["Dentist"], YEAR).unwrap();
    let anchors = [TrustAnchor::from_entry(&ca.anchor()).unwrap()];
    assert!(verify_path(&Certificate::parse(&der).unwrap(), &[], &anchors, AnchorKind::HpkiSigning, NOW).is_ok());
    assert!(!format!("{back:?}").contains("PRIVATE"));

    let there = directory.path().join("jpki");
    TrialJpki::new(NOW).unwrap().save(&there).unwrap();
    TrialJpki::load(&there).unwrap();
}

#[test]
fn a_directory_that_is_not_such_a_ca_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let (one, two) = (directory.path().join("one"), directory.path().join("two"));
    assert!(matches!(TrialHpki::load(&one), Err(TrialPkiError::File { .. })), "absent");
    TrialHpki::new(NOW).unwrap().save(&one).unwrap();
    TrialHpki::new(NOW).unwrap().save(&two).unwrap();

    assert!(matches!(TrialHpkiAuthentication::load(&one), Err(TrialPkiError::Content { .. })), "another kind");
    fs::set_permissions(one.join("ca.key"), fs::Permissions::from_mode(0o640)).unwrap();
    assert!(matches!(TrialHpki::load(&one), Err(TrialPkiError::KeyExposed { .. })));
    fs::set_permissions(one.join("ca.key"), fs::Permissions::from_mode(0o600)).unwrap();

    let original = fs::read(one.join("ca.crt")).unwrap();
    for (content, what) in [(fs::read(two.join("ca.crt")).unwrap(), "another CA"), (b"rubbish".to_vec(), "no PEM")] {
        fs::write(one.join("ca.crt"), content).unwrap();
        let refused = TrialHpki::load(&one);
        assert!(
            matches!(refused, Err(TrialPkiError::KeyMismatch { .. } | TrialPkiError::Content { .. })),
            "{what}: {refused:?}"
        );
    }
    fs::write(one.join("ca.crt"), original).unwrap();
    fs::write(one.join("ca.key"), vec![b'x'; 1 << 20]).unwrap();
    assert!(matches!(TrialHpki::load(&one), Err(TrialPkiError::Content { .. })), "a huge file is not read whole");
}

#[test]
#[ignore = "needs openssl"]
fn openssl_accepts_every_chain_with_its_crl() {
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, label: &str, ders: &[&[u8]]| {
        let text: String = ders.iter().map(|der| pem::encode(&Pem::new(label, *der))).collect();
        let path = directory.path().join(name);
        fs::write(&path, text).unwrap();
        path
    };
    let verify = |trusted: &Path, between: &Path, list: &Path, certificate: &Path| {
        let output = Command::new("openssl")
            .args(["verify", "-attime", "1767225700", "-x509_strict", "-crl_check", "-trusted"])
            .arg(trusted)
            .arg("-untrusted")
            .arg(between)
            .arg("-CRLfile")
            .arg(list)
            .arg(certificate)
            .output()
            .unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let ca = TrialHpki::new(NOW).unwrap();
    let der =
        ca.issue_signing_certificate(&request(&SigningKey::from_bytes(&[7; 32])), &["Medical Doctor"], YEAR).unwrap();
    let serial = *Certificate::parse(&der).unwrap().serial();
    let [root, between] = [ca.root_der().unwrap(), ca.certificate_der()].map(|der| der.to_vec());
    let (root, between) = (write("root.pem", "CERTIFICATE", &[&root]), write("ca.pem", "CERTIFICATE", &[&between]));
    let signing = write("signing.pem", "CERTIFICATE", &[&der]);
    let clean = write("clean.pem", "X509 CRL", &[&ca.crl(1, &[], NOW, NOW.plus(DAY_MILLIS)).unwrap()]);
    let revoked = write("revoked.pem", "X509 CRL", &[&ca.crl(2, &[serial], NOW, NOW.plus(DAY_MILLIS)).unwrap()]);
    let (holds, said) = verify(&root, &between, &clean, &signing);
    assert!(holds, "{said}");
    let (holds, said) = verify(&root, &between, &revoked, &signing);
    assert!(!holds && said.contains("revoked"), "{said}");

    let jpki = TrialJpki::new(NOW).unwrap();
    let serial = CertificateSerial::new(&[0x15, 0x5e]).unwrap();
    let card = jpki.issue_card_certificate(&p384_spki(), &serial, YEAR).unwrap();
    let (trusted, card) =
        (write("jpki.pem", "CERTIFICATE", &[jpki.certificate_der()]), write("card.pem", "CERTIFICATE", &[&card]));
    let list = write("jpki-list.pem", "X509 CRL", &[&jpki.crl(1, &[], NOW, NOW.plus(DAY_MILLIS)).unwrap()]);
    let (holds, said) = verify(&trusted, &trusted, &list, &card);
    assert!(holds, "{said}");
}

#[test]
fn openssl_accepts_the_responder_which_follows_the_last_crl() {
    let (directory, now) = (tempfile::tempdir().unwrap(), warifu_client::clock::now());
    let (home, ca, (from, until)) = (directory.path(), TrialJpki::new(now).unwrap(), list_times(now));
    ca.save(home).unwrap();
    let responder = TrialResponder::start(home, ([127, 0, 0, 1], 0).into()).unwrap();
    let ask = |issuer: &str| {
        let line =
            format!("ocsp -no_nonce -CAfile ca.crt -issuer {issuer} -serial 0x81 -url http://{}", responder.address);
        let output = Command::new("openssl").args(line.split(' ')).env_clear().current_dir(home).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let serial = CertificateSerial::new(&[0x81]).unwrap();
    for (number, (reason, words)) in (1..).zip([
        (Some(RevocationReason::CertificateHold), "Reason: certificateHold"),
        (None, "0x81: good"),
        (Some(RevocationReason::Superseded), "Reason: superseded"),
        (Some(RevocationReason::KeyCompromise), "0x81: revoked"),
    ]) {
        let revoked = reason.map(|reason| Revoked { serial, since: from, reason });
        publish_crl(home, &ca.authority().dated_crl(None, number, revoked.as_slice(), from, until).unwrap()).unwrap();
        let printed = ask("ca.crt");
        assert!(printed.contains("Response verify OK") && printed.contains(words), "{words}: {printed}");
    }
    TrialJpki::new(now).unwrap().save(&home.join("other")).unwrap();
    assert!(ask("other/ca.crt").contains("unauthorized"));
    fs::write(home.join("published/damaged.crl"), "?").unwrap();
    publish_crl(home, &ca.crl(5, &[], from, until).unwrap()).unwrap();
    assert!(ask("ca.crt").contains("internalerror"));
    assert_eq!(responder.work().requests, 6);

    let address = responder.address;
    drop(responder);
    TrialResponder::start(home, address).expect("the port is free again");
}
