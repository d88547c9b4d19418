//! The tables of keys, revocations, destructions and refreshes.

use maud::{Markup, html};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{NodeId, UnixMillis};

use super::bits::{both, heading, holder, list, names, nodes, number, remark, table, time};
use super::formats::{duration, plain, total};
use super::plot::{BLUE, plot};
use crate::facts::{Ending, EndingKind, Facts, KeyOrigin, Keys};

pub(super) fn tables(facts: &Facts) -> Markup {
    let of_kind = |kind| facts.endings.iter().filter(move |ending| ending.kind == kind);
    html! {
        (key_counts(facts, "失効"))
        (heading("失効", "Revocations"))
        (revocation_remark("命令"))
        (table(&ending_columns("利用者と鍵", ["受領証", "Receipts"]), of_kind(EndingKind::Revocation).map(ending)))
        (destruction_heading())
        (table(&ending_columns("利用者と鍵", ["廃棄証明", "Destruction receipts"]), of_kind(EndingKind::Destruction).map(ending)))
        (refreshes(facts, "命令", facts.keys.as_ref()))
    }
}

pub(in crate::page) const fn ending_columns<'a>(holder: &'a str, receipts: [&'a str; 2]) -> [[&'a str; 2]; 5] {
    [["日時", "Time"], [holder, "Holder and credential"], ["承認者", "Officers"], receipts, ["所要時間", "Took"]]
}

/// `order` is the Japanese word for an order.
pub(in crate::page) fn revocation_remark(order: &str) -> Markup {
    remark(
        &format!(
            "所要時間は、最初の拠点が{order}を受けてから必要な数の受領証がそろうまでの時間で、各拠点の時計による。受領証は「拠点: 経過時間 #監査ログ内の位置」の形で示す。"
        ),
        "A revocation lasts from the first site's action until enough receipts exist, by the sites' clocks. Each receipt reads \"site: delay #position in its audit log\".",
    )
}

pub(in crate::page) fn destruction_heading() -> Markup {
    html! {
        (heading("廃棄", "Destructions"))
        (remark(
            "所要時間は、全拠点がシェアと古い KEK を消去するまでの時間である。* は KEK がファイルであり、消去を証明できないことを示す。ポリシーによる自動廃棄には承認者がいない。",
            "A destruction lasts until every site has erased its shares and old KEKs. * marks a KEK file, whose erasure cannot be proved. A destruction by policy has no officers.",
        ))
    }
}

/// `revoked` is the Japanese name of that state.
pub(in crate::page) fn key_counts(facts: &Facts, revoked: &str) -> Markup {
    html! {
        (heading("鍵の内訳（作成時点）", "Keys by origin, suite and state, at preparation"))
        @match &facts.keys {
            Some(found) => (keys(found, revoked)),
            None => p.missing { (both("読み取れなかった。", "They could not be read.")) },
        }
    }
}

pub(in crate::page) fn origin(origin: KeyOrigin) -> Markup {
    match origin {
        KeyOrigin::Generated => both("拠点による分散生成", "generated"),
        KeyOrigin::Dealt => both("ツールで生成して分割", "dealt"),
        KeyOrigin::Imported => both("インポート", "imported"),
    }
}

fn keys(keys: &Keys, revoked: &str) -> Markup {
    let rows = keys.groups.iter().map(|group| {
        let state = match group.state {
            CredentialState::Generating => both("生成中", "generating"),
            CredentialState::Generated => both("生成済み", "generated"),
            CredentialState::Certified => both("証明書登録済み", "certified"),
            CredentialState::Active => both("有効", "active"),
            CredentialState::Suspended => both("一時停止", "suspended"),
            CredentialState::Revoked => both(revoked, "revoked"),
            CredentialState::Destroyed => both("廃棄済み", "destroyed"),
        };
        html! {
            td.inline { (origin(group.origin)) }
            td { (list(group.suite.as_deref().map(plain))) }
            td.inline { (state) }
            (number(group.keys))
        }
    });
    let all = total(keys.groups.iter().map(|group| group.keys));
    let sum = html! { td.inline colspan="3" { (both("合計", "Total")) } (number(all)) };
    table(&[["由来", "Origin"], ["署名方式", "Suite"], ["状態", "State"], ["件数", "Keys"]], rows.chain([sum]))
}

fn ending(ending: &Ending) -> Markup {
    ending_row(ending, None, |count, needed| format!("{count} 拠点（必要 {needed}）"))
}

/// `in_japanese` words the numbers of given and needed receipts. `deadline` replaces the word "Unfinished".
pub(in crate::page) fn ending_row(
    ending: &Ending,
    deadline: Option<Markup>,
    in_japanese: fn(usize, usize) -> String,
) -> Markup {
    let receipt = |node: NodeId, at: UnixMillis, position: u64, mark: &str| {
        let [_, after] = duration(at.0.saturating_sub(ending.at.0));
        html! { span.receipt { b { (node.get()) (mark) ":" } " +" (after) " #" (position) } " " }
    };
    let (count, needed) = match ending.kind {
        EndingKind::Revocation => (ending.receipts.len(), ending.receipts_needed),
        EndingKind::Destruction => (ending.erasures.len(), ending.erasures_owed.len()),
    };
    let is_missing = |node: &&NodeId| ending.erasures.iter().all(|erasure| erasure.node != **node);
    let missing: Vec<_> = ending.erasures_owed.iter().filter(is_missing).collect();
    let end = match ending.kind {
        EndingKind::Revocation => needed.checked_sub(1).and_then(|last| ending.receipts.get(last)).map(|last| last.at),
        EndingKind::Destruction => {
            let owed = ending.erasures.iter().filter(|erasure| ending.erasures_owed.contains(&erasure.node));
            owed.map(|erasure| erasure.at).max().filter(|_| missing.is_empty())
        }
    };
    let unfinished = deadline.unwrap_or_else(|| html! { span.not-met { (both("未完了", "Unfinished")) } });
    let late = ending.late_signatures;
    html! {
        td { (time(ending.at)) }
        td { (holder(&ending.holder)) }
        td { (names(&ending.officers)) }
        td {
            div.inline { (both(&in_japanese(count, needed), &format!("{count} sites ({needed} needed)"))) }
            @match ending.kind {
                EndingKind::Revocation => @for given in &ending.receipts { (receipt(given.node, given.at, given.position, "")) },
                EndingKind::Destruction => @for given in &ending.erasures {
                    (receipt(given.node, given.at, given.position, if given.proved { "" } else { "*" }))
                },
            }
            @if !missing.is_empty() { div.inline.not-met { (both("未提出の拠点", "Missing sites")) ": " (nodes(missing)) } }
            @if late > 0 { div.inline.not-met { (both("受領後の部分署名", "Partial signatures afterwards")) ": " (late) } }
        }
        td.word {
            @match end.map(|end| duration(end.0.saturating_sub(ending.at.0))) {
                Some([japanese, english]) => (both(&japanese, &english)),
                None => (unfinished),
            }
        }
    }
}

/// `order` is the Japanese word for an order. The refreshed keys are shown if `keys` are given.
pub(in crate::page) fn refreshes(facts: &Facts, order: &str, keys: Option<&Keys>) -> Markup {
    let refreshes = &facts.activity.refreshes;
    let rounds = total(refreshes.rounds.iter().copied());
    let counts = [
        (both(&format!("担当者による更新{order}"), "Refresh orders by officers"), Some(refreshes.ordered)),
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
            keys.map(|keys| keys.refreshed),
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
