//! The officers, CAs, holders and cards of every sequence. Their keys are fixed, so a seed always gives the same bytes.

use std::sync::LazyLock;

use rcgen::PublicKeyData as _;
use warifu_protocol::{
    AnchorKind, Blob, CredentialId, Enrolment, KeyMaking, KeyToDeal, OfficerRole, Sha256, SubjectFields, TerminalId,
};
use warifu_testkit::{Ca, Card, Officers, TestSigner, name, trial_key, trial_key_pair};
use warifu_threshold::rsa::SecretKey;

use super::table::Member;

pub(super) const CRL_KEY: &str = "crl-loader";
/// The terminal that [`Member::Terminal`] stands for.
pub(super) const SPARE_TERMINAL: TerminalId = TerminalId::new([0xd2; TerminalId::LEN]);
pub(super) const DOCTOR_SERIAL: u64 = 2001;
/// The handle of the doctor's next key. No enrolment has it, because its bytes differ.
pub(super) const NEXT_KEY: CredentialId = CredentialId::new(1_u128.to_be_bytes());
pub(super) const NEXT_TRIAL_KEY: usize = 2;

/// Each officer, with the number of such members from which a group has her key. No group has a third or fourth.
pub(super) const OFFICERS: [(&str, OfficerRole, Member, u8); 10] = [
    ("operator-4", OfficerRole::Operator, Member::Operator, 4),
    ("operator-3", OfficerRole::Operator, Member::Operator, 3),
    ("operator-2", OfficerRole::Operator, Member::Operator, 2),
    ("operator-1", OfficerRole::Operator, Member::Operator, 1),
    ("security-4", OfficerRole::SecurityOfficer, Member::SecurityOfficer, 4),
    ("security-3", OfficerRole::SecurityOfficer, Member::SecurityOfficer, 3),
    ("security-2", OfficerRole::SecurityOfficer, Member::SecurityOfficer, 2),
    ("security-1", OfficerRole::SecurityOfficer, Member::SecurityOfficer, 1),
    (CRL_KEY, OfficerRole::Administrator, Member::CrlKey, 1),
    ("auditor", OfficerRole::Auditor, Member::Auditor, 1),
];

pub(super) struct Cast {
    pub(super) officers: Officers,
    pub(super) signing_ca: Ca,
    pub(super) card_ca: Ca,
    /// The group's own CA, which has the name of the signing CA.
    pub(super) false_ca: Ca,
    /// A holder with a card and a session.
    pub(super) doctor: Holder,
    /// A holder with a certificate, who never had a card.
    pub(super) newcomer: Holder,
    /// The certificate for the doctor's next key.
    pub(super) next_certificate: Blob,
    pub(super) doctors_card: Card,
    pub(super) renewed_card: Card,
    /// The key of the doctor's handover.
    pub(super) code: TestSigner,
    /// The genuine card of somebody in the group.
    pub(super) groups_card: Card,
    /// The key of the doctor's terminal and sessions.
    pub(super) doctors_key: TestSigner,
    /// The key of the group's terminals and sessions.
    pub(super) groups_key: TestSigner,
}

pub(super) struct Holder {
    pub(super) enrolment: Enrolment,
    pub(super) certificate: Blob,
    pub(super) key: SecretKey,
    /// The same key, for the signature that ends its import.
    pub(super) whole: rcgen::KeyPair,
}

pub(super) static CAST: LazyLock<Cast> = LazyLock::new(|| {
    let ca =
        |kind, name, key| Ca::of_key(kind, name, trial_key_pair(key), |params| params.serial_number = Some(1.into()));
    let signing_ca = ca(AnchorKind::HpkiSigning, "TRIAL HPKI Signing CA", 13);
    let card_ca = ca(AnchorKind::JpkiUserAuthentication, "TRIAL JPKI CA", 14);
    let officers = OFFICERS.iter().zip(1..).map(|((id, role, ..), seed)| (*id, *role, TestSigner::ed25519(seed)));
    let next_key = trial_key_pair(NEXT_TRIAL_KEY + 1);
    Cast {
        officers: Officers(officers.collect()),
        false_ca: ca(AnchorKind::HpkiSigning, "TRIAL HPKI Signing CA", 12),
        doctor: Holder::certified(0, &signing_ca),
        newcomer: Holder::certified(1, &signing_ca),
        doctors_card: Card::rsa(&card_ca, 1001, |_| {}),
        next_certificate: signing_ca.certify(
            3001,
            next_key.der_bytes(),
            &enrolment(0).subject,
            "Medical Doctor",
            |_| {},
        ),
        renewed_card: Card::rsa(&card_ca, 1003, |_| {}),
        code: TestSigner::ed25519(0xc0),
        groups_card: Card::rsa(&card_ca, 1002, |_| {}),
        doctors_key: TestSigner::ed25519(0xd1),
        groups_key: TestSigner::ed25519(0xd2),
        signing_ca,
        card_ca,
    }
});

impl Holder {
    fn certified(number: u8, ca: &Ca) -> Self {
        let enrolment = enrolment(number);
        let whole = trial_key_pair(usize::from(number) + 1);
        let serial = DOCTOR_SERIAL + u64::from(number);
        let certificate = ca.certify(serial, whole.der_bytes(), &enrolment.subject, "Medical Doctor", |_| {});
        Self { enrolment, certificate, key: trial_key(number.into()), whole }
    }

    pub(super) const fn credential(&self) -> CredentialId {
        self.enrolment.credential
    }

    pub(super) fn to_import(&self) -> KeyToDeal {
        let key = Sha256::new(self.key.public_key().id().0);
        KeyToDeal {
            certificate: Some(self.certificate.clone()),
            ..key_to_deal(self.enrolment.clone(), key, KeyMaking::Imported)
        }
    }
}

pub(super) fn enrolment(number: u8) -> Enrolment {
    Enrolment {
        credential: CredentialId::new([number; CredentialId::LEN]),
        holder: name(&format!("holder-{number}")),
        subject: SubjectFields::new("JP", None, "Hanako Iryo", format!("TRIAL-{number}").as_str())
            .expect("the subject is valid"),
    }
}

pub(super) const fn key_to_deal(enrolment: Enrolment, key: Sha256, made: KeyMaking) -> KeyToDeal {
    KeyToDeal { enrolment, key, bits: 2048, made, certificate: None, intermediates: Vec::new() }
}
