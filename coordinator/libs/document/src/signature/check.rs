//! Verification of one signature: its value, its References and its certificate.

use uppsala::NodeId;
use warifu_pki::Certificate;
use warifu_prescription::uri;
use warifu_protocol::UnixMillis;

use super::algorithm::{SignatureMethod, canonical_form};
use super::certificate::find_signer;
use super::problem::SignatureProblem;
use super::references::{Covered, Parts, check_references};
use super::signer::{SigningTime, check_signer};
use super::structure::{base64_of, dsig_child, only, text_of, xades_child};
use crate::{SignaturePlace, XmlDocument};

/// The claims of a signature, as far as the check got. They prove nothing until the check has passed.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    /// The signature algorithm.
    pub algorithm: Option<&'static str>,
    /// The signer's certificate.
    pub certificate: Option<Certificate>,
    /// Other certificates in KeyInfo.
    pub others: Vec<Certificate>,
    /// The claimed signing time.
    pub signing_time: Option<SigningTime>,
    /// The instant for which the certificate was checked.
    pub checked_at: Option<UnixMillis>,
}

/// Checks the signature `element`, which stands at `place`: its value, its References, and that its signer might sign
/// such a document at the time, which is `at` or else the signing time that it claims. Returns what it covers.
///
/// The certificate's issuer, timestamps and revocation are not checked.
///
/// # Errors
///
/// [`SignatureProblem`]. One that [is a form](SignatureProblem::is_form) comes only when nothing that could be checked
/// was wrong.
pub fn check_signature(
    document: &XmlDocument<'_>,
    place: SignaturePlace,
    element: NodeId,
    at: Option<UnixMillis>,
    findings: &mut Findings,
) -> Result<Vec<Covered>, SignatureProblem> {
    let signed_info = dsig_child(document, element, "SignedInfo")?;
    let value = dsig_child(document, element, "SignatureValue")?;
    let key_info = dsig_child(document, element, "KeyInfo")?;
    let signed_properties = signed_properties(document, element, signed_info)?;
    let parts = Parts { document: place.signed_element(document)?, key_info, signed_properties };
    let properties = xades_child(document, signed_properties, "SignedSignatureProperties")?;

    let mut forms = Forms::default();
    let method =
        forms.tolerate(SignatureMethod::of(document, dsig_child(document, signed_info, "SignatureMethod")?))?;
    findings.algorithm = method.map(SignatureMethod::name);
    let signer = forms.tolerate(find_signer(document, element, key_info, properties))?;
    let is_key_info_needed = signer.as_ref().is_some_and(|signer| !signer.is_named);
    if let Some(signer) = signer {
        (findings.certificate, findings.others) = (Some(signer.certificate), signer.others);
    }
    let signing_time = match document.children_named(properties, Some(uri::XADES), "SigningTime").next() {
        Some(_) => SigningTime::parse(
            text_of(document, xades_child(document, properties, "SigningTime")?, "SigningTime")?.trim(),
        )?,
        None => SigningTime::Unsaid,
    };
    findings.signing_time = Some(signing_time);

    let form = dsig_child(document, signed_info, "CanonicalizationMethod")?;
    let form = forms.tolerate(canonical_form(document, form, "CanonicalizationMethod"))?;
    if let (Some(method), Some(certificate), Some(form)) = (method, &findings.certificate, &form) {
        let message = document.canonicalize_as(signed_info, form)?;
        method.verify(certificate.key(), &message, &base64_of(document, value, "SignatureValue")?)?;
    }
    let mut covered = check_references(document, signed_info, parts, is_key_info_needed, &mut forms)?;
    let (Some(certificate), Some(form)) = forms.finish((&findings.certificate, form))? else {
        unreachable!("what is not there is a form that was not tolerated to the end")
    };
    let at = at.unwrap_or_else(|| signing_time.instant_for(certificate));
    findings.checked_at = Some(at);
    check_signer(certificate, place.kind(), at)?;
    covered.push(Covered { node: signed_info, form: form.clone() });
    // The value is bound by having been verified; the attributes of its element are not.
    covered.extend(document.tree().children_iter(value).map(|node| Covered { node, form: form.clone() }));
    Ok(covered)
}

/// The one SignedProperties of the signature, which must say that they are about it.
fn signed_properties(
    document: &XmlDocument<'_>,
    signature: NodeId,
    signed_info: NodeId,
) -> Result<NodeId, SignatureProblem> {
    let objects: Vec<_> = document.children_named(signature, Some(uri::XMLDSIG), "Object").collect();
    let found: Vec<_> = objects
        .into_iter()
        .flat_map(|object| document.children_named(object, Some(uri::XADES), "QualifyingProperties"))
        .collect();
    if found.is_empty() {
        let mut references = document.children_named(signed_info, Some(uri::XMLDSIG), "Reference");
        let are_missing =
            references.any(|reference| document.attribute(reference, "Type") == Some(uri::SIGNED_PROPERTIES_TYPE));
        if !are_missing {
            return Err(SignatureProblem::NotXades);
        }
    }
    let qualifying = only(found.into_iter(), "QualifyingProperties")?;
    let target = document.attribute(qualifying, "Target").and_then(|target| target.strip_prefix('#'));
    if target.is_none() || target != document.id(signature) {
        return Err(SignatureProblem::Target);
    }
    xades_child(document, qualifying, "SignedProperties")
}

/// Keeps the first form that is not checked here while the rest of a signature is: what is wrong elsewhere tells more.
#[derive(Debug, Default)]
pub(super) struct Forms(Option<SignatureProblem>);

impl Forms {
    /// Goes on after a form. A limit that is broken ends the check at once.
    pub(super) fn tolerate<T>(&mut self, outcome: Result<T, SignatureProblem>) -> Result<Option<T>, SignatureProblem> {
        match outcome {
            Ok(value) => Ok(Some(value)),
            Err(problem) if problem.is_form() && !matches!(problem, SignatureProblem::TooMany { .. }) => {
                self.0.get_or_insert(problem);
                Ok(None)
            }
            Err(problem) => Err(problem),
        }
    }

    /// Returns `value` if no unsupported form was found.
    fn finish<T>(self, value: T) -> Result<T, SignatureProblem> {
        self.0.map_or(Ok(value), Err)
    }
}
