//! The plots of signatures and refusals, and the tables of bindings and sampled sessions.

use maud::{Markup, html};

use super::bits::{both, heading, number, remark, table};
use super::formats::plain;
use super::plot::{BLUE, GREY, ORANGE, plot};
use super::words::{self, excerpt};
use crate::facts::{Facts, RefusalOf};
use crate::page::v1::signing::{binding_row, sample};

pub(in crate::page) fn activity(facts: &Facts) -> Markup {
    let activity = &facts.activity;
    let refusals = activity.refusals.iter().map(|refusal| {
        let of = match refusal.of {
            RefusalOf::Signature => both("署名", "Signature"),
            RefusalOf::Command => both("ログインまたは指示", "Login or order"),
            RefusalOf::Call => both("その他の要求", "Other request"),
        };
        html! { td.inline { (of) } td { (words::refusal(&refusal.code)) code { (plain(&refusal.code)) } } (number(refusal.count)) }
    });
    html! {
        div.together {
            (heading("署名と拒否の推移", "Signatures and refusals over time"))
            (remark(
                "署名数は、各拠点の部分署名の合計をしきい値で割った推定値である。再試行があれば実際より多く、読み取れないログがあれば少なくなる。拒否は拠点ごとに数える。コーディネーターが拒否した要求と、記録の上限を超えた拒否は含まない。",
                "The number of signatures is an estimate: the sites' partial signatures divided by the threshold. Retries raise it, and unread logs lower it. Each site's refusal counts. Requests that a coordinator refused, and refusals above the logging limit, are not included.",
            ))
            (plot(["署名（推定）", "Signatures (estimate)"], BLUE, activity, &activity.signatures))
        }
        (plot(["署名の拒否", "Refusals to sign"], ORANGE, activity, &activity.signatures_refused))
        (plot(["ログイン", "Logins"], GREY, activity, &activity.logins))
        (heading("拒否の理由", "Refusals by reason"))
        (table(&[["対象", "Request"], ["理由", "Reason"], ["件数", "Count"]], refusals))
    }
}

pub(super) fn tables(facts: &Facts) -> Markup {
    html! {
        (activity(facts))
        (heading("カードの登録と申請書", "Bindings and applications"))
        (excerpt(
            &[["日時", "Time"], ["加入者と鍵", "Holder and credential"], ["承認者", "Officers"], ["申請書（SHA-256）", "Application (SHA-256)"]],
            &facts.bindings,
            binding_row,
        ))
        (heading("再検証したセッション", "Sessions that were verified again"))
        (remark(
            "期間全体から無作為に署名を選び、そのセッションを抽出した。全件の検査ではない。",
            "The sample has the sessions of signatures that were drawn at random. It is not a check of every signature.",
        ))
        (sample(facts))
    }
}
