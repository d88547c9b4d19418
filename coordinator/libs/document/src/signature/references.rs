//! Verification of a signature's References.

use uppsala::NodeId;
use warifu_prescription::uri;

use super::algorithm::{DigestMethod, canonical_form};
use super::check::Forms;
use super::namespaces::explain_difference;
use super::problem::SignatureProblem;
use super::structure::{algorithm_of, base64_of, dsig_child};
use super::unsigned::check_count;
use crate::{CanonicalForm, Canonicalization, XmlDocument};

/// Most References in one signature. The format has three.
const REFERENCES_MAX: usize = 8;

/// Leaves the signature out of what it covers. It changes nothing where the signature stands elsewhere.
const ENVELOPED_SIGNATURE: &str = "http://www.w3.org/2000/09/xmldsig#enveloped-signature";

/// A node that a signature covers, and the form in which it does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Covered {
    pub node: NodeId,
    /// Its canonical form. Content that the form omits is not covered.
    pub form: CanonicalForm,
}

/// The parts that a Reference may name.
#[derive(Clone, Copy)]
pub(super) struct Parts {
    pub(super) document: NodeId,
    pub(super) key_info: NodeId,
    pub(super) signed_properties: NodeId,
}

impl Parts {
    const DOCUMENT: &str = "the signed document element";
    const KEY_INFO: &str = "KeyInfo";
    const SIGNED_PROPERTIES: &str = "SignedProperties";

    fn named(self) -> [(&'static str, NodeId); 3] {
        [
            (Self::DOCUMENT, self.document),
            (Self::KEY_INFO, self.key_info),
            (Self::SIGNED_PROPERTIES, self.signed_properties),
        ]
    }
}

/// Checks every Reference of `signed_info`. Each part must be covered exactly once, KeyInfo unless the signed
/// properties name the certificate.
pub(super) fn check_references(
    document: &XmlDocument<'_>,
    signed_info: NodeId,
    parts: Parts,
    is_key_info_needed: bool,
    forms: &mut Forms,
) -> Result<Vec<Covered>, SignatureProblem> {
    let references: Vec<_> = document.children_named(signed_info, Some(uri::XMLDSIG), "Reference").collect();
    check_count("References", references.len(), REFERENCES_MAX)?;
    let (mut covered, mut named, mut further) = (Vec::new(), Vec::new(), None);
    for reference in references {
        let target = document.attribute(reference, "URI").unwrap_or_default();
        let id = id_of(target);
        match parts.named().into_iter().find(|&(_, element)| id.is_some() && document.id(element) == id) {
            Some((part, element)) => {
                named.push(part);
                covered.extend(forms.tolerate(check_reference(document, reference, part, element))?);
            }
            None => further = further.or_else(|| Some(target.to_owned())),
        }
    }
    for (part, _) in parts.named() {
        let count = named.iter().filter(|found| **found == part).count();
        if count == 1 || count == 0 && part == Parts::KEY_INFO && !is_key_info_needed {
            continue;
        }
        return Err(match further {
            Some(uri) => SignatureProblem::UnexpectedReference { uri },
            None if count == 0 && part == Parts::KEY_INFO => SignatureProblem::UnsignedCertificate,
            None => SignatureProblem::ReferenceCount { part, count },
        });
    }
    if let Some(uri) = further {
        forms.tolerate::<()>(Err(SignatureProblem::FurtherReference { uri }))?;
    }
    Ok(covered)
}

/// The id that a URI within the document names: `#id`, or `#xpointer(id('id'))`, which XML Signature knows as well.
fn id_of(target: &str) -> Option<&str> {
    let name = target.strip_prefix('#')?;
    let name = match name.strip_prefix("xpointer(id(").and_then(|pointer| pointer.strip_suffix("))")) {
        Some(quoted) => quoted.strip_prefix(['\'', '"'])?.strip_suffix(['\'', '"'])?,
        None => name,
    };
    Some(name).filter(|name| !name.is_empty())
}

fn check_reference(
    document: &XmlDocument<'_>,
    reference: NodeId,
    part: &'static str,
    element: NodeId,
) -> Result<Covered, SignatureProblem> {
    let form = form_of(document, reference, part)?;
    let method = DigestMethod::of(document, dsig_child(document, reference, "DigestMethod")?, "DigestMethod")?;
    let digest = base64_of(document, dsig_child(document, reference, "DigestValue")?, "DigestValue")?;
    let canonical = document.canonicalize_as(element, &form)?;
    if !method.matches(&canonical, &digest) {
        let is_intact = |bytes: &[u8]| method.matches(bytes, &digest);
        return Err(match explain_difference(document, element, &form, &canonical, is_intact) {
            Some(difference) => SignatureProblem::Namespaces { part, difference },
            None => SignatureProblem::Digest { part },
        });
    }
    if part == Parts::SIGNED_PROPERTIES && document.attribute(reference, "Type") != Some(uri::SIGNED_PROPERTIES_TYPE) {
        return Err(SignatureProblem::ReferenceType);
    }
    Ok(Covered { node: element, form })
}

/// The canonical form of a Reference: what its transforms say, or Canonical XML 1.0 without any.
fn form_of(
    document: &XmlDocument<'_>,
    reference: NodeId,
    part: &'static str,
) -> Result<CanonicalForm, SignatureProblem> {
    let mut lists = document.children_named(reference, Some(uri::XMLDSIG), "Transforms");
    let list = lists.next();
    if lists.next().is_some() {
        return Err(SignatureProblem::Part { part: "Transforms in a Reference" });
    }
    let transforms: Vec<_> = list.into_iter().flat_map(|list| document.child_elements(list)).collect();
    let mut forms: Vec<CanonicalForm> = Vec::new();
    for &transform in &transforms {
        if !document.is_named(transform, Some(uri::XMLDSIG), "Transform") {
            return Err(SignatureProblem::Part { part: "Transform in a Reference's Transforms" });
        }
        if part == Parts::DOCUMENT && algorithm_of(document, transform, "Transform")? == ENVELOPED_SIGNATURE {
            continue;
        }
        let form = canonical_form(document, transform, "Transform")?;
        // The same once more changes nothing.
        if forms.last() != Some(&form) {
            forms.push(form);
        }
    }
    let is_pointer = document.attribute(reference, "URI").is_some_and(|target| target.starts_with("#xpointer("));
    match forms.len() {
        0 => Ok(Canonicalization::Inclusive.into()),
        // A bare id names its element without comments, whatever the form.
        1 => {
            let form = forms.remove(0);
            Ok(CanonicalForm { comments: form.comments && is_pointer, ..form })
        }
        _ => Err(SignatureProblem::Transforms { part, count: transforms.len() }),
    }
}
