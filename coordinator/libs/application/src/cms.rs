//! CMS SignedData (RFC 5652) with one signer, as `openssl cms` and `myna jpki cms sign` write it.

use std::collections::BTreeSet;

use ::cms::cert::{CertificateChoices, IssuerAndSerialNumber};
use ::cms::content_info::{CmsVersion, ContentInfo};
use ::cms::signed_data::{
    CertificateSet, EncapsulatedContentInfo, SignedAttributes, SignedData, SignerIdentifier, SignerInfo, SignerInfos,
};
use aws_lc_rs::digest;
use const_oid::ObjectIdentifier;
use const_oid::db::{rfc5911, rfc5912};
use der::asn1::{OctetString, OctetStringRef, SetOfVec, UintRef};
use der::{Any, Decode as _, Encode as _, Tag, TagNumber, Tagged as _};
use spki::AlgorithmIdentifierOwned;
use warifu_client::card::{Card, CardAlgorithm, CardError, Pin};
use warifu_client::error::chain;
use warifu_client::files::ber::{self, BerFault};
use warifu_client::files::pem;
use warifu_pki::{Certificate, CertificateError, CertificateKeyError, SignatureAlgorithm};
use x509_cert::attr::Attribute;
use x509_cert::ext::pkix::SubjectKeyIdentifier;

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
    let (hash, signature_algorithm, parameters) = match algorithm {
        CardAlgorithm::RsaSha256 => (&HASHES[0], rfc5912::RSA_ENCRYPTION, Some(Any::null())),
        CardAlgorithm::EcdsaP384Sha384 => (&HASHES[1], rfc5912::ECDSA_WITH_SHA_384, None),
    };
    let attributes = attributes(digest::digest(hash.algorithm, content).as_ref()).map_err(unusable)?;
    let raw = card.sign(pin, &attributes.to_der().map_err(unusable)?)?;
    let assemble = || {
        let signature = match algorithm {
            CardAlgorithm::RsaSha256 => raw,
            CardAlgorithm::EcdsaP384Sha384 => {
                let (r, s) = raw.split_at(raw.len() / 2);
                vec![UintRef::new(r)?, UintRef::new(s)?].to_der()?
            }
        };
        let (signed, digest_alg) =
            (&certificate.tbs_certificate, AlgorithmIdentifierOwned { oid: hash.oid, parameters: None });
        let signer = SignerInfo {
            version: CmsVersion::V1,
            sid: SignerIdentifier::IssuerAndSerialNumber(IssuerAndSerialNumber {
                issuer: signed.issuer.clone(),
                serial_number: signed.serial_number.clone(),
            }),
            digest_alg: digest_alg.clone(),
            signed_attrs: Some(attributes),
            signature_algorithm: AlgorithmIdentifierOwned { oid: signature_algorithm, parameters },
            signature: OctetString::new(signature)?,
            unsigned_attrs: None,
        };
        let data = SignedData {
            version: CmsVersion::V1,
            digest_algorithms: SetOfVec::try_from(vec![digest_alg])?,
            encap_content_info: EncapsulatedContentInfo {
                econtent_type: rfc5911::ID_DATA,
                econtent: Some(Any::encode_from(&OctetStringRef::new(content)?)?),
            },
            certificates: Some(CertificateSet(SetOfVec::try_from(vec![CertificateChoices::Certificate(certificate)])?)),
            crls: None,
            signer_infos: SignerInfos(SetOfVec::try_from(vec![signer])?),
        };
        ContentInfo { content_type: rfc5911::ID_SIGNED_DATA, content: Any::encode_from(&data)? }.to_der()
    };
    assemble().map_err(unusable)
}

fn attributes(digest: &[u8]) -> der::Result<SignedAttributes> {
    let attribute = |oid, value: Any| SetOfVec::try_from(vec![value]).map(|values| Attribute { oid, values });
    SetOfVec::try_from(vec![
        attribute(rfc5911::ID_CONTENT_TYPE, Any::encode_from(&rfc5911::ID_DATA)?)?,
        attribute(rfc5911::ID_MESSAGE_DIGEST, Any::encode_from(&OctetStringRef::new(digest)?)?)?,
    ])
}

