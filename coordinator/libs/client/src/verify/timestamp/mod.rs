//! Verification of RFC 3161 timestamp tokens.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use cms::content_info::{CmsVersion, ContentInfo};
use cms::signed_data::{SignedAttributes, SignedData, SignerIdentifier, SignerInfo};
use const_oid::ObjectIdentifier;
use const_oid::db::{rfc5280, rfc5911};
use der::asn1::{GeneralizedTime, Int, OctetString};
use der::{Any, Decode as _, Encode as _, Sequence, Tag, Tagged as _};
use spki::AlgorithmIdentifierOwned;
use warifu_pki::{Certificate, CertificateError, KeyUsage, Profile};
use warifu_protocol::UnixMillis;
use x509_cert::TbsCertificate;
use x509_cert::ext::Extensions;
use x509_cert::ext::pkix::ExtendedKeyUsage;

use crate::files::ber::{self, BerFault};
use crate::signed_data::{self, Content, FIELD_0, Hash, SHA_256};

#[cfg(test)]
mod tests;

/// The content type of a token, id-ct-TSTInfo.
pub const TST_INFO: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.16.1.4");

/// A larger token is refused. One with a whole path has about 6 KiB.
const TOKEN_BYTES_MAX: usize = 32 * 1024;
/// A token with more ASN.1 elements is refused, which keeps the decoder's sorting of sets short.
const ELEMENTS_MAX: usize = 1_500;
/// A token with more certificates is refused.
const CERTIFICATES_MAX: usize = 10;

/// A token whose signature and imprint verify. Whether its signer is trusted is still to be checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The time that the authority states, truncated to the millisecond.
    pub time: UnixMillis,
    /// The authority's certificate.
    pub signer: Certificate,
    /// The token's readable certificates, which may help to build the signer's path.
    pub certificates: Vec<Certificate>,
}

/// The reason why a token proves no time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error(
        "the timestamp exceeds {TOKEN_BYTES_MAX} bytes, {ELEMENTS_MAX} elements or {CERTIFICATES_MAX} certificates, \
         or is nested too deeply; ask the sender for the original document"
    )]
    TooLarge,
    #[error("the timestamp is not an RFC 3161 token: its {part} is invalid; ask the sender for the original document")]
    Malformed { part: &'static str },
    #[error(
        "the timestamp uses the algorithm {algorithm}; its authority must use RSA PKCS#1 v1.5 or ECDSA, with SHA-256, \
         SHA-384 or SHA-512"
    )]
    Algorithm { algorithm: ObjectIdentifier },
    #[error("the timestamp has the unsupported critical extension {extension}; its authority must leave that out")]
    Extension { extension: ObjectIdentifier },
    #[error("the certificate that the timestamp names is missing; ask the sender for a document that includes it")]
    SignerMissing,
    #[error("the timestamp authority must use another certificate, because its own is not accepted")]
    Certificate { source: CertificateError },
    #[error(
        "the timestamp's certificate is not for timestamps; its authority needs a signing certificate whose only \
         extended key usage is timeStamping, marked critical"
    )]
    Usage,
    #[error("the timestamp is not what its authority signed; ask the sender for the original document")]
    Changed,
    #[error(
        "the timestamp covers another signature, or the XML was rewritten since; ask the sender for the original \
         document"
    )]
    Imprint,
}

impl From<der::Error> for TokenError {
    fn from(_: der::Error) -> Self {
        Self::Malformed { part: "encoding" }
    }
}

/// Verifies that `token`, in BER or DER, is a timestamp over `stamped`. If it has no certificates, the signer's is
/// taken from `others`.
///
/// The caller must check the signer's path, validity and revocation.
pub fn verify_token(token: &[u8], stamped: &[u8], others: &[Certificate]) -> Result<Token, TokenError> {
    let envelope = read_envelope(token)?;
    let (data, enclosed) = signed_data::decode(&envelope)?;
    require(enclosed.len() <= CERTIFICATES_MAX, TokenError::TooLarge)?;
    let [info] = data.signer_infos.0.as_slice() else { return Err(malformed("number of signers")) };
    check_unsigned_fields(&data, info, &enclosed)?;
    let attributes = info.signed_attrs.as_ref().ok_or_else(|| malformed("list of signed attributes"))?;

    let enclosed = enclosed.iter().map(Any::to_der).collect::<der::Result<Vec<_>>>()?;
    // A token has either its signer's certificate or none (RFC 3161 section 2.4.1).
    let outside = others.iter().filter(|_| enclosed.is_empty()).map(Certificate::der);
    let signer = find_signer(&info.sid, attributes, enclosed.iter().map(Vec::as_slice).chain(outside))?;

    let hash = hash_of(&info.digest_alg)?;
    let algorithm = name_of(&info.signature_algorithm).and_then(|name| hash.signature_algorithm(name));
    let algorithm = algorithm.ok_or(TokenError::Algorithm { algorithm: info.signature_algorithm.oid })?;
    let signature = signer.key().verify(algorithm, &attributes_as_written(&envelope)?, info.signature.as_bytes());
    require(signature.is_ok(), TokenError::Changed)?;
    let content: OctetString =
        data.encap_content_info.econtent.as_ref().ok_or_else(|| malformed("content"))?.decode_as()?;
    let content = Content { kind: TST_INFO, bytes: content.as_bytes(), hash };
    require(content.is_named_by(attributes), TokenError::Changed)?;

    let time = TstInfo::from_der(content.bytes)?.time_of(stamped)?;
    let certificates = enclosed.iter().filter_map(|der| Certificate::parse_in(Profile::RelyingParty, der).ok());
    Ok(Token { time, signer, certificates: certificates.collect() })
}

