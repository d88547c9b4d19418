//! Certificate signing requests for threshold keys (PKCS#10, RFC 2986).

use der::asn1::{BitString, SetOfVec};
use der::{Decode, Encode};
use warifu_protocol::SubjectFields;
use x509_cert::request::{CertReq, CertReqInfo, Version};

use super::certificate_key::{CertificateKey, CertificateKeyError, SignatureError};
use super::name::{DistinguishedName, SubjectMismatch, encode_subject};
use super::profile::Profile;

/// Largest request in bytes: key, signature and four fields of at most 64 bytes need under 500.
pub const CSR_DER_LEN_MAX: usize = 2 * 1024;

/// A rendered request that lacks its signature.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CsrParts {
    /// DER of the CertificationRequestInfo: exactly the message that the threshold key signs.
    pub info: Vec<u8>,
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CsrError {
    /// Longer than a request may be.
    #[error("the CSR has {len} bytes; it must have 1 to {CSR_DER_LEN_MAX}")]
    Length { len: usize },
    /// Not one DER request, whole and without trailing bytes.
    #[error("the CSR is not valid DER")]
    Malformed { source: der::Error },
    /// A key that cannot be read.
    #[error("the CSR's key is not accepted")]
    Key { source: CertificateKeyError },
    /// A key or signature of another kind than sites hold in shares.
    #[error("the CSR's key and signature are neither Ed25519 nor RSA with SHA-256")]
    KeyKind,
    /// A subject outside the profile.
    #[error("the CSR's subject is not a valid holder subject")]
    Subject { source: SubjectMismatch },
    /// Attributes, another order of names, other string types: not what [`render_csr`] gives.
    #[error("the CSR is not in the exact form that Warifu renders")]
    NotCanonical,
    /// The signature does not hold.
    #[error("the CSR's signature does not verify under its own key")]
    Signature { source: SignatureError },
}

/// Renders the request for this subject and key: the same input gives the same bytes on every node.
///
/// # Panics
///
/// Never for a key that sites hold in shares, Ed25519 or RSA: the fields of a [`SubjectFields`] always fit their string
/// types.
#[must_use]
pub fn render_csr(subject: &SubjectFields, key: &CertificateKey) -> CsrParts {
    let public_key = key.to_spki().expect("a threshold key has a SubjectPublicKeyInfo");
    let encode = || -> der::Result<Vec<u8>> {
        CertReqInfo { version: Version::V1, subject: encode_subject(subject)?, public_key, attributes: SetOfVec::new() }
            .to_der()
    };
    CsrParts { info: encode().expect("subject fields are checked when they are made") }
}

/// Puts the signature to rendered bytes. The result is a PKCS#10 request; it is not checked: see [`verify_csr`].
///
/// # Errors
///
/// [`CsrError::Malformed`] when `info` is no CertificationRequestInfo, [`CsrError::KeyKind`] when its key is not one
/// that sites hold in shares.
pub fn assemble_csr(info: &[u8], signature: &[u8]) -> Result<Vec<u8>, CsrError> {
    let info = CertReqInfo::from_der(info).map_err(malformed)?;
    let (_, algorithm) = key_of(&info)?.signs_with().ok_or(CsrError::KeyKind)?;
    let encode = || CertReq { info, algorithm, signature: BitString::from_bytes(signature)? }.to_der();
    encode().map_err(malformed)
}

/// Verifies a request as a CA of the trial kind does: one DER request in exactly the form of [`render_csr`], signed by
/// its own key.
///
/// # Errors
///
/// [`CsrError`] says what is wrong.
pub fn verify_csr(der: &[u8]) -> Result<(SubjectFields, CertificateKey), CsrError> {
    if der.is_empty() || der.len() > CSR_DER_LEN_MAX {
        return Err(CsrError::Length { len: der.len() });
    }
    let request = CertReq::from_der(der).map_err(malformed)?;
    let key = key_of(&request.info)?;
    let (algorithm, identifier) = key.signs_with().ok_or(CsrError::KeyKind)?;
    if request.algorithm != identifier {
        return Err(CsrError::KeyKind);
    }
    let subject = DistinguishedName::from_name(&request.info.subject, Profile::Current)
        .map_err(malformed)?
        .to_subject_fields()
        .map_err(|source| CsrError::Subject { source })?;
    let rendered = render_csr(&subject, &key).info;
    let signature = request.signature.raw_bytes();
    // The whole is compared, since the decoder is laxer than DER about what stands around the values.
    if assemble_csr(&rendered, signature)? != der {
        return Err(CsrError::NotCanonical);
    }
    key.verify(algorithm, &rendered, signature).map_err(|source| CsrError::Signature { source })?;
    Ok((subject, key))
}

fn key_of(info: &CertReqInfo) -> Result<CertificateKey, CsrError> {
    let spki = info.public_key.to_der().map_err(malformed)?;
    CertificateKey::parse_spki(&spki).map_err(|source| CsrError::Key { source })
}

fn malformed(source: der::Error) -> CsrError {
    CsrError::Malformed { source }
}
