//! The line on which an officer reads why an application is carried out or withdrawn.

use warifu_application::{Application, Dossier, Doubt, OfficerVerdict};
use warifu_facts::applications::verified_name;
use warifu_pages::{Language, Text, notes, text};

/// Names what the applicant wants, in Japanese and in English.
#[must_use]
pub fn purpose(dossier: &Dossier) -> (&'static str, &'static str) {
    if dossier.doubts.contains(&Doubt::NewName) {
        ("氏名の変更", "new name")
    } else if dossier.application.handover.is_some() {
        ("カードの更新", "renewed card")
    } else {
        dossier.task.texts()
    }
}

pub(super) fn ground(dossier: &Dossier) -> Text {
    let Application { name, latin_name, licence, registration_number: number, .. } = &dossier.application;
    let id = dossier.short_id();
    let receipt = dossier.receipt_number();
    let title = licence.texts().0;
    let mut parts = vec![text!(
        "申請 {receipt}：{name}（{latin_name}）、{title} {number}",
        "application {id}: {name} ({latin_name}), {licence} {number}"
    )];
    let verified = verified_name(dossier);
    parts.extend((verified != *name).then(|| text!("記録する氏名は {verified}", "recorded as {verified}")));
    parts.extend(dossier.remarks());
    if !dossier.doubts.is_empty() || dossier.application.handover.is_some() {
        let identity = &dossier.signer.identity;
        parts.push(match identity.name.as_deref().or(identity.latin_name.as_deref()) {
            Some(name) => text!("署名者は {name}", "signed by {name}"),
            None => text!("署名者の証明書に氏名がありません", "signed by a certificate without a name"),
        });
    }
    parts.extend(dossier.doubts.iter().map(|doubt| doubt.texts()).map(|(ja, en)| text!("要確認：{ja}", "CHECK: {en}")));
    for signed in &dossier.decisions {
        let officer = &signed.decision.officer;
        parts.push(match &signed.decision.verdict {
            OfficerVerdict::Accept { checked: None } => text!("{officer} が受理", "accepted by {officer}"),
            OfficerVerdict::Accept { checked: Some(words) } => {
                text!("{officer} が受理：{words}", "accepted by {officer}: {words}")
            }
            OfficerVerdict::Refuse { reason } => {
                let shown = notes::shown(Language::Japanese, reason.as_str());
                text!("{officer} が却下：{shown}", "REFUSED by {officer}: {reason}")
            }
        });
    }
    let (ja, en): (Vec<_>, Vec<_>) = parts.into_iter().map(|part| (part.ja, part.en)).unzip();
    Text::new(ja.join("／"), en.join("; "))
}
