//! Trial CAs and cards with fixed keys: RSA PKCS#1 v1.5 signs without randomness, so that every run of a seed has the
//! same bytes.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeyPair as CardKey;
use aws_lc_rs::signature::{KeyPair as _, RSA_PKCS1_SHA256};
use parking_lot::Mutex;
use rcgen::{CertificateParams, DnType, DnValue, PKCS_ED25519, PKCS_RSA_SHA256};
use warifu_pki::CertificateKey;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, CertificateHash, SubjectFields, UnixMillis};
use warifu_testkit::{Ca, DAY, NOW, RawKey, set_validity, signing_params, trial_key_der, trial_key_pair};

use super::cost::{self, Of};

/// When every run begins.
pub(super) const EPOCH: UnixMillis = NOW;
/// When cards and certificates begin.
const ISSUED: UnixMillis = EPOCH.minus(30 * DAY);
/// Numbers of the testkit's stored keys.
const CARD_KEY: usize = 12;
const SIGNING_CA_KEY: usize = 13;
const CARD_CA_KEY: usize = 14;

/// Whether it is the cards' list, its number, and the serials in it.
type ListKey = (bool, u64, Vec<(u64, bool)>);

/// The CAs that every trial cluster pins, and the key that all trial cards have.
pub(super) struct TrialPki {
    signing: Ca,
    cards: Ca,
    card_key: CardKey,
    issued: Mutex<BTreeMap<(u64, UnixMillis), Blob>>,
    lists: Mutex<BTreeMap<ListKey, Blob>>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Card {
    pub(super) der: Blob,
    pub(super) serial: u64,
    /// The end of its certificate, a whole second.
    pub(super) ends: UnixMillis,
}

impl Card {
    /// SHA-256 of the certificate.
    pub(super) fn hash(&self) -> CertificateHash {
        CertificateHash::new(sha256(self.der.as_slice()))
    }
}

impl TrialPki {
    /// The PKI of this process; its keys are in the program.
    pub(super) fn get() -> &'static Self {
        static PKI: LazyLock<TrialPki> = LazyLock::new(TrialPki::load);
        &PKI
    }

    fn load() -> Self {
        let ca = |kind, name, key| {
            Ca::of_key(kind, name, trial_key_pair(key), |params| params.serial_number = Some(1.into()))
        };
        Self {
            signing: ca(AnchorKind::HpkiSigning, "TRIAL HPKI Signing CA", SIGNING_CA_KEY),
            cards: ca(AnchorKind::JpkiUserAuthentication, "TRIAL JPKI CA", CARD_CA_KEY),
            card_key: CardKey::from_pkcs8(trial_key_der(CARD_KEY)).expect("the trial keys are whole"),
            issued: Mutex::default(),
            lists: Mutex::default(),
        }
    }

    pub(super) fn anchors(&self) -> Vec<AnchorEntry> {
        vec![self.signing.anchor(), self.cards.anchor()]
    }

    /// The card with this serial and this end of its certificate, a whole second.
    pub(super) fn card(&self, serial: u64, ends: UnixMillis) -> Card {
        let edit = |params: &mut CertificateParams| {
            set_validity(params, ISSUED, ends);
            let country = DnValue::PrintableString("JP".try_into().expect("it is printable"));
            params.distinguished_name.push(DnType::CountryName, country);
        };
        let public = RawKey(&PKCS_RSA_SHA256, self.card_key.public_key().as_ref().to_vec());
        let issue = || cost::of(Of::Signatures, || self.cards.issue_card(serial, &public, edit));
        Card { der: self.issued.lock().entry((serial, ends)).or_insert_with(issue).clone(), serial, ends }
    }

    pub(super) fn card_sign(&self, message: &[u8]) -> Blob {
        let mut signature = vec![0; self.card_key.public_modulus_len()];
        let sign = || self.card_key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message, &mut signature);
        cost::of(Of::Signatures, sign).expect("an RSA key signs");
        Blob(signature)
    }

    /// A holder's signing certificate over a key that nodes hold in shares.
    pub(super) fn certify(
        &self,
        serial: u64,
        key: &CertificateKey,
        subject: &SubjectFields,
        role: &str,
        ends: UnixMillis,
    ) -> Blob {
        let mut params = signing_params(subject, role, self.signing.policy());
        set_validity(&mut params, ISSUED, ends);
        params.serial_number = Some(serial.into());
        let key = match key {
            CertificateKey::Rsa { pkcs1, .. } => RawKey(&PKCS_RSA_SHA256, pkcs1.clone()),
            CertificateKey::Ed25519(key) => RawKey(&PKCS_ED25519, key.to_vec()),
            other => panic!("no site has a share of a key of the kind {}", other.kind()),
        };
        cost::of(Of::Signatures, || self.signing.issue(&params, &key))
    }

    /// The revocation list of that number, of the signing CA or of the cards' one, with these serials. Those that
    /// are marked are listed as superseded.
    pub(super) fn list(&self, of_cards: bool, number: u64, revoked: &[(u64, bool)]) -> Blob {
        let ca = if of_cards { &self.cards } else { &self.signing };
        let serials = Vec::from_iter(revoked.iter().map(|(serial, _)| *serial));
        let give_reasons = |list: &mut rcgen::CertificateRevocationListParams| {
            for (entry, _) in list.revoked_certs.iter_mut().zip(revoked).filter(|(_, (_, is_renewed))| *is_renewed) {
                entry.reason_code = Some(rcgen::RevocationReason::Superseded);
            }
        };
        let issue = || Blob(cost::of(Of::Signatures, || ca.crl_with(number, EPOCH, &serials, give_reasons)));
        self.lists.lock().entry((of_cards, number, revoked.to_vec())).or_insert_with(issue).clone()
    }
}
