//! The findings about next and former keys and about handovers, for the criteria K1, K6, K8, K9, R1 and A4.

use warifu_pages::text;

use super::finding::{ATTESTATION_MILLIS_MAX, Findings, Number, Outcome, listed};
use crate::facts::{Facts, HandoverStep, Switch};
use crate::plot::total;

/// Serial numbers that a finding names. It only counts the others.
const SERIALS_NAMED_MAX: usize = 10;

pub(super) fn switches(facts: &Facts) -> &[Switch] {
    facts.renewals().map_or(&[], |renewals| &renewals.switches)
}

/// Returns the numbers of next and of former keys, if there are any.
fn other_keys(facts: &Facts) -> Option<[Number; 2]> {
    let renewals = facts.renewals()?;
    let counts = [renewals.next_keys, total(renewals.former_keys.values())];
    (counts != [0, 0]).then(|| counts.map(Number))
}

pub(super) fn origin(facts: &Facts, found: &mut Findings) {
    let Some([next, former]) = other_keys(facts) else { return };
    found.note(text!(
        "この件数には、次の鍵 {next} 件と、以前の鍵 {former} 件を含む。",
        "These numbers include next keys ({next}) and former keys ({former})."
    ));
}

pub(super) fn one_key(facts: &Facts, found: &mut Findings) {
    let Some([next, _]) = other_keys(facts) else { return };
    let switched = Number::of(switches(facts).iter().filter(|one| facts.period.contains(one.at)));
    let kept = Number::of(switches(facts).iter().filter(|one| one.destroyed_at.is_none()));
    found.note(text!(
        "各拠点で文書に署名する鍵は、加入者一人につき一つである。このほかに、CSR にしか署名しない次の鍵が {next} 件、廃棄を待つ以前の鍵が {kept} 件ある。",
        "At each site, one key of a holder signs documents. Beside these, next keys, which sign only their CSR: {next}; former keys that await destruction: {kept}."
    ));
    found.note(text!(
        "期間内の鍵の切り替え: {switched} 件。以前の鍵の証明書は、有効期限または失効まで有効である。",
        "Switches to a next key in the period: {switched}. A former key's certificate stays valid until it expires or is revoked."
    ));
}

pub(super) fn revocation(facts: &Facts, found: &mut Findings) {
    found.keys(facts);
    let Some(owed) = facts.renewals().map(|all| &all.owed_revocations).filter(|owed| !owed.is_empty()) else { return };
    let count = Number::of(owed);
    let serials = listed(owed.iter().take(SERIALS_NAMED_MAX).map(|one| &one.serial));
    let more = if owed.len() > SERIALS_NAMED_MAX { ", …" } else { "" };
    found.note(text!(
        "認証局が失効すべき証明書: {count} 件（シリアル番号 {serials}{more}）。その鍵は使用を終えたが、完全な形で存在したか、一時停止中に切り替えられた。鍵の複製があれば、失効まで有効な署名ができる。",
        "Revocations that the CA owes: {count} (serial numbers {serials}{more}). The cluster has given up these keys, which once existed whole or were switched during a suspension. A copy signs validly until the revocation."
    ));
    found.attest(text!(
        "認証局は、これらの証明書の失効を手続中である。切り替えた鍵の失効理由は、鍵が漏えいした場合を除き superseded とする。keyCompromise は、調剤前の処方箋を無効にする。",
        "The CA is revoking these certificates. After a switch the reason is superseded, unless the key has leaked, since keyCompromise voids open prescriptions."
    ));
}

pub(super) fn destruction(facts: &Facts, found: &mut Findings) {
    let switches = switches(facts);
    if switches.is_empty() {
        return;
    }
    let open = || switches.iter().filter(|one| !one.is_attested());
    let is_overdue =
        |one: &&Switch| facts.prepared_at >= one.destroyed_at.unwrap_or(one.at).plus(ATTESTATION_MILLIS_MAX);
    let all = Number::of(switches);
    let unattested = Number::of(open());
    let overdue = Number::of(open().filter(is_overdue));
    let outcome = match unattested.0 {
        0 => Outcome::Passed,
        _ if overdue.0 > 0 && facts.has_every_log() => Outcome::Failed,
        _ => Outcome::Unknown,
    };
    found.add(outcome, text!(
        "期間内に廃棄の対象であった以前の鍵: {all} 件。全拠点の廃棄証明がそろっていないもの: {unattested} 件、うち 3 日の期限を過ぎたもの {overdue} 件。",
        "Former keys that were to be destroyed in the period: {all}. Those without a destruction receipt from every site: {unattested}, of which past the limit of three days: {overdue}."
    ));
}

pub(super) fn handovers(facts: &Facts, found: &mut Findings) {
    let Some(events) = facts.renewals().map(|all| &all.handovers).filter(|events| !events.is_empty()) else { return };
    let [made, ended, used] = HandoverStep::ALL.map(|step| Number::of(events.iter().filter(|one| one.step == step)));
    found.note(text!(
        "更新前のカードの引き継ぎにより、予告期間なしで登録したカード: {used} 枚。引き継ぎの作成: {made} 回、本人による取り消し: {ended} 回。",
        "Cards that were bound by their predecessor's handover, without a notice period: {used}. Handovers made: {made}; ended by their holder: {ended}."
    ));
}

pub(super) fn past_2030(facts: &Facts, found: &mut Findings) {
    let Some(late) = facts.renewals().map(|all| Number(all.past_2030)).filter(|late| late.0 > 0) else { return };
    found.attest(text!(
        "有効期間が 2030 年末を越える RSA-2048 の証明書が {late} 件ある。その鍵は、それまでに長い鍵へ切り替える計画である。",
        "RSA-2048 certificates that run past 2030: {late}. Their keys are planned to be switched to larger ones before then."
    ));
}