/// Reads CMS in BER, DER, PEM or base64, and verifies its signature over the attached or the `detached` content.
pub fn verify(cms: &[u8], detached: Option<&[u8]>) -> Result<Verified, Refusal> {
    let data = decode(cms)?;
    let [info] = data.signer_infos.0.as_slice() else { return Err(Reason::SignerMissing.into()) };
    let (hash, algorithm) = algorithms(info)?;
    let signer = signer(&data, &info.sid)?;
    let is_signed = |content: &Vec<u8>| {
        let message = match &info.signed_attrs {
            None => Some(content.clone()),
            Some(attributes) if describe(attributes, digest::digest(hash.algorithm, content).as_ref()) => {
                attributes.to_der().ok()
            }
            Some(_) => None,
        };
        message.is_some_and(|message| signer.key().verify(algorithm, &message, info.signature.as_bytes()).is_ok())
    };
    let content = contents(&data, detached)?.into_iter().find(is_signed).ok_or(Reason::ApplicationChanged)?;
    Ok(Verified { content, signer })
}

fn decode(cms: &[u8]) -> Result<SignedData, Refusal> {
    if cms.len() > CMS_BYTES_MAX {
        return Err(Reason::TooLarge.because(format!("the CMS may have {CMS_BYTES_MAX} bytes")));
    }
    let text = (cms.first() != Some(&SEQUENCE)).then(|| {
        let blocks = pem::blocks(cms).unwrap_or_default();
        let block = blocks.into_iter().find(|block| ["CMS", "PKCS7"].contains(&block.label.as_str()));
        block.map(|block| block.der).or_else(|| pem::bare(cms))
    });
    let ber = match &text {
        None => cms,
        Some(Some(ber)) => ber.as_slice(),
        Some(None) if cms.starts_with(b"MIME-Version") => return Err(Reason::CmsMalformed.because("it is S/MIME")),
        Some(None) => return Err(Reason::CmsMalformed.because("it is neither DER nor PEM")),
    };
    let der = ber::to_der_within(ber, ELEMENTS_MAX).map_err(|fault| match fault {
        BerFault::Malformed => Reason::CmsMalformed.because("it is cut off or damaged"),
        BerFault::TooComplex => Reason::NestedTooDeeply.into(),
    })?;
    let info = ContentInfo::from_der(&der).map_err(malformed)?;
    if info.content_type != rfc5911::ID_SIGNED_DATA {
        return Err(Reason::CmsMalformed.because("it is not SignedData"));
    }
    without_repeated_certificates(&info.content).map_err(malformed)
}