/// Returns the token's SignedData.
fn read_envelope(token: &[u8]) -> Result<Any, TokenError> {
    require(token.len() <= TOKEN_BYTES_MAX, TokenError::TooLarge)?;
    let der = ber::to_der_within(token, ELEMENTS_MAX).map_err(|fault| match fault {
        BerFault::Malformed => malformed("encoding"),
        BerFault::TooComplex => TokenError::TooLarge,
    })?;
    let ContentInfo { content_type, content } = ContentInfo::from_der(&der)?;
    require(content_type == rfc5911::ID_SIGNED_DATA, malformed("content type"))?;
    Ok(content)
}

/// Checks the fields that no signature covers against RFC 5652 section 5, so that damage to them is noticed too.
fn check_unsigned_fields(data: &SignedData, info: &SignerInfo, enclosed: &[Any]) -> Result<(), TokenError> {
    let has_other_formats = data.crls.is_some() || enclosed.iter().any(|one| one.tag() != Tag::Sequence);
    let highest = if has_other_formats { CmsVersion::V5 } else { CmsVersion::V3 };
    require((CmsVersion::V3..=highest).contains(&data.version), malformed("version"))?;
    let signers_version = match info.sid {
        SignerIdentifier::IssuerAndSerialNumber(_) => CmsVersion::V1,
        SignerIdentifier::SubjectKeyIdentifier(_) => CmsVersion::V3,
    };
    require(info.version == signers_version, malformed("signer's version"))?;
    let is_listed = data.digest_algorithms.iter().any(|listed| name_of(listed) == Some(info.digest_alg.oid));
    require(is_listed || data.digest_algorithms.is_empty(), malformed("list of hash functions"))?;
    require(data.encap_content_info.econtent_type == TST_INFO, malformed("content type"))
}

/// Returns the bytes that the signature covers. The decoder sorts the attributes, which not every signer does.
fn attributes_as_written(envelope: &Any) -> der::Result<Vec<u8>> {
    let last = |value: &Any| signed_data::elements(value)?.pop().ok_or_else(|| Tag::Set.value_error());
    let fields = signed_data::elements(&last(&last(envelope)?)?)?;
    let attributes = fields.iter().find(|field| field.tag() == FIELD_0).ok_or_else(|| FIELD_0.value_error())?;
    Any::new(Tag::Set, attributes.value())?.to_der()
}

/// Finds the certificate whose hash is signed, and checks that it may sign timestamps.
fn find_signer<'a>(
    id: &SignerIdentifier,
    attributes: &SignedAttributes,
    mut candidates: impl Iterator<Item = &'a [u8]>,
) -> Result<Certificate, TokenError> {
    let first = CertificateId::of_signer(attributes, rfc5911::ID_AA_SIGNING_CERTIFICATE)?;
    let second = CertificateId::of_signer(attributes, rfc5911::ID_AA_SIGNING_CERTIFICATE_V_2)?;
    require(first.is_some() || second.is_some(), malformed("signing certificate attribute"))?;
    let hash = second.as_ref().and_then(|id| id.algorithm.as_ref()).map_or(Ok(&SHA_256), hash_of)?;
    // SHA-1 only selects a certificate here, whose key and path must verify all the same.
    let is_named = |der: &&[u8]| {
        first.iter().all(|id| id.hash.as_bytes() == digest(&SHA1_FOR_LEGACY_USE_ONLY, der).as_ref())
            && second.iter().all(|id| id.hash.as_bytes() == hash.digest(der))
    };
    let der = candidates.find(is_named).ok_or(TokenError::SignerMissing)?;
    let signer =
        Certificate::parse_in(Profile::RelyingParty, der).map_err(|source| TokenError::Certificate { source })?;
    let fields = x509_cert::Certificate::from_der(der)?.tbs_certificate;
    require(signed_data::identifies(id, &fields), TokenError::SignerMissing)?;
    require(is_only_for_timestamps(&fields), TokenError::Usage)?;
    let signs =
        |usage: KeyUsage| usage.contains(KeyUsage::DIGITAL_SIGNATURE) || usage.contains(KeyUsage::NON_REPUDIATION);
    require(signer.key_usage().is_none_or(signs), TokenError::Usage)?;
    Ok(signer)
}

