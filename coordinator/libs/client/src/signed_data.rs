//! The parts of CMS SignedData (RFC 5652) that signed applications and timestamp tokens share.

use aws_lc_rs::digest;
use cms::cert::{CertificateChoices, IssuerAndSerialNumber};
use cms::content_info::{CmsVersion, ContentInfo};
use cms::signed_data::{
    CertificateSet, EncapsulatedContentInfo, SignedAttributes, SignedData, SignerIdentifier, SignerInfo, SignerInfos,
};
use const_oid::ObjectIdentifier;
use const_oid::db::{rfc5911, rfc5912};
use der::asn1::{OctetString, OctetStringRef, SetOfVec};
use der::{Any, Decode as _, Encode as _, Tag, TagNumber, Tagged as _};
use spki::AlgorithmIdentifierOwned;
use warifu_pki::SignatureAlgorithm;
use x509_cert::attr::Attribute;
use x509_cert::ext::pkix::SubjectKeyIdentifier;
use x509_cert::{Certificate, TbsCertificate};

/// The tag of the certificates in SignedData, and of the signed attributes in SignerInfo.
pub(crate) const FIELD_0: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber::N0 };

/// Decodes SignedData, and returns its certificates separately, as they were written.
///
/// The `cms` crate refuses attribute certificates, which timestamp authorities add, and a repeated certificate, which
/// `openssl smime -certfile` writes.
pub fn decode(signed_data: &Any) -> der::Result<(SignedData, Vec<Any>)> {
    let mut fields: Vec<Any> = signed_data.decode_as()?;
    let mut certificates = Vec::new();
    if let Some(field) = fields.iter_mut().find(|field| field.tag() == FIELD_0) {
        certificates = elements(field)?;
        *field = Any::new(FIELD_0, Vec::new())?;
    }
    Ok((SignedData::from_der(&fields.to_der()?)?, certificates))
}

/// Returns the elements of a constructed value in their written order.
pub(crate) fn elements(value: &Any) -> der::Result<Vec<Any>> {
    Any::new(Tag::Sequence, value.value())?.decode_as()
}

/// Returns true if `id` names this certificate.
#[must_use]
pub fn identifies(id: &SignerIdentifier, certificate: &TbsCertificate) -> bool {
    match id {
        SignerIdentifier::IssuerAndSerialNumber(id) => {
            id.issuer == certificate.issuer && id.serial_number == certificate.serial_number
        }
        SignerIdentifier::SubjectKeyIdentifier(id) => {
            matches!(certificate.get::<SubjectKeyIdentifier>(), Ok(Some((_, own))) if own == *id)
        }
    }
}

/// Returns all values of the attributes of one type.
pub(crate) fn values(attributes: &SignedAttributes, oid: ObjectIdentifier) -> impl Iterator<Item = &Any> {
    attributes.iter().filter(move |one| one.oid == oid).flat_map(|one| one.values.iter())
}

/// The content that one signer signs.
#[derive(Clone, Copy)]
pub struct Content<'a> {
    /// The content type.
    pub kind: ObjectIdentifier,
    pub bytes: &'a [u8],
    pub hash: &'static Hash,
}

