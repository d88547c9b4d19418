//! Parsing of untrusted X.509 certificates.

use std::fmt;
use std::sync::{Arc, OnceLock};

use const_oid::ObjectIdentifier;
use der::asn1::BitStringRef;
use der::referenced::OwnedToRef;
use der::{Decode, Encode, Reader, SliceReader};
use spki::AlgorithmIdentifierRef;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{CertificateHash, SpkiHash, UnixMillis, limits};
use x509_cert::TbsCertificate;
use x509_cert::certificate::Version;
use x509_cert::time::Time;

use super::certificate_key::{CertificateKey, CertificateKeyError, SignatureAlgorithm, SignatureError};
use super::crl_scope::name_of_point;
use super::extensions::{ExtensionError, Extensions, KeyUsage};
use super::hc_role::{self, HcRoleError, HcRoles};
use super::name::DistinguishedName;
use super::profile::Profile;
use super::serial::{self, CertificateSerial, SerialError};

/// A parsed X.509 v3 certificate inside the profile: at most [`Certificate::DER_LEN_MAX`] bytes, a key and a signature
/// algorithm of [`CertificateKey`] and [`SignatureAlgorithm`], no critical extension that is not understood.
///
/// Parsing proves nothing about who issued it: that is `verify_path`'s.
///
/// # Security
///
/// `Debug` shows the hash only, since subjects and serials of cards are personal data.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: Vec<u8>,
    signed: Vec<u8>,
    /// Absent for a root whose self-signature has an algorithm that is not accepted.
    algorithm: Option<SignatureAlgorithm>,
    signature: Vec<u8>,
    hash: CertificateHash,
    spki_hash: SpkiHash,
    serial: CertificateSerial,
    issuer: DistinguishedName,
    subject: DistinguishedName,
    not_before: UnixMillis,
    not_after: UnixMillis,
    key: CertificateKey,
    extensions: Extensions,
    signed_by: SignedBy,
}

/// The key under which a certificate's signature has verified. Clones share it, and comparisons ignore it.
#[derive(Clone, Default)]
struct SignedBy(Arc<OnceLock<CertificateKey>>);

impl PartialEq for SignedBy {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for SignedBy {}

/// Why bytes are not an acceptable certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// Longer than a certificate of the profile can be.
    #[error("the certificate has {len} bytes; it must have 1 to {}", Certificate::DER_LEN_MAX)]
    Length { len: usize },
    /// Not one DER certificate, whole and without trailing bytes.
    #[error("the certificate is not valid DER")]
    Malformed { source: der::Error },
    /// Not version 3.
    #[error("the certificate is not X.509 version 3")]
    Version,
    /// The algorithm that is signed is not the one outside.
    #[error("the certificate names two different signature algorithms")]
    AlgorithmMismatch,
    /// Key or signature algorithm outside the profile.
    #[error("the certificate's key or signature algorithm is not accepted")]
    Key { source: CertificateKeyError },
    /// Extension outside the profile.
    #[error("an extension of the certificate is not accepted")]
    Extension { source: ExtensionError },
    /// Serial number outside RFC 5280.
    #[error("the certificate's serial number is not accepted")]
    Serial { source: SerialError },
}

impl Certificate {
    /// Largest certificate in bytes. Real ones of HPKI and JPKI have 1.3 to 1.7 KiB.
    pub const DER_LEN_MAX: usize = limits::CERTIFICATE_BYTES_MAX;

    /// Reads a DER certificate; trailing bytes are refused.
    ///
    /// # Errors
    ///
    /// [`CertificateError`] says what is outside the profile.
    pub fn parse(der: &[u8]) -> Result<Self, CertificateError> {
        Self::parse_in(Profile::Current, der)
    }

