//! Embedding of a signature in its document.
//!
//! [`Embedding::new`] and [`Embedding::check`] find every obstacle before any node is asked to sign, so that
//! [`Embedding::signed`] cannot fail.

use std::ops::Range;

use uppsala::{NodeId, NodeKind};
use warifu_prescription::{CERTIFICATE_BYTES_MAX, PartIds, SignatureFields, render, uri};
use warifu_protocol::{DocumentDigest, DocumentId, DocumentKind, RequestHash, UnixMillis};

use super::canonical::digest_of;
use super::error::DocumentError;
use super::place::SignaturePlace;
use super::text::DOCUMENT_BYTES_MAX;
use super::xml::{ATTRIBUTES_MAX, MARKUP_MAX, NAMESPACES_MAX, XmlDocument, path_text};

/// A document that can be signed, and where its signature goes.
#[derive(Clone)]
pub struct Embedding {
    xml: String,
    kind: DocumentKind,
    digest: DocumentDigest,
    document_id: Option<DocumentId>,
    gap: Gap,
}

/// The position of a signature: a range of the document that is replaced by `open`, the new content and `close`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    range: Range<usize>,
    open: String,
    close: String,
}

impl Gap {
    /// At the end of what an element holds.
    pub(super) fn inside(document: &XmlDocument<'_>, holder: NodeId) -> Self {
        let Range { start, end } = document.range_of(holder);
        let element = &document.text()[start..end];
        match element.strip_suffix("/>") {
            Some(opened) => {
                let name =
                    document.tree().element(holder).map(|element| element.name.prefixed_name()).unwrap_or_default();
                Self { range: start + opened.len()..end, open: ">".to_owned(), close: format!("</{name}>") }
            }
            None => {
                let position =
                    start + element.rfind("</").expect("an element that is no empty-element tag has an end tag");
                Self { range: position..position, open: String::new(), close: String::new() }
            }
        }
    }

    /// Right after an element.
    pub(super) fn after(document: &XmlDocument<'_>, element: NodeId) -> Self {
        let end = document.range_of(element).end;
        Self { range: end..end, open: String::new(), close: String::new() }
    }

    pub(super) const fn start(&self) -> usize {
        self.range.start
    }

    /// The document of this text with `content` in the gap.
    ///
    /// # Panics
    /// When the gap is of another document.
    #[must_use]
    pub fn fill(&self, text: &str, content: &str) -> String {
        [&text[..self.range.start], &self.open, content, &self.close, &text[self.range.end..]].concat()
    }
}

impl std::fmt::Debug for Embedding {
    /// Shows only the size, because the content is patient data.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Embedding({}, {} bytes)", self.kind, self.xml.len())
    }
}

impl Embedding {
    /// Finds what is signed and the place of the signature. Where the document has no `PrescriptionSign` or
    /// `DispensingSign`, one is made at the end of its parent.
    ///
    /// # Errors
    ///
    /// [`DocumentError`] when the document is refused, is of the other kind, is signed already, or has something else
    /// in the signature's place.
    pub fn new(xml: String, kind: DocumentKind) -> Result<Self, DocumentError> {
        let document = XmlDocument::parse(xml.as_bytes())?;
        document.expect_kind(kind)?;
        let digest = digest_of(&document, kind)?;
        let gap = find_gap(&document, SignaturePlace::of(kind))?;
        let document_id = document.document_id().ok();
        drop(document);
        Ok(Self { xml, kind, digest, document_id, gap })
    }

    /// The document as it was given.
    #[must_use]
    pub fn xml(&self) -> &str {
        &self.xml
    }

    /// The document as it was given.
    #[must_use]
    pub fn into_xml(self) -> String {
        self.xml
    }

    /// The document as it was given, and where its signature goes.
    #[must_use]
    pub fn into_parts(self) -> (String, Gap) {
        (self.xml, self.gap)
    }

    /// Returns the digest to sign, as [`canonical_digest`](super::canonical_digest) computes it.
    #[must_use]
    pub const fn digest(&self) -> DocumentDigest {
        self.digest
    }

    /// The identifier in the document, if it has a proper one. The national service gives it after the document was
    /// signed.
    #[must_use]
    pub const fn document_id(&self) -> Option<&DocumentId> {
        self.document_id.as_ref()
    }

    /// Tries the signature that will answer this request, with the largest certificate and without its value. Most
    /// documents are so far from every limit that there is nothing to try.
    ///
    /// # Errors
    ///
    /// [`DocumentError::SignatureDoesNotFit`] when the signed document would be refused: it would break a limit, or
    /// have an id twice.
    pub fn check(&self, request: RequestHash) -> Result<(), DocumentError> {
        if self.has_room(request) { Ok(()) } else { self.try_signature(request) }
    }

