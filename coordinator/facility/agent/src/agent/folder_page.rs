//! A folder's page, on which a person releases files that wait or were refused.
//!
//! It shows their names, and a release leads to a signature. It therefore needs a token, which lies in the folder: whoever
//! can read that knows the names already.

use std::sync::Arc;

use axum::extract::{Form, Query, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode};
use maud::{Markup, html};
use parking_lot::Mutex;
use serde::Deserialize;
use warifu_pages::{Language, Localize as _, negotiate_language};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Sha256, printable};

use crate::agent::app::App;
use crate::agent::folder::link::{LINK_FILE, PATH};
use crate::agent::pages::{HOME, home_link, label, notice};
use crate::shared::activity::{FolderState, ListedFile, Wait};
use crate::shared::config::FolderConfig;
use crate::shared::layout::{hidden, localized, page};
use crate::shared::page_texts::PageText;

/// Waiting files on the page. The others follow when these are gone.
const ROWS_MAX: usize = 200;
/// A released file is signed, or refused again, within this time.
const RETURN_SECONDS: u32 = 4;

#[derive(Deserialize)]
pub(crate) struct Fields {
    #[serde(default)]
    token: String,
    lang: Option<String>,
    version: Option<Sha256>,
}

/// Compares hashes, so that the timing reveals nothing.
fn folder_of<'a>(app: &'a App, token: &str) -> Option<&'a (FolderConfig, Mutex<FolderState>)> {
    let ids = app.file_ids.as_ref()?;
    app.agent.folders.iter().find(|(folder, _)| sha256(ids.token(&folder.path).as_bytes()) == sha256(token.as_bytes()))
}

fn without_token(language: Language) -> Response {
    let text = warifu_pages::text!(
        "このページは、監視フォルダーの中の {LINK_FILE} から開いてください。",
        "Open this page through {LINK_FILE} in the watched folder."
    );
    (StatusCode::FORBIDDEN, notice(language, text.get(language))).into_response()
}

pub(crate) async fn show(State(app): State<Arc<App>>, Query(fields): Query<Fields>, headers: HeaderMap) -> Response {
    let language = negotiate_language(fields.lang.as_deref(), &headers);
    let Some((folder, state)) = folder_of(&app, &fields.token) else { return without_token(language) };
    let (here, state) = ([("token", fields.token.as_str())], state.lock().clone());
    let card = |file: &ListedFile, reason: &str, action: Option<&str>| {
        html! {
            section.card {
                div {
                    p { strong { (printable::line(&file.path.file_name().unwrap_or_default().to_string_lossy())) } }
                    p.quiet { (file.modified.format_in_japan("%Y-%m-%d %H:%M:%S")) " · " (file.bytes) (language.pick(" バイト", " bytes")) }
                    p { (reason) }
                }
                @if let Some(action) = action {
                    form.actions method="post" action=(PATH) {
                        (hidden(&here))
                        (hidden(&[("lang", language.code()), ("version", &file.version.to_string())]))
                        button { (action) }
                    }
                }
            }
        }
    };
    let complete = language.pick("内容はすべてそろっています。署名する", "It is complete: sign it");
    let waive = language.pick("確認を免除して署名する", "Waive that, and sign it");
    let content = html! {
        h2 { (PageText::Waiting.localize(language)) ": " (label(&app, &folder.holder)) }
        p.quiet { (folder.path.display()) }
        @if state.waiting.is_empty() && state.refused.is_empty() {
            p.banner.good role="status" { (language.pick("待っているファイルはありません。", "No file is waiting.")) }
        }
        @for (file, refusal) in &state.refused { (card(file, &localized(language, refusal), Some(waive))) }
        @for (file, wait) in state.waiting.iter().take(ROWS_MAX) {
            (card(file, reason(*wait, language), (*wait == Wait::Completion).then_some(complete)))
        }
        @if let more @ 1.. = state.waiting.len().saturating_sub(ROWS_MAX) {
            p.quiet { (language.pick("このほかに待っているファイル: ", "Further files that wait: ")) (more) }
        }
        (home_link(language))
    };
    page(language, None, (PATH, &here), &content).into_response()
}

/// Releases one version of one file.
pub(crate) async fn release(State(app): State<Arc<App>>, headers: HeaderMap, Form(fields): Form<Fields>) -> Response {
    let language = negotiate_language(fields.lang.as_deref(), &headers);
    let Some((folder, state)) = folder_of(&app, &fields.token) else { return without_token(language) };
    let mut state = state.lock();
    let shown = state.waiting.iter().map(|(file, _)| file).chain(state.refused.iter().map(|(file, _)| file));
    let version = shown.map(|file| file.version).find(|version| Some(*version) == fields.version);
    state.released.extend(version);
    drop(state);
    let text = if version.is_some() {
        tracing::info!(holder = %folder.holder, "a person has released a file");
        language.pick(
            "ファイルが変わっていなければ、署名に回します。",
            "The file goes to be signed, unless it has changed.",
        )
    } else {
        language.pick(
            "このファイルは、すでに処理されたか、内容が変わっています。",
            "This file has been dealt with already, or has changed.",
        )
    };
    let back = format!("{PATH}?token={}&lang={}", fields.token, language.code());
    let content = html! {
        p.banner.good[version.is_some()].bad[version.is_none()] role="status" { (text) }
        p { a href=(back) { (PageText::GoBack.localize(language)) } }
    };
    page(language, Some((RETURN_SECONDS, &back)), HOME, &content).into_response()
}

pub(crate) fn reason(wait: Wait, language: Language) -> &'static str {
    match wait {
        Wait::Writer => language.pick("書き込み中です。", "A program is still writing it."),
        Wait::Completion => language.pick(
            "書き込みの完了を確認できません（名前の変更も完了マーカーもありません）。",
            "It may be incomplete: the agent has seen neither its renaming nor its marker file.",
        ),
        Wait::Login => language.pick("ログイン後に署名されます。", "It will be signed after the login."),
        Wait::Retry => language.pick("再試行しています。", "The agent is trying again."),
    }
}

/// Tells where a folder's files are released, if one needs that.
pub(crate) fn banner(folder: &FolderConfig, state: &FolderState, language: Language) -> Option<Markup> {
    let count = state.refused.len() + state.waiting.iter().filter(|(_, wait)| *wait == Wait::Completion).count();
    let link = folder.path.join(LINK_FILE).display().to_string();
    let text = warifu_pages::text!(
        "確認が必要なため署名されていないファイルが {count} 件あります。確認して署名するには、{link} を開いてください。",
        "{count} file(s) are not signed until somebody has checked them. To see and release them, open {link}."
    );
    (count > 0).then(|| html! { (text.get(language)) })
}