    /// As [`Self::parse`], by the rules of a profile. Only certificates and lists that were read by the same rules may
    /// be compared.
    ///
    /// # Errors
    ///
    /// As [`Self::parse`].
    pub fn parse_in(profile: Profile, der: &[u8]) -> Result<Self, CertificateError> {
        if der.is_empty() || der.len() > Self::DER_LEN_MAX {
            return Err(CertificateError::Length { len: der.len() });
        }
        let signed = Signed::parse(der).map_err(malformed)?;
        let tbs = TbsCertificate::from_der(signed.body).map_err(malformed)?;
        if tbs.version != Version::V3 {
            return Err(CertificateError::Version);
        }
        let algorithm = match SignatureAlgorithm::from_identifier(signed.algorithm, profile) {
            // A root is trusted because it is listed, so its own signature is never verified and may have any
            // algorithm.
            Err(_) if profile == Profile::RelyingParty && tbs.issuer == tbs.subject => None,
            found => Some(found.map_err(|source| CertificateError::Key { source })?),
        };
        // The outer algorithm is not signed, so it must equal the signed one (RFC 5280 section 4.1.1.2).
        if tbs.signature.owned_to_ref() != signed.algorithm {
            return Err(CertificateError::AlgorithmMismatch);
        }
        let spki = tbs.subject_public_key_info.to_der().map_err(malformed)?;
        Ok(Self {
            signature: signed.signature,
            hash: CertificateHash::new(sha256(der)),
            spki_hash: SpkiHash::new(sha256(&spki)),
            serial: serial::from_integer(tbs.serial_number.as_bytes())
                .map_err(|source| CertificateError::Serial { source })?,
            issuer: DistinguishedName::from_name(&tbs.issuer, profile).map_err(malformed)?,
            subject: DistinguishedName::from_name(&tbs.subject, profile).map_err(malformed)?,
            not_before: instant(tbs.validity.not_before),
            not_after: instant(tbs.validity.not_after),
            key: CertificateKey::parse_spki(&spki).map_err(|source| CertificateError::Key { source })?,
            extensions: Extensions::parse(tbs.extensions.as_deref().unwrap_or_default(), &tbs.issuer, profile)
                .map_err(|source| CertificateError::Extension { source })?,
            algorithm,
            // The signature is verified over the bytes as they came, because encoding the parsed fields could give
            // others.
            signed: signed.body.to_vec(),
            der: der.to_vec(),
            signed_by: SignedBy::default(),
        })
    }

    /// The certificate as it was read.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// SHA-256 of the DER.
    #[must_use]
    pub const fn hash(&self) -> CertificateHash {
        self.hash
    }

    /// SHA-256 of the DER SubjectPublicKeyInfo.
    #[must_use]
    pub const fn spki_hash(&self) -> SpkiHash {
        self.spki_hash
    }

    /// The serial number. Restricted data for a card's certificate.
    #[must_use]
    pub const fn serial(&self) -> &CertificateSerial {
        &self.serial
    }

    /// Returns the claimed issuer.
    #[must_use]
    pub const fn issuer(&self) -> &DistinguishedName {
        &self.issuer
    }

    /// Whom it names.
    #[must_use]
    pub const fn subject(&self) -> &DistinguishedName {
        &self.subject
    }

    /// First instant of validity, a whole second.
    #[must_use]
    pub const fn not_before(&self) -> UnixMillis {
        self.not_before
    }

    /// Last second of validity, which is still inside.
    #[must_use]
    pub const fn not_after(&self) -> UnixMillis {
        self.not_after
    }

    /// The public key that it certifies.
    #[must_use]
    pub const fn key(&self) -> &CertificateKey {
        &self.key
    }

    /// keyUsage, when there is one.
    #[must_use]
    pub const fn key_usage(&self) -> Option<KeyUsage> {
        self.extensions.key_usage
    }

    /// Whether keyUsage is marked critical.
    #[must_use]
    pub const fn key_usage_is_critical(&self) -> bool {
        self.extensions.key_usage_critical
    }

    /// Whether basicConstraints say that it may issue certificates.
    #[must_use]
    pub const fn is_ca(&self) -> bool {
        self.extensions.is_ca
    }

    /// Returns the number of CA certificates that may follow it in a path, if it limits that.
    #[must_use]
    pub const fn path_len(&self) -> Option<u8> {
        self.extensions.path_len
    }

    /// Object identifiers of its policies; empty when it names none.
    #[must_use]
    pub fn policies(&self) -> &[ObjectIdentifier] {
        &self.extensions.policies
    }

