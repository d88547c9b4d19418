//! The line on which an officer reads why an application is carried out or withdrawn.

use warifu_application::{Dossier, Verdict};

pub(super) fn ground(dossier: &Dossier) -> String {
    let application = &dossier.application;
    let mut parts = vec![format!(
        "application {}: {} ({}), {} {}",
        dossier.short_id(),
        application.name,
        application.latin_name,
        application.licence,
        application.registration_number
    )];
    if !dossier.doubts.is_empty() {
        let identity = &dossier.signer.identity;
        let name = identity.name.as_deref().or(identity.latin_name.as_deref());
        parts.push(format!("signed by {}", name.unwrap_or("a certificate without a name")));
    }
    parts.extend(dossier.doubts.iter().map(|doubt| format!("CHECK: {}", doubt.texts().1)));
    for signed in &dossier.decisions {
        let officer = &signed.decision.officer;
        parts.push(match &signed.decision.verdict {
            Verdict::Accept { checked: None } => format!("accepted by {officer}"),
            Verdict::Accept { checked: Some(words) } => format!("accepted by {officer}: {words}"),
            Verdict::Refuse { reason } => format!("REFUSED by {officer}: {reason}"),
        });
    }
    parts.join("; ")
}
