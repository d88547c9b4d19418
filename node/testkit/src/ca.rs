//! Trial CAs whose certificates and CRLs can be made invalid in every part.

use std::time::{Duration, UNIX_EPOCH};

use const_oid::ObjectIdentifier;
use der::asn1::BitString;
use der::{Decode, Encode};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CustomExtension, DistinguishedName, DnType,
    DnValue, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PKCS_ED25519, PublicKeyData,
    RevocationReason, RevokedCertParams, SerialNumber, SignatureAlgorithm, SigningKey,
};
use warifu_pki::ocsp::{AnswerDraft, CertificateStatus};
use warifu_pki::{Certificate, encode_hc_roles};
use warifu_protocol::card_status::{CardAnswer, CardSerial, Source, StatusSource};
pub use warifu_protocol::limits::{DAY_MILLIS as DAY, HOUR_MILLIS as HOUR};
use warifu_protocol::{AnchorEntry, AnchorKind, Blob, SpkiHash, SubjectFields, UnixMillis};
use x509_cert::ext::pkix::CertificatePolicies;
use x509_cert::ext::pkix::certpolicy::PolicyInformation;

/// 2026-01-01T00:00:00Z, when the trial clusters are founded.
pub const NOW: UnixMillis = UnixMillis(1_767_225_600_000);
const SUBJECT_DIRECTORY_ATTRIBUTES: [u64; 4] = [2, 5, 29, 9];
const CERTIFICATE_POLICIES: [u64; 4] = [2, 5, 29, 32];

/// The time of day, for tests of programs that read the clock.
pub fn now() -> UnixMillis {
    UnixMillis(UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap())
}

/// rcgen does not re-export the type of its instants, so that no function can return one.
macro_rules! instant {
    ($at:expr) => {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis($at.0)
    };
}

/// A public key as an issuer sees it.
pub struct RawKey(pub &'static SignatureAlgorithm, pub Vec<u8>);

impl PublicKeyData for RawKey {
    fn der_bytes(&self) -> &[u8] {
        &self.1
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0
    }
}

/// A CA with its key. Whatever it issues is valid as long as it is itself.
pub struct Ca {
    pub kind: AnchorKind,
    pub der: Blob,
    pub params: CertificateParams,
    pub key: KeyPair,
}

impl Clone for Ca {
    fn clone(&self) -> Self {
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&self.key.serialize_der().into(), self.key.algorithm());
        Self { kind: self.kind, der: self.der.clone(), params: self.params.clone(), key: key.unwrap() }
    }
}

impl Ca {
    /// A root that is valid around [`NOW`].
    pub fn new(kind: AnchorKind, common_name: &str) -> Self {
        Self::with(kind, common_name, |_| {})
    }

    /// A root that is valid from a day before `now`, for five years.
    pub fn at(kind: AnchorKind, common_name: &str, now: UnixMillis) -> Self {
        Self::with(kind, common_name, |params| set_validity(params, now.minus(DAY), now.plus(5 * 365 * DAY)))
    }

    /// A root whose subject is `CN=` and this name alone.
    pub fn named(kind: AnchorKind, common_name: &str) -> Self {
        Self::with(kind, common_name, |params| _ = params.distinguished_name.remove(DnType::CountryName))
    }

    pub fn with(kind: AnchorKind, common_name: &str, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        Self::of_key(kind, common_name, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap(), edit)
    }

    pub fn of_key(
        kind: AnchorKind,
        common_name: &str,
        key: KeyPair,
        edit: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let mut params = ca_params(common_name, BasicConstraints::Unconstrained);
        params.use_authority_key_identifier_extension = false;
        edit(&mut params);
        Self { kind, der: Blob(params.self_signed(&key).unwrap().der().to_vec()), params, key }
    }

    /// A CA that this one issued, for end entities only.
    pub fn under(&self, serial: u64, common_name: &str, edit: impl FnOnce(&mut CertificateParams)) -> Self {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = self.numbered(serial, ca_params(common_name, BasicConstraints::Constrained(0)));
        params.custom_extensions = vec![policies(&[self.policy()], true)];
        edit(&mut params);
        Self { kind: self.kind, der: self.issue(&params, &key), params, key }
    }

