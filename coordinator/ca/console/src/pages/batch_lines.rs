//! The lines of a batch: what would happen to each, and what has happened.

use maud::{Markup, html};
use warifu_desk::batch::{Line, Status};
use warifu_desk::directory::{self, Tabular};
use warifu_pages::{Language, Text, text};

use crate::jobs::Done;
use crate::page::{Page, Tab};
use crate::widgets::{Paging, Tone, badge, english, lines, plain, table, whole};

/// Removes the row number and the file name from the line of a form for one person, where they mean nothing.
pub(super) fn simplify(tab: Tab, all: &mut [Line]) {
    if let [line] = all
        && tab != Tab::Batches
    {
        (line.line, line.source) = (None, String::new());
    }
}

/// Recognizes what [`simplify`] has left of a form.
fn is_form(all: &[Line]) -> bool {
    matches!(all, [line] if line.place().is_empty())
}

/// Returns the result that shows these lines and offers them as a file.
pub(super) fn report(all: Vec<Line>, tone: Tone, text: Text) -> Done {
    let mut done = Done::new(text).tone(tone);
    if !is_form(&all) {
        done = done.download("report.csv", directory::csv(&all));
        done = done.download("report-ja.csv", directory::csv(&Vec::from_iter(all.iter().map(InJapanese))));
    }
    done.details(move |page| view(page, &all))
}

struct InJapanese<'a>(&'a Line);

impl Tabular for InJapanese<'_> {
    const HEADER: &'static [&'static str] = &["行・ファイル", "ID", "名前", "処理", "状態", "理由"];

    fn cells(&self) -> Vec<String> {
        let Line { id, name, action, detail, .. } = self.0;
        vec![
            self.0.place(),
            id.clone(),
            name.clone(),
            action.ja.clone(),
            status(self.0.status).1.to_owned(),
            detail.ja.clone(),
        ]
    }
}

/// Returns the result of a batch that has run.
pub(super) fn finished(all: Vec<Line>) -> Done {
    let tone = all.iter().map(|line| status(line.status).0).min().unwrap_or(Tone::Good).min(Tone::Good);
    let text = match tone {
        _ if all.iter().map(|line| line.status).max() == Some(Status::Suspended) => crate::orders::suspended_text(),
        _ if all.iter().map(|line| line.status).max() == Some(Status::Blocked) => text!(
            "署名しましたが、拠点がまだ適用できない指示があります。原因がなくなると自動的に実行されるため、繰り返さないでください。不要なら、作業一覧から却下してください。",
            "You have signed, but the nodes cannot apply an order yet. It runs by itself once its cause is gone, so do not repeat it. \
             If it is not wanted, decline it in the work list.",
        ),
        Tone::Bad | Tone::Warning if is_form(&all) => text!(
            "完了していません。原因を取り除いて、もう一度操作してください。",
            "It did not complete. Remove the cause and try again.",
        ),
        Tone::Good if is_form(&all) => text!("完了しました。", "It is done."),
        Tone::Bad | Tone::Warning => text!(
            "完了しなかった行があります。原因を取り除いて同じファイルをもう一度送ると、残りだけを処理します。",
            "Some lines did not complete. Remove the cause and send the same files again: only the rest is repeated.",
        ),
        Tone::Info if all.iter().map(|line| line.status).max() == Some(Status::AwaitsCrl) => text!(
            "署名しました。最新の CRL が登録されると、自動的に実行されます。",
            "You have signed. It runs by itself once a fresh CRL is loaded.",
        ),
        Tone::Info if all.iter().all(|line| line.status != Status::InInbox) => text!(
            "署名しました。拠点が次の鍵をバックアップすると、自動的に切り替わります。",
            "You have signed. The nodes switch once the sites have backed the next key up.",
        ),
        Tone::Info => text!(
            "署名しました。承認箱で残りの承認を待っています。",
            "You have signed. The orders wait in the inbox for the remaining approvals.",
        ),
        Tone::Good | Tone::Neutral => text!("すべての行が完了しました。", "Every line is done."),
    };
    report(all, tone, text)
}

