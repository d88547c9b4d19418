//! CMS SignedData (RFC 5652) with one signer, as `openssl cms` and `myna jpki cms sign` write it.

use ::cms::content_info::ContentInfo;
use ::cms::signed_data::{EncapsulatedContentInfo, SignedData, SignerIdentifier, SignerInfo};
use const_oid::ObjectIdentifier;
use const_oid::db::{rfc5911, rfc5912};
use der::asn1::{OctetStringRef, UintRef};
use der::{Any, Decode as _, Encode as _, Tag, Tagged as _};
use spki::AlgorithmIdentifierOwned;
use warifu_client::card::{Card, CardAlgorithm, CardError, Pin};
use warifu_client::error::chain;
use warifu_client::files::ber::{self, BerFault};
use warifu_client::signed_data::{self, Content, Hash, SHA_256, SHA_384};
use warifu_pki::{Certificate, CertificateError, CertificateKeyError, SignatureAlgorithm};
use warifu_protocol::der_or_pem::{self, Object};

use crate::refusal::{Reason, Refusal};

/// Largest CMS, in DER or PEM. An attached application with three certificates has under 16 KiB as PEM.
pub const CMS_BYTES_MAX: usize = 48 * 1024;
/// A certificate has about 150 elements. The bound keeps the decoder's sorting of sets short.
const ELEMENTS_MAX: usize = 1_500;

/// Content whose signature verifies. Whether the signer is trusted is still to be checked.
#[derive(Clone, PartialEq, Eq)]
pub struct Verified {
    pub content: Vec<u8>,
    pub signer: Certificate,
}

/// Signs content with a card's key, and returns the DER with the content attached.
pub fn sign(content: &[u8], card: &mut dyn Card, pin: &Pin) -> Result<Vec<u8>, CardError> {
    let unusable = |error: der::Error| CardError::BadCertificate { problem: error.to_string() };
    let certificate = x509_cert::Certificate::from_der(&card.certificate()?).map_err(unusable)?;
    let algorithm = card.algorithm()?;
    let (hash, oid, parameters) = match algorithm {
        CardAlgorithm::RsaSha256 => (&SHA_256, rfc5912::RSA_ENCRYPTION, Some(Any::null())),
        CardAlgorithm::EcdsaP384Sha384 => (&SHA_384, rfc5912::ECDSA_WITH_SHA_384, None),
    };
    let content = Content { kind: rfc5911::ID_DATA, bytes: content, hash };
    let attributes = content.attributes(None).map_err(unusable)?;
    let raw = card.sign(pin, &attributes.to_der().map_err(unusable)?)?;
    let assemble = || {
        let signature = match algorithm {
            CardAlgorithm::RsaSha256 => raw,
            CardAlgorithm::EcdsaP384Sha384 => {
                let (r, s) = raw.split_at(raw.len() / 2);
                vec![UintRef::new(r)?, UintRef::new(s)?].to_der()?
            }
        };
        content.assemble(certificate, attributes, AlgorithmIdentifierOwned { oid, parameters }, signature)
    };
    assemble().map_err(unusable)
}

/// Reads CMS in BER, DER, PEM or base64, and verifies its signature over the attached or the `detached` content.
pub fn verify(cms: &[u8], detached: Option<&[u8]>) -> Result<Verified, Refusal> {
    let (data, certificates) = decode(cms)?;
    let [info] = data.signer_infos.0.as_slice() else { return Err(Reason::SignerMissing.into()) };
    let (hash, algorithm) = algorithms(info)?;
    let signer = signer(&certificates, &info.sid)?;
    let is_signed = |content: &Vec<u8>| {
        let named = Content { kind: rfc5911::ID_DATA, bytes: content, hash };
        let message = match &info.signed_attrs {
            None => Some(content.clone()),
            Some(attributes) if named.is_named_by(attributes) => attributes.to_der().ok(),
            Some(_) => None,
        };
        message.is_some_and(|message| signer.key().verify(algorithm, &message, info.signature.as_bytes()).is_ok())
    };
    let content = contents(&data, detached)?.into_iter().find(is_signed).ok_or(Reason::ApplicationChanged)?;
    Ok(Verified { content, signer })
}