    /// The policy that its certificates name and its anchor accepts.
    pub const fn policy(&self) -> &'static str {
        match self.kind {
            AnchorKind::HpkiSigning | AnchorKind::ApplicantHpki => "1.2.392.100495.1.5.1.1.0.1",
            AnchorKind::HpkiAuthentication => "1.2.392.100495.1.5.1.2.0.1",
            AnchorKind::JpkiUserAuthentication => "1.2.392.200149.8.5.1.3.30",
            AnchorKind::ApplicantJpki => "1.2.392.200149.8.5.1.1.20",
        }
    }

    pub fn anchor(&self) -> AnchorEntry {
        AnchorEntry { kind: self.kind, certificate: self.der.clone(), policies: vec![self.policy().to_owned()] }
    }

    pub fn spki(&self) -> SpkiHash {
        Certificate::parse(self.der.as_slice()).unwrap().spki_hash()
    }

    /// Pins this CA as one that goes by OCSP, without a pinned responder.
    pub fn ocsp_source(&self) -> StatusSource {
        StatusSource { ca: self.spki(), source: Source::Ocsp { responders: Vec::new() } }
    }

    /// An OCSP answer about a card, signed by the CA itself. A status of `None` is `unknown`.
    pub fn answer(
        &self,
        card: impl AsRef<[u8]>,
        status: impl Into<Option<CertificateStatus>>,
        this_update: UnixMillis,
        next_update: Option<UnixMillis>,
    ) -> CardAnswer {
        self.answer_by(self, card.as_ref(), status.into(), this_update, next_update)
    }

    /// As [`Self::answer`], signed with the key and certificate of `responder`.
    pub fn answer_by(
        &self,
        responder: &Self,
        card: &[u8],
        status: Option<CertificateStatus>,
        this_update: UnixMillis,
        next_update: Option<UnixMillis>,
    ) -> CardAnswer {
        let [issuer, signer, card] =
            &[self.der.as_slice(), responder.der.as_slice(), card].map(|der| Certificate::parse(der).unwrap());
        let draft = AnswerDraft { issuer, signer, serial: card.serial(), status, this_update, next_update };
        CardAnswer {
            card: CardSerial { ca: issuer.spki_hash(), serial: card.serial().as_bytes().into() },
            answer: Blob(draft.sign(|bytes| responder.key.sign(bytes).unwrap())),
        }
    }

    pub fn issue(&self, params: &CertificateParams, key: &impl PublicKeyData) -> Blob {
        Blob(params.signed_by(key, &self.issuer()).unwrap().der().to_vec())
    }

    /// A card's authentication certificate.
    pub fn issue_card(&self, serial: u64, key: &impl PublicKeyData, edit: impl FnOnce(&mut CertificateParams)) -> Blob {
        let mut params = self.numbered(serial, card_params(serial, self.policy()));
        edit(&mut params);
        self.issue(&params, key)
    }

    /// A holder's signing certificate over the group key: 32 bytes of Ed25519, or RSA as PKCS#1.
    pub fn certify(
        &self,
        serial: u64,
        group_key: &[u8],
        subject: &SubjectFields,
        role: &str,
        edit: impl FnOnce(&mut CertificateParams),
    ) -> Blob {
        let mut params = self.numbered(serial, signing_params(subject, role, self.policy()));
        edit(&mut params);
        let algorithm = if group_key.len() == 32 { &PKCS_ED25519 } else { &rcgen::PKCS_RSA_SHA256 };
        self.issue(&params, &RawKey(algorithm, group_key.to_vec()))
    }

    /// A revocation list of that instant.
    pub fn crl(&self, number: u64, at: UnixMillis, serials: &[u64]) -> Vec<u8> {
        self.crl_with(number, at, serials, |_| {})
    }

    pub fn crl_with(
        &self,
        number: u64,
        at: UnixMillis,
        serials: &[u64],
        edit: impl FnOnce(&mut CertificateRevocationListParams),
    ) -> Vec<u8> {
        let mut params = CertificateRevocationListParams {
            this_update: instant!(at),
            next_update: instant!(at.plus(4 * DAY)),
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(|serial| revoked((*serial).into(), at)).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        edit(&mut params);
        params.signed_by(&self.issuer()).unwrap().der().to_vec()
    }

    fn numbered(&self, serial: u64, mut params: CertificateParams) -> CertificateParams {
        params.serial_number = Some(serial.into());
        (params.not_before, params.not_after) = (self.params.not_before, self.params.not_after);
        params
    }

    fn issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::from_params(&self.params, &self.key)
    }
}

