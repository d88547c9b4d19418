//! Canonical XML of one element.

use bergshamra_c14n::{C14nMode, canonicalize_doc};
use bergshamra_xml::NodeSet;
use uppsala::NodeId;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{DocumentDigest, DocumentKind};

use super::error::DocumentError;
use super::place::SignaturePlace;
use super::xml::XmlDocument;

/// A method of canonicalization.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Canonicalization {
    /// Canonical XML 1.0: namespaces of all ancestors are part of the bytes.
    Inclusive,
    /// Canonical XML 1.1: as 1.0, with other rules for `xml:id` and `xml:base` of ancestors.
    Inclusive11,
    /// Exclusive Canonical XML 1.0: only namespaces in use are.
    Exclusive,
}

/// A method with its parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CanonicalForm {
    pub method: Canonicalization,
    /// True if comments are part of the bytes.
    pub comments: bool,
    /// Prefixes whose namespaces the exclusive method treats as the inclusive one does; `#default` is the default
    /// namespace.
    pub prefixes: Vec<String>,
}

impl From<Canonicalization> for CanonicalForm {
    fn from(method: Canonicalization) -> Self {
        Self { method, comments: false, prefixes: Vec::new() }
    }
}

impl XmlDocument<'_> {
    /// The canonical bytes of `element` and all that is in it, without comments.
    ///
    /// # Errors
    ///
    /// Fails if the canonicalization library rejects the element.
    pub fn canonicalize(&self, element: NodeId, method: Canonicalization) -> Result<Vec<u8>, DocumentError> {
        self.canonicalize_as(element, &method.into())
    }

    /// The canonical bytes of `element` and all that is in it, in this form.
    ///
    /// # Errors
    ///
    /// Fails if the canonicalization library rejects the element.
    pub fn canonicalize_as(&self, element: NodeId, form: &CanonicalForm) -> Result<Vec<u8>, DocumentError> {
        let mode = match (form.method, form.comments) {
            (Canonicalization::Inclusive, false) => C14nMode::Inclusive,
            (Canonicalization::Inclusive, true) => C14nMode::InclusiveWithComments,
            (Canonicalization::Inclusive11, false) => C14nMode::Inclusive11,
            (Canonicalization::Inclusive11, true) => C14nMode::Inclusive11WithComments,
            (Canonicalization::Exclusive, false) => C14nMode::Exclusive,
            (Canonicalization::Exclusive, true) => C14nMode::ExclusiveWithComments,
        };
        let nodes = if form.comments {
            NodeSet::tree_with_comments(element, self.tree())
        } else {
            NodeSet::tree_without_comments(element, self.tree())
        };
        canonicalize_doc(self.tree(), mode, Some(&nodes), &form.prefixes)
            .map_err(|error| DocumentError::Canonicalization { detail: error.to_string() })
    }
}

/// The digest that a signature over a document of this kind is about: SHA-256 of the Canonical XML 1.0 of the element
/// at `/Document/Prescription/PrescriptionDocument` or `/Document/Dispensing`.
///
/// The holder's terminal computes it from the document that it shows; the coordinator computes it again to tell early
/// when the two differ.
///
/// # Errors
///
/// [`DocumentError`] when the document is refused, is of the other kind, or the element is not exactly where it
/// belongs.
pub fn canonical_digest(xml: &[u8], kind: DocumentKind) -> Result<DocumentDigest, DocumentError> {
    let document = XmlDocument::parse(xml)?;
    document.expect_kind(kind)?;
    digest_of(&document, kind)
}

/// As [`canonical_digest`], of a document that was read and is of this kind.
pub(super) fn digest_of(document: &XmlDocument<'_>, kind: DocumentKind) -> Result<DocumentDigest, DocumentError> {
    let element = SignaturePlace::of(kind).signed_element(document)?;
    let canonical = document.canonicalize(element, Canonicalization::Inclusive)?;
    Ok(DocumentDigest::new(sha256(canonical.as_ref())))
}
