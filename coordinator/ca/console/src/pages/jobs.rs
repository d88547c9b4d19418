//! The page of a job, and the files that it yields.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use maud::{Markup, html};
use warifu_pages::text;

use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::{Download, Job};
use crate::page::Page;
use crate::widgets::{Tone, badge, banner, lines, remarks, table, time};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/jobs/{id}", get(watch)).route("/jobs/{id}/{name}", get(file))
}

async fn watch(State(app): State<Arc<App>>, page: Page, Path(id): Path<String>) -> Reply {
    let job = app.jobs.find(&id)?;
    let has_ended = tokio::time::timeout(PATIENCE, job.ended()).await.is_ok();
    if let Some(Ok(done)) = &job.state().outcome
        && let Some(path) = &done.forward
    {
        return Ok(Redirect::to(path).into_response());
    }
    let page = Page { waiting: app.waiting(), ..page };
    let (title, content) = (job.title.get(page.language), view(&page, &job, has_ended));
    Ok(if has_ended { page.show(job.tab, title, &content) } else { page.show_live(job.tab, title, &content) })
}

fn view(page: &Page, job: &Job, has_ended: bool) -> Markup {
    let state = job.state();
    let broken = text!(
        "内部エラーで処理が止まりました。現在の状態を確認してください。",
        "An internal error stopped this job. Check the current state.",
    );
    html! {
        @match &state.outcome {
            Some(Ok(done)) => {
                (banner(done.tone, &html! { strong #result { (page.say(&done.text)) } }))
                div.actions.spaced {
                    @for Download { name, .. } in &done.downloads {
                        a.button href={ (job.path()) "/" (name) } download { (page.t(format!("{name} を保存"), format!("Save {name}"))) }
                    }
                    @if let Some((path, text)) = &done.next { a.button.secondary href=(path) { (page.say(text)) } }
                }
                @if let Some(details) = &done.details { (details(page)) }
            }
            Some(Err(failure)) => {
                (page.failure(failure))
                p { a.button.secondary href=(job.tab.path()) { (page.t("戻る", "Go back")) } }
            }
            None if has_ended => { (page.failure(&Failure::input(broken))) }
            None => {
                div #running .card role="status" {
                    h2 { (page.t("処理中です", "In progress")) }
                    @match state.count {
                        Some((done, total)) => { p { progress value=(done) max=(total) {} " " (done) " / " (total) } }
                        None => { p { progress {} } }
                    }
                    (lines(state.activity.iter().map(|text| text.get(page.language))))
                    p.quiet {
                        (page.t(
                            "このページを離れても処理は続きます。「一括処理」の履歴から戻れます。",
                            "The job continues if you leave this page. You can return to it from Batches.",
                        ))
                    }
                }
            }
        }
        (remarks(Tone::Warning, page.language, &Vec::from(state.warnings.clone())))
        @if !state.notes.is_empty() {
            details open[!has_ended] { summary { (page.t("処理ログ", "Log")) } div.quiet { (lines(state.notes.iter().map(|text| text.get(page.language)))) } }
        }
    }
}

/// Renders the jobs of this run that have a result to return to, the latest first.
pub(super) fn recent(page: &Page, jobs: &[Job]) -> Markup {
    let row = |job: &Job| {
        let state = match &job.state().outcome {
            Some(Ok(done)) if done.forward.is_some() => return None,
            Some(Ok(done)) if done.tone > Tone::Warning => badge(Tone::Good, page.t("終了", "Finished")),
            None if !job.has_ended() => badge(Tone::Info, page.t("処理中", "Running")),
            _ => badge(Tone::Bad, page.t("要確認", "Needs attention")),
        };
        Some(vec![html! { a href=(job.path()) { (page.say(&job.title)) } }, time(job.started), state])
    };
    let rows: Vec<_> = jobs.iter().rev().filter_map(row).collect();
    html! {
        @if !rows.is_empty() {
            h2 { (page.t("このコンソールでの処理の履歴", "Recent jobs of this console")) }
            (table(&page.t(["処理", "開始", "状態"], ["Job", "Started", "State"]), rows))
        }
    }
}

async fn file(State(app): State<Arc<App>>, Path((id, name)): Path<(String, String)>) -> Reply {
    let job = app.jobs.find(&id)?;
    let state = job.state();
    let mut files = state.outcome.iter().flatten().flat_map(|done| &done.downloads);
    files.find(|file| file.name == name).cloned().map(download).ok_or_else(Failure::not_found)
}

/// Sends a file that the browser saves and never displays.
pub(super) fn download(Download { name, bytes }: Download) -> Response {
    let disposition = format!("attachment; filename=\"{name}\"");
    ([(CONTENT_TYPE, "application/octet-stream".to_owned()), (CONTENT_DISPOSITION, disposition)], bytes).into_response()
}

/// A job that ends within this time shows its result without a progress page.
const PATIENCE: Duration = Duration::from_millis(1500);
