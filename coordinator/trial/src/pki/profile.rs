//! The certificate profiles of the trial CAs.

use std::time::Duration;

use const_oid::ObjectIdentifier;
use const_oid::db::rfc5280::{
    ID_CE_CERTIFICATE_POLICIES, ID_CE_EXT_KEY_USAGE, ID_CE_SUBJECT_ALT_NAME, ID_CE_SUBJECT_KEY_IDENTIFIER,
    ID_KP_TIME_STAMPING,
};
use const_oid::db::rfc5912::ID_CE_SUBJECT_DIRECTORY_ATTRIBUTES;
use der::Encode;
use der::asn1::OctetString;
use rcgen::{
    BasicConstraints, CertificateParams, CrlDistributionPoint, CustomExtension, DistinguishedName, DnType, DnValue,
    IsCa, KeyUsagePurpose, PublicKeyData, SerialNumber,
};
use warifu_pki::{CertificateSerial, encode_hc_roles};
use warifu_protocol::limits::{DAY_MILLIS, HOUR_MILLIS};
use warifu_protocol::{AnchorKind, SubjectFields, UnixMillis};
use x509_cert::ext::pkix::CertificatePolicies;
use x509_cert::ext::pkix::certpolicy::PolicyInformation;
use x509_cert::ext::pkix::name::GeneralName;

use super::error::TrialPkiError;

/// A certificate's validity period, to the second and inclusive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Validity {
    /// First second.
    pub not_before: UnixMillis,
    /// Last second.
    pub not_after: UnixMillis,
}

/// id-at-serialNumber.
const SERIAL_NUMBER: [u64; 4] = [2, 5, 4, 5];
/// A CA's certificate is backdated by this much, so that machines whose clocks are behind accept it at once.
const CA_BACKDATING_MILLIS: u64 = DAY_MILLIS;
/// The lifetime of a CA's certificate, as in JPKI.
const CA_LIFE_MILLIS: u64 = 3652 * DAY_MILLIS;

/// The policy under which a CA of this kind issues: the test policy of HPKI signing certificates, the ones of the real
/// cards otherwise, which have no test policy of their own.
pub(super) const fn policy(kind: AnchorKind) -> &'static str {
    match kind {
        AnchorKind::HpkiSigning | AnchorKind::ApplicantHpki => "1.2.392.100495.1.5.1.1.0.1",
        AnchorKind::HpkiAuthentication => "1.2.392.100495.1.5.1.2.3.1",
        AnchorKind::JpkiUserAuthentication => "1.2.392.200149.8.5.1.3.30",
        AnchorKind::ApplicantJpki => JPKI_SIGNATURE_POLICY,
    }
}

/// Parameters of a CA's own certificate, from which also its name is taken when it issues.
pub(super) fn authority(kind: AnchorKind, now: UnixMillis) -> Result<CertificateParams, TrialPkiError> {
    let name = match kind {
        AnchorKind::HpkiSigning | AnchorKind::ApplicantHpki => hpki_name("TRIAL HPKI-01 SignCA-forNonRepudiation"),
        AnchorKind::HpkiAuthentication => hpki_name("TRIAL HPKI-01 AuthCA-forAuthentication"),
        AnchorKind::JpkiUserAuthentication => jpki_name("TRIAL JPKI for user authentication"),
        AnchorKind::ApplicantJpki => jpki_name("TRIAL JPKI for digital signature"),
    };
    let mut params = ca(name, BasicConstraints::Constrained(0), now)?;
    let production = (kind == AnchorKind::HpkiSigning).then_some(HPKI_PRODUCTION_POLICY);
    params.custom_extensions.push(policies(production.into_iter().chain([policy(kind)]))?);
    Ok(params)
}

/// The policy of real HPKI signing certificates. The same CA issues test certificates too.
pub const HPKI_PRODUCTION_POLICY: &str = "1.2.392.100495.1.5.1.1.3.1";

/// The policy of JPKI's signature certificates.
pub const JPKI_SIGNATURE_POLICY: &str = "1.2.392.200149.8.5.1.1.20";

fn jpki_name(unit: &str) -> DistinguishedName {
    let mut name = named_in("TRIAL JPKI");
    name.push(DnType::OrganizationalUnitName, unit);
    name
}

