//! Cards behind a PKCS#11 module, with SoftHSM2 in the place of a real card.
//!
//! SoftHSM2 finds its tokens through an environment variable that a process cannot set for itself safely, so each test
//! runs its body in a child: this same program, told to run that one test with the variable set. SoftHSM2 never locks a
//! PIN; that part is proven on the software card and, for PKCS#11, on return values and flags.
#![expect(clippy::unwrap_used, reason = "a test that cannot prepare its token has failed")]

use std::assert_matches;

use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use cryptoki::session::Session;
use rcgen::KeyUsagePurpose;
use warifu_client::card::{
    Card, CardAlgorithm, CardError, ObjectKind, ObjectSelector, PinEntry, PinState, Pkcs11Card, Pkcs11Options,
    TokenSelector, TriesLeft, readers,
};
use warifu_client::error::chain;
use warifu_client::keys::{OfficerKey, OfficerKeyError, OfficerKeyFile, Passphrase};
use warifu_protocol::{ClusterId, ObjectVersion, OfficerRole, OrderBody, OrderCommand, OrderId, UnixMillis};

use crate::support::command::must_contain;
use crate::support::softhsm::{
    self, CardKey, KeyNames, SoftHsm, USER_PIN, must_certify, must_certify_for, must_hide_public_keys, must_make_p384,
    must_make_p384_called, must_make_rsa, must_make_rsa_called, pin, with_softhsm,
};

const MESSAGE: &[u8] = b"warifu-session-v1{\"a\":\"statement\"}";

/// The token `JPKI` with a key and its certificate, and the session that made them.
fn must_make_p384_card(hsm: &SoftHsm) -> (Session, CardKey) {
    let (_, session) = softhsm::must_make_card(hsm, "JPKI");
    let key = must_make_p384(&session, 1);
    must_certify(&session, 1, "User Authentication Certificate", &key);
    (session, key)
}

/// Opens a card and has it sign with the right PIN.
fn sign_with(hsm: &SoftHsm, label: &str) -> Result<Vec<u8>, CardError> {
    softhsm::open(hsm, label).unwrap().sign(&pin(USER_PIN), MESSAGE)
}

/// Both halves of a key pair under one id.
const fn called(id: &'static [u8], label: &'static str) -> KeyNames<'static> {
    KeyNames { public_id: id, private_id: id, private_label: label }
}

