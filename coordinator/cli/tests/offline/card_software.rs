//! The trial card: signing, its PIN, its lock, and what it does with bad files.
#![expect(clippy::unwrap_used, reason = "a test that cannot prepare its card has failed")]

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::{assert_matches, fs};

use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use rcgen::{CertificateParams, Issuer, KeyPair};
use spki::SubjectPublicKeyInfoRef;
use spki::der::Decode;
use tempfile::TempDir;
use warifu_client::card::{
    CERTIFICATE_SIZE_MAX, Card, CardAlgorithm, CardError, MESSAGE_SIZE_MAX, PIN_TRIES, PinState, Remedy, SoftwareCard,
    TriesLeft,
};
use warifu_protocol::AuthenticatorKind;
use warifu_testkit::RawKey;

use crate::support::softhsm::pin;

const MESSAGE: &[u8] = b"warifu-session-v1{\"a\":\"statement\"}";

struct Made {
    _directory: TempDir,
    path: PathBuf,
    spki: Vec<u8>,
}

fn must_make(algorithm: CardAlgorithm) -> Made {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("doctor.card");
    let spki = SoftwareCard::create(&path, AuthenticatorKind::MyNumberCard, algorithm, &pin("4711")).unwrap();
    Made { _directory: directory, path, spki }
}

impl Made {
    fn open(&self) -> SoftwareCard {
        SoftwareCard::open(&self.path).unwrap()
    }

    fn sign(&self, text: &str) -> Result<Vec<u8>, CardError> {
        self.open().sign(&pin(text), MESSAGE)
    }

    fn tries(&self) -> PinState {
        self.open().describe().pin_state
    }
}

#[test]
#[ignore = "needs openssl"]
fn other_programs_open_the_exported_key_with_the_pin() {
    for algorithm in [CardAlgorithm::RsaSha256, CardAlgorithm::EcdsaP384Sha384] {
        let card = must_make(algorithm);
        let pem = card.open().export(&pin("4711")).unwrap();
        let file = card.path.with_extension("pem");
        fs::write(&file, pem.as_bytes()).unwrap();
        let openssl = |passphrase: &str| {
            let arguments = ["pkey", "-passin", passphrase, "-pubout", "-outform", "DER", "-in"];
            std::process::Command::new("openssl").args(arguments).arg(&file).output().unwrap().stdout
        };
        assert_eq!(openssl("pass:4711"), card.spki);
        assert!(openssl("pass:4712").is_empty());
        assert_matches!(card.open().export(&pin("4712")), Err(CardError::WrongPin { tries: TriesLeft::Exactly(2) }));
    }
}

fn key_bits(spki: &[u8]) -> Vec<u8> {
    SubjectPublicKeyInfoRef::from_der(spki).unwrap().subject_public_key.raw_bytes().to_vec()
}

fn must_certify(spki: &[u8]) -> Vec<u8> {
    let issuer = Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap());
    let key = RawKey(&rcgen::PKCS_ECDSA_P384_SHA384, key_bits(spki));
    CertificateParams::default().signed_by(&key, &issuer).unwrap().der().to_vec()
}

#[test]
fn an_rsa_card_signs_pkcs1_with_sha_256() {
    let made = must_make(CardAlgorithm::RsaSha256);
    let signature = made.sign("4711").unwrap();
    assert_eq!(signature.len(), 256);
    let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key_bits(&made.spki));
    assert!(key.verify(MESSAGE, &signature).is_ok());
    assert!(key.verify(b"another statement", &signature).is_err());
}

#[test]
fn p384_card_returns_raw_signature_over_sha_384() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let signature = made.sign("4711").unwrap();
    assert_eq!(signature.len(), 96);
    let key = UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, key_bits(&made.spki));
    assert!(key.verify(MESSAGE, &signature).is_ok());
}