/// Returns true if a CA of this kind is under a root, as in HPKI. Those of JPKI are self-signed.
pub(super) const fn has_root(kind: AnchorKind) -> bool {
    !matches!(kind, AnchorKind::JpkiUserAuthentication | AnchorKind::ApplicantJpki)
}

/// Parameters of the root above the two HPKI CAs.
pub(super) fn hpki_root(now: UnixMillis) -> Result<CertificateParams, TrialPkiError> {
    ca(hpki_name("TRIAL HPKI Root CA"), BasicConstraints::Unconstrained, now)
}

/// Parameters of an end entity's certificate: critical keyUsage, critical policy, key identifiers, no basicConstraints.
pub(super) fn end_entity(
    policy: &str,
    kind: AnchorKind,
    subject: DistinguishedName,
    serial: &CertificateSerial,
    validity: Validity,
    key: &impl PublicKeyData,
) -> Result<CertificateParams, TrialPkiError> {
    let usages = match kind {
        AnchorKind::HpkiSigning | AnchorKind::ApplicantHpki => vec![KeyUsagePurpose::ContentCommitment],
        AnchorKind::HpkiAuthentication | AnchorKind::JpkiUserAuthentication => vec![KeyUsagePurpose::DigitalSignature],
        AnchorKind::ApplicantJpki => vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::ContentCommitment],
    };
    let mut params = base(subject, validity)?;
    params.serial_number = Some(SerialNumber::from_slice(serial.as_bytes()));
    params.key_usages = usages;
    let key_id = OctetString::new(params.key_identifier(key)).and_then(|key_id| key_id.to_der()).map_err(encoding)?;
    params.custom_extensions.push(extension(ID_CE_SUBJECT_KEY_IDENTIFIER, false, key_id));
    params.custom_extensions.push(policies([policy])?);
    Ok(params)
}

/// Parameters of the timestamp CA's own certificate.
pub(super) fn timestamp_ca(now: UnixMillis) -> Result<CertificateParams, TrialPkiError> {
    let mut params = timestamp_base("TRIAL Timestamp CA", now)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// Parameters of the certificate that signs timestamps (RFC 3161 section 2.3).
pub(super) fn timestamp_signer(
    serial: &CertificateSerial,
    now: UnixMillis,
) -> Result<CertificateParams, TrialPkiError> {
    let mut params = timestamp_base("TRIAL Timestamp Authority", now)?;
    params.serial_number = Some(SerialNumber::from_slice(serial.as_bytes()));
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::ContentCommitment];
    let usage = vec![ID_KP_TIME_STAMPING].to_der().map_err(encoding)?;
    params.custom_extensions.push(extension(ID_CE_EXT_KEY_USAGE, true, usage));
    Ok(params)
}

fn timestamp_base(common_name: &str, now: UnixMillis) -> Result<CertificateParams, TrialPkiError> {
    let mut name = named_in("TRIAL Warifu");
    name.push(DnType::CommonName, common_name);
    base(name, Validity { not_before: now.minus(CA_LIFE_MILLIS), not_after: now.plus(CA_LIFE_MILLIS) })
}

/// Builds a CRL distribution point from an address.
pub(super) fn point(address: &str) -> CrlDistributionPoint {
    CrlDistributionPoint { uris: vec![address.to_owned()] }
}

/// The hcRole of a holder, as an extension.
pub(super) fn roles(roles: &[&str]) -> Result<CustomExtension, TrialPkiError> {
    let value = encode_hc_roles(roles).map_err(|source| TrialPkiError::Roles { source })?;
    Ok(extension(ID_CE_SUBJECT_DIRECTORY_ATTRIBUTES, false, value))
}

/// A holder's name in Japanese, which HPKI puts into subjectAltName.
pub(super) fn japanese_name(name: &str) -> Result<CustomExtension, TrialPkiError> {
    let names = vec![GeneralName::DirectoryName(format!("CN={name},C=JP").parse().map_err(encoding)?)];
    Ok(extension(ID_CE_SUBJECT_ALT_NAME, false, names.to_der().map_err(encoding)?))
}