/// Takes a certificate apart, changes it and signs it again.
pub fn resign(der: &[u8], key: &KeyPair, edit: impl FnOnce(&mut x509_cert::Certificate)) -> Vec<u8> {
    let mut certificate = x509_cert::Certificate::from_der(der).unwrap();
    edit(&mut certificate);
    certificate.signature = signature(key, &certificate.tbs_certificate);
    certificate.to_der().unwrap()
}

/// Takes a revocation list apart, changes it and signs it again.
pub fn resign_crl(der: &[u8], key: &KeyPair, edit: impl FnOnce(&mut x509_cert::crl::CertificateList)) -> Vec<u8> {
    let mut list = x509_cert::crl::CertificateList::from_der(der).unwrap();
    edit(&mut list);
    list.signature = signature(key, &list.tbs_cert_list);
    list.to_der().unwrap()
}

fn signature(key: &KeyPair, signed: &impl Encode) -> BitString {
    BitString::from_bytes(&key.sign(&signed.to_der().unwrap()).unwrap()).unwrap()
}

/// An entry of a revocation list.
pub fn revoked(serial_number: SerialNumber, at: UnixMillis) -> RevokedCertParams {
    let reason_code = Some(RevocationReason::KeyCompromise);
    RevokedCertParams { serial_number, revocation_time: instant!(at), reason_code, invalidity_date: None }
}

/// A card's authentication certificate as it should be.
pub fn card_params(number: u64, policy: &str) -> CertificateParams {
    let mut params = base_params(&format!("{number:032}"));
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.custom_extensions = vec![policies(&[policy], true)];
    params
}

/// An HPKI signing certificate as it should be.
pub fn signing_params(subject: &SubjectFields, role: &str, policy: &str) -> CertificateParams {
    let printable = |text: &str| DnValue::PrintableString(text.try_into().unwrap());
    let mut params = base_params("");
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CountryName, printable(subject.country()));
    if let Some(organization) = subject.organization() {
        params.distinguished_name.push(DnType::OrganizationName, organization);
    }
    params.distinguished_name.push(DnType::CommonName, printable(subject.common_name()));
    params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 5]), printable(subject.serial_number()));
    params.key_usages = vec![KeyUsagePurpose::ContentCommitment];
    params.custom_extensions = vec![policies(&[policy], true), hc_roles(encode_hc_roles(&[role]).unwrap())];
    params
}

pub fn hc_roles(encoded: Vec<u8>) -> CustomExtension {
    CustomExtension::from_oid_content(&SUBJECT_DIRECTORY_ATTRIBUTES, encoded)
}

pub fn policies(policies: &[&str], critical: bool) -> CustomExtension {
    let identifiers = policies.iter().map(|policy| ObjectIdentifier::new(policy).unwrap());
    let all = identifiers.map(|policy_identifier| PolicyInformation { policy_identifier, policy_qualifiers: None });
    let value = CertificatePolicies(all.collect()).to_der().unwrap();
    let mut extension = CustomExtension::from_oid_content(&CERTIFICATE_POLICIES, value);
    extension.set_criticality(critical);
    extension
}

pub fn set_validity(params: &mut CertificateParams, from: UnixMillis, to: UnixMillis) {
    params.not_before = instant!(from);
    params.not_after = instant!(to);
}

fn ca_params(common_name: &str, constraints: BasicConstraints) -> CertificateParams {
    let mut params = base_params(common_name);
    params.is_ca = IsCa::Ca(constraints);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// A name, and a validity around [`NOW`].
fn base_params(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    set_validity(&mut params, NOW.minus(30 * DAY), NOW.plus(365 * DAY));
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CountryName, "JP");
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.use_authority_key_identifier_extension = true;
    params
}

/// A subjectAltName with a directoryName, in which HPKI certificates have a short name in Japanese.
pub fn japanese_name(name: &str) -> CustomExtension {
    let wrap = |content: Vec<u8>, tag: u8| [vec![tag, content.len() as u8], content].concat();
    let common_name = [wrap(vec![0x55, 4, 3], 0x06), wrap(name.into(), 0x0c)].concat();
    CustomExtension::from_oid_content(
        &[2, 5, 29, 17],
        [0x30, 0x31, 0x30, 0xa4, 0x30].into_iter().fold(common_name, wrap),
    )
}
