//! The plots of signatures and refusals, and the tables of bindings and sampled sessions.

use maud::{Markup, html};

use super::bits::{both, heading, holder, names, number, remark, table, time};
use super::formats::{hex, plain};
use super::plot::{BLUE, GREY, ORANGE, plot};
use crate::facts::{Binding, DefectKind, Facts, RefusalOf};

/// The bindings that the page lists, about 20 printed pages. The JSON form has all of them.
const BINDINGS_SHOWN_MAX: usize = 500;

pub(super) fn tables(facts: &Facts) -> Markup {
    let activity = &facts.activity;
    let refusals = activity.refusals.iter().map(|refusal| {
        let of = match refusal.of {
            RefusalOf::Signature => both("署名", "Signature"),
            RefusalOf::Command => both("ログインまたは命令", "Login or order"),
            RefusalOf::Call => both("その他の要求", "Other request"),
        };
        html! { td.inline { (of) } td { code { (plain(&refusal.code)) } } (number(refusal.count)) }
    });
    let bindings = facts.bindings.iter().take(BINDINGS_SHOWN_MAX).map(binding_row);
    let all = facts.bindings.len();
    html! {
        div.together {
            (heading("署名と拒否の推移", "Signatures and refusals over time"))
            (remark(
                "署名数は、各拠点の部分署名の合計をしきい値で割った値で、再試行を含む。拒否は拠点ごとに数える。コーディネーターが拒否した要求と、記録の上限を超えた拒否は含まない。",
                "Signatures are the sites' partial signatures divided by the threshold, and include retries. Each site's refusal counts. Requests that a coordinator refused, and refusals above the logging limit, are not included.",
            ))
            (plot(["署名", "Signatures"], BLUE, activity, &activity.signatures))
        }
        (plot(["署名の拒否", "Refusals to sign"], ORANGE, activity, &activity.signatures_refused))
        (plot(["ログイン", "Logins"], GREY, activity, &activity.logins))
        (heading("拒否の理由", "Refusals by reason"))
        (table(&[["対象", "Request"], ["理由コード", "Code"], ["件数", "Count"]], refusals))
        (heading("カードの登録と申請書", "Bindings and applications"))
        @if all > BINDINGS_SHOWN_MAX {
            (remark(
                &format!("{all} 件のうち最初の {BINDINGS_SHOWN_MAX} 件を示す。全件は JSON 形式に含まれる。"),
                &format!("These are the first {BINDINGS_SHOWN_MAX} of {all}. The JSON form has all of them."),
            ))
        }
        (table(
            &[["日時", "Time"], ["利用者と鍵", "Holder and credential"], ["承認者", "Officers"], ["申請書（SHA-256）", "Application (SHA-256)"]],
            bindings,
        ))
        (heading("再検証したセッション", "Sessions that were verified again"))
        (remark(
            "期間全体から無作為に選んだ時刻の直後に署名したセッションを抽出した。全件の検査ではない。",
            "The sample has the sessions that signed next after random times across the period. It is not a check of every signature.",
        ))
        (sample(facts))
    }
}

pub(in crate::page) fn binding_row(binding: &Binding) -> Markup {
    html! {
        td { (time(binding.at)) }
        td { (holder(&binding.holder)) }
        td { (names(&binding.officers)) }
        td { @match binding.application { Some(hash) => code.id.half { (hex(hash)) }, None => "—" } }
    }
}

pub(in crate::page) fn sample(facts: &Facts) -> Markup {
    let sample = &facts.sample;
    let defects = sample.defects.iter().map(|defect| {
        let check = match defect.kind {
            DefectKind::Card => both("カードの署名または証明書が無効", "Invalid card signature or certificate"),
            DefectKind::Consent => both("セッションが認めていない要求", "Request that the session did not authorize"),
            DefectKind::Replay => both("要求番号の再利用または範囲外", "Request number reused or out of range"),
            DefectKind::OfficerKey => both("担当者の鍵による要求", "Request by an officer's key"),
            DefectKind::Role => both("資格のない証明書", "Certificate without the role"),
        };
        html! { td { code.id { (hex(defect.session)) } } td.not-met { (check) } }
    });
    html! {
        @if !sample.defects.is_empty() { (table(&[["セッション", "Session"], ["不合格の理由", "Failure"]], defects)) }
        @if sample.sessions.is_empty() { (table(&[], [])) }
        div.sessions { @for session in &sample.sessions { code.id { (hex(session)) } } }
    }
}
