//! Applicants whose CA goes by OCSP.

use std::assert_matches;
use std::sync::Arc;

use parking_lot::Mutex;
use rcgen::PublicKeyData as _;
use tokio::net::TcpListener;
use warifu_application::{ApplicationSigner, Reason, SignerKind};
use warifu_https::ocsp::ResponderSettings;
use warifu_pki::Certificate;
use warifu_pki::ocsp::CertificateStatus::{self, Good, Held, Revoked};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, SubjectFields, UnixMillis};
use warifu_testkit::{HOUR, NOW};

use super::fixture::{KEY, Office};
use crate::config;
use crate::error::Failure;
use crate::issuers::Issuers;
use crate::ocsp::Occasion::{self, Repetition, Submission};

/// An office without CRLs. Its responder sends one body, and counts the questions.
struct Asking {
    office: Office,
    responder: Arc<Mutex<(Vec<u8>, usize)>>,
    certificate: Blob,
}

impl Asking {
    async fn new() -> Self {
        let mut office = Office::new();
        office.cluster.anchors.push(AnchorEntry { kind: AnchorKind::ApplicantHpki, ..office.hpki.anchor() });
        office.cluster.status_sources = vec![office.hpki.ocsp_source(), office.cards.ocsp_source()];
        let responder = Arc::new(Mutex::new((Vec::new(), 0)));
        let (shared, listener) = (Arc::clone(&responder), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let url = format!("http://{}", listener.local_addr().unwrap());
        let respond = move |_: axum::body::Bytes| {
            let mut shared = shared.lock();
            shared.1 += 1;
            std::future::ready(shared.0.clone())
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        let certificate = Self::certify(&office, 7);
        let mut asking = Self { office, responder, certificate };
        asking.start(Some(url), false);
        asking
    }

    fn certify(office: &Office, serial: u64) -> Blob {
        let subject = SubjectFields::new("JP", None, "Hanako Takahashi", "100").unwrap();
        office.hpki.certify(serial, KEY.der_bytes(), &subject, "Dentist", |_| {})
    }

    fn start(&mut self, url: Option<String>, has_crls: bool) {
        let issuer = config::Issuer {
            kind: SignerKind::Hpki,
            certificate: self.office.path("hpki.der"),
            policies: vec![self.office.hpki.policy().to_owned()],
            crls: has_crls.then(|| self.office.path("hpki.crl")),
        };
        let table = url.map(|url| ResponderSettings { url, ca: None, certificate: None, key: None, server_ca: None });
        self.office.issuers = Issuers::load(&[issuer], table.as_slice(), 72).unwrap();
    }

    fn answer(&self, certificate: &Blob, status: CertificateStatus, at: UnixMillis) -> Vec<u8> {
        self.office.hpki.answer(certificate, status, at, None).answer.0
    }

    fn says(&self, status: CertificateStatus, at: UnixMillis) {
        self.responder.lock().0 = self.answer(&self.certificate, status, at);
    }

    async fn check(&self, occasion: Occasion, now: UnixMillis) -> Result<ApplicationSigner, Failure> {
        let certificate = Certificate::parse(self.certificate.as_slice()).unwrap();
        self.office.issuers.check(&certificate, &self.office.cluster, occasion, NOW, now).await
    }

    async fn is_revoked(&self, now: UnixMillis) -> bool {
        self.check(Submission, now).await == Err(Reason::CertificateRevoked.into())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_good_answer_is_kept_and_outlasts_an_outage_until_it_is_stale() {
    let asking = Asking::new().await;
    assert_eq!(asking.office.issuers.warnings(&asking.office.cluster, NOW), [""; 0]);
    asking.says(Good, NOW.minus(20 * HOUR));
    let signer = asking.check(Submission, NOW).await.unwrap();
    let sent = asking.responder.lock().0.clone();
    assert_eq!((signer.crl.as_bytes(), &signer.ocsp), (&sha256(&sent), &Some(Blob(sent))));
    assert_eq!(serde_json::from_value::<ApplicationSigner>(serde_json::json!(signer)).unwrap(), signer);

    asking.responder.lock().0 = b"<html>maintenance</html>".to_vec();
    for (elapsed, questions) in [(HOUR - 1, 1), (HOUR, 2), (HOUR + 1_000, 2), (51 * HOUR, 3)] {
        assert_eq!(asking.check(Repetition, NOW.plus(elapsed)).await.as_ref(), Ok(&signer));
        assert_eq!(asking.responder.lock().1, questions, "after {elapsed} ms");
    }
    let late = asking.check(Repetition, NOW.plus(53 * HOUR)).await;
    assert_matches!(late, Err(Failure::Unavailable(text)) if text.contains("web page") && text.contains("Try again"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_answer_is_neither_a_yes_nor_a_refusal() {
    let asking = Asking::new().await;
    let (own, other) = (&asking.certificate, &Asking::certify(&asking.office, 8));
    let mut forged = asking.answer(own, Revoked, NOW);
    *forged.last_mut().unwrap() ^= 1;
    let table = [
        asking.answer(other, Good, NOW),
        asking.answer(own, Good, NOW.minus(73 * HOUR)),
        asking.answer(own, Good, NOW.plus(HOUR)),
        asking.office.cards.answer(own, Good, NOW, None).answer.0,
        forged,
        Vec::new(),
    ];
    for (row, body) in table.into_iter().enumerate() {
        asking.responder.lock().0 = body;
        assert_matches!(asking.check(Submission, NOW).await, Err(Failure::Unavailable(_)), "row {row}");
    }
    asking.says(Good, NOW);
    asking.check(Submission, NOW).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_newer_answer_ends_a_hold_and_none_ends_a_revocation() {
    let asking = Asking::new().await;
    for (status, age, is_revoked) in
        [(Held, 4, true), (Good, 4, true), (Good, 5, true), (Good, 3, false), (Revoked, 6, true), (Good, 0, true)]
    {
        asking.says(status, NOW.minus(age * HOUR));
        assert_eq!(asking.is_revoked(NOW).await, is_revoked, "{status:?}, {age} h old");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_source_that_the_cluster_pins_cannot_be_left_out() {
    let mut asking = Asking::new().await;
    let is_told = async |asking: &Asking, words: &str| {
        let warnings = asking.office.issuers.warnings(&asking.office.cluster, NOW);
        assert!(matches!(&warnings[..], [one] if one.contains(words)), "{warnings:?}");
        assert_eq!(asking.check(Submission, NOW).await, Err(Failure::Unavailable(warnings.concat())));
    };
    asking.says(Good, NOW);
    let sources = std::mem::take(&mut asking.office.cluster.status_sources);
    is_told(&asking, "must set `crls`").await;
    asking.office.cluster.status_sources = sources;
    asking.start(None, true);
    is_told(&asking, "must add an [[ocsp]] table").await;
    asking.office.write("hpki.crl", asking.office.hpki.crl(2, NOW, &[7]));
    assert!(asking.is_revoked(NOW).await, "a CRL still revokes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_card_is_refused_only_on_a_verified_answer() {
    let Asking { office, responder, .. } = Asking::new().await;
    let der = office.application(100).card_certificate;
    let card = Certificate::parse(der.as_slice()).unwrap();
    let says = |status| office.cards.answer(&der, status, NOW, None).answer.0;
    for (body, is_revoked) in [(Vec::new(), false), (says(Good), false), (says(Revoked), true)] {
        responder.lock().0 = body;
        assert_eq!(office.issuers.is_card_revoked(&card, &office.cluster, NOW).await, is_revoked);
    }
}

#[test]
fn the_sample_names_a_responder_in_place_of_crls() {
    let office = Office::new();
    let edit = |sample: &str| sample.replace("\ncrls =", "\n# crls =").replace("# [[ocsp]]\n# url", "[[ocsp]]\nurl");
    let config = office.config(edit).unwrap();
    assert_eq!((config.ocsp.len(), &config.issuers[0].crls), (1, &None));
}