    /// Returns true if a signature can neither push the document over a limit nor duplicate one of its ids.
    fn has_room(&self, request: RequestHash) -> bool {
        let text = self.xml.as_str();
        let count = |wanted: u8| text.bytes().filter(|byte| *byte == wanted).count();
        text.len() + SIGNATURE_BYTES_MAX <= DOCUMENT_BYTES_MAX
            && count(b'<') + SIGNATURE_MARKUP_MAX <= MARKUP_MAX
            && count(b'=') + SIGNATURE_MARKUP_MAX <= ATTRIBUTES_MAX
            && text.matches("xmlns").count() + SIGNATURE_MARKUP_MAX <= NAMESPACES_MAX
            // An id may be written with character references, and be another text.
            && !text.contains("&#")
            && (!PartIds::may_occur_in(text) || PartIds::derive(self.kind, request).all().iter().all(|id| !text.contains(id.as_str())))
    }

    fn try_signature(&self, request: RequestHash) -> Result<(), DocumentError> {
        // As long in base64 as the largest, and with the most padding.
        let certificate = [u8::MAX; CERTIFICATE_BYTES_MAX - 1];
        let fields = SignatureFields {
            kind: self.kind,
            request,
            document: self.digest,
            signing_time: UnixMillis(0),
            certificate: &certificate,
        };
        let rendered = render(&fields).expect("the largest certificate and an early instant are within the bounds");
        let element = rendered.signature_element(&[u8::MAX; 64]);
        check_result(self.digest, &self.signed(&element), SignaturePlace::of(self.kind), &element)
    }

    /// The document with this signature. Every other byte stays as it is; a place that is an empty-element tag is
    /// opened, and one that is not there is made.
    #[must_use]
    pub fn signed(&self, signature_element: &str) -> String {
        self.gap.fill(&self.xml, signature_element)
    }
}

/// More than a signature has in bytes, beside its certificate in base64.
const SIGNATURE_BYTES_MAX: usize = CERTIFICATE_BYTES_MAX / 3 * 4 + 16 * 1024;
/// More tags, attributes and namespace declarations than a signature has, of each.
const SIGNATURE_MARKUP_MAX: usize = 100;

/// Puts `signature_element` into the document, as [`Embedding::signed`] does, and checks that it is one.
///
/// # Errors
///
/// Fails if the document cannot be signed, or with [`DocumentError::SignatureDoesNotFit`] if the result is not a
/// document with one signature of this kind.
pub fn embed(xml: &[u8], kind: DocumentKind, signature_element: &str) -> Result<String, DocumentError> {
    let embedding = Embedding::new(XmlDocument::parse(xml)?.text().to_owned(), kind)?;
    let signed = embedding.signed(signature_element);
    check_result(embedding.digest, &signed, SignaturePlace::of(kind), signature_element)?;
    Ok(signed)
}

fn find_gap(document: &XmlDocument<'_>, place: SignaturePlace) -> Result<Gap, DocumentError> {
    let gap = match document.find_at(place.holder_path())? {
        Some(holder) => {
            check_empty(document, holder)?;
            Gap::inside(document, holder)
        }
        None => gap_of_missing(document, place)?,
    };
    check_no_stray_signature(document, place)?;
    let id = place.kind().signature_id();
    match document.nodes().find(|&node| document.id(node) == Some(id)) {
        Some(node) => Err(DocumentError::IdTaken { path: document.path_of(node), id }),
        None => Ok(gap),
    }
}

/// White space and comments do not matter: no signature covers them, and they stay.
fn check_empty(document: &XmlDocument<'_>, holder: NodeId) -> Result<(), DocumentError> {
    let path = document.path_of(holder);
    if document.child_elements(holder).any(|child| document.is_signature(child)) {
        return Err(DocumentError::AlreadySigned { path });
    }
    let tree = document.tree();
    let found = tree.children_iter(holder).find_map(|child| match tree.node_kind(child) {
        Some(NodeKind::Element(element)) => Some(format!("the element {}", element.name.prefixed_name())),
        Some(NodeKind::Text(text) | NodeKind::CData(text)) if !text.trim().is_empty() => Some("text".to_owned()),
        _ => None,
    });
    found.map_or(Ok(()), |found| Err(DocumentError::PlaceTaken { path, found }))
}

/// In both kinds of document the signature's place is the last child of its parent.
fn gap_of_missing(document: &XmlDocument<'_>, place: SignaturePlace) -> Result<Gap, DocumentError> {
    let path = place.holder_path();
    let (name, parent) = (path[path.len() - 1], document.element_at(&path[..path.len() - 1])?);
    let is_namesake =
        |node: &NodeId| document.tree().element(*node).is_some_and(|element| element.name.local_name == name);
    if let Some(found) = document.nodes().find(is_namesake) {
        let advice = format!("it belongs at {}", path_text(path));
        return Err(DocumentError::Misplaced { found: document.path_of(found), advice });
    }
    let last = document.child_elements(parent).last().expect("the parent holds what is signed");
    let position = document.range_of(last).end;
    Ok(Gap { range: position..position, open: format!("<{name}>"), close: format!("</{name}>") })
}

