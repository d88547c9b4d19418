//! A verification as one printable page.

use maud::{DOCTYPE, PreEscaped, html};
use warifu_pages::Language;
use warifu_protocol::{Sha256, printable};

use crate::verification::{Check, ReportVerdict, Verification};

const STYLE: &str = "@page { size: A4; margin: 15mm } \
    body { font: 9.5pt/1.5 'Hiragino Sans', 'Yu Gothic', 'Noto Sans CJK JP', sans-serif; max-width: 180mm; margin: auto } \
    h1 { font-size: 16pt } .verdict { font-size: 12pt; font-weight: bold; border: 2px solid; padding: .6em } \
    table { border-collapse: collapse; width: 100%; margin: 1em 0 } th { white-space: nowrap } \
    th, td { border-top: 1px solid #999; padding: .3em .5em; text-align: left; vertical-align: top; overflow-wrap: anywhere }";

impl Verification {
    /// Renders the page. `files` names the verified files with their hashes.
    #[must_use]
    pub fn to_html(&self, language: Language, files: &[(String, Sha256)]) -> String {
        let title = language.pick("電子署名の検証結果", "Result of a verification");
        let verdict = language.of_pair(match self.verdict {
            ReportVerdict::Proved => ("証明済み：すべての検査に合格しました。", "Proved: every check has passed."),
            ReportVerdict::Absent => (
                "不存在：この署名は、このクラスターが行ったものではありません。",
                "Absent: this cluster did not make the signature.",
            ),
            ReportVerdict::Incomplete => (
                "不明：矛盾はありませんが、判断に必要な記録が足りません。",
                "Incomplete: nothing is wrong, but records are missing.",
            ),
            ReportVerdict::Unsupported => (
                "未対応：ファイルの形式が新しいため、何も検査していません。",
                "Unsupported: the file has a newer format, so nothing was checked.",
            ),
            ReportVerdict::Refuted => {
                ("不一致：このファイルは証拠になりません。", "Refuted: this file is no evidence.")
            }
        });
        let page = html! {
            (DOCTYPE)
            html lang=(language.code()) {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { (title) }
                style { (PreEscaped(STYLE)) }
                h1 { (title) }
                p.verdict { (verdict) }
                table {
                    @for check in &self.checks {
                        tr { th { (check.title(language)) } th { (mark(check, language)) } td { (printable::line(check.text(language))) } }
                    }
                }
                table { @for (name, hash) in files { tr { td { (printable::line(name)) } td { "SHA-256 " code { (hash) } } } } }
                p { (language.pick(
                    "この紙面そのものは証拠ではありません。上記のファイルがあれば、誰でも warifu audit verify で同じ検証ができます。時刻は日本時間です。",
                    "This page is no evidence itself. Anyone with the files above can repeat the checks with warifu audit verify.",
                )) }
            }
        };
        page.into_string()
    }
}

fn mark(check: &Check, language: Language) -> &'static str {
    language.of_pair(match check.verdict {
        _ if check.is_warning() => ("△ 注意", "△ warning"),
        ReportVerdict::Proved | ReportVerdict::Absent => ("✓", "✓"),
        ReportVerdict::Incomplete => ("△ 不足", "△ missing"),
        ReportVerdict::Unsupported => ("? 未対応", "? unsupported"),
        ReportVerdict::Refuted => ("✗ 不合格", "✗ failed"),
    })
}

impl Check {
    #[must_use]
    pub fn text(&self, language: Language) -> &str {
        language.pick(self.japanese.as_ref().unwrap_or(&self.reason), &self.reason)
    }

    #[must_use]
    pub fn title(&self, language: Language) -> &str {
        let japanese = match self.name.as_str() {
            "file" => "ファイル",
            "cluster" => "クラスター",
            "document" => "文書",

            "signer" => "署名者",
            "request" => "署名要求",
            "card" => "カード",
            "revocation" => "失効情報",
            "login" => "ログイン",
            "binding" => "カードのひも付け",
            "handover" => "カードの引き継ぎ",
            "sites" => "拠点",
            "origin" => "鍵の由来",
            "erasure" => "記録の消去",
            "absence" => "結論の前提",
            "consent" => "拠点の同意",
            "roster" | "pin" => "構成情報",
            other => other,
        };
        language.pick(japanese, &self.name)
    }
}