/// Returns the result of a dry run after which there is nothing to approve, or `None` if the batch can go on.
pub(super) fn obstacle(all: &[Line]) -> Option<Done> {
    let count = |wanted| all.iter().filter(|line| line.status == wanted).count();
    let (tone, text) = match (count(Status::Invalid), count(Status::Planned)) {
        (0, 1..) => return None,
        (0, 0) => (Tone::Good, text!("処理の必要はありません。", "There is nothing to do.")),
        _ if is_form(all) => (
            Tone::Bad,
            text!(
                "入力内容に誤りがあります。何も実行していません。前のページに戻って直してください。",
                "Nothing was done, because the input is invalid. Go back and correct it.",
            ),
        ),
        (wrong, _) => {
            let text = text!(
                "{wrong} 行に誤りがあります。何も実行していません。修正して、もう一度送ってください。",
                "Nothing was done, because of the invalid lines ({wrong}). Correct them and try again.",
            );
            (Tone::Bad, text)
        }
    };
    Some(report(all.to_vec(), tone, text))
}

/// Renders the totals, and the lines with those that need attention first.
pub(super) fn view(page: &Page, all: &[Line]) -> Markup {
    let mut sorted: Vec<&Line> = all.iter().collect();
    sorted.sort_by_key(|line| (status(line.status).0, line.status));
    let paging = Paging::of(&page.query, sorted.len());
    let state = |of| {
        let (tone, japanese, english) = status(of);
        badge(tone, page.t(japanese, english))
    };
    let first_column = usize::from(is_form(all));
    let rows = paging.rows(&sorted).map(|line| {
        let details = [&line.action, &line.detail].map(|text| text.get(page.language));
        let folds_english = page.language == Language::Japanese && line.status >= Status::Unknown;
        let mut cells = vec![
            html! { @if let Some(number) = line.line { (number) } @else { (plain(&line.source)) } },
            whole(&line.id),
            html! { div.name { (plain(&line.name)) } },
            state(line.status),
            html! {
                (lines(details.into_iter().filter(|text| !text.is_empty())))
                @if folds_english { (english(page.language, [&line.detail.en])) }
            },
        ];
        cells.split_off(first_column)
    });
    html! {
        @if !is_form(all) {
            p #totals .actions.spaced {
                @for same in sorted.chunk_by(|one, other| one.status == other.status) { span { (state(same[0].status)) " " (same.len()) } }
            }
        }
        @if !all.is_empty() {
            (table(&page.t(["行・ファイル", "ID", "名前", "状態", "内容"], ["Line or file", "Identifier", "Name", "State", "Details"])[first_column..], rows))
            (paging.links(page.language, &page.path, &page.query))
        }
    }
}

const fn status(status: Status) -> (Tone, &'static str, &'static str) {
    match status {
        Status::Planned => (Tone::Info, "実行予定", "Planned"),
        Status::AlreadyDone => (Tone::Neutral, "処理不要", "Already done"),
        Status::Invalid => (Tone::Bad, "誤り", "Invalid"),
        Status::Done => (Tone::Good, "完了", "Done"),
        Status::AwaitsBackup => (Tone::Info, "バックアップ待ち", "Waiting for a backup"),
        Status::AwaitsCrl => (Tone::Info, "CRL 待ち", "Waiting for a CRL"),
        Status::Blocked => (Tone::Warning, "適用待ち", "Blocked"),
        Status::InInbox => (Tone::Info, "承認待ち", "In the inbox"),
        Status::Suspended => (Tone::Warning, "一時停止中・永久停止は未完了", "Suspended, not revoked"),
        Status::Failed => (Tone::Bad, "失敗", "Failed"),
        Status::Unknown => (Tone::Warning, "結果不明", "Unknown"),
        Status::NotSent => (Tone::Warning, "未送信", "Not sent"),
    }
}
