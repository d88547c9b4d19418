//! The names, dates and roles of the certificates that an order carries.

use super::fact::Fact;
use super::japan_time;
use super::sources::{CertificateFacts, Sources};
use crate::language::text;
use crate::limits::INTERMEDIATES_MAX;
use crate::{AuthenticatorKind, Blob, OrderCertificates, printable};

pub(super) fn facts(certificates: &OrderCertificates<'_>, sources: &dyn Sources) -> Vec<Fact> {
    let mut facts = Vec::new();
    match *certificates {
        OrderCertificates::None => {}
        OrderCertificates::Holder { certificate, intermediates } => {
            facts.extend(leaf("the certificate", certificate, sources, |read| holder(read, sources)));
            facts.extend(issuers(intermediates, sources));
        }
        OrderCertificates::Card { kind, certificate, intermediates, bound_card } => {
            facts.extend(leaf("the card", certificate, sources, |read| card_owner(kind, read)));
            facts.extend(issuers(intermediates, sources));
            facts.extend(bound_card.and_then(|approval| approving_card(&approval.certificate, sources)));
        }
    }
    facts
}

fn leaf(what: &str, der: &Blob, sources: &dyn Sources, owner: impl Fn(&CertificateFacts) -> Fact) -> Vec<Fact> {
    match sources.certificate(der) {
        None => Vec::new(),
        Some(Err(error)) => {
            let english = unreadable(what, &error);
            vec![text!("証明書を読めません。拠点はこの指示を拒否します。", "{english}").into()]
        }
        Some(Ok(certificate)) => {
            let from = japan_time(certificate.not_before);
            let to = japan_time(certificate.not_after);
            let japanese = vec![format!("発行者：{}", certificate.issuer), format!("有効期間：{from} ～ {to}")];
            vec![owner(&certificate), Fact::new(japanese, vec![issued(what, &certificate)])]
        }
    }
}

fn holder(CertificateFacts { subject, roles, .. }: &CertificateFacts, sources: &dyn Sources) -> Fact {
    let mut licences = Vec::from_iter(roles.iter().flatten().map(|role| sources.japanese_licence(role))).join(", ");
    if licences.is_empty() {
        licences.push_str("資格を読み取れないため、署名には使えません");
    }
    let roles = match roles {
        Ok(roles) if roles.is_empty() => "NO hcRole: this certificate cannot be used to sign".to_owned(),
        Ok(roles) => format!("hcRole: {}", printable::line(&roles.join(", "))),
        Err(error) => format!("hcRole UNREADABLE: {error}"),
    };
    Fact::new(vec![format!("名義：{subject}（{licences}）")], vec![format!("of {}", name(subject)), roles])
}

fn card_owner(kind: AuthenticatorKind, CertificateFacts { subject, .. }: &CertificateFacts) -> Fact {
    match kind {
        // The law restricts the use of this card's subject.
        AuthenticatorKind::MyNumberCard => Fact::from(text!(
            "この証明書に氏名はありません。署名済みの申請書か、カードの顔写真で本人を確認してください。",
            "a My Number Card's authentication certificate carries no name: check the holder's signed application, \
             or compare her with the photo on the card",
        )),
        AuthenticatorKind::HpkiCard => Fact::new(
            vec![format!("名義：{subject}")],
            vec![format!("of {}", name(subject)), "every node compares this name with the credential's".to_owned()],
        ),
    }
}

/// Leaves out the subject, because this may be a My Number Card.
fn approving_card(der: &Blob, sources: &dyn Sources) -> Option<Fact> {
    let what = "the approving bound card";
    Some(Fact::english_only(match sources.certificate(der)? {
        Ok(certificate) => issued(what, &certificate),
        Err(error) => unreadable(what, &error),
    }))
}

fn issuers(intermediates: &[Blob], sources: &dyn Sources) -> Vec<Fact> {
    let certificates = intermediates.iter().take(INTERMEDIATES_MAX).filter_map(|der| sources.certificate(der));
    let facts = certificates.map(|certificate| match certificate {
        Ok(ca) => Fact::new(
            vec![format!("中間認証局：{}（発行者：{}）", ca.subject, ca.issuer)],
            vec![format!("with the CA certificate of {}, issued by {}", name(&ca.subject), name(&ca.issuer))],
        ),
        Err(error) => {
            let english = unreadable("a CA certificate", &error);
            text!("中間認証局の証明書を読めません。拠点はこの指示を拒否します。", "{english}").into()
        }
    });
    facts.collect()
}

fn issued(what: &str, CertificateFacts { issuer, not_before, not_after, .. }: &CertificateFacts) -> String {
    format!("{what} was issued by {}, valid from {not_before} to {not_after}", name(issuer))
}

fn unreadable(what: &str, error: &str) -> String {
    format!("{what} is UNREADABLE, every node will refuse it: {error}")
}

/// Escapes a name, so that it cannot rewrite the lines around it on a terminal. A page escapes every line itself.
fn name(name: &str) -> String {
    if name.is_empty() { "(no name)".to_owned() } else { printable::line(name) }
}
