//! What each kind of order does.

use warifu_desk::inbox::Item;
use warifu_pages::{Language, Text, notes};
use warifu_protocol::directory::Naming;
use warifu_protocol::{Enrolment, KeyMaking, OrderCommand, RetentionOrder};

use crate::widgets::joined;
use crate::words;

/// Names an item of the inbox in a list.
pub(crate) fn title(item: &Item) -> Text {
    let japanese = item.order.as_ref().map(|order| summary(&order.0.body.command));
    Text::new(japanese.unwrap_or_default(), &item.title)
}

pub(super) fn summary(command: &OrderCommand) -> String {
    use OrderCommand as Order;

    let card = |kind| words::card(Language::Japanese, kind);
    match command {
        Order::Enrol { enrolments } => {
            format!("{}を登録し、各ノードが共同で Ed25519 鍵を生成します。", people(enrolments))
        }
        Order::GenerateRsaKeys { enrolments, bits } => format!(
            "{}を登録し、全拠点が共同で RSA-{bits} 鍵を生成します。完全な鍵はどこにも存在しません。",
            people(enrolments)
        ),
        Order::NewRsaKeys { enrolments, bits, dealer } => {
            format!("{}を登録します。承認後に {dealer} が RSA-{bits} 鍵を生成して配布します。", people(enrolments))
        }
        Order::DealKeys { keys } | Order::DealNewKeys { keys, .. } => {
            let imported = match keys.iter().filter(|key| key.made == KeyMaking::Imported).count() {
                0 => String::new(),
                count => format!("うち {count} 本は既存の鍵で、その写しを持つ人はクラスターなしで署名できます。"),
            };
            let holders = people(keys.iter().map(|key| &key.enrolment));
            format!("{holders}の RSA 鍵を分割して、全ノードに配布します。{imported}")
        }
        Order::Import { import } => format!(
            "{}の既存の鍵を取り込みます。その写しを持つ人はクラスターなしで署名できます。",
            people([&import.enrolment])
        ),
        Order::InstallCertificate { .. } => "この加入者の証明書を登録します。登録済みの証明書は置き換えます。".into(),
        Order::BindAuthenticator { binding, bound_card, .. } => {
            let basis = if bound_card.is_some() {
                "ひも付け済みのカードの承認を得て"
            } else {
                "最初のカードとして"
            };
            format!("{basis}、{}をこの加入者にひも付けます。", card(binding.kind))
        }
        Order::BindWithNotice { binding, .. } => format!(
            "予告期間の後に、{}をこの加入者にひも付けます。既存のカードの承認はないため、本人の依頼か確認してください。",
            card(binding.kind)
        ),
        Order::UnbindAuthenticator { .. } => "カード 1 枚のひも付けを解除し、そのセッションを終了します。".into(),
        Order::SuspendBinding { .. } => {
            "カード 1 枚を一時停止し、そのセッションを終了します。ほかのカードは使えます。".into()
        }
        Order::ResumeBinding { .. } => "一時停止中のカード 1 枚を、再び使えるようにします。".into(),
        Order::Suspend { .. } => "この加入者の署名を再開まで止め、セッションを終了します。".into(),
        Order::Resume { .. } => "この加入者の一時停止を解除します。".into(),
        Order::Revoke { .. } => "この加入者の署名を永久に止め、セッションを終了します。".into(),
        Order::Destroy { .. } => "この加入者の鍵を全ノードで廃棄し、セッションとカードのひも付けを終了します。".into(),
        Order::Rename { subject, .. } => {
            format!("この加入者の名義を {subject} に変更します。同一人物であることを確認してください。")
        }
        Order::Annotate { note, .. } => {
            format!("この加入者の履歴にメモ「{}」を残します。", notes::shown(Language::Japanese, note.as_str()))
        }
        Order::AnnotateAll { notes } => format!("加入者の履歴にメモを {} 件残します。", notes.len()),
        Order::RecordNames { names, .. } => {
            let holders = names.iter().filter(|name| matches!(name, Naming::Holder { .. })).count();
            let what = if holders == names.len() { "加入者の氏名" } else { "名前" };
            format!("検索と一覧に使う{what}を {} 件記録します。証明書は変わりません。", names.len())
        }
        Order::CloseSession { .. } => "セッション 1 件を終了します。加入者は再びログインできます。".into(),
        Order::EnrolFacility { facility } => format!("施設 {facility} を登録します。"),
        Order::EndFacility { facility } => {
            format!("施設 {facility} を廃止します。その端末ではログインも署名もできなくなります。")
        }
        Order::EnrolTerminal { terminal, facility, .. } => format!("端末 {terminal} を施設 {facility} に登録します。"),
        Order::RetireTerminal { terminal } => {
            format!("端末 {terminal} を廃止します。この端末ではログインできなくなります。")
        }
        Order::UpdateCrl { number, .. } => format!("CRL（番号 {number}）を登録します。"),
        Order::UpdateCrls { lists, .. } => format!("CRL を {lists} 件登録します。"),
        Order::Refresh { credentials } => {
            format!("鍵 {} 本のシェアを更新します。公開鍵は変わりません。", credentials.len())
        }
        Order::RefreshAll { held_by: None } => "すべての鍵のシェアを更新します。公開鍵は変わりません。".into(),
        Order::RefreshAll { held_by: Some(node) } => {
            format!("ノード {node} がシェアを持つすべての鍵のシェアを更新します。")
        }
        Order::UpdatePolicy { .. } => "ポリシー全体を置き換えます。".into(),
        Order::UpdateAnchors { anchors } => {
            format!(
                "信頼する認証局を、この {} 件に置き換えます。誰を加入者と認めるかは、これらの認証局が決めます。",
                anchors.len()
            )
        }
        Order::UpdateRoster { .. } => "名簿を置き換えます。".into(),
        Order::ReplaceStore { node, .. } => {
            format!("ノード {} の失われたストアを交換します。以後、古いディスクと鍵は拒否されます。", node.id)
        }
        Order::SetMinorityThreshold { allowed } => {
            format!("過半数に満たないしきい値を{}します。", if *allowed { "許可" } else { "禁止" })
        }
        Order::Retention(RetentionOrder::Set { rule }) if rule.card_years == 0 => format!(
            "監査ログを {} 年保存し、カードの証明書は保存しません。以後の署名の証拠は不完全になります。",
            rule.log_years
        ),
        Order::Retention(RetentionOrder::Set { rule }) => {
            format!("監査ログを {} 年、カードの証明書を {} 年保存する規則にします。", rule.log_years, rule.card_years)
        }
        Order::Retention(RetentionOrder::EraseCards { through }) => {
            format!("{through} までのカードの証明書を消去します。該当する署名の証拠は不完全になります。")
        }
        Order::Retention(RetentionOrder::EraseLog { through }) => {
            format!("{through} までの監査ログを消去します。該当する署名は検索も証明もできなくなります。")
        }
    }
}

fn people<'a>(enrolments: impl IntoIterator<Item = &'a Enrolment>) -> String {
    let holders: Vec<_> = enrolments.into_iter().map(|one| &one.holder).collect();
    let more = if holders.len() > HOLDERS_NAMED { " ほか" } else { "" };
    format!("加入者 {} 名（{}{more}）", holders.len(), joined(holders.iter().take(HOLDERS_NAMED)))
}

/// The particulars below the summary name all holders.
const HOLDERS_NAMED: usize = 3;
