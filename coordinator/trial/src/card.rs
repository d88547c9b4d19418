//! Trial cards: files that behave like cards, certified by a trial CA.

use std::path::Path;

use warifu_client::card::{CardAlgorithm, CardError, Pin, SoftwareCard};
use warifu_client::clock::now;
use warifu_pki::CertificateSerial;
use warifu_protocol::{AuthenticatorKind, SubjectFields};

use crate::pki::{Resident, TrialHpkiAuthentication, TrialJpki, TrialJpkiSignature, TrialPkiError, signing_validity};

/// A trial card cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum TrialCardError {
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(transparent)]
    TrialPki(#[from] TrialPkiError),
}

/// Creates a trial My Number Card at `path` and certifies it. Returns the DER of its certificate.
pub fn new_trial_my_number_card(
    path: &Path,
    algorithm: CardAlgorithm,
    ca: &TrialJpki,
    pin: &Pin,
) -> Result<Vec<u8>, TrialCardError> {
    new_trial_card_at(path, algorithm, ca, pin, None)
}

/// As [`new_trial_my_number_card`], with a CRL distribution point.
pub fn new_trial_card_at(
    path: &Path,
    algorithm: CardAlgorithm,
    ca: &TrialJpki,
    pin: &Pin,
    point: Option<&str>,
) -> Result<Vec<u8>, TrialCardError> {
    let mut serial = rand::random::<[u8; CARD_SERIAL_BYTES]>();
    serial[0] |= 1;
    let serial = CertificateSerial::new(&serial).expect("8 bytes that do not begin with zero are a serial number");
    let spki = SoftwareCard::create(path, AuthenticatorKind::MyNumberCard, algorithm, pin)?;
    let certificate = ca.issue_card_certificate_at(point, &spki, &serial, signing_validity(now()))?;
    SoftwareCard::set_certificate(path, &certificate)?;
    Ok(certificate)
}

/// Gives the trial My Number Card at `card` a signature key under this password, and certifies it.
pub fn add_signature_key(
    card: &Path,
    algorithm: CardAlgorithm,
    ca: &TrialJpkiSignature,
    password: &Pin,
    resident: &Resident,
) -> Result<(), TrialCardError> {
    let path = SoftwareCard::signature_path(card);
    let spki = SoftwareCard::create(&path, AuthenticatorKind::MyNumberCard, algorithm, password)?;
    Ok(SoftwareCard::set_certificate(&path, &ca.issue(&spki, resident, signing_validity(now()))?)?)
}

/// Creates a trial HPKI card at `path` and certifies it with these hcRoles. Returns the DER of its certificate.
pub fn new_trial_hpki_card(
    path: &Path,
    algorithm: CardAlgorithm,
    ca: &TrialHpkiAuthentication,
    pin: &Pin,
    subject: &SubjectFields,
    roles: &[&str],
) -> Result<Vec<u8>, TrialCardError> {
    let spki = SoftwareCard::create(path, AuthenticatorKind::HpkiCard, algorithm, pin)?;
    let certificate = ca.issue_card_certificate(&spki, subject, roles, signing_validity(now()))?;
    SoftwareCard::set_certificate(path, &certificate)?;
    Ok(certificate)
}

/// Length of a card's serial number; random, so that no two trial cards of one CA collide.
const CARD_SERIAL_BYTES: usize = 8;