#[test]
fn software_card_identifies_as_trial_card() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let description = made.open().describe();
    assert!(description.trial);
    assert_eq!(description.kind, Some(AuthenticatorKind::MyNumberCard));
    assert!(description.to_string().contains("TRIAL"), "{description}");
    assert!(fs::read_to_string(&made.path).unwrap().contains("TRIAL CARD"));
}

#[test]
fn three_wrong_pins_lock_the_card_even_for_the_right_one() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let mut card = made.open();
    for left in [2, 1] {
        let refused = card.sign(&pin("0000"), MESSAGE);
        assert_matches!(refused, Err(CardError::WrongPin { tries: TriesLeft::Exactly(n) }) if n == left);
    }
    assert_matches!(card.sign(&pin("0000"), MESSAGE), Err(CardError::Locked { remedy: Remedy::NewTrialCard }));
    assert_matches!(card.sign(&pin("4711"), MESSAGE), Err(CardError::Locked { .. }));
    assert_matches!(made.sign("4711"), Err(CardError::Locked { .. }));
    assert_eq!(made.tries(), PinState::Locked);
}

#[test]
fn the_counter_survives_reopening_the_card() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    for left in [2, 1] {
        assert!(made.sign("0000").is_err());
        assert_eq!(made.tries(), PinState::Tries(left));
    }
    assert_matches!(made.sign("0000"), Err(CardError::Locked { .. }));
}

#[test]
fn the_right_pin_restores_all_tries() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let mut card = made.open();
    for _ in 0..2 {
        assert!(card.sign(&pin("0000"), MESSAGE).is_err());
    }
    assert_eq!(made.tries(), PinState::Tries(1));
    assert!(card.sign(&pin("4711"), MESSAGE).is_ok());
    assert_eq!(made.tries(), PinState::Tries(PIN_TRIES));
}

#[test]
fn concurrent_wrong_pins_get_three_tries_in_all() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    // On a loaded machine the wait for the card can run out, which costs no try.
    let enter_wrong_pin = || loop {
        match made.sign("0000") {
            Err(CardError::Busy { .. }) => {}
            outcome => break outcome,
        }
    };
    let outcomes: Vec<_> = std::thread::scope(|scope| {
        let tries: Vec<_> = (0..6).map(|_| scope.spawn(enter_wrong_pin)).collect();
        tries.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    let wrong = outcomes.iter().filter(|o| matches!(o, Err(CardError::WrongPin { .. }))).count();
    let locked = outcomes.iter().filter(|o| matches!(o, Err(CardError::Locked { .. }))).count();
    assert_eq!((wrong, locked), (2, 4), "{outcomes:?}");
}

#[test]
fn a_pin_of_the_wrong_length_costs_no_try() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    for text in ["471", "12345678901234567"] {
        assert_matches!(made.sign(text), Err(CardError::PinLength { min: 4, max: 16 }), "{text}");
    }
    let large = made.open().sign(&pin("0000"), &vec![0; MESSAGE_SIZE_MAX + 1]);
    assert_matches!(large, Err(CardError::MessageTooLarge { .. }));
    assert_eq!(made.tries(), PinState::Tries(PIN_TRIES));
}

#[test]
fn the_certificate_must_be_for_the_cards_own_key() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let other = must_make(CardAlgorithm::EcdsaP384Sha384);

    let certificate = must_certify(&made.spki);
    assert_matches!(made.open().certificate(), Err(CardError::NoCertificate { .. }));
    let foreign = SoftwareCard::set_certificate(&made.path, &must_certify(&other.spki));
    assert_matches!(foreign, Err(CardError::KeyMismatch));
    SoftwareCard::set_certificate(&made.path, &certificate).unwrap();
    let mut card = made.open();
    assert_eq!(card.certificate().unwrap(), certificate);
    assert_eq!(card.algorithm().unwrap(), CardAlgorithm::EcdsaP384Sha384);
    assert!(card.sign(&pin("4711"), MESSAGE).is_ok());
    for (bad, what) in [
        (vec![], "empty"),
        (certificate[..100].to_vec(), "truncated"),
        (vec![0; CERTIFICATE_SIZE_MAX + 1], "oversized"),
    ] {
        let refused = SoftwareCard::set_certificate(&made.path, &bad);
        assert_matches!(refused, Err(CardError::BadCertificate { .. }), "{what}");
    }
    assert_eq!(made.open().certificate().unwrap(), certificate);
}