/// A SET OF may repeat an element, as `openssl smime -certfile` does with the signer's certificate. The decoder refuses that.
fn without_repeated_certificates(signed_data: &Any) -> der::Result<SignedData> {
    let tag = Tag::ContextSpecific { constructed: true, number: TagNumber::N0 };
    let mut fields: Vec<Any> = signed_data.decode_as()?;
    for field in fields.iter_mut().filter(|field| field.tag() == tag) {
        let all: Vec<Any> = Any::new(Tag::Sequence, field.value())?.decode_as()?;
        let distinct = all.iter().map(Any::to_der).collect::<der::Result<BTreeSet<_>>>()?;
        *field = Any::new(tag, Vec::from_iter(distinct).concat())?;
    }
    SignedData::from_der(&fields.to_der()?)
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

/// Returns true if the attributes name the content type `data` and this digest, once each.
fn describe(attributes: &SignedAttributes, digest: &[u8]) -> bool {
    let only = |oid| {
        let mut values = attributes.iter().filter(|one| one.oid == oid).flat_map(|one| one.values.iter());
        values.next().filter(|_| values.next().is_none())
    };
    let kind = only(rfc5911::ID_CONTENT_TYPE).and_then(|value| value.decode_as::<ObjectIdentifier>().ok());
    let named = only(rfc5911::ID_MESSAGE_DIGEST).and_then(|value| value.decode_as::<OctetStringRef<'_>>().ok());
    kind == Some(rfc5911::ID_DATA) && named.is_some_and(|named| named.as_bytes() == digest)
}

fn algorithms(info: &SignerInfo) -> Result<(&'static Hash, SignatureAlgorithm), Refusal> {
    let (digest, signature) = (info.digest_alg.oid, info.signature_algorithm.oid);
    if [rfc5912::ID_SHA_1, rfc5912::ID_MD_5].contains(&digest) {
        return Err(Reason::WeakHash.into());
    }
    let unsupported = |oid: ObjectIdentifier| Reason::AlgorithmUnsupported.because(oid.to_string());
    let hash = HASHES.iter().find(|hash| hash.oid == digest).ok_or_else(|| unsupported(digest))?;
    if [rfc5912::RSA_ENCRYPTION, hash.rsa.0].contains(&signature) {
        Ok((hash, hash.rsa.1))
    } else if [rfc5912::ID_EC_PUBLIC_KEY, hash.ecdsa.0].contains(&signature) {
        Ok((hash, hash.ecdsa.1))
    } else {
        Err(unsupported(signature))
    }
}

fn signer(data: &SignedData, id: &SignerIdentifier) -> Result<Certificate, Refusal> {
    let is_signer = |fields: &x509_cert::TbsCertificate| match id {
        SignerIdentifier::IssuerAndSerialNumber(id) => {
            id.issuer == fields.issuer && id.serial_number == fields.serial_number
        }
        SignerIdentifier::SubjectKeyIdentifier(id) => {
            matches!(fields.get::<SubjectKeyIdentifier>(), Ok(Some((_, own))) if own == *id)
        }
    };
    let found = data.certificates.iter().flat_map(|set| set.0.iter()).find_map(|choice| match choice {
        CertificateChoices::Certificate(certificate) if is_signer(&certificate.tbs_certificate) => Some(certificate),
        _ => None,
    });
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

/// A hash function, and the signature algorithms that use it.
struct Hash {
    oid: ObjectIdentifier,
    algorithm: &'static digest::Algorithm,
    rsa: (ObjectIdentifier, SignatureAlgorithm),
    ecdsa: (ObjectIdentifier, SignatureAlgorithm),
}

static HASHES: [Hash; 3] = [
    Hash {
        oid: rfc5912::ID_SHA_256,
        algorithm: &digest::SHA256,
        rsa: (rfc5912::SHA_256_WITH_RSA_ENCRYPTION, SignatureAlgorithm::RsaPkcs1Sha256),
        ecdsa: (rfc5912::ECDSA_WITH_SHA_256, SignatureAlgorithm::EcdsaSha256),
    },
    Hash {
        oid: rfc5912::ID_SHA_384,
        algorithm: &digest::SHA384,
        rsa: (rfc5912::SHA_384_WITH_RSA_ENCRYPTION, SignatureAlgorithm::RsaPkcs1Sha384),
        ecdsa: (rfc5912::ECDSA_WITH_SHA_384, SignatureAlgorithm::EcdsaSha384),
    },
    Hash {
        oid: rfc5912::ID_SHA_512,
        algorithm: &digest::SHA512,
        rsa: (rfc5912::SHA_512_WITH_RSA_ENCRYPTION, SignatureAlgorithm::RsaPkcs1Sha512),
        ecdsa: (rfc5912::ECDSA_WITH_SHA_512, SignatureAlgorithm::EcdsaSha512),
    },
];

/// The first byte of CMS that is not text.
const SEQUENCE: u8 = 0x30;

impl std::fmt::Debug for Verified {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Verified({} bytes, by {:?})", self.content.len(), self.signer)
    }
}