/// A signature where the format has none would make the signed document invalid as a whole.
fn check_no_stray_signature(document: &XmlDocument<'_>, place: SignaturePlace) -> Result<(), DocumentError> {
    let doctors = match place {
        SignaturePlace::Dispensing => document.find_at(SignaturePlace::ReferencedPrescription.holder_path())?,
        SignaturePlace::Prescription | SignaturePlace::ReferencedPrescription => None,
    };
    let is_stray =
        |&node: &NodeId| document.is_signature(node) && (doctors.is_none() || document.tree().parent(node) != doctors);
    document.nodes().find(is_stray).map_or(Ok(()), |stray| {
        let advice = "remove it before signing the document".to_owned();
        Err(DocumentError::Misplaced { found: document.path_of(stray), advice })
    })
}

/// Reads the result again as a stranger would: the signature stands where it is looked for, and what it is about has
/// not changed.
fn check_result(
    digest: DocumentDigest,
    signed: &str,
    place: SignaturePlace,
    signature_element: &str,
) -> Result<(), DocumentError> {
    let misfit = |detail: &str| DocumentError::SignatureDoesNotFit { detail: detail.to_owned() };
    let kind = place.kind();
    let document = XmlDocument::parse(signed.as_bytes()).map_err(|error| misfit(&error.to_string()))?;
    let holder = document.element_at(place.holder_path())?;
    let mut children = document.child_elements(holder);
    let (Some(signature), None) = (children.next(), children.next()) else {
        return Err(misfit("it is not a single element"));
    };
    if !document.is_named(signature, Some(uri::XMLDSIG), "Signature")
        || document.id(signature) != Some(kind.signature_id())
    {
        return Err(misfit("it is not a Signature element with the id that this kind of document needs"));
    }
    if document.tree().node_source(signature) != Some(signature_element) {
        return Err(misfit("other content surrounds it"));
    }
    if digest_of(&document, kind)? != digest {
        return Err(misfit("it changes the signed content"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    const REQUEST: RequestHash = RequestHash::new([7; 32]);

    fn must_place(xml: String) -> Embedding {
        Embedding::new(xml, DocumentKind::Prescription).expect("a prescription")
    }

    #[test]
    fn no_signature_is_larger_than_the_room_that_is_left_for_it() {
        let certificate = [u8::MAX; CERTIFICATE_BYTES_MAX];
        let kind = DocumentKind::Dispensing;
        let fields = SignatureFields {
            kind,
            request: REQUEST,
            document: DocumentDigest::new([0; 32]),
            signing_time: UnixMillis(0),
            certificate: &certificate,
        };
        // As long a value as an RSA key of 4096 bits gives.
        let element = render(&fields).expect("renders").signature_element(&[u8::MAX; 512]);
        assert!(element.len() < SIGNATURE_BYTES_MAX, "{}", element.len());
        for part in ["<", "=", "xmlns"] {
            assert!(element.matches(part).count() < SIGNATURE_MARKUP_MAX, "{part}");
        }
    }

    #[test]
    fn document_near_limit_or_with_clashing_id_is_refused() {
        let good = sample::prescription("mine");
        assert!(must_place(good.clone()).has_room(REQUEST));
        assert!(must_place(good.clone()).try_signature(REQUEST).is_ok());
        let with = |added: &str| good.replacen("<Version ", &format!("{added}<Version "), 1);
        let id = PartIds::derive(DocumentKind::Prescription, REQUEST).key_info;
        let referenced = format!("&#{};{}", id.as_bytes()[0], &id[1..]);
        let tags = MARKUP_MAX - good.matches('<').count();
        let attributes = ATTRIBUTES_MAX - good.matches('=').count();
        let namespaces: String = (0..NAMESPACES_MAX - 2).map(|number| format!(" xmlns:n{number}='u'")).collect();
        for (what, added) in [
            ("bytes", format!("<!--{}-->", " ".repeat(DOCUMENT_BYTES_MAX - good.len() - 100))),
            ("tags", "<a/>".repeat(tags)),
            ("attributes", format!("<!--{}-->", "=".repeat(attributes))),
            ("namespaces", format!("<a{namespaces}/>")),
            ("an id", format!("<a Id='{id}'/>")),
            ("an id in character references", format!("<a Id='{referenced}'/>")),
        ] {
            assert!(must_place(with(&added)).check(REQUEST).is_err(), "{what}");
        }
    }
}
