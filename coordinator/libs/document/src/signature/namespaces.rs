//! Diagnosis of digests that changed because of the surrounding namespace declarations.
//!
//! A Reference without transforms covers the namespace declarations of all elements around its own. A doctor's
//! signature breaks when a pharmacy's software puts the prescription into a document that declares more or fewer.

use std::collections::BTreeMap;

use uppsala::NodeId;

use crate::{CanonicalForm, Canonicalization, XmlDocument};

/// Most declarations that are tried, in every combination. Documents of the service have one, those of .NET's
/// serializer two.
const DECLARATIONS_MAX: usize = 6;

/// Largest element of which this is tried, so that it stays quick.
const ELEMENT_BYTES_MAX: usize = 1024 * 1024;

/// Namespaces that software declares at the root even if it does not use them.
const USUAL: [(&str, &str); 2] =
    [("xsi", "http://www.w3.org/2001/XMLSchema-instance"), ("xsd", "http://www.w3.org/2001/XMLSchema")];

/// Finds the declarations around `element` with or without which its canonical bytes would be `is_intact`, and says
/// what is different.
pub(super) fn explain_difference(
    document: &XmlDocument<'_>,
    element: NodeId,
    form: &CanonicalForm,
    canonical: &[u8],
    is_intact: impl Fn(&[u8]) -> bool,
) -> Option<String> {
    if form.method == Canonicalization::Exclusive || canonical.len() > ELEMENT_BYTES_MAX {
        return None;
    }
    let tree = document.tree();
    let name = tree.element(element)?.name.prefixed_name();
    let mut around: BTreeMap<&str, &str> = BTreeMap::new();
    // From the innermost: what it declares hides what stands further out.
    for outer in std::iter::once(element).chain(tree.ancestors(element)).filter_map(|node| tree.element(node)) {
        for (prefix, namespace) in &outer.namespace_declarations {
            around.entry(prefix.as_ref()).or_insert_with(|| namespace.as_ref());
        }
    }
    around.retain(|_, namespace| !namespace.is_empty());
    let rest = canonical.strip_prefix(start_tag(&name, &around).as_bytes())?;
    let mut candidates = around.clone();
    for (prefix, namespace) in USUAL {
        candidates.entry(prefix).or_insert(namespace);
    }
    if candidates.len() > DECLARATIONS_MAX {
        return None;
    }
    let choices = (0_u32..1 << candidates.len()).map(|choice| {
        let chosen = candidates.iter().enumerate().filter(|(index, _)| choice & 1 << index != 0);
        chosen.map(|(_, (prefix, namespace))| (*prefix, *namespace)).collect::<BTreeMap<_, _>>()
    });
    let signed = choices.into_iter().find(|chosen| is_intact(&[start_tag(&name, chosen).as_bytes(), rest].concat()))?;
    let list = |these: &BTreeMap<&str, &str>, but: &BTreeMap<&str, &str>| {
        let names = these.keys().filter(|prefix| !but.contains_key(*prefix));
        names
            .map(|prefix| if prefix.is_empty() { "xmlns".to_owned() } else { format!("xmlns:{prefix}") })
            .collect::<Vec<_>>()
            .join(" and ")
    };
    let differences =
        [("declare", list(&around, &signed), "did not"), ("do not declare", list(&signed, &around), "did")];
    let told = differences.iter().filter(|(_, names, _)| !names.is_empty());
    Some(
        told.map(|(verb, names, then)| format!("{verb} {names}, which they {then} when it was signed"))
            .collect::<Vec<_>>()
            .join("; they "),
    )
}

/// The beginning of an element in canonical form, up to its attributes. Namespaces with characters that would be
/// escaped match nothing.
fn start_tag(name: &str, declarations: &BTreeMap<&str, &str>) -> String {
    let declarations = declarations.iter().map(|(prefix, namespace)| {
        let colon = if prefix.is_empty() { "" } else { ":" };
        format!(" xmlns{colon}{prefix}=\"{namespace}\"")
    });
    format!("<{name}{}", declarations.collect::<String>())
}
