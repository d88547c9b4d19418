//! The tables of keys, revocations, destructions and refreshes.

use maud::{Markup, html};

use super::bits::{both, heading, holder, number, remark, table, time};
use super::edition::Edition;
use super::formats::{duration, total};
use super::plot::{BLUE, plot};
use super::words::excerpt;
use crate::facts::{Ending, EndingKind, Facts, Listing, Supplement};
use crate::page::v1::custody::{ending_row, keys};

pub(super) fn tables(facts: &Facts, more: &Supplement, edition: &Edition) -> Markup {
    let ending = |one: &Ending| {
        ending_row(one, (edition.deadline)(facts, one), |count, needed| format!("{count} か所（必要 {needed} か所）"))
    };
    let of_kind = |kind| {
        let mut all = Vec::from_iter(facts.endings.iter().filter(|ending| ending.kind == kind));
        all.sort_by_key(|one| {
            (
                one.late_signatures == 0,
                one.receipts.len() >= one.receipts_needed && one.erasures.len() >= one.erasures_owed.len(),
            )
        });
        all
    };
    let columns = |receipts| {
        [
            ["日時", "Time"],
            ["加入者と鍵", "Holder and credential"],
            ["承認者", "Officers"],
            receipts,
            ["所要時間", "Took"],
        ]
    };
    html! {
        (heading("鍵の内訳（作成時点）", "Keys by origin, suite and state, at preparation"))
        @match &facts.keys {
            Some(found) => (keys(found, edition.revocation)),
            None => p.missing { (both("読み取れなかった。", "They could not be read.")) },
        }
        (heading(&format!("鍵の{}（担当者の指示）", edition.revocation), "Revocations by order"))
        (remark(
            "所要時間は、最初の拠点が指示を受けてから必要な数の受領証がそろうまでの時間で、各拠点の時計による。受領証は「拠点: 経過時間 #監査ログ内の位置」の形で示す。",
            "A revocation lasts from the first site's action until enough receipts exist, by the sites' clocks. Each receipt reads \"site: delay #position in its audit log\".",
        ))
        (excerpt(&columns(["受領証", "Receipts"]), &of_kind(EndingKind::Revocation), |one| ending(one)))
        (heading("証明書の失効（認証局の CRL）", "Revocations by CRL"))
        @match &more.listings {
            Some(all) => (listings(all)),
            None => p.missing { (both("読み取れなかった。", "They could not be read.")) },
        }
        (heading("廃棄", "Destructions"))
        (remark(
            "所要時間は、全拠点がシェアと古い KEK を消去するまでの時間である。* は KEK がファイルであり、消去を証明できないことを示す。ポリシーによる自動廃棄には承認者がいない。",
            "A destruction lasts until every site has erased its shares and old KEKs. * marks a KEK file, whose erasure cannot be proved. A destruction by policy has no officers.",
        ))
        (excerpt(&columns(["廃棄証明", "Destruction receipts"]), &of_kind(EndingKind::Destruction), |one| ending(one)))
        (refreshes(facts, more))
    }
}

fn listings(all: &[Listing]) -> Markup {
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|one| one.later_documents == 0);
    let columns = [
        ["鍵の停止", "Key stopped"],
        ["加入者と鍵", "Holder and credential"],
        ["失効日", "Date of revocation"],
        ["その後の署名", "Documents since"],
    ];
    excerpt(&columns, &all, |one| {
        html! {
            td { @match one.at { Some(at) => (time(at)), None => (both("指示で停止済み", "Earlier, by order")) } }
            td { (holder(&one.holder)) }
            @match one.revoked_at {
                Some(at) => { td { (time(at)) } (number(one.later_documents)) }
                None => td.not-met colspan="2" { (both("不明", "Unknown")) },
            }
        }
    })
}

fn refreshes(facts: &Facts, more: &Supplement) -> Markup {
    let refreshes = &facts.activity.refreshes;
    let rounds = total(refreshes.rounds.iter().copied());
    let counts = [
        (both("担当者による更新指示", "Refresh orders by officers"), Some(refreshes.ordered)),
        (
            both(
                "拠点が開始した更新（1 回で複数の鍵を扱う）",
                "Rounds that the sites started, each for a batch of keys",
            ),
            Some(rounds),
        ),
        (both("RSA 鍵の更新の失敗報告", "Reports of a failed RSA refresh attempt"), Some(refreshes.failures)),
        (both("失われたシェアの修復", "Repairs of lost shares"), Some(refreshes.repairs)),
        (both("KEK の更新（全拠点の合計）", "KEK rotations, of all sites"), Some(refreshes.kek_rotations)),
        (
            both("一度以上更新された鍵（作成時点）", "Keys refreshed at least once, at preparation"),
            facts.keys.as_ref().filter(|_| more.listings.is_some()).map(|keys| keys.refreshed),
        ),
    ];
    let rows = counts.into_iter().filter_map(|(label, count)| Some(html! { td.inline { (label) } (number(count?)) }));
    let schedule = match facts.cluster.policy.refresh_after_millis {
        0 => remark("ポリシーは定期的な更新を定めていない。", "The policy does not refresh shares by age."),
        millis => {
            let [japanese, english] = duration(millis);
            remark(
                &format!("ポリシーは {japanese}ごとの更新を定めている。"),
                &format!("The policy refreshes shares after {english}."),
            )
        }
    };
    html! {
        div.together {
            (heading("シェアの更新", "Refreshes"))
            (schedule)
            (table(&[["事象", "Event"], ["件数", "Count"]], rows))
        }
        @if rounds > 0 { (plot(["更新", "Refresh rounds"], BLUE, &facts.activity, &refreshes.rounds)) }
    }
}
