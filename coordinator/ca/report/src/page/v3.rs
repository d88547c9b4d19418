//! The part that the format `warifu-report-v3` adds to the second page. Its release freezes it, as [`super::v1`] is frozen.

use maud::{Markup, html};
use warifu_protocol::UnixMillis;

use super::v1::bits::{both, heading, holder, names, nodes, remark, time};
use super::v1::custody::origin;
use super::v1::formats::{hex, plain};
use super::v2::Edition;
use super::v2::words::excerpt;
use crate::facts::{Facts, HandoverEvent, HandoverStep, OwedRevocation, Switch};

pub(crate) const FORMAT: &str = "warifu-report-v3";

const TIME: [&str; 2] = ["日時", "Time"];
const HOLDER: [&str; 2] = ["加入者と鍵", "Holder and credential"];

pub(crate) const EDITION: Edition = Edition {
    revocation: "永久停止",
    deadline: |facts, ending| ending.due().map(|due| deadline(due, facts.prepared_at)),
    further: renewals,
};

fn deadline(due: UnixMillis, now: UnixMillis) -> Markup {
    html! {
        @if now < due {
            div { (both("期限内", "Due by")) " " (time(due)) }
        } @else {
            div.not-met { (both("期限超過", "Overdue since")) " " (time(due)) }
        }
    }
}

fn renewals(facts: &Facts) -> Markup {
    let Some(renewals) = facts.renewals() else { return html! {} };
    let of_registry = |table: Markup| {
        html! { @if facts.keys.is_some() { (table) } @else { p.missing { (both("読み取れなかった。", "They could not be read.")) } } }
    };
    html! {
        "\n"
        section.part {
            h2 { (both("第 4 部　鍵とカードの更新", "Part 4: Renewal of keys and cards")) }
            (heading("鍵の切り替えと、以前の鍵の廃棄", "Switches, and the destruction of former keys"))
            (remark(
                "廃棄証明は「拠点 #監査ログ内の位置」の形で示す。* は KEK がファイルであり、消去を証明できないことを示す。",
                "Each receipt reads \"site #position in its audit log\". * marks a KEK file, whose erasure cannot be proved.",
            ))
            (of_registry(ended_keys(["以前の鍵", "Former key"], &renewals.switches, facts.prepared_at)))
            (heading("認証局が失効すべき証明書（作成時点）", "Revocations that the CA owes, at preparation"))
            (of_registry(revocations(&renewals.owed_revocations, facts.prepared_at)))
            (heading("カードの引き継ぎ", "Handovers of cards"))
            (handovers(&renewals.handovers))
        }
    }
}

/// `key` is the head of the column with the keys.
pub(super) fn ended_keys(key: [&str; 2], all: &[Switch], now: UnixMillis) -> Markup {
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|one| one.is_attested());
    let columns = [TIME, HOLDER, key, ["由来", "Origin"], ["廃棄証明", "Destruction receipts"]];
    excerpt(&columns, &all, |one| {
        let missing = one.erasures_owed.iter().filter(|node| one.erasures.iter().all(|given| given.node != **node));
        html! {
            td { (time(one.at)) }
            td { (holder(&one.holder)) }
            td { (plain(&one.suite)) code.id { (hex(one.handle)) } }
            td { (origin(one.origin)) }
            td {
                @for given in &one.erasures {
                    span.receipt { b { (given.node.get()) @if !given.proved { "*" } } " #" (given.position) } " "
                }
                @if one.destroyed_at.is_none() {
                    p.missing { (both("バックアップポイントを待っている", "Waits for a backup point")) }
                } @else if !one.is_attested() {
                    p.missing.inline { (both("不足", "Missing")) ": " (nodes(missing)) }
                }
                @if !one.is_attested() { (deadline(one.due(), now)) }
            }
        }
    })
}

fn revocations(all: &[OwedRevocation], now: UnixMillis) -> Markup {
    excerpt(
        &[
            HOLDER,
            ["発行者とシリアル番号", "Issuer and serial number"],
            ["有効期限", "Valid until"],
            ["失効の期限", "Deadline"],
        ],
        all,
        |one| {
            html! {
                td { (holder(&one.holder)) }
                td { (plain(&one.issuer)) code.id { (plain(&one.serial)) } }
                td { (time(one.not_after)) }
                td { @match one.due { Some(due) => (deadline(due, now)), None => (both("不明", "Unknown")) } }
            }
        },
    )
}

fn handovers(all: &[HandoverEvent]) -> Markup {
    excerpt(&[TIME, HOLDER, ["事象", "Event"], ["承認者", "Officers"]], all, |one| {
        let step = match one.step {
            HandoverStep::Made => both("本人が作成", "Made by the holder"),
            HandoverStep::Ended => both("本人が取り消し", "Ended by the holder"),
            HandoverStep::Used => both("更新後のカードを登録", "Used for the renewed card"),
        };
        html! { td { (time(one.at)) } td { (holder(&one.holder)) } td { (step) } td { (names(&one.officers)) } }
    })
}
