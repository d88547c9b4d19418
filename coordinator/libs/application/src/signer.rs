//! The person whom a signature certificate names.

use const_oid::ObjectIdentifier;
use const_oid::db::rfc4519::COMMON_NAME;
use der::Decode as _;
use der::asn1::Utf8StringRef;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_client::time::Date;
use warifu_pki::Certificate;
use warifu_protocol::{Blob, CertificateHash, Sha256};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

/// The arc of the otherNames in a JPKI signature certificate: 1 is the name, 2 marks its substitute characters, 3 is
/// the sex, 4 the birth date, 5 the address, and 6 marks the address's substitutes.
pub const JPKI_NAMES: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.392.200149.8.5.5");

/// The infrastructure of a signature certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SignerKind {
    Jpki,
    Hpki,
}

/// The facts about a person that her certificate states. Her address and sex are never read.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
pub struct Identity {
    /// The name in Japanese.
    pub name: Option<String>,
    /// True if the name has substitutes for characters that JPKI cannot encode.
    pub has_substitutes: bool,
    /// JPKI only. Absent also if the municipality does not know the day.
    pub birth_date: Option<Date>,
    /// HPKI only.
    pub latin_name: Option<String>,
    /// HPKI only: the licences.
    pub roles: Vec<String>,
    /// HPKI only: the subject's serialNumber.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
}

/// A verified signer, and the evidence that the registrar relied on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Signer)]
pub struct ApplicationSigner {
    pub kind: SignerKind,
    pub identity: Identity,
    pub certificate: CertificateHash,
    /// The name of the issuing CA.
    pub issuer: String,
    /// SHA-256 of the CRL that did not list the certificate, or of the OCSP answer.
    pub crl: Sha256,
    /// Empty with an OCSP answer.
    pub crl_number: String,
    /// DER of the OCSP answer that called the certificate good, if its CA goes by OCSP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ocsp: Option<Blob>,
}

impl ApplicationSigner {
    /// Names the source of the certificate's status, alike in English and Japanese.
    #[must_use]
    pub fn status_source(&self) -> String {
        if self.ocsp.is_some() { "OCSP".to_owned() } else { format!("CRL {}", self.crl_number) }
    }
}

impl SignerKind {
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Jpki => "jpki",
            Self::Hpki => "hpki",
        }
    }
}

impl Identity {
    /// Reads a certificate of this kind. A field that is absent or unreadable stays empty.
    #[must_use]
    pub fn of(kind: SignerKind, certificate: &Certificate) -> Self {
        let parsed = x509_cert::Certificate::from_der(certificate.der()).ok();
        let names = parsed.and_then(|parsed| parsed.tbs_certificate.get::<SubjectAltName>().ok()?);
        let names = names.map(|(_, names)| names.0).unwrap_or_default();
        match kind {
            SignerKind::Jpki => Self {
                name: jpki_field(&names, 1),
                has_substitutes: jpki_field(&names, 2).is_some_and(|marks| marks.contains('1')),
                // One digit for the era precedes the Gregorian date.
                birth_date: jpki_field(&names, 4).and_then(|text| text.get(1..)?.parse().ok()),
                ..Self::default()
            },
            SignerKind::Hpki => Self {
                name: names.iter().find_map(common_name),
                latin_name: certificate.subject().common_name().map(str::to_owned),
                roles: certificate.hc_roles().unwrap_or_default(),
                number: certificate
                    .subject()
                    .to_subject_fields()
                    .ok()
                    .map(|subject| subject.serial_number().to_owned()),
                ..Self::default()
            },
        }
    }
}

fn jpki_field(names: &[GeneralName], arc: u32) -> Option<String> {
    let wanted = JPKI_NAMES.push_arc(arc).ok()?;
    names.iter().find_map(|name| match name {
        GeneralName::OtherName(other) if other.type_id == wanted => utf8(&other.value),
        _ => None,
    })
}

fn common_name(name: &GeneralName) -> Option<String> {
    let GeneralName::DirectoryName(name) = name else { return None };
    let found = name.0.iter().flat_map(|part| part.0.iter()).find(|attribute| attribute.oid == COMMON_NAME)?;
    utf8(&found.value)
}

fn utf8(value: &der::Any) -> Option<String> {
    value.decode_as::<Utf8StringRef<'_>>().ok().map(|text| text.as_str().to_owned())
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Identity(<redacted>)")
    }
}