impl Content<'_> {
    /// Returns true if the attributes name this content's type and digest, once each.
    #[must_use]
    pub fn is_named_by(self, attributes: &SignedAttributes) -> bool {
        self.description().is_ok_and(|all| all.iter().all(|(oid, value)| values(attributes, *oid).eq([value])))
    }

    /// Builds the attributes to sign: the content's type and digest, and `further`.
    pub fn attributes(self, further: Option<(ObjectIdentifier, Any)>) -> der::Result<SignedAttributes> {
        let mut attributes = SetOfVec::new();
        for (oid, value) in self.description()?.into_iter().chain(further) {
            attributes.insert(Attribute { oid, values: SetOfVec::try_from(vec![value])? })?;
        }
        Ok(attributes)
    }

    fn description(self) -> der::Result<[(ObjectIdentifier, Any); 2]> {
        Ok([
            (rfc5911::ID_CONTENT_TYPE, Any::encode_from(&self.kind)?),
            (rfc5911::ID_MESSAGE_DIGEST, Any::new(Tag::OctetString, self.hash.digest(self.bytes))?),
        ])
    }

    /// Encodes SignedData with the content attached. `signature` covers the DER of `attributes`.
    pub fn assemble(
        self,
        certificate: Certificate,
        attributes: SignedAttributes,
        signature_algorithm: AlgorithmIdentifierOwned,
        signature: Vec<u8>,
    ) -> der::Result<Vec<u8>> {
        let signer = SignerInfo {
            version: CmsVersion::V1,
            sid: SignerIdentifier::IssuerAndSerialNumber(IssuerAndSerialNumber {
                issuer: certificate.tbs_certificate.issuer.clone(),
                serial_number: certificate.tbs_certificate.serial_number.clone(),
            }),
            digest_alg: self.hash.identifier(),
            signed_attrs: Some(attributes),
            signature_algorithm,
            signature: OctetString::new(signature)?,
            unsigned_attrs: None,
        };
        let data = SignedData {
            version: if self.kind == rfc5911::ID_DATA { CmsVersion::V1 } else { CmsVersion::V3 },
            digest_algorithms: SetOfVec::try_from(vec![self.hash.identifier()])?,
            encap_content_info: EncapsulatedContentInfo {
                econtent_type: self.kind,
                econtent: Some(Any::encode_from(&OctetStringRef::new(self.bytes)?)?),
            },
            certificates: Some(CertificateSet(SetOfVec::try_from(vec![CertificateChoices::Certificate(certificate)])?)),
            crls: None,
            signer_infos: SignerInfos(SetOfVec::try_from(vec![signer])?),
        };
        ContentInfo { content_type: rfc5911::ID_SIGNED_DATA, content: Any::encode_from(&data)? }.to_der()
    }
}

/// A hash function, and the signature algorithms that use it.
#[derive(Debug)]
pub struct Hash {
    oid: ObjectIdentifier,
    algorithm: &'static digest::Algorithm,
    rsa: (ObjectIdentifier, SignatureAlgorithm),
    ecdsa: (ObjectIdentifier, SignatureAlgorithm),
}

impl Hash {
    /// Finds an accepted hash function.
    #[must_use]
    pub fn named(oid: ObjectIdentifier) -> Option<&'static Self> {
        [&SHA_256, &SHA_384, &SHA_512].into_iter().find(|hash| hash.oid == oid)
    }

    #[must_use]
    pub const fn identifier(&self) -> AlgorithmIdentifierOwned {
        AlgorithmIdentifierOwned { oid: self.oid, parameters: None }
    }

    #[must_use]
    pub fn digest(&self, message: &[u8]) -> Vec<u8> {
        digest::digest(self.algorithm, message).as_ref().to_vec()
    }

    /// Finds the signature algorithm with this hash. Signers name either the algorithm or only the kind of key.
    #[must_use]
    pub fn signature_algorithm(&self, oid: ObjectIdentifier) -> Option<SignatureAlgorithm> {
        [(rfc5912::RSA_ENCRYPTION, self.rsa), (rfc5912::ID_EC_PUBLIC_KEY, self.ecdsa)]
            .into_iter()
            .find_map(|(key, (name, algorithm))| [key, name].contains(&oid).then_some(algorithm))
    }
}

pub static SHA_256: Hash = Hash {
    oid: rfc5912::ID_SHA_256,
    algorithm: &digest::SHA256,
    rsa: (rfc5912::SHA_256_WITH_RSA_ENCRYPTION, SignatureAlgorithm::RsaPkcs1Sha256),
    ecdsa: (rfc5912::ECDSA_WITH_SHA_256, SignatureAlgorithm::EcdsaSha256),
};

pub static SHA_384: Hash = Hash {
    oid: rfc5912::ID_SHA_384,
    algorithm: &digest::SHA384,
    rsa: (rfc5912::SHA_384_WITH_RSA_ENCRYPTION, SignatureAlgorithm::RsaPkcs1Sha384),
    ecdsa: (rfc5912::ECDSA_WITH_SHA_384, SignatureAlgorithm::EcdsaSha384),
};

pub static SHA_512: Hash = Hash {
    oid: rfc5912::ID_SHA_512,
    algorithm: &digest::SHA512,
    rsa: (rfc5912::SHA_512_WITH_RSA_ENCRYPTION, SignatureAlgorithm::RsaPkcs1Sha512),
    ecdsa: (rfc5912::ECDSA_WITH_SHA_512, SignatureAlgorithm::EcdsaSha512),
};