#[test]
fn private_card_file_is_never_overwritten() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let before = fs::read(&made.path).unwrap();
    let again = SoftwareCard::create(&made.path, AuthenticatorKind::HpkiCard, CardAlgorithm::RsaSha256, &pin("9999"));
    assert_matches!(again, Err(CardError::File { .. }));
    assert_eq!(fs::read(&made.path).unwrap(), before);
    assert!(made.sign("0000").is_err());
    assert_eq!(fs::metadata(&made.path).unwrap().permissions().mode() & 0o7777, 0o600, "also after a replacement");
    let left_behind = fs::read_dir(made.path.parent().unwrap()).unwrap().map(|entry| entry.unwrap().file_name());
    let left_behind: std::collections::BTreeSet<_> = left_behind.collect();
    assert_eq!(left_behind, [".doctor.card.lock".into(), "doctor.card".into()].into(), "no temporary file stays");
    fs::set_permissions(&made.path, fs::Permissions::from_mode(0o644)).unwrap();
    assert_matches!(SoftwareCard::open(&made.path), Err(CardError::Exposed { mode: 0o644, .. }));
}

#[test]
fn what_is_no_card_file_is_refused() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let good = fs::read_to_string(&made.path).unwrap();
    let edited = |field: &str, value: &str| {
        let mut card: serde_json::Value = serde_json::from_str(&good).unwrap();
        card[field] = value.into();
        card.to_string()
    };
    for (what, content) in [
        ("empty", String::new()),
        ("truncated", good[..good.len() / 2].to_owned()),
        ("not JSON", "card".to_owned()),
        ("oversized", good.clone() + &" ".repeat(64 * 1024)),
        ("another format", good.replace("warifu-trial-card-v1", "warifu-trial-card-v9")),
        ("an unknown field", good.replacen('{', "{\"extra\":1,", 1)),
        ("an unknown kind", good.replace("\"mnc\"", "\"passport\"")),
        ("more tries than there are", good.replace("\"tries_left\": 3", "\"tries_left\": 4")),
        ("negative tries", good.replace("\"tries_left\": 3", "\"tries_left\": -1")),
        ("an algorithm that is not the key's", good.replace("ecdsa-p384-sha384", "rsa-2048-sha256")),
        ("a short salt", edited("salt", "AAAA")),
        ("a short nonce", edited("nonce", "AAAA")),
        ("a key that is none", edited("spki", "AAAA")),
        ("text that is not base64", edited("salt", "?")),
        ("an oversized certificate", edited("certificate", &"AAAA".repeat(CERTIFICATE_SIZE_MAX / 3 + 1))),
    ] {
        assert_ne!(content, good, "{what}");
        fs::write(&made.path, content).unwrap();
        assert_matches!(SoftwareCard::open(&made.path), Err(CardError::NotACard { .. }), "{what}");
    }
    fs::write(&made.path, &good).unwrap();
    assert!(made.sign("4711").is_ok());
    assert_matches!(SoftwareCard::open(&made.path.with_extension("absent")), Err(CardError::File { .. }));
}

#[test]
fn a_card_cannot_be_turned_into_another_kind_by_editing_its_file() {
    let made = must_make(CardAlgorithm::EcdsaP384Sha384);
    let good = fs::read_to_string(&made.path).unwrap();
    fs::write(&made.path, good.replace("\"mnc\"", "\"hpki_card\"")).unwrap();
    assert_matches!(made.sign("4711"), Err(CardError::WrongPin { .. }));
}