/// Applies RFC 3161 section 2.3.
fn is_only_for_timestamps(certificate: &TbsCertificate) -> bool {
    let Ok(Some((is_critical, usage))) = certificate.get::<ExtendedKeyUsage>() else { return false };
    is_critical && usage.0 == [rfc5280::ID_KP_TIME_STAMPING]
}

/// ESSCertID (RFC 2634) or ESSCertIDv2 (RFC 5035).
#[derive(Sequence)]
struct CertificateId {
    algorithm: Option<AlgorithmIdentifierOwned>,
    hash: OctetString,
    issuer_and_serial: Option<Any>,
}

/// SigningCertificate or SigningCertificateV2. The first certificate is the signer's.
#[derive(Sequence)]
struct SigningCertificate {
    certificates: Vec<CertificateId>,
    policies: Option<Any>,
}

impl CertificateId {
    fn of_signer(attributes: &SignedAttributes, kind: ObjectIdentifier) -> der::Result<Option<Self>> {
        let Some(value) = signed_data::values(attributes, kind).next() else { return Ok(None) };
        Ok(value.decode_as::<SigningCertificate>()?.certificates.into_iter().next())
    }
}

/// The statement that the authority signs (RFC 3161 section 2.4.2).
#[derive(Sequence)]
struct TstInfo {
    version: u8,
    policy: Any,
    imprint: Imprint,
    serial: Int,
    /// `der` refuses a GeneralizedTime with a fraction.
    time: Any,
    accuracy: Option<Vec<Any>>,
    ordering: Option<bool>,
    nonce: Option<Int>,
    #[asn1(context_specific = "0", optional = "true")]
    authority: Option<Any>,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    extensions: Option<Extensions>,
}

#[derive(Sequence)]
struct Imprint {
    algorithm: AlgorithmIdentifierOwned,
    hash: OctetString,
}

impl TstInfo {
    /// Returns the time at which `stamped` existed.
    fn time_of(&self, stamped: &[u8]) -> Result<UnixMillis, TokenError> {
        require(self.version == 1, malformed("version"))?;
        if let Some(extension) = self.extensions.iter().flatten().find(|extension| extension.critical) {
            return Err(TokenError::Extension { extension: extension.extn_id });
        }
        let expected = hash_of(&self.imprint.algorithm)?.digest(stamped);
        require(self.imprint.hash.as_bytes() == expected, TokenError::Imprint)?;
        parse_time(&self.time).ok_or_else(|| malformed("time"))
    }
}

/// Reads `YYYYMMDDhhmmss[.s...]Z`.
fn parse_time(time: &Any) -> Option<UnixMillis> {
    let text = str::from_utf8(time.value()).ok()?.strip_suffix('Z')?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if fraction.is_empty() || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let seconds: GeneralizedTime = Any::new(time.tag(), format!("{seconds}Z").into_bytes()).ok()?.decode_as().ok()?;
    let millis: u64 = format!("{fraction:0<3.3}").parse().ok()?;
    Some(UnixMillis(seconds.to_unix_duration().as_secs() * 1000 + millis))
}

/// Returns the name of an algorithm whose parameters are absent or NULL, as those of all accepted ones are.
fn name_of(algorithm: &AlgorithmIdentifierOwned) -> Option<ObjectIdentifier> {
    algorithm.parameters.as_ref().is_none_or(|parameters| *parameters == Any::null()).then_some(algorithm.oid)
}

fn hash_of(algorithm: &AlgorithmIdentifierOwned) -> Result<&'static Hash, TokenError> {
    name_of(algorithm).and_then(Hash::named).ok_or(TokenError::Algorithm { algorithm: algorithm.oid })
}

fn require(holds: bool, otherwise: TokenError) -> Result<(), TokenError> {
    if holds { Ok(()) } else { Err(otherwise) }
}

const fn malformed(part: &'static str) -> TokenError {
    TokenError::Malformed { part }
}
