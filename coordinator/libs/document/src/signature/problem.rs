//! The reasons why a signature is invalid.

use jiff::Timestamp;
use warifu_pki::{CertificateError, HcRoleError, SignatureError};
use warifu_prescription::uri;
use warifu_protocol::DocumentKind;

use crate::DocumentError;

/// The first thing found wrong with one signature.
#[derive(Debug, thiserror::Error)]
pub enum SignatureProblem {
    /// The place or the element that it should cover is not as the format has it.
    #[error("the document does not have the structure that its signature needs")]
    Document {
        #[from]
        source: DocumentError,
    },
    /// A part is missing, stands twice, or holds what it may not hold.
    #[error("the signature must have exactly one {part}")]
    Part { part: &'static str },
    /// A part with content that is not of its format.
    #[error("{part} does not contain {expected}")]
    Content { part: &'static str, expected: &'static str },
    /// Built on a broken hash.
    #[error("{part} uses {uri}, whose hash function is broken; ask the signer to use SHA-256")]
    BrokenHash { part: &'static str, uri: String },
    /// An algorithm that is not on the list.
    #[error("{part} names the algorithm {uri}, which is not accepted")]
    Algorithm { part: &'static str, uri: String },
    /// A Reference with more than one canonicalization, or with a transform of another element.
    #[error("a Reference to {part} has {count} transforms, but only a single canonicalization is supported")]
    Transforms { part: &'static str, count: usize },
    /// An XML signature that is none of XAdES, and so says nothing of whose it is.
    #[error("the signature is not XAdES 1.3.2 or later: it has no QualifyingProperties of {}", uri::XADES)]
    NotXades,
    /// More References or certificates than the format has.
    #[error("the signature has {count} {part}, but the limit is {max}")]
    TooMany { part: &'static str, count: usize, max: usize },
    /// A Reference to something that this signature has no business with.
    #[error("a Reference points at `{uri}`, which this signature is not allowed to cover")]
    UnexpectedReference { uri: String },
    /// Beside the parts that it must cover, the signature covers something else.
    #[error("an additional Reference points at `{uri}`, which Warifu does not check")]
    FurtherReference { uri: String },
    /// No Reference, or more than one, to a part.
    #[error("{count} References cover {part}, but exactly one must")]
    ReferenceCount { part: &'static str, count: usize },
    /// The Reference to SignedProperties is not marked as one.
    #[error("the Reference to SignedProperties has the wrong Type")]
    ReferenceType,
    /// A covered part was changed.
    #[error("{part} is not what was signed: its digest differs")]
    Digest { part: &'static str },
    /// The covered part itself is as it was, but stands among other namespace declarations, which are part of its
    /// canonical form.
    #[error(
        "{part} is not what was signed: its digest differs, because the elements around it {difference}. Restore the \
         namespace declarations that it was signed with"
    )]
    Namespaces { part: &'static str, difference: String },
    /// QualifyingProperties that belong to another signature.
    #[error("QualifyingProperties does not target this signature")]
    Target,
    /// The signer's certificate is refused.
    #[error("the signer's certificate is not accepted")]
    Certificate {
        #[source]
        source: CertificateError,
    },
    /// No certificate that comes with the signature is the one that was signed for.
    #[error("{part} names none of the certificates in KeyInfo")]
    SigningCertificate {
        /// The element that should name it.
        part: &'static str,
    },
    /// Nothing that is signed says whose certificate it is.
    #[error(
        "the signed content does not identify the signer's certificate: there is no SigningCertificate, and KeyInfo \
         is not covered"
    )]
    UnsignedCertificate,
    /// The signature itself.
    #[error("the signature value is invalid")]
    Value {
        #[source]
        source: SignatureError,
    },
    /// The certificate is not for signing documents.
    #[error("the signer's certificate is not an end-entity certificate with the key usage nonRepudiation")]
    KeyUsage,
    /// Outside the certificate's validity.
    #[error("the signer's certificate is valid from {not_before} to {not_after}, not at {at}")]
    Validity {
        /// First instant.
        not_before: Timestamp,
        /// Last second.
        not_after: Timestamp,
        /// The instant of the check.
        at: Timestamp,
    },
    /// The hcRole cannot be read.
    #[error("the hcRole of the signer's certificate is not accepted")]
    HcRole {
        #[source]
        source: HcRoleError,
    },
    /// The signer's licence does not allow this document.
    #[error("a {kind} must be signed by {}, but the certificate names {}", allowed.join(" or "), found_text(found))]
    Role {
        kind: DocumentKind,
        /// The roles that may sign it.
        allowed: &'static [&'static str],
        /// The roles in the certificate.
        found: Vec<String>,
    },
    /// The certificate names a CA that did not issue it.
    #[error("the signer's certificate was not issued by the CA that it names")]
    Issuer {
        #[source]
        source: SignatureError,
    },
}

impl SignatureProblem {
    /// Returns true if the signature merely uses a form that is not checked here. No defect was found, and other
    /// software may find it valid.
    #[must_use]
    pub const fn is_form(&self) -> bool {
        match self {
            Self::Document { source } => source.is_form(),
            Self::Certificate { source } => {
                !matches!(source, CertificateError::Malformed { .. } | CertificateError::AlgorithmMismatch)
            }
            Self::BrokenHash { .. }
            | Self::Algorithm { .. }
            | Self::Transforms { .. }
            | Self::NotXades
            | Self::TooMany { .. }
            | Self::FurtherReference { .. }
            | Self::ReferenceType => true,
            _ => false,
        }
    }
}

fn found_text(roles: &[String]) -> String {
    if roles.is_empty() { "nothing".to_owned() } else { roles.join(", ") }
}
