//! The orders about who says whether a card is revoked.

use super::fact::Fact;
use super::sources::{CertificateFacts, Sources};
use super::{Change, Description, japan_time};
use crate::canonical::sha256;
use crate::card_status::{Source, StatusSource};
use crate::language::text;
use crate::{Blob, ObjectVersion, Sha256, SpkiHash, UnixMillis};

pub(super) fn order(new: &[StatusSource], sources: &dyn Sources) -> Description {
    Description::new(text!(
        "認証局ごとの失効情報の取得方法を置き換えます。記載のない認証局は、自身の CRL によります。",
        "CHANGE THE SOURCES OF STATUS; every CA that is not named here goes by its own CRLs:",
    ))
    .facts(facts(new, sources))
    .fact(text!(
        "応答や CRL に署名する鍵を持つ人は、失効したカードを有効と偽れます。",
        "anyone who has a key that signs answers or CRLs can pass a revoked card as good",
    ))
    .change(sources, |old| Change::new(facts(&old.status_sources, sources), facts(new, sources)))
}

pub(super) fn accepted_answers(since: UnixMillis, roster: ObjectVersion) -> Description {
    let (japan, roster) = (japan_time(since), roster.0);
    Description::new(text!(
        "{japan} 以降の OCSP 応答は、復旧より前のものでも有効とします。",
        "ACCEPT OCSP ANSWERS whose thisUpdate is {since} or later, although they are from before the recovery",
    ))
    .fact(text!("構成情報の版：{roster}", "for version {roster} of the roster"))
    .caution(text!(
        "レスポンダーが現在使っている失効情報の日時を指定してください。それより前にすると、失効したカードでログインできる恐れがあります。",
        "Name the time of the list from which the responder answers now. An earlier time may let a revoked card log in.",
    ))
}

fn facts(all: &[StatusSource], sources: &dyn Sources) -> Vec<Fact> {
    let mut facts = Vec::new();
    for StatusSource { ca, source } in all {
        match source {
            Source::Ocsp { responders } => {
                facts.push(text!("鍵 {ca} の認証局：OCSP", "CA with key {ca}: OCSP").into());
                facts.extend(responders.iter().map(|certificate| responder(*ca, certificate, sources)));
            }
            Source::Crls { signer } => facts.push(
                text!("鍵 {ca} の認証局：鍵 {signer} が署名する CRL", "CA with key {ca}: CRLs signed by key {signer}")
                    .into(),
            ),
        }
    }
    facts
}

fn responder(ca: SpkiHash, certificate: &Blob, sources: &dyn Sources) -> Fact {
    let hash = Sha256::new(sha256(certificate.as_slice()));
    let mut words = text!(
        "鍵 {ca} の認証局のレスポンダー：SHA-256 {hash}",
        "responder of the CA with key {ca}, SHA-256 of the certificate {hash}",
    );
    if let Some(Ok(CertificateFacts { subject, not_after, .. })) = sources.certificate(certificate) {
        words.ja += &format!("、名前 {subject:?}、有効期限 {}", japan_time(not_after));
        words.en += &format!(", subject {subject:?}, valid until {not_after}");
    }
    words.into()
}
