//! A parsed document that is safe to look things up in.

use std::collections::BTreeSet;
use std::ops::Range;

use uppsala::{Document, NodeId, NodeKind, Parser};
use warifu_prescription::uri;

use super::error::DocumentError;
use super::text::{DOCUMENT_BYTES_MAX, checked_utf8};

/// Most `<` in a document, tags and end tags together. Real documents have a few hundred; each costs far more memory
/// than bytes.
pub const MARKUP_MAX: usize = 20_000;

/// Most `=` in a document, attributes and base64 padding together.
pub const ATTRIBUTES_MAX: usize = 10_000;

/// Most attributes and namespace declarations of one element. A document with more is refused before parsing, since the
/// parser compares them pairwise. Real elements have a handful.
pub const ELEMENT_ATTRIBUTES_MAX: usize = 256;

/// Most namespace declarations: canonicalization carries those in scope to every element. Archived documents have about
/// twenty.
pub const NAMESPACES_MAX: usize = 128;

/// Deepest nesting of elements; signatures with their validation data reach 14. Parsing and canonicalization recurse.
pub const DEPTH_MAX: u32 = 64;

/// A document that was parsed within the limits, without DTD or processing instruction, and in which every id stands
/// once.
pub struct XmlDocument<'a> {
    tree: Document<'a>,
    text: &'a str,
}

impl std::fmt::Debug for XmlDocument<'_> {
    /// Shows only the size, because the content is patient data.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "XmlDocument({} bytes)", self.text.len())
    }
}

impl<'a> XmlDocument<'a> {
    /// Parses `xml`, at most [`DOCUMENT_BYTES_MAX`] bytes of UTF-8.
    ///
    /// # Errors
    ///
    /// [`DocumentError`] names the limit or rule that the document breaks.
    pub fn parse(xml: &'a [u8]) -> Result<Self, DocumentError> {
        let text = checked_text(xml)?;
        let tree = Parser::new()
            .with_max_depth(DEPTH_MAX)
            .with_forbid_dtd(true)
            .with_max_entity_expansion(0)
            .parse(text)
            .map_err(|source| DocumentError::Malformed { source })?;
        let document = Self { tree, text };
        document.check_declaration()?;
        document.check_nodes()?;
        Ok(document)
    }

    /// The tree, for reading.
    #[must_use]
    pub const fn tree(&self) -> &Document<'a> {
        &self.tree
    }

    /// The bytes that were parsed.
    #[must_use]
    pub const fn text(&self) -> &'a str {
        self.text
    }

    /// The element at `path`, whose first name is the document element's; names have no namespace.
    ///
    /// # Errors
    ///
    /// [`DocumentError::Missing`], and as [`find_at`](Self::find_at).
    pub fn element_at(&self, path: &[&str]) -> Result<NodeId, DocumentError> {
        self.find_at(path)?.ok_or_else(|| DocumentError::Missing { path: path_text(path) })
    }

    /// As [`element_at`](Self::element_at), with `None` for an element that is not there.
    ///
    /// # Errors
    ///
    /// [`DocumentError::Ambiguous`] when any step of the path has a twin, [`DocumentError::Namespace`] when one is
    /// there only in a namespace.
    pub fn find_at(&self, path: &[&str]) -> Result<Option<NodeId>, DocumentError> {
        let mut parent = self.tree.root();
        for (depth, name) in path.iter().enumerate() {
            let mut found = self.children_named(parent, None, name);
            let Some(element) = found.next() else {
                let mut names = self.child_elements(parent).filter_map(|child| Some(&self.tree.element(child)?.name));
                return match names
                    .find(|found| found.local_name == *name)
                    .and_then(|found| found.namespace_uri.as_deref())
                {
                    Some(namespace) => Err(DocumentError::Namespace {
                        path: path_text(&path[..=depth]),
                        namespace: namespace.to_owned(),
                    }),
                    None => Ok(None),
                };
            };
            if found.next().is_some() {
                return Err(DocumentError::Ambiguous { path: path_text(&path[..=depth]) });
            }
            parent = element;
        }
        Ok(Some(parent))
    }

    /// Child elements of `parent` with this name.
    pub fn children_named(&self, parent: NodeId, namespace: Option<&str>, name: &str) -> impl Iterator<Item = NodeId> {
        self.child_elements(parent).filter(move |&child| self.is_named(child, namespace, name))
    }

    /// Child elements of `parent`.
    pub fn child_elements(&self, parent: NodeId) -> impl Iterator<Item = NodeId> {
        self.tree.children_iter(parent).filter(|&child| self.tree.element(child).is_some())
    }

    /// Returns true if `node` is an element with this name.
    #[must_use]
    pub fn is_named(&self, node: NodeId, namespace: Option<&str>, name: &str) -> bool {
        self.tree.element(node).is_some_and(|element| element.name.matches(namespace, name))
    }

    /// The value of the attribute `name` without namespace.
    #[must_use]
    pub fn attribute(&self, element: NodeId, name: &str) -> Option<&str> {
        let attributes = &self.tree.element(element)?.attributes;
        attributes.iter().find(|attribute| attribute.name.matches(None, name)).map(|attribute| attribute.value.as_ref())
    }

    /// The id of an element in any of its spellings (`id`, `Id`, `ID`, `xml:id`).
    #[must_use]
    pub fn id(&self, element: NodeId) -> Option<&str> {
        let attributes = &self.tree.element(element)?.attributes;
        attributes.iter().find(|attribute| is_id(&attribute.name.local_name)).map(|attribute| attribute.value.as_ref())
    }

    /// Returns true if `node` is a `Signature` of XML Signature.
    #[must_use]
    pub fn is_signature(&self, node: NodeId) -> bool {
        self.is_named(node, Some(uri::XMLDSIG), "Signature")
    }

    /// Names of an element and those around it, as they are written.
    pub(super) fn path_of(&self, element: NodeId) -> String {
        let around = self.tree.ancestors(element).into_iter().rev().chain([element]);
        let names = around.filter_map(|node| Some(self.tree.element(node)?.name.prefixed_name()));
        names.fold(String::new(), |path, name| path + "/" + &name)
    }

    /// Returns the position of a node in the text.
    pub(super) fn range_of(&self, node: NodeId) -> Range<usize> {
        self.tree.node_range(node).expect("nodes of a parsed document have a range")
    }

    /// Every node, in document order.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.tree.descendants(self.tree.root()).into_iter()
    }

    fn check_declaration(&self) -> Result<(), DocumentError> {
        let Some(declaration) = &self.tree.xml_declaration else {
            return Ok(());
        };
        if declaration.version != "1.0" {
            return Err(DocumentError::XmlVersion { version: declaration.version.to_string() });
        }
        match declaration.encoding.as_deref() {
            Some(encoding) if !encoding.eq_ignore_ascii_case("UTF-8") => {
                Err(DocumentError::NotUtf8 { detail: format!("it declares the encoding {encoding}") })
            }
            Some(_) | None => Ok(()),
        }
    }

    fn check_nodes(&self) -> Result<(), DocumentError> {
        let mut ids = BTreeSet::new();
        let mut namespaces = 0;
        for node in self.nodes() {
            match self.tree.node_kind(node) {
                Some(NodeKind::ProcessingInstruction(instruction)) => {
                    return Err(DocumentError::ProcessingInstruction { target: instruction.target.to_string() });
                }
                Some(NodeKind::Element(element)) => {
                    namespaces += element.namespace_declarations.len();
                    // An element with two ids counts as twins: which of them a Reference means would be the reader's
                    // choice.
                    let mut own = element.attributes.iter().filter(|attribute| is_id(&attribute.name.local_name));
                    let first = own.next();
                    if let Some(twin) = own.next().or_else(|| first.filter(|id| !ids.insert(id.value.as_ref()))) {
                        return Err(DocumentError::DuplicateId { id: twin.value.to_string() });
                    }
                }
                _ => {}
            }
        }
        check_limit("namespace declarations", namespaces, NAMESPACES_MAX)
    }
}

