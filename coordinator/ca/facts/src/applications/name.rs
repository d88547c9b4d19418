//! The name under which an applicant is recorded and certified.

use warifu_application::Dossier;
use warifu_pki::folding::{is_same_name, name_forms};
use warifu_protocol::Note;

/// Returns her name as the licence register spells it, or else as her signature certificate does.
///
/// The register's answer is only the registrar's word, so it counts only as a spelling of the typed or the certified name.
#[must_use]
pub fn verified_name(Dossier { application, signer, licence, .. }: &Dossier) -> Note {
    let certified = signer.identity.name.as_deref();
    let is_typed = |name: &&str| is_same_name(name, application.name.as_str());
    let is_certified = |name: &&str| certified.is_some_and(|certified| is_same_name(name, certified));
    let registered = licence.name.as_deref().filter(|name| is_typed(name) || is_certified(name));
    let spelled = certified.filter(|name| is_typed(name) && !signer.identity.has_substitutes);
    // If only spaces or a former surname differ, she keeps her own form.
    let other = registered.or(spelled).filter(|name| !application.has_name(name));
    other.and_then(|name| name.parse().ok()).unwrap_or_else(|| application.name.clone())
}

/// Returns true if `name` is the [`verified_name`], apart from spaces and a former surname.
pub(super) fn is_named(dossier: &Dossier, name: &str) -> bool {
    let own = name_forms(verified_name(dossier).as_str());
    name_forms(name).iter().any(|form| own.contains(form))
}
