//! The dispensing record around a signed prescription.
//!
//! Inclusive canonicalization makes the namespace declarations and `xml:` attributes of all ancestors part of what the
//! doctor signed, and of what the national service timestamped. The record therefore repeats them and adds none.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use uppsala::{NodeId, NodeKind};
use warifu_protocol::DocumentKind;

use super::embed::Embedding;
use super::error::DocumentError;
use super::place::SignaturePlace;
use super::text::DOCUMENT_BYTES_MAX;
use super::xml::{ATTRIBUTES_MAX, MARKUP_MAX, NAMESPACES_MAX, XmlDocument};

pub(crate) const XSI: &str = "http://www.w3.org/2001/XMLSchema-instance";

/// Returns false if a pharmacy may be unable to make a valid dispensing record of this unsigned prescription.
///
/// The prescription may use half of each limit. The rest is for two signatures, their timestamps and validation data,
/// and the pharmacy's data.
#[must_use]
pub fn is_dispensable(prescription: &XmlDocument<'_>) -> bool {
    let Ok(record) = dispensing_around(b"", prescription, "") else { return false };
    let elements = prescription.nodes().filter_map(|node| prescription.tree().element(node));
    let declarations = Vec::from_iter(elements.flat_map(|element| &element.namespace_declarations));
    let has_room = record.len() <= DOCUMENT_BYTES_MAX / 2
        && record.matches('<').count() <= MARKUP_MAX / 2
        && record.matches('=').count() <= ATTRIBUTES_MAX / 2
        && declarations.len() <= NAMESPACES_MAX / 2;
    let has_plain_namespaces = declarations.iter().all(|(_, namespace)| is_plain(namespace));
    let suits_dotnet =
        !prescription.nodes().filter_map(|node| prescription.tree().node_kind(node)).any(troubles_dotnet);
    has_room && has_plain_namespaces && suits_dotnet && Embedding::new(record, DocumentKind::Dispensing).is_ok()
}

/// Returns true for the prefix `xml` and for `&#13;`, with which .NET's SignedXml rejects a correct signature.
fn troubles_dotnet(node: &NodeKind<'_>) -> bool {
    match node {
        NodeKind::Element(element) => {
            element.attributes.iter().any(|attribute| attribute.name.prefix.as_deref() == Some("xml"))
                || element.namespace_declarations.iter().any(|(prefix, _)| prefix == "xml")
        }
        NodeKind::Text(text) => text.contains('\r'),
        _ => false,
    }
}

/// Returns true if verifiers agree on a namespace. libxml2 takes only absolute URIs, and escapes `&` in its own way.
fn is_plain(namespace: &str) -> bool {
    let is_usual = |character: char| character.is_ascii_alphanumeric() || "-._~:/?#@!$()*+,;=%".contains(character);
    namespace.is_empty() || namespace.find(':') > Some(0) && namespace.chars().all(is_usual)
}

/// Returns a dispensing record with this element for its id, or none.
pub(crate) fn dispensing_around(data: &[u8], document: &XmlDocument<'_>, id: &str) -> Result<String, DocumentError> {
    document.expect_kind(DocumentKind::Prescription)?;
    let root = document.element_at(&["Document"])?;
    let prescription = document.element_at(&["Document", "Prescription"])?;
    let mut outer = inherited(document, root);
    // An element may have only one id.
    if !outer.iter().any(|(name, _)| name == "xml:id") {
        outer.push(("id".to_owned(), "Document"));
    }
    let schema_prefix = outer.iter().find_map(|(name, value)| name.strip_prefix("xmlns:").filter(|_| *value == XSI));
    let schema = schema_prefix.map(|prefix| (format!("{prefix}:noNamespaceSchemaLocation"), "ED.xsd"));
    outer.extend(schema);
    Ok(format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?><Document{outer}><DispensingManagement id=\"DispensingManagement\">\
         <Version Value=\"EPD1.0\"/>{id}</DispensingManagement><Dispensing id=\"Dispensing\">\
         <ReferencePrescription{inner}>{prescription}</ReferencePrescription>\
         <DispensingDocument id=\"DispensingDocument\">{content}</DispensingDocument></Dispensing>\
         <DispensingSign></DispensingSign></Document>",
        outer = written(&outer),
        inner = written(&inherited(document, prescription)),
        prescription = content_of(document, prescription),
        content = BASE64.encode(data),
    ))
}

