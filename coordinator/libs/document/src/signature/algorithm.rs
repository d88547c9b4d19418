//! The algorithms that a signature may use, by their names in XML Signature (RFC 9231).

use der::asn1::UintRef;
use der::{Encode, Sequence};
use sha2::{Digest, Sha256, Sha384, Sha512};
use uppsala::NodeId;
use warifu_pki::{CertificateKey, SignatureAlgorithm, SignatureError};
use warifu_prescription::uri;

use super::problem::SignatureProblem;
use super::structure::{algorithm_of, check_no_parameters};
use crate::{CanonicalForm, Canonicalization, XmlDocument};

/// Behind the name of a canonicalization: the same with comments.
const WITH_COMMENTS: &str = "#WithComments";

/// Canonical XML 1.1.
const INCLUSIVE_C14N_11: &str = "http://www.w3.org/2006/12/xml-c14n11";

/// The canonical form that `element`, a CanonicalizationMethod or Transform, names with its parameters.
pub(super) fn canonical_form(
    document: &XmlDocument<'_>,
    element: NodeId,
    part: &'static str,
) -> Result<CanonicalForm, SignatureProblem> {
    let name = algorithm_of(document, element, part)?;
    // The name of the exclusive form ends with `#` itself.
    let (method, comments) = match name.strip_suffix(WITH_COMMENTS) {
        Some("http://www.w3.org/2001/10/xml-exc-c14n") => (uri::EXCLUSIVE_C14N, true),
        Some(method) => (method, true),
        None => (name, false),
    };
    let method = match method {
        uri::EXCLUSIVE_C14N => Canonicalization::Exclusive,
        uri::INCLUSIVE_C14N => Canonicalization::Inclusive,
        INCLUSIVE_C14N_11 => Canonicalization::Inclusive11,
        _ => return Err(refuse(name, part)),
    };
    let mut prefixes = Vec::new();
    for parameter in document.child_elements(element) {
        // Its namespace is the name of the exclusive form.
        if method != Canonicalization::Exclusive
            || !document.is_named(parameter, Some(uri::EXCLUSIVE_C14N), "InclusiveNamespaces")
        {
            return Err(SignatureProblem::Content { part, expected: "an algorithm with supported parameters" });
        }
        let list = document.attribute(parameter, "PrefixList").unwrap_or_default();
        prefixes.extend(list.split_ascii_whitespace().map(str::to_owned));
    }
    Ok(CanonicalForm { method, comments, prefixes })
}

/// A hash that digests may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DigestMethod {
    Sha256,
    Sha384,
    Sha512,
}

impl DigestMethod {
    /// The hash that the DigestMethod `element` names.
    pub(super) fn of(
        document: &XmlDocument<'_>,
        element: NodeId,
        part: &'static str,
    ) -> Result<Self, SignatureProblem> {
        let method = match algorithm_of(document, element, part)? {
            uri::SHA256 => Self::Sha256,
            "http://www.w3.org/2001/04/xmldsig-more#sha384" => Self::Sha384,
            "http://www.w3.org/2001/04/xmlenc#sha512" => Self::Sha512,
            other => return Err(refuse(other, part)),
        };
        check_no_parameters(document, element, part)?;
        Ok(method)
    }

    pub(super) fn matches(self, message: &[u8], expected: &[u8]) -> bool {
        match self {
            Self::Sha256 => Sha256::digest(message).as_slice() == expected,
            Self::Sha384 => Sha384::digest(message).as_slice() == expected,
            Self::Sha512 => Sha512::digest(message).as_slice() == expected,
        }
    }
}

/// The algorithm of a signature value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SignatureMethod(SignatureAlgorithm);

impl SignatureMethod {
    /// The method that the SignatureMethod `element` names.
    pub(super) fn of(document: &XmlDocument<'_>, element: NodeId) -> Result<Self, SignatureProblem> {
        use SignatureAlgorithm as A;
        let algorithm = match algorithm_of(document, element, "SignatureMethod")? {
            uri::ED25519 => A::Ed25519,
            "http://www.w3.org/2001/04/xmldsig-more#rsa-sha256" => A::RsaPkcs1Sha256,
            "http://www.w3.org/2001/04/xmldsig-more#rsa-sha384" => A::RsaPkcs1Sha384,
            "http://www.w3.org/2001/04/xmldsig-more#rsa-sha512" => A::RsaPkcs1Sha512,
            "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256" => A::EcdsaSha256,
            "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha384" => A::EcdsaSha384,
            "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha512" => A::EcdsaSha512,
            other => return Err(refuse(other, "SignatureMethod")),
        };
        check_no_parameters(document, element, "SignatureMethod")?;
        Ok(Self(algorithm))
    }

    /// The name for people.
    pub(super) const fn name(self) -> &'static str {
        match self.0 {
            SignatureAlgorithm::Ed25519 => "Ed25519",
            SignatureAlgorithm::RsaPkcs1Sha256 => "RSA PKCS#1 v1.5 with SHA-256",
            SignatureAlgorithm::RsaPkcs1Sha384 => "RSA PKCS#1 v1.5 with SHA-384",
            SignatureAlgorithm::RsaPkcs1Sha512 => "RSA PKCS#1 v1.5 with SHA-512",
            SignatureAlgorithm::EcdsaSha256 => "ECDSA with SHA-256",
            SignatureAlgorithm::EcdsaSha384 => "ECDSA with SHA-384",
            SignatureAlgorithm::EcdsaSha512 => "ECDSA with SHA-512",
        }
    }

    /// Verifies a signature value in the form of XML Signature: of ECDSA the two numbers, each as long as the curve's
    /// order.
    pub(super) fn verify(self, key: &CertificateKey, message: &[u8], value: &[u8]) -> Result<(), SignatureProblem> {
        let number_len = match key {
            CertificateKey::EcdsaP256(_) => 32,
            CertificateKey::EcdsaP384(_) => 48,
            CertificateKey::EcdsaP521(_) => 66,
            CertificateKey::Rsa { .. } | CertificateKey::Ed25519(_) => {
                return key.verify(self.0, message, value).map_err(|source| SignatureProblem::Value { source });
            }
        };
        ecdsa_der(value, number_len)
            .ok_or(SignatureError::Invalid { algorithm: self.0 })
            .and_then(|value| key.verify(self.0, message, &value))
            .map_err(|source| SignatureProblem::Value { source })
    }
}

/// `ECDSA-Sig-Value` of RFC 3279 section 2.2.3.
#[derive(Sequence)]
struct EcdsaSigValue<'a> {
    r: UintRef<'a>,
    s: UintRef<'a>,
}

fn ecdsa_der(value: &[u8], number_len: usize) -> Option<Vec<u8>> {
    if value.len() != 2 * number_len {
        return None;
    }
    let (r, s) = value.split_at(number_len);
    EcdsaSigValue { r: UintRef::new(r).ok()?, s: UintRef::new(s).ok()? }.to_der().ok()
}

/// Tells broken hashes apart from what is merely unknown, so that people see what to ask the signer for.
fn refuse(name: &str, part: &'static str) -> SignatureProblem {
    let uri = name.to_owned();
    if ["sha1", "md5", "md2"].iter().any(|hash| name.to_ascii_lowercase().contains(hash)) {
        SignatureProblem::BrokenHash { part, uri }
    } else {
        SignatureProblem::Algorithm { part, uri }
    }
}