fn decode(cms: &[u8]) -> Result<(SignedData, Vec<Any>), Refusal> {
    if cms.len() > CMS_BYTES_MAX {
        return Err(Reason::TooLarge.because(format!("the CMS may have {CMS_BYTES_MAX} bytes")));
    }
    if cms.starts_with(b"MIME-Version") {
        return Err(Reason::CmsMalformed.because("it is S/MIME"));
    }
    let objects = der_or_pem::read(cms).map_err(|error| Reason::CmsMalformed.because(error.to_string()))?;
    let is_cms = |object: &&Object| matches!(object.label.as_deref(), None | Some("CMS" | "PKCS7"));
    let ber = &objects.iter().find(is_cms).ok_or_else(|| Reason::CmsMalformed.because("its PEM has no CMS"))?.der;
    let der = ber::to_der_within(ber, ELEMENTS_MAX).map_err(|fault| match fault {
        BerFault::Malformed => Reason::CmsMalformed.because("it is cut off or damaged"),
        BerFault::TooComplex => Reason::NestedTooDeeply.into(),
    })?;
    let info = ContentInfo::from_der(&der).map_err(malformed)?;
    if info.content_type != rfc5911::ID_SIGNED_DATA {
        return Err(Reason::CmsMalformed.because("it is not SignedData"));
    }
    signed_data::decode(&info.content).map_err(malformed)
}

/// Returns the bytes that the signature may cover.
fn contents(data: &SignedData, detached: Option<&[u8]>) -> Result<Vec<Vec<u8>>, Refusal> {
    let EncapsulatedContentInfo { econtent_type, econtent } = &data.encap_content_info;
    if *econtent_type != rfc5911::ID_DATA {
        return Err(Reason::CmsMalformed.because("its content is not of the type data"));
    }
    // `openssl cms` signs text with CRLF line ends unless it is told that the file is binary.
    let as_mail = |file| String::from_utf8_lossy(file).replace("\r\n", "\n").replace('\n', "\r\n").into_bytes();
    let given = detached.map(|file| vec![file.to_vec(), as_mail(file)]);
    let Some(attached) = econtent else { return given.ok_or_else(|| Reason::ApplicationMissing.into()) };
    let attached = attached.decode_as::<OctetStringRef<'_>>().map_err(malformed)?.as_bytes().to_vec();
    if given.is_some_and(|given| !given.contains(&attached)) {
        return Err(Reason::ApplicationChanged.because("the file differs from the one in the CMS"));
    }
    Ok(vec![attached])
}

fn algorithms(info: &SignerInfo) -> Result<(&'static Hash, SignatureAlgorithm), Refusal> {
    let (digest, signature) = (info.digest_alg.oid, info.signature_algorithm.oid);
    if [rfc5912::ID_SHA_1, rfc5912::ID_MD_5].contains(&digest) {
        return Err(Reason::WeakHash.into());
    }
    let unsupported = |oid: ObjectIdentifier| Reason::AlgorithmUnsupported.because(oid.to_string());
    let hash = Hash::named(digest).ok_or_else(|| unsupported(digest))?;
    Ok((hash, hash.signature_algorithm(signature).ok_or_else(|| unsupported(signature))?))
}

fn signer(certificates: &[Any], id: &SignerIdentifier) -> Result<Certificate, Refusal> {
    let certificates = certificates.iter().filter(|one| one.tag() == Tag::Sequence).map(|one| one.decode_as());
    let certificates = certificates.collect::<der::Result<Vec<x509_cert::Certificate>>>().map_err(malformed)?;
    let found = certificates.iter().find(|one| signed_data::identifies(id, &one.tbs_certificate));
    Certificate::parse(&found.ok_or(Reason::SignerMissing)?.to_der().map_err(malformed)?).map_err(|error| match error {
        CertificateError::Key { source: CertificateKeyError::BrokenHash { .. } } => {
            Reason::WeakHash.because("the certificate is signed with it")
        }
        error => Reason::CertificateForeign.because(chain(&error)),
    })
}

fn malformed(error: der::Error) -> Refusal {
    Reason::CmsMalformed.because(error.to_string())
}

impl std::fmt::Debug for Verified {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Verified({} bytes, by {:?})", self.content.len(), self.signer)
    }
}