#[test]
#[ignore = "needs SoftHSM2"]
fn rsa_card_signs_digest_info_with_raw_mechanism() {
    with_softhsm(|hsm| {
        let (_, session) = softhsm::must_make_card(hsm, "JPKI");
        let key = must_make_rsa(&session, 1, 2048);
        let certificate = must_certify(&session, 1, "User Authentication Certificate", &key);
        drop(session);
        let mut card = softhsm::open(hsm, "JPKI").unwrap();
        assert_eq!(card.certificate().unwrap(), certificate);
        assert_eq!(card.algorithm().unwrap(), CardAlgorithm::RsaSha256);
        let signature = card.sign(&pin(USER_PIN), MESSAGE).unwrap();
        let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.bits);
        assert!(key.verify(MESSAGE, &signature).is_ok());
        let again = card.sign(&pin(USER_PIN), b"another statement").unwrap();
        assert!(key.verify(b"another statement", &again).is_ok(), "one card signs more than once");
        let description = card.describe();
        assert!(!description.trial);
        assert_eq!((description.pin_state, description.pin_entry), (PinState::Fresh, PinEntry::Here));
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn p384_card_returns_raw_signature() {
    with_softhsm(|hsm| {
        let (session, key) = must_make_p384_card(hsm);
        drop(session);
        let mut card = softhsm::open(hsm, "JPKI").unwrap();
        assert_eq!(card.algorithm().unwrap(), CardAlgorithm::EcdsaP384Sha384);
        let signature = card.sign(&pin(USER_PIN), MESSAGE).unwrap();
        assert_eq!(signature.len(), 96);
        assert!(UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, key.bits).verify(MESSAGE, &signature).is_ok());
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn wrong_pin_is_counted_even_after_correct_one() {
    with_softhsm(|hsm| {
        let (session, _) = must_make_p384_card(hsm);
        // The session stays open and logged in: another user of the same token in this process must not lend its login.
        let mut card = softhsm::open(hsm, "JPKI").unwrap();
        assert_matches!(card.sign(&pin("0000"), MESSAGE), Err(CardError::WrongPin { tries: TriesLeft::Few }));
        assert_eq!(card.describe().pin_state, PinState::CountLow);
        assert!(card.sign(&pin(USER_PIN), MESSAGE).is_ok());
        assert_matches!(card.sign(&pin("0000"), MESSAGE), Err(CardError::WrongPin { .. }));
        drop(session);
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn officer_pin_reaches_only_own_token() {
    with_softhsm(|hsm| {
        hsm.must_make_token("desk");
        let other = hsm.must_make_token("other");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("op-1.key");
        let secret = |text: &str| Passphrase::new(text.to_owned()).unwrap();
        let create = |token| {
            let (id, module) = ("op-1".parse().unwrap(), hsm.module.clone());
            OfficerKeyFile::create_on_token(&path, id, OfficerRole::Operator, module, token, None, &secret(USER_PIN))
        };
        let cause = |outcome: Result<OfficerKey, OfficerKeyError>| chain(&outcome.unwrap_err());
        assert!(cause(create(None)).contains("several cards match") && !path.exists());
        let officer = create(Some("desk")).unwrap().officer().clone();
        assert_matches!(create(Some("desk")), Err(OfficerKeyError::File(_)));

        let file = OfficerKeyFile::read(&path).unwrap();
        assert!(file.is_on_token() && cause(file.open(&secret("0000"))).contains("wrong PIN"));
        let body = OrderBody {
            cluster: ClusterId::new([1; 32]),
            id: OrderId::new([2; 16]),
            not_after: UnixMillis(0),
            object_version: ObjectVersion(0),
            command: OrderCommand::RefreshAll { held_by: None },
        };
        let approval = file.open(&secret(USER_PIN)).unwrap().approve(&body).unwrap();
        officer.key.verify(&body.message(), approval.signature.as_slice()).unwrap();

        std::fs::remove_file(&path).unwrap();
        assert_eq!(create(Some("desk")).unwrap().officer(), &officer, "a lost key file can be written again");
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text.replace("\"desk\"", "\"other\"")).unwrap();
        assert!(cause(OfficerKeyFile::read(&path).unwrap().open(&secret("0000"))).contains("no card matches"));
        assert!(!hsm.pkcs11.get_token_info(other).unwrap().user_pin_count_low(), "no try was used");
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_pin_too_short_for_the_token_is_not_tried() {
    with_softhsm(|hsm| {
        must_make_p384_card(hsm);
        let mut card = softhsm::open(hsm, "JPKI").unwrap();
        assert_matches!(card.sign(&pin("471"), MESSAGE), Err(CardError::PinLength { min: 4, .. }));
        assert_eq!(card.describe().pin_state, PinState::Fresh, "no try was used");
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn missing_module_token_or_object_is_named() {
    with_softhsm(|hsm| {
        let readers = readers(&hsm.module).unwrap();
        assert!(readers.iter().any(|name| name.contains("SoftHSM")), "a reader without a card is seen");
        let none = softhsm::open(hsm, "JPKI").map(|_| ());
        assert_matches!(&none, Err(CardError::NoToken { present, .. }) if present == "none");
        let (_, session) = softhsm::must_make_card(hsm, "HPKI");
        let other = softhsm::open(hsm, "JPKI").map(|_| ());
        assert_matches!(&other, Err(CardError::NoToken { present, .. }) if present.contains("HPKI"));
        let empty = softhsm::open(hsm, "HPKI").map(|_| ());
        assert_matches!(empty, Err(CardError::NoObject { what: ObjectKind::Certificate, .. }));
        let (_, elsewhere) = softhsm::must_make_card(hsm, "another card");
        let key = must_make_p384(&elsewhere, 1);
        must_certify(&session, 1, "without its key", &key);
        assert_matches!(sign_with(hsm, "HPKI"), Err(CardError::NoObject { what: ObjectKind::PrivateKey, .. }));
        must_certify(&session, 1, "the same id again", &key);
        let twice = softhsm::open(hsm, "HPKI").map(|_| ());
        assert_matches!(
            &twice,
            Err(CardError::SeveralObjects { matching, .. }) if matching.contains("the same id again")
        );
        for module in ["/nonexistent/module.so", "/etc/hostname"] {
            let options = Pkcs11Options { module: module.into(), ..softhsm::options(hsm, "HPKI") };
            assert_matches!(Pkcs11Card::open(&options).map(|_| ()), Err(CardError::NoModule { .. }), "{module}");
        }
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn of_several_matching_tokens_the_one_with_the_certificate_is_taken() {
    with_softhsm(|hsm| {
        let (_, authentication) = softhsm::must_make_card(hsm, "JPKI (User Authentication PIN)");
        let (signature_slot, signature) = softhsm::must_make_card(hsm, "JPKI (Digital Signature PIN)");
        assert_matches!(softhsm::open(hsm, "JPKI").map(|_| ()), Err(CardError::SeveralTokens { .. }));
        let key = must_make_p384(&authentication, 1);
        let certificate = must_certify(&authentication, 1, "User Authentication Certificate", &key);
        let mut card = softhsm::open(hsm, "JPKI").unwrap();
        assert_eq!(card.certificate().unwrap(), certificate);
        assert!(card.sign(&pin(USER_PIN), MESSAGE).is_ok());
        let key = must_make_p384(&signature, 1);
        let second = must_certify(&signature, 1, "User Authentication Certificate", &key);
        let both = softhsm::open(hsm, "JPKI").map(|_| ());
        assert_matches!(&both, Err(CardError::SeveralTokens { matching, .. }) if matching.contains("Digital"));
        let serial = hsm.pkcs11.get_token_info(signature_slot).unwrap().serial_number().trim_end().to_owned();
        for token in [
            TokenSelector::Serial(serial),
            TokenSelector::Slot(signature_slot.id()),
            TokenSelector::Label("JPKI (Digital Signature PIN)".into()),
        ] {
            let options = Pkcs11Options { token: Some(token), ..softhsm::options(hsm, "JPKI") };
            assert_eq!(Pkcs11Card::open(&options).unwrap().certificate().unwrap(), second, "{:?}", options.token);
        }
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn the_certificates_label_selects_its_key() {
    with_softhsm(|hsm| {
        let (_, session) = softhsm::must_make_card(hsm, "HPKI");
        for (id, label) in [(1, "one"), (2, "two")] {
            let key = must_make_p384(&session, id);
            must_certify(&session, id, label, &key);
        }
        drop(session);
        let options = |certificate| Pkcs11Options { certificate: Some(certificate), ..softhsm::options(hsm, "HPKI") };
        let mut by_label = Pkcs11Card::open(&options(ObjectSelector::Label("two".into()))).unwrap();
        let mut by_id = Pkcs11Card::open(&options(ObjectSelector::Id(vec![2]))).unwrap();
        assert_eq!(by_label.certificate().unwrap(), by_id.certificate().unwrap());
        assert!(by_label.sign(&pin(USER_PIN), MESSAGE).is_ok());
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_key_that_is_not_the_certificates_or_too_weak_is_refused() {
    with_softhsm(|hsm| {
        let (_, session) = softhsm::must_make_card(hsm, "HPKI");
        must_make_p384(&session, 1);
        let (_, elsewhere) = softhsm::must_make_card(hsm, "another card");
        let other = must_make_p384(&elsewhere, 1);
        must_certify(&session, 1, "for another key", &other);
        let weak = must_make_rsa(&session, 3, 1024);
        must_certify(&session, 3, "weak", &weak);
        drop(session);
        assert_matches!(sign_with(hsm, "HPKI"), Err(CardError::KeyMismatch));
        let options = Pkcs11Options { certificate: Some(ObjectSelector::Id(vec![3])), ..softhsm::options(hsm, "HPKI") };
        assert_matches!(Pkcs11Card::open(&options).map(|_| ()), Err(CardError::UnsupportedKey { .. }));
    });
}

/// The names that the modules of HPKI cards and of the J-LIS client give: certificate and key have no id in common.
#[test]
#[ignore = "needs SoftHSM2"]
fn a_key_is_found_that_does_not_share_the_certificates_id() {
    with_softhsm(|hsm| {
        let (_, session) = softhsm::must_make_card(hsm, "HPKI Application");
        let hpki = KeyNames { public_id: &[0x0b], private_id: &[0x0c], private_label: "Private key of HPKI" };
        let key = must_make_rsa_called(&session, hpki, 2048);
        must_make_rsa_called(&session, called(&[0x0a], "another"), 2048);
        must_certify(&session, 0x0a, "HPKI END ENTITY CERTIFICATE", &key);
        must_hide_public_keys(&session);
        drop(session);
        sign_with(hsm, "HPKI Application").expect("found by its modulus, though another key has the certificate's id");

        let (_, session) = softhsm::must_make_card(hsm, "by the public key");
        let key = must_make_p384_called(&session, called(&[7], ""));
        must_make_p384_called(&session, called(&[8], ""));
        must_certify_for(&session, &[], "USERCERT", &key, &[]);
        drop(session);
        sign_with(hsm, "by the public key").expect("an EC key shows its point only in the public key beside it");

        let (_, session) = softhsm::must_make_card(hsm, "the only key");
        let key = must_make_p384_called(&session, called(&[], ""));
        must_certify_for(&session, &[0x0a], "USERCERT", &key, &[]);
        must_hide_public_keys(&session);
        drop(session);
        sign_with(hsm, "the only key").expect("no other key is there");
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn a_key_that_is_not_clear_is_asked_for_with_all_that_there_are() {
    with_softhsm(|hsm| {
        let (_, session) = softhsm::must_make_card(hsm, "HPKI");
        let key = must_make_p384_called(&session, called(&[5], "first"));
        must_make_p384_called(&session, called(&[5], "second"));
        must_make_p384_called(&session, called(&[6], ""));
        must_certify(&session, 5, "", &key);
        must_hide_public_keys(&session);
        drop(session);
        let mut card = softhsm::open(hsm, "HPKI").unwrap();
        let unclear = card.sign(&pin(USER_PIN), MESSAGE).unwrap_err().to_string();
        let parts = ["more than one private key", "id 05 `first`", "id 05 `second`", "id 06", "its id or label"];
        must_contain(&unclear, &parts).unwrap();
        let sign = |private_key| {
            let options = Pkcs11Options { private_key: Some(private_key), ..softhsm::options(hsm, "HPKI") };
            Pkcs11Card::open(&options).unwrap().sign(&pin(USER_PIN), MESSAGE)
        };
        assert!(sign(ObjectSelector::Label("first".into())).is_ok());
        assert_matches!(sign(ObjectSelector::Id(vec![6])), Err(CardError::KeyMismatch));
        let none = sign(ObjectSelector::Label("third".into()));
        assert_matches!(&none, Err(CardError::NoObject { present, .. }) if present.contains("`second`"));
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn of_several_certificates_the_one_that_logs_in_is_taken() {
    with_softhsm(|hsm| {
        let (_, session) = softhsm::must_make_card(hsm, "HPKI");
        let key = must_make_p384(&session, 3);
        must_certify_for(&session, &[1], "signature", &key, &[KeyUsagePurpose::ContentCommitment]);
        must_certify_for(&session, &[2], "CA", &key, &[KeyUsagePurpose::KeyCertSign]);
        let authentication = must_certify_for(&session, &[], "", &key, &[KeyUsagePurpose::DigitalSignature]);
        assert_eq!(softhsm::open(hsm, "HPKI").unwrap().certificate().unwrap(), authentication);
        let any = Pkcs11Options { token: None, ..softhsm::options(hsm, "") };
        let found = Pkcs11Card::open(&any).unwrap().certificate().unwrap();
        assert_eq!(found, authentication, "the only card needs no name");
        must_certify_for(&session, &[9], "", &key, &[KeyUsagePurpose::DigitalSignature]);
        let unclear = softhsm::open(hsm, "HPKI").map(|_| ()).unwrap_err().to_string();
        must_contain(&unclear, &["no id, for authentication", "id 09", "its id or label"]).unwrap();
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn minimal_module_gets_pin_once_per_signature() {
    with_softhsm(|hsm| {
        let directory = tempfile::tempdir().unwrap();
        let module = softhsm::odd_module(&hsm.module, directory.path());
        let (_, session) = softhsm::must_make_card(hsm, "HPKI");
        let key = must_make_rsa_called(&session, called(&[4], ""), 2048);
        must_make_rsa(&session, 5, 2048);
        must_certify(&session, 1, "HPKI END ENTITY CERTIFICATE", &key);
        drop(session);
        let options = Pkcs11Options { module, token: None, ..softhsm::options(hsm, "") };
        let mut card = Pkcs11Card::open(&options).unwrap();
        card.sign(&pin(USER_PIN), MESSAGE).unwrap();
        assert_matches!(card.sign(&pin("0000"), MESSAGE), Err(CardError::WrongPin { .. }));
        let logins = std::fs::read(directory.path().join("logins")).unwrap().len();
        assert_eq!(logins, 2, "one for each signature that was asked for");
    });
}

#[test]
#[ignore = "needs SoftHSM2"]
fn signature_key_is_found_with_hidden_certificate() {
    with_softhsm(|hsm| {
        let options = Pkcs11Options { token: None, ..softhsm::options(hsm, "") };
        let (_, session) = softhsm::must_make_card(hsm, "JPKI (User Authentication PIN)");
        must_certify(&session, 1, "User Authentication Certificate", &must_make_p384(&session, 1));
        drop(session);
        let refused = Pkcs11Card::open_for_signature(&options, &pin("ABC12345"));
        assert_matches!(refused, Err(CardError::NoToken { .. }), "the other PIN is not tried");

        let (_, session) = softhsm::must_make_card(hsm, "JPKI (Digital Signature PIN)");
        let uses = [KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::ContentCommitment];
        let certificate = must_certify_for(&session, &[2], "Signature", &must_make_rsa(&session, 2, 2048), &uses);
        let public = session.find_objects(&[cryptoki::object::Attribute::Value(certificate.clone())]).unwrap()[0];
        session.copy_object(public, &[cryptoki::object::Attribute::Private(true)]).unwrap();
        session.destroy_object(public).unwrap();
        drop(session);
        assert_matches!(Pkcs11Card::open_for_signature(&options, &pin("WRONG1")), Err(CardError::WrongPin { .. }));
        let mut card = Pkcs11Card::open_for_signature(&options, &pin(USER_PIN)).unwrap();
        let signed = warifu_application::cms::sign(MESSAGE, &mut card, &pin(USER_PIN)).unwrap();
        assert_eq!(warifu_application::cms::verify(&signed, None).unwrap().signer.der(), certificate);
    });
}