/// Returns the names and values of the attributes that an element passes on to its descendants.
fn inherited<'a>(document: &'a XmlDocument<'_>, node: NodeId) -> Vec<(String, &'a str)> {
    let element = document.tree().element(node).expect("a path leads to an element");
    let declarations = element.namespace_declarations.iter().map(|(prefix, namespace)| {
        (if prefix.is_empty() { "xmlns".to_owned() } else { format!("xmlns:{prefix}") }, &**namespace)
    });
    let attributes = element.attributes.iter().map(|one| (one.name.prefixed_name().into_owned(), &*one.value));
    declarations.chain(attributes.filter(|(name, _)| name.starts_with("xml:"))).collect()
}

fn written(attributes: &[(String, &str)]) -> String {
    let escaped = |value: &str| value.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
    attributes.iter().map(|(name, value)| format!(" {name}=\"{}\"", escaped(value))).collect()
}

/// Returns the prescription's content without its comments, which are not allowed in what the pharmacist signs.
///
/// A comment stays, and gets the record refused, if it splits the doctor's data or her signature may cover it.
fn content_of(document: &XmlDocument<'_>, prescription: NodeId) -> String {
    let (tree, text) = (document.tree(), document.text());
    let data = document.element_at(SignaturePlace::Prescription.signed_path());
    let signature = document.signature_at(SignaturePlace::Prescription).ok().flatten();
    let signature = signature.filter(|&node| text[document.range_of(node)].contains("#WithComments"));
    let kept = Vec::from_iter(data.into_iter().chain(signature).map(|node| document.range_of(node)));
    let mut start = tree.first_child(prescription).map_or(0, |node| document.range_of(node).start);
    let end = tree.last_child(prescription).map_or(0, |node| document.range_of(node).end);
    let is_comment = |node: &NodeId| matches!(tree.node_kind(*node), Some(NodeKind::Comment(_)));
    let comments = tree.descendants(prescription).into_iter().filter(is_comment).map(|node| document.range_of(node));
    let mut content = String::new();
    for comment in comments.filter(|comment| !kept.iter().any(|range| range.contains(&comment.start))) {
        content += &text[start..comment.start];
        start = comment.end;
    }
    content + &text[start..end]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DEPTH_MAX, sample};

    #[test]
    fn the_usual_prescription_gets_the_root_of_the_service() {
        let record = sample::new_dispensing(&sample::new_prescription()).expect("a prescription");
        let root = format!("<Document xmlns:xsi=\"{XSI}\" id=\"Document\" xsi:noNamespaceSchemaLocation=\"ED.xsd\">");
        assert!(record.contains(&root) && record.contains("<ReferencePrescription><PrescriptionM"), "{record}");
    }

    #[test]
    fn wrapping_does_not_hide_a_comment_in_the_doctors_data() {
        let xml = sample::new_prescription().replace("</PrescriptionDocument>", "<!---->AAAA</PrescriptionDocument>");
        let signing = Embedding::new(sample::new_dispensing(&xml).expect("a prescription"), DocumentKind::Dispensing);
        assert!(matches!(signing, Err(DocumentError::CommentInSignedElement { .. })));
    }

    #[test]
    fn a_prescription_that_fits_no_record_is_found_before_it_is_signed() {
        let with = |added: &str| sample::new_prescription().replace("<Version ", &format!("{added}<Version "));
        let fits = |added: &str| is_dispensable(&XmlDocument::parse(with(added).as_bytes()).expect("a document"));
        assert!(fits("<!-- a note -->\r\n<a xmlns='urn:a' id='a'/>"));
        let nested = (1..DEPTH_MAX as usize).rev().map(|depth| "<a>".repeat(depth) + &"</a>".repeat(depth));
        let mut readable = nested.filter(|added| XmlDocument::parse(with(added).as_bytes()).is_ok());
        for added in [
            "<a id='Dispensing'/>".to_owned(),
            "<a Id='DispensingSign'/>".to_owned(),
            "<a xmlns:b='relative'/>".to_owned(),
            "<a xmlns:b='urn:処方'/>".to_owned(),
            "<a xml:lang='ja'/>".to_owned(),
            "<a xmlns:xml='http://www.w3.org/XML/1998/namespace'/>".to_owned(),
            "&#13;".to_owned(),
            readable.next().expect("some depth is allowed"),
            " ".repeat(DOCUMENT_BYTES_MAX / 2),
            "<a/>".repeat(MARKUP_MAX / 2),
            "=".repeat(ATTRIBUTES_MAX / 2),
            "<a xmlns='urn:a'/>".repeat(NAMESPACES_MAX / 2),
        ] {
            assert!(!fits(&added), "{added:.40}");
        }
    }
}
