//! The criteria R1 to R5, for remote signing.

use warifu_pages::{Text, text};
use warifu_protocol::AnchorKind;
use warifu_protocol::card_status::Source;

use super::finding::{Findings, Number, Outcome};
use super::{custody, renewal};
use crate::facts::{CaKey, DefectKind, Facts};
use crate::plot::total;
use crate::time::duration;

const OF_CARDS: [AnchorKind; 2] = [AnchorKind::HpkiAuthentication, AnchorKind::JpkiUserAuthentication];

pub(super) fn cards(facts: &Facts, found: &mut Findings) {
    found.need_logs(facts);
    let all = Number::of(&facts.bindings);
    let approved_by = |officers| Number::of(facts.bindings.iter().filter(|binding| binding.officers.len() == officers));
    let (unknown, single) = (approved_by(0), approved_by(1));
    let applied = Number::of(facts.bindings.iter().filter(|binding| binding.application.is_some()));
    if all.0 == 0 {
        found.note(text!("期間内に登録したカードはない。", "No card was bound in the period."));
    } else {
        found.check(
            single.0 == 0,
            text!(
                "期間内に登録したカード: {all} 枚。承認者が 1 名のもの: {single} 枚。",
                "Cards bound in the period: {all}. Those that only one officer approved: {single}."
            ),
        );
        found.note(text!(
            "本人が電子署名した申請書に基づいて登録したことが、記録から分かるもの: {applied} 枚。",
            "Those that the records trace to an application that the holder signed for that card: {applied}."
        ));
    }
    if unknown.0 > 0 {
        found.unknown(text!(
            "登録指示が保存されていないもの: {unknown} 枚。",
            "Those whose order was not kept: {unknown}."
        ));
    }
    announcements(facts, found);
    renewal::handovers(facts, found);
    // Neither an application nor a card's certificate proves that the card is the holder's own.
    if all.0 > 0 || facts.keys.as_ref().is_none_or(|keys| keys.cards > 0) {
        found.attest(text!(
            "担当者は登録の前に、対面または署名付きの申請書により、カードが本人のものであることを確認した。",
            "Before each binding, officers checked in person or from a signed application that the card is the holder's."
        ));
    }
}

/// Judges the cards that were bound with a notice period, and may not have taken effect.
fn announcements(facts: &Facts, found: &mut Findings) {
    let Some(more) = facts.addendum() else { return };
    if !more.announced_cards.is_empty() {
        let all = Number::of(&more.announced_cards);
        let single = Number::of(more.announced_cards.iter().filter(|card| card.officers.len() == 1));
        found.check(single.0 == 0, text!(
            "このほかに、予告したが、取り消されたか予告期間中のカード: {all} 枚。承認者が 1 名のもの: {single} 枚。",
            "Further cards that were announced, but were cancelled or still wait: {all}. Those that only one officer approved: {single}."
        ));
    }
    if more.unconfirmed_bindings > 0 {
        let count = Number(more.unconfirmed_bindings);
        found.unknown(text!(
            "予告期間の後に有効になったかどうかが分からず、登録したものとして数えたカード: {count} 枚。",
            "Cards that are counted as bound, although it is unknown whether they took effect after their notice period: {count}."
        ));
    }
}

pub(super) fn logins(facts: &Facts, found: &mut Findings) {
    if let Some((sessions, _, failed)) = sample(facts, found, &[DefectKind::Card]) {
        found.check(failed.0 == 0, text!(
            "抽出したセッション {sessions} 件で、カードの署名と、ログイン時の証明書の有効期間を再検証した。不合格: {failed} 件。",
            "The card's signature, and its certificate's validity at login, were verified again. Sampled sessions: {sessions}; failed: {failed}."
        ));
    }
    custody::crls(facts, found);
    answers(facts, found);
    let logins = Number(total(&facts.activity.logins));
    let refused = Number(facts.activity.refused(&["card-"]));
    found.note(text!(
        "期間内のログイン: {logins} 回。カードを理由とする拒否: {refused} 回以上（どの鍵にもひも付いていないカードは、拠点に届かず記録されない）。",
        "Logins in the period: {logins}. Refusals because of a card: at least {refused}; a card that is bound to no key reaches no site."
    ));
    let authorities = Number::of(facts.anchors.iter().filter(|anchor| OF_CARDS.contains(&anchor.kind)));
    found.attest(text!(
        "カード用に信頼している認証局（{authorities} 件、「信頼する認証局」の表を参照）は、PIN で保護された IC カードにのみ証明書を発行する。",
        "The CAs that are pinned for cards ({authorities}, see \"Pinned CAs\") certify only smart cards that a PIN protects."
    ));
}

/// Names the cards' CAs that go by OCSP, and asks who can sign their answers.
fn answers(facts: &Facts, found: &mut Findings) {
    let mut by_ocsp = CaKey::of_cluster(&facts.cluster);
    by_ocsp.retain(|one| {
        matches!(one.source, Some(Source::Ocsp { .. })) && one.kinds.iter().any(|kind| OF_CARDS.contains(kind))
    });
    if by_ocsp.is_empty() {
        return;
    }
    let Text { ja: age_ja, en: age } = duration(facts.cluster.policy.crl_age_millis_max);
    for Text { ja, en } in by_ocsp.iter().map(CaKey::name) {
        found.note(text!(
            "{ja}が直接発行したカードは、CRL ではなく OCSP で確認する。各拠点は応答を検証し、{age_ja}より古い応答を使わない。",
            "The cards that {en} issued directly go by OCSP. Each site verifies the answer, and uses none that is older than {age}."
        ));
    }
    let refused = Number(facts.activity.refused(&["ocsp-"]));
    found.note(text!(
        "OCSP の応答が無効か、得られなかったことによる拒否: {refused} 回以上。",
        "Refusals because an OCSP answer was invalid or missing: at least {refused}."
    ));
    let has_pinned = |one: &CaKey| matches!(&one.source, Some(Source::Ocsp { responders }) if !responders.is_empty());
    if by_ocsp.iter().any(has_pinned) {
        found.attest(text!(
            "登録した OCSP レスポンダー（「信頼する認証局」の表を参照）の鍵は保護されており、カードの発行者が示す状態にのみ署名する。",
            "The keys of the pinned OCSP responders (see \"Pinned CAs\") are protected, and sign only the status that the cards' issuer gives."
        ));
    }
}

