//! The findings about next and former keys and about handovers, for the criteria K1, K6, K8, K9, R1 and A4.

use warifu_pages::{Text, text};
use warifu_protocol::Name;

use super::finding::{Findings, Number, Outcome, listed};
use crate::facts::{Facts, HandoverStep, Switch, WithdrawnMark};
use crate::plot::total;
use crate::time::japan_time;

/// Serial numbers that a finding names, if the annex has all of them.
const SERIALS_NAMED_MAX: usize = 10;

pub(super) fn switches(facts: &Facts) -> &[Switch] {
    facts.renewals().map_or(&[], |renewals| &renewals.switches)
}

pub(super) fn cancellations(facts: &Facts) -> &[Switch] {
    facts.addendum().map_or(&[], |more| &more.cancellations)
}

pub(super) fn cancelled_keys(facts: &Facts) -> u64 {
    facts.addendum().map_or(0, |more| more.cancelled_keys)
}

/// Returns the numbers of next and of former keys, if there are any.
fn other_keys(facts: &Facts) -> Option<[Number; 2]> {
    let renewals = facts.renewals()?;
    let counts = [renewals.next_keys, total(renewals.former_keys.values())];
    (counts != [0, 0]).then(|| counts.map(Number))
}

pub(super) fn origin(facts: &Facts, found: &mut Findings) {
    let cancelled = Number(cancelled_keys(facts));
    if cancelled.0 > 0 {
        found.note(text!(
            "この件数には、生成後に取り消した次の鍵 {cancelled} 件を含む。",
            "These numbers include next keys that were generated and then cancelled ({cancelled})."
        ));
    }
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
    let withdrawn = facts.renewals().map_or(&[][..], |all| &all.withdrawn_marks);
    if facts.is_without_names() && !withdrawn.is_empty() {
        let count = Number::of(withdrawn);
        found.attest(text!(
            "担当者が撤回した、鍵の漏えいの記録: {count} 件。これらの鍵は漏えいしていない。",
            "Marks of leaked keys that officers withdrew: {count}. These keys had not leaked."
        ));
    }
    for WithdrawnMark { at, holder, officers } in withdrawn.iter().filter(|_| !facts.is_without_names()) {
        let (at, officers) = (japan_time(*at), listed(officers));
        let holder = holder.as_ref().map_or("?", Name::as_str);
        found.attest(text!(
            "{at} に {officers} が、加入者 {holder} の鍵の漏えいの記録を撤回した。この鍵は漏えいしていない。",
            "At {at}, {officers} withdrew the mark of a leaked key of holder {holder}. That key had not leaked."
        ));
    }
    let Some(renewals) = facts.renewals().filter(|all| !all.owed_revocations.is_empty()) else { return };
    let owed = &renewals.owed_revocations;
    let count = Number::of(owed);
    let serials = listed(owed.iter().take(SERIALS_NAMED_MAX).map(|one| &one.serial));
    let more = if owed.len() > SERIALS_NAMED_MAX { ", …" } else { "" };
    let Text { ja, en } = if facts.is_without_names() {
        Text::default()
    } else {
        text!("（シリアル番号 {serials}{more}）", " (serial numbers {serials}{more})")
    };
    found.note(text!(
        "認証局が失効すべき証明書: {count} 件{ja}。その鍵は使用を終えたが、複製があれば、失効まで有効な署名ができる。",
        "Revocations that the CA owes: {count}{en}. The cluster has given up these keys, but any copy signs validly until the revocation."
    ));
    found.note(text!(
        "鍵を切り替えた場合、証明書の失効理由は、鍵が漏えいした場合を除き superseded とする。keyCompromise は、調剤前の処方箋を無効にする。",
        "After a switch the reason is superseded, unless the key has leaked, since keyCompromise voids open prescriptions."
    ));
    found.deadlines(facts, &text!("証明書の失効", "Revocations by the CA"), owed.iter().filter_map(|one| one.due));
    let dateless = Number::of(owed.iter().filter(|one| one.due.is_none()));
    if dateless.0 > 0 {
        found.unknown(text!(
            "鍵の使用を終えた日時がログになく、失効の期限が分からない証明書: {dateless} 件。",
            "Revocations by the CA whose deadline is unknown, because no log has the end of the key: {dateless}."
        ));
    }
}

pub(super) fn destruction(facts: &Facts, found: &mut Findings) {
    let former = [text!("以前の鍵", "Former keys"), text!("以前の鍵の廃棄", "Destructions of former keys")];
    destruction_of(facts, found, switches(facts), former);
    let cancelled = [
        text!("取り消し済みの次の鍵", "Cancelled next keys"),
        text!("取り消した鍵の廃棄", "Destructions of cancelled keys"),
    ];
    destruction_of(facts, found, cancellations(facts), cancelled);
}

/// The texts name the keys, and their destructions.
fn destruction_of(facts: &Facts, found: &mut Findings, keys: &[Switch], [Text { ja, en }, destructions]: [Text; 2]) {
    if keys.is_empty() {
        return;
    }
    let open = || keys.iter().filter(|one| !one.is_attested());
    let (all, unattested) = (Number::of(keys), Number::of(open()));
    found.add(if unattested.0 == 0 { Outcome::Passed } else { Outcome::Note }, text!(
        "期間内に廃棄の対象であった{ja}: {all} 件。全拠点の廃棄証明がそろっていないもの: {unattested} 件。",
        "{en} that were to be destroyed in the period: {all}. Those without a destruction receipt from every site: {unattested}."
    ));
    found.deadlines(facts, &destructions, open().map(Switch::due));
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