/// A holder's subject as HPKI writes it: everything that can be is a PrintableString.
pub(super) fn holder(subject: &SubjectFields) -> Result<DistinguishedName, TrialPkiError> {
    let mut name = DistinguishedName::new();
    name.push(DnType::CountryName, printable(subject.country())?);
    if let Some(organization) = subject.organization() {
        name.push(DnType::OrganizationName, organization);
    }
    name.push(DnType::CommonName, subject.common_name());
    name.push(DnType::CustomDnType(SERIAL_NUMBER.to_vec()), printable(subject.serial_number())?);
    Ok(name)
}

/// The subject of a My Number Card's certificates: a random number that says nothing about the person.
pub(super) fn anonymous() -> DistinguishedName {
    let mut name = in_japan();
    name.push(DnType::CommonName, hex::encode_upper(rand::random::<[u8; 16]>()));
    name
}

fn hpki_name(common_name: &str) -> DistinguishedName {
    let mut name = named_in("TRIAL Warifu");
    name.push(DnType::OrganizationalUnitName, "TRIAL HPKI CA");
    name.push(DnType::CommonName, common_name);
    name
}

fn named_in(organization: &str) -> DistinguishedName {
    let mut name = in_japan();
    name.push(DnType::OrganizationName, organization);
    name
}

fn in_japan() -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CountryName, printable("JP").expect("JP is printable"));
    name
}

fn ca(
    name: DistinguishedName,
    constraints: BasicConstraints,
    now: UnixMillis,
) -> Result<CertificateParams, TrialPkiError> {
    let validity = Validity { not_before: now.minus(CA_BACKDATING_MILLIS), not_after: now.plus(CA_LIFE_MILLIS) };
    let mut params = base(name, validity)?;
    params.is_ca = IsCa::Ca(constraints);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn base(name: DistinguishedName, validity: Validity) -> Result<CertificateParams, TrialPkiError> {
    if validity.not_after < validity.not_before {
        return Err(TrialPkiError::Validity);
    }
    let instant = |at: UnixMillis| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(at.as_secs());
    let mut params = CertificateParams::default();
    params.not_before = instant(validity.not_before);
    params.not_after = instant(validity.not_after);
    params.distinguished_name = name;
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn policies<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<CustomExtension, TrialPkiError> {
    let mut policies = CertificatePolicies(Vec::new());
    for name in names {
        let policy_identifier =
            ObjectIdentifier::new(name).map_err(|_| encoding(der::Tag::ObjectIdentifier.value_error()))?;
        policies.0.push(PolicyInformation { policy_identifier, policy_qualifiers: None });
    }
    Ok(extension(ID_CE_CERTIFICATE_POLICIES, true, policies.to_der().map_err(encoding)?))
}

fn extension(id: ObjectIdentifier, critical: bool, value: Vec<u8>) -> CustomExtension {
    let arcs: Vec<u64> = id.arcs().map(u64::from).collect();
    let mut extension = CustomExtension::from_oid_content(&arcs, value);
    extension.set_criticality(critical);
    extension
}

fn printable(text: &str) -> Result<DnValue, TrialPkiError> {
    text.try_into().map(DnValue::PrintableString).map_err(|source| TrialPkiError::Make { what: "subject", source })
}

fn encoding(_: der::Error) -> TrialPkiError {
    TrialPkiError::Make { what: "certificate extension", source: rcgen::Error::CouldNotParseCertificate }
}

/// Validity of a holder's or a card's certificate made now: five years, as the real ones have. It begins an hour ago,
/// for machines whose clocks are behind.
#[must_use]
pub fn signing_validity(now: UnixMillis) -> Validity {
    let start = now.minus(HOUR_MILLIS);
    Validity { not_before: start, not_after: start.plus(5 * 365 * 24 * HOUR_MILLIS) }
}

/// Returns thisUpdate and nextUpdate of a trial CRL issued now: a minute ago, and 96 hours later as in real CRLs.
#[must_use]
pub const fn list_times(now: UnixMillis) -> (UnixMillis, UnixMillis) {
    let from = now.minus(60 * 1000);
    (from, from.plus(96 * HOUR_MILLIS))
}
