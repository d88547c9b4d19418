//! The tables of keys, revocations, destructions and refreshes.

use maud::{Markup, html};

use super::bits::{both, heading, holder, number, time};
use super::edition::Edition;
use super::words::excerpt;
use crate::facts::{Ending, EndingKind, Facts, Listing, Supplement};
use crate::page::v1::custody::{
    destruction_heading, ending_columns, ending_row, key_counts, refreshes, revocation_remark,
};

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
    let columns = |receipts| ending_columns("加入者と鍵", receipts);
    html! {
        (key_counts(facts, edition.revocation))
        (heading(&format!("鍵の{}（担当者の指示）", edition.revocation), "Revocations by order"))
        (revocation_remark("指示"))
        (excerpt(&columns(["受領証", "Receipts"]), &of_kind(EndingKind::Revocation), |one| ending(one)))
        (heading("証明書の失効（認証局の CRL）", "Revocations by CRL"))
        @match &more.listings {
            Some(all) => (listings(all)),
            None => p.missing { (both("読み取れなかった。", "They could not be read.")) },
        }
        (destruction_heading())
        (excerpt(&columns(["廃棄証明", "Destruction receipts"]), &of_kind(EndingKind::Destruction), |one| ending(one)))
        (refreshes(facts, "指示", facts.keys.as_ref().filter(|_| more.listings.is_some())))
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