    /// Purposes of extKeyUsage, when there is one.
    #[must_use]
    pub fn extended_key_usage(&self) -> Option<&[ObjectIdentifier]> {
        self.extensions.extended_key_usage.as_deref()
    }

    /// subjectKeyIdentifier, when there is one.
    #[must_use]
    pub fn subject_key_id(&self) -> Option<&[u8]> {
        self.extensions.subject_key_id.as_deref()
    }

    /// keyIdentifier of the authorityKeyIdentifier, when there is one.
    #[must_use]
    pub fn authority_key_id(&self) -> Option<&[u8]> {
        self.extensions.authority_key_id.as_deref()
    }

    /// The holder's licences by their exact English names, `Medical Doctor` among them; empty for a certificate without
    /// hcRole.
    ///
    /// # Errors
    ///
    /// [`HcRoleError`] when there is an hcRole that cannot be read.
    pub fn hc_roles(&self) -> Result<Vec<String>, HcRoleError> {
        self.all_hc_roles().map(|roles| roles.licences)
    }

    /// The same, and whether its hcRole says more.
    pub(super) fn all_hc_roles(&self) -> Result<HcRoles, HcRoleError> {
        self.extensions
            .subject_directory_attributes
            .as_deref()
            .map_or_else(|| Ok(HcRoles::default()), hc_role::parse_hc_roles)
    }

    /// Whether `now` lies in the validity, both ends included, to the second (RFC 5280 section 4.1.2.5).
    #[must_use]
    pub const fn is_valid_at(&self, now: UnixMillis) -> bool {
        self.not_before.as_secs() <= now.as_secs() && now.as_secs() <= self.not_after.as_secs()
    }

    /// Verifies this certificate's own signature under its issuer's key; says nothing about whether that issuer may
    /// issue.
    ///
    /// # Errors
    ///
    /// [`SignatureError`] when it does not hold.
    pub fn verify_signature(&self, issuer: &CertificateKey) -> Result<(), SignatureError> {
        // The cache has the key and not a flag, so a success under one issuer counts for no other.
        if self.signed_by.0.get() != Some(issuer) {
            issuer.verify(self.algorithm.ok_or(SignatureError::Algorithm)?, &self.signed, &self.signature)?;
            self.signed_by.0.get_or_init(|| issuer.clone());
        }
        Ok(())
    }

    /// The names of the points at which its issuer publishes revocation lists for it, as people know them.
    #[must_use]
    pub fn published_at(&self) -> Vec<String> {
        self.extensions.distribution_points.iter().map(|name| name_of_point(name)).collect()
    }

    /// Whether its issuer says that this OCSP responder's own revocation need not be checked.
    pub(super) const fn has_ocsp_nocheck(&self) -> bool {
        self.extensions.has_ocsp_nocheck
    }

    /// DER of the names under which revocation lists for this certificate are published.
    pub(super) fn distribution_points(&self) -> &[Vec<u8>] {
        &self.extensions.distribution_points
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate({})", self.hash)
    }
}

/// The outer structure that certificates and revocation lists share: what is signed, with what, and the signature.
pub(super) struct Signed<'a> {
    /// The signed bytes exactly as they were given.
    pub(super) body: &'a [u8],
    pub(super) algorithm: AlgorithmIdentifierRef<'a>,
    pub(super) signature: Vec<u8>,
}

impl<'a> Signed<'a> {
    pub(super) fn parse(der: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(der)?;
        let parsed = reader.sequence(|inner| {
            let body = inner.tlv_bytes()?;
            let algorithm = AlgorithmIdentifierRef::decode(inner)?;
            // A signature is whole octets.
            let signature = BitStringRef::decode(inner)?.as_bytes().ok_or_else(|| der::Tag::BitString.value_error())?;
            Ok(Self { body, algorithm, signature: signature.to_vec() })
        })?;
        reader.finish(parsed)
    }
}

/// A time of a certificate or revocation list; its types begin in 1970 and end in 9999.
pub(super) fn instant(time: Time) -> UnixMillis {
    UnixMillis(time.to_unix_duration().as_secs().saturating_mul(1000))
}

fn malformed(source: der::Error) -> CertificateError {
    CertificateError::Malformed { source }
}