pub(super) fn consent(facts: &Facts, found: &mut Findings) {
    if let Some((sessions, documents, failed)) = sample(facts, found, &[DefectKind::Consent]) {
        found.check(failed.0 == 0, text!(
            "抽出したセッション {sessions} 件の文書 {documents} 件で、カードが委任したセッション鍵が、同じ鍵について有効期間内に文書のダイジェストへ署名したことを再検証した。不合格のセッション: {failed} 件。",
            "It was verified again that the session key, to which the card delegated, signed each document's digest for that credential and in time. Sampled sessions: {sessions}; documents: {documents}; failed sessions: {failed}."
        ));
    }
    let policy = &facts.cluster.policy;
    let (Text { ja, en }, most) = (duration(policy.session_millis_max), Number(policy.session_signatures_max.into()));
    found.attest(text!(
        "PIN の入力 1 回で最長 {ja}、最大 {most} 件まで署名できることを、証明書ポリシーが認めている。端末は署名する文書を本人に表示する。",
        "The certificate policy allows one PIN entry to cover up to {en} and {most} signatures. Terminals show the holder what is signed."
    ));
}

pub(super) fn sole_control(facts: &Facts, found: &mut Findings) {
    if let Some((sessions, documents, failed)) = sample(facts, found, &[DefectKind::Replay, DefectKind::OfficerKey]) {
        found.check(failed.0 == 0, text!(
            "抽出したセッション {sessions} 件の文書 {documents} 件で、担当者の鍵による署名要求と、要求番号の再利用を調べた。該当: {failed} 件。",
            "The sample was searched for requests by an officer's key and for request numbers used twice. Sampled sessions: {sessions}; documents: {documents}; found: {failed}."
        ));
    }
    let (sites, threshold) = (
        facts.supplement.as_ref().map_or(facts.cluster.nodes.len(), |more| more.sites_max),
        usize::from(facts.cluster.threshold.0),
    );
    found.check(2 * threshold > sites, text!(
        "署名には、期間内に最大 {sites} あった拠点のうち {threshold} 拠点が必要である。過半数であれば、同じ要求番号の再利用に必ずいずれかの拠点が気付く。",
        "A signature needs {threshold} sites, of at most {sites} in the period. With a majority, some site sees every second use of a request number."
    ));
    let replays = Number(facts.activity.refused(&["seq-used", "statement-used", "order-replayed"]));
    found.note(text!("再利用として拒否した要求: {replays} 件。", "Requests that were refused as replays: {replays}."));
}

pub(super) fn purpose(facts: &Facts, found: &mut Findings) {
    if let Some((_, documents, failed)) = sample(facts, found, &[DefectKind::Role]) {
        let checked = Number(facts.sample.roles_checked);
        let outcome = match (failed.0, checked.0 < documents.0) {
            (1.., _) => Outcome::Failed,
            (0, true) => Outcome::Unknown,
            (0, false) => Outcome::Passed,
        };
        found.add(outcome, text!(
            "抽出した文書 {documents} 件のうち {checked} 件で、証明書の資格（処方箋は医師・歯科医師、調剤情報は薬剤師）を再検証した。不合格のセッション: {failed} 件。",
            "The certificate's role was verified again (physician or dentist for a prescription, pharmacist for a dispensing). Sampled documents: {documents}; checked: {checked}; failed sessions: {failed}."
        ));
    }
    let refused = Number(facts.activity.refused(&["role-missing"]));
    found.note(text!(
        "拠点は署名対象を自ら組み立て、任意のデータには署名しない。資格がないことによる拒否: {refused} 件。",
        "Sites render what they sign, and sign no arbitrary data. Refusals for a missing role: {refused}."
    ));
}

/// Returns the numbers of sampled sessions, of their documents, and of defects of these kinds. If there is no sample,
/// records why.
fn sample(facts: &Facts, found: &mut Findings, kinds: &[DefectKind]) -> Option<(Number, Number, Number)> {
    found.need_logs(facts);
    let sample = &facts.sample;
    let unchecked = Number(sample.sessions_without_opening);
    if unchecked.0 > 0 {
        found.unknown(text!(
            "抽出したセッションのうち、ログインの記録が保存されておらず検証できないもの: {unchecked} 件。",
            "Sampled sessions that cannot be checked because their login was not kept: {unchecked}."
        ));
    } else if sample.sessions.is_empty() && total(&facts.activity.signatures) > 0 {
        found.unknown(text!(
            "期間内に署名があるが、抽出できなかった。",
            "The period has signatures, but none could be sampled."
        ));
    } else if sample.sessions.is_empty() && !facts.gaps.is_empty() {
        found.note(text!("読み取れたログには署名がない。", "The logs that were read have no signature."));
    } else if sample.sessions.is_empty() {
        found.note(text!("期間内に署名はない。", "Nothing was signed in the period."));
    }
    let failed = Number::of(sample.defects.iter().filter(|defect| kinds.contains(&defect.kind)));
    (!sample.sessions.is_empty()).then(|| (Number::of(&sample.sessions), Number(sample.documents), failed))
}