/// Checks what can be checked before parsing, so that parsing is cheap.
fn checked_text(xml: &[u8]) -> Result<&str, DocumentError> {
    if xml.is_empty() {
        return Err(DocumentError::Empty);
    }
    if xml.len() > DOCUMENT_BYTES_MAX {
        return Err(DocumentError::TooLarge { max: DOCUMENT_BYTES_MAX });
    }
    let text = checked_utf8(xml)?;
    let count = |wanted: u8| xml.iter().filter(|&&byte| byte == wanted).count();
    check_limit("tags", count(b'<'), MARKUP_MAX)?;
    check_limit("attributes", count(b'='), ATTRIBUTES_MAX)?;
    let most = text.split('<').map(attribute_count).max().unwrap_or(0);
    check_limit("attributes on one element", most, ELEMENT_ATTRIBUTES_MAX)?;
    // Only a comment or CDATA section could hold this text otherwise, and no document of the service does.
    if text.contains("<!DOCTYPE") || text.contains("<!ENTITY") {
        return Err(DocumentError::DocumentType);
    }
    Ok(text)
}

/// Counts the quoted values of the tag with which `markup` begins, after its `<`. A value may hold `>`, but never `<`.
fn attribute_count(markup: &str) -> usize {
    let (mut count, mut quote) = (0, None);
    for (position, byte) in markup.bytes().enumerate() {
        match (quote, byte) {
            (None, b'!') if position == 0 => break,
            (None, b'>') => break,
            (None, b'"' | b'\'') => (count, quote) = (count + 1, Some(byte)),
            (Some(opening), _) if opening == byte => quote = None,
            _ => {}
        }
    }
    count
}

fn check_limit(what: &'static str, count: usize, max: usize) -> Result<(), DocumentError> {
    if count > max { Err(DocumentError::TooMuchMarkup { what, count, max }) } else { Ok(()) }
}

fn is_id(local_name: &str) -> bool {
    local_name.eq_ignore_ascii_case("id")
}

pub(super) fn path_text(path: &[&str]) -> String {
    format!("/{}", path.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_attributes_of_one_element_are_bounded() {
        let attributes = |count| String::from_iter((0..count).map(|number| format!(" a{number}='\">'")));
        let (most, more) = (attributes(ELEMENT_ATTRIBUTES_MAX), attributes(ELEMENT_ATTRIBUTES_MAX + 1));
        let refusal = |xml: String| XmlDocument::parse(xml.as_bytes()).err();
        assert!(refusal(format!("<a{most}>{more}<!--{more}--><b{most}/></a>")).is_none());
        assert!(matches!(refusal(format!("<a{more}/>")), Some(DocumentError::TooMuchMarkup { .. })));
        assert!(matches!(refusal(format!("<a b='<!'{more}/>")), Some(DocumentError::Malformed { .. })));
    }
}
