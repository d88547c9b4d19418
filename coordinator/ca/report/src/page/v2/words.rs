//! The page's explanations, and its shortened tables.

use maud::{Markup, html};

use super::bits::{both, remark, table};
use super::formats::grouped;

/// The rows of a table that can be long.
const ROWS_SHOWN_MAX: usize = 5;

/// Shows the first rows, and refers to the annex for the others.
pub(in crate::page) fn excerpt<T>(columns: &[[&str; 2]], all: &[T], row: impl Fn(&T) -> Markup) -> Markup {
    let count = grouped(all.len() as u64);
    html! {
        @if all.len() > ROWS_SHOWN_MAX {
            (remark(&format!("全 {count} 件のうち {ROWS_SHOWN_MAX} 件を示す。全件は別紙にある。"), &format!("These are {ROWS_SHOWN_MAX} of {count}. The annex has all of them.")))
        }
        (table(columns, all.iter().take(ROWS_SHOWN_MAX).map(row)))
    }
}

/// Explains the code of a refusal by its beginning.
pub(super) fn refusal(code: &str) -> Markup {
    const MEANINGS: [[&str; 3]; 15] = [
        ["card-revoked", "カードが失効している", "The card is revoked"],
        ["card-pending", "カードが予告期間中である", "The card is in its notice period"],
        ["card-", "カードを受け付けられない", "The card is not accepted"],
        ["credential-", "鍵が使える状態にない", "The key's state does not allow it"],
        ["certificate-", "証明書を使用できない", "The certificate cannot be used"],
        ["session-", "セッションが無効である", "The session is not valid"],
        ["statement-", "ログイン要求が無効である", "The login request is not valid"],
        ["seq-", "要求番号が使用済みか範囲外である", "The request number is used or out of range"],
        ["signing-time", "署名日時が拠点の時計と合わない", "The signing time does not fit the site's clock"],
        ["role-", "証明書に必要な資格がない", "The certificate lacks the role"],
        ["crl-", "有効な CRL がない", "There is no usable CRL"],
        ["terminal-", "端末の登録と合わない", "The terminal's enrolment does not allow it"],
        ["facility-", "施設の登録と合わない", "The facility's enrolment does not allow it"],
        ["order-", "指示が実行済みか期限外である", "The order is repeated or out of time"],
        ["approval", "承認が足りないか無効である", "Approvals are missing or invalid"],
    ];
    let meaning = MEANINGS.iter().find(|[start, ..]| code.starts_with(start));
    meaning.map_or_else(
        || both("その他（errors.md を参照）", "Other; see errors.md"),
        |[_, japanese, english]| both(japanese, english),
    )
}

pub(super) fn glossary(revocation: &str) -> Markup {
    let by_order = format!("鍵の{revocation}");
    let terms = [
        [
            "拠点",
            "site",
            "鍵の断片を一つずつ預かる、独立した運用場所。",
            "An independent place that keeps one part of each key.",
        ],
        [
            "シェア",
            "share",
            "鍵の断片。しきい値に満たない数からは、鍵は分からない。",
            "A part of a key. Fewer than the threshold reveal nothing.",
        ],
        ["KEK", "KEK", "拠点がシェアを暗号化するための鍵。", "The key with which a site encrypts its shares."],
        [
            "ストア",
            "store",
            "一つの拠点のディスク上のデータ。交換すると、新しいログが始まる。",
            "The data on one site's disk. A new one begins a new log.",
        ],
        ["指示", "order", "担当者が電子署名して承認した変更。", "A change that officers have signed."],
        [
            "受領証",
            "receipt",
            "その鍵ではもう署名しないという、拠点の署名付きの表明。",
            "A site's signed statement that it no longer signs with a key.",
        ],
        [
            "連署",
            "cosignature",
            "ログが書き換えられていないことを確かめた、他の拠点の署名。",
            "Another site's signature that a log was not rewritten.",
        ],
        [
            by_order.as_str(),
            "revocation by order",
            "担当者の指示で、鍵の使用を永久に止めること。証明書には影響しない。",
            "Officers stop a key for good. Its certificate is not affected.",
        ],
        [
            "証明書の失効",
            "revocation by CRL",
            "認証局が証明書を CRL に載せること。CRL が届くと、鍵は一時停止する。",
            "The CA lists a certificate. Its key is suspended when the CRL arrives.",
        ],
    ];
    let row = |[term_ja, term_en, japanese, english]: [&str; 4]| html! { td.word { (both(term_ja, term_en)) } td { (both(japanese, english)) } };
    table(&[["用語", "Term"], ["意味", "Meaning"]], terms.map(row))
}
