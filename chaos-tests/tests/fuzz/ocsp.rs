//! OCSP answers and requests. The CA and its responders have stored keys, so kept inputs verify in every run.

use std::sync::LazyLock;

use der::asn1::{BitString, OctetString};
use der::{Decode as _, Encode as _};
use rcgen::{CustomExtension, ExtendedKeyUsagePurpose, KeyPair, SigningKey as _};
use warifu_core::registry::{Registry as _, table};
use warifu_pki::ocsp::{AnswerDraft, Authority, CertificateStatus, OcspAnswer, requested_serial};
use warifu_pki::{Certificate, CertificateSerial};
use warifu_protocol::card_status::{CardAnswer, CardSerial, Source, StatusSource};
use warifu_protocol::{AnchorKind, Blob, Command, OrderCommand, Policy};
use warifu_testkit::{Ca, HOUR, NOW, trial_key_pair};
use x509_ocsp::{BasicOcspResponse, OcspResponse};

use super::trial::Trial;

const OCSP_NOCHECK: [u64; 10] = [1, 3, 6, 1, 5, 5, 7, 48, 1, 5];

struct Signer {
    certificate: Certificate,
    key: KeyPair,
}

impl Signer {
    fn new(der: &Blob, key: KeyPair) -> Self {
        Self { certificate: Certificate::parse(der.as_slice()).expect("a certificate"), key }
    }

    fn answer(&self, issuer: &Certificate, serial: &CertificateSerial, status: CertificateStatus) -> Vec<u8> {
        let (signer, status, next_update) = (&self.certificate, Some(status), Some(NOW.plus(24 * HOUR)));
        AnswerDraft { issuer, signer, serial, status, this_update: NOW, next_update }.sign(|bytes| self.sign(bytes))
    }

    fn sign(&self, bytes: &[u8]) -> Vec<u8> {
        self.key.sign(bytes).expect("a stored key signs")
    }
}

struct Scene {
    authority: Authority,
    serial: CertificateSerial,
    ca: Signer,
    certified: Signer,
    pinned: Signer,
}

static SCENE: LazyLock<Scene> = LazyLock::new(|| {
    let ca = Ca::of_key(AnchorKind::JpkiUserAuthentication, "TRIAL JPKI CA", trial_key_pair(14), |params| {
        params.serial_number = Some(1.into());
    });
    let responder = |number: u8, extensions| {
        let key = trial_key_pair(number.into());
        let der = ca.issue_card(number.into(), &key, |params| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::OcspSigning];
            params.custom_extensions = extensions;
        });
        Signer::new(&der, key)
    };
    let certified = responder(13, vec![CustomExtension::from_oid_content(&OCSP_NOCHECK, vec![0x05, 0x00])]);
    let pinned = responder(12, Vec::new());
    let ca = Signer::new(&ca.der, ca.key);
    let authority = Authority::new(ca.certificate.clone(), &[pinned.certificate.der().into()]);
    Scene { authority, serial: CertificateSerial::new(&[0x87, 0x11]).expect("a serial"), ca, certified, pinned }
});

fn verify(answer: &[u8]) -> Option<OcspAnswer> {
    SCENE.authority.verify(answer, &SCENE.serial, NOW, &Policy::default()).ok()
}

/// None of them says "good" about the card, so no input may do so.
pub(crate) fn answers() -> Vec<Vec<u8>> {
    let Scene { serial, ca, certified, pinned, .. } = &*SCENE;
    let statuses = [CertificateStatus::Revoked, CertificateStatus::Held, CertificateStatus::Superseded];
    let signed = [ca, certified, pinned].into_iter().zip(statuses);
    signed.map(|(signer, status)| signer.answer(&ca.certificate, serial, status)).collect()
}

pub(crate) fn answer(bytes: &[u8]) -> bool {
    // A signature stops nearly every change, and the checks behind it would never run.
    if let Some(answer) = signed_by_ca(bytes).and_then(|signed| verify(&signed)) {
        let policy = Policy::default();
        assert!(answer.this_update <= NOW.plus(policy.clock_skew_millis_max), "it is from the future");
        assert!(answer.status.is_final() || NOW <= answer.fresh_until(&policy), "it is stale");
    }
    let Some(answer) = verify(bytes) else { return false };
    assert!(answer.status != CertificateStatus::Good && answer.this_update == NOW, "nobody has signed {answer:?}");
    true
}

fn signed_by_ca(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut response = OcspResponse::from_der(bytes).ok()?;
    let body = &mut response.response_bytes.as_mut()?.response;
    let mut basic = BasicOcspResponse::from_der(body.as_bytes()).ok()?;
    basic.signature = BitString::from_bytes(&SCENE.ca.sign(&basic.tbs_response_data.to_der().ok()?)).ok()?;
    *body = OctetString::new(basic.to_der().ok()?).ok()?;
    response.to_der().ok()
}

pub(crate) fn requests() -> Vec<Vec<u8>> {
    let longest = CertificateSerial::new(&[0xff; CertificateSerial::LEN_MAX]).expect("a serial");
    [SCENE.serial, longest].iter().map(|serial| SCENE.authority.request(serial)).collect()
}

pub(crate) fn request(bytes: &[u8]) -> bool {
    let issuer = &SCENE.authority.certificate;
    let Some(serial) = requested_serial(bytes, issuer) else { return false };
    assert_eq!(requested_serial(&SCENE.authority.request(&serial), issuer), Some(serial));
    true
}

/// The CA of the cards changes to OCSP, with a pinned responder. Returns that responder's answer about a bound card.
pub(crate) fn change_source(trial: &mut Trial, card: &[u8]) -> anyhow::Result<Blob> {
    let issuer = Certificate::parse(trial.jpki.certificate_der())?;
    let (ca, card) = (issuer.spki_hash(), Certificate::parse(card)?);
    let source = Source::Ocsp { responders: vec![SCENE.pinned.certificate.der().into()] };
    trial.order(OrderCommand::SetStatusSources { sources: vec![StatusSource { ca, source }] })?;
    // Only a recovered cluster takes the next order. A real recovery would end what other inputs stand on.
    trial.world.store.0.insert(vec![table::RECOVERED], postcard::to_vec(&NOW.minus(HOUR))?);
    let roster = trial.world.store.cluster()?.roster_version;
    trial.order(OrderCommand::AcceptAnswers { since: NOW, roster })?;
    let answer = Blob(SCENE.pinned.answer(&issuer, card.serial(), CertificateStatus::Good));
    let card = CardSerial { ca, serial: card.serial().as_bytes().into() };
    trial.say(Command::CardStatus(CardAnswer { card, answer: answer.clone() }))?;
    Ok(answer)
}
