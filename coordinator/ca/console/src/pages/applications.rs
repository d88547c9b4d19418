//! Holders' applications: the list, and the officer's decisions.

use std::num::NonZeroUsize;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use maud::{Markup, html};
use warifu_application::{Dossier, RegistrarClient, Stage};
use warifu_desk::applications::ApprovalBatch;
use warifu_pages::{Text, text};
use warifu_protocol::{Note, OfficerRole};

use super::application::{self, rows};
use super::approval_batch::offer;
use super::batches::note;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::encode;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Paging, ROWS_PER_PAGE, Tone, empty, remarks, search, subtabs};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/applications", get(list))
        .route("/applications/accept", post(accept_all))
        .route("/applications/continue", post(resume))
        .route("/applications/{id}", get(show))
        .route("/applications/{id}/accept", post(accept))
        .route("/applications/{id}/refuse", post(refuse))
}

/// The parts of the list: the value of `show`, the names, and the stages.
const PARTS: [(&str, &str, &str, &[Stage]); 4] = [
    ("", "審査待ち", "To decide", &[Stage::Review]),
    ("running", "処理中", "In progress", &Stage::DECIDED),
    ("done", "完了", "Done", &[Stage::Done]),
    ("refused", "却下", "Refused", &[Stage::Refused]),
];

/// Applications of one approval batch, whose orders one page shows. The others wait for the next approval batch.
const APPROVAL_BATCH_MAX: NonZeroUsize = NonZeroUsize::new(1_000).expect("it is not zero");

fn registrar(app: &App) -> Result<RegistrarClient, Failure> {
    app.registrar.clone().ok_or_else(|| Failure::input(no_registrar()))
}

fn no_registrar() -> Text {
    text!(
        "登録局が設定されていません。申請を扱うには、登録局のアドレスを指定してコンソールを起動してください。",
        "No registrar is configured. To decide applications, start the console with the registrar's address.",
    )
}

async fn list(State(app): State<Arc<App>>, page: Page) -> Reply {
    let title = page.t("申請", "Applications");
    let Some(registrar) = &app.registrar else {
        return Ok(page.show(Tab::Applications, title, &empty(no_registrar().get(page.language))));
    };
    let (part, .., stages) = PARTS.into_iter().find(|part| part.0 == page.query.text("show")).unwrap_or(PARTS[0]);
    let words = page.query.text("q");
    let stages = if words.is_empty() { stages } else { &[] };
    let found = registrar.search_all(stages, words, page.query.optional("after")?.unwrap_or(0), ROWS_PER_PAGE).await?;
    let damaged = remarks(Tone::Bad, page.language, &Vec::from_iter(found.warnings()));
    Ok(page.show(
        Tab::Applications,
        title,
        &html! { (damaged) (list_view(&page, part, &found.applications, found.next)) },
    ))
}

/// Renders one part of the list. `next` is the place of the applications that follow these.
pub(super) fn list_view(page: &Page, part: &str, dossiers: &[Dossier], next: Option<i64>) -> Markup {
    let words = page.query.text("q");
    let tabs = PARTS.map(|(value, japanese, english, _)| {
        (format!("/applications?show={value}"), page.t(japanese, english).to_owned(), value == part && words.is_empty())
    });
    let paging = Paging::of(&page.query, dossiers.len());
    let is_whole = next.is_none() && page.query.text("after").is_empty();
    html! {
        (subtabs(tabs))
        (search(page.language, &page.query, "show"))
        @if dossiers.is_empty() {
            (empty(page.t("該当する申請はありません。", "There are no such applications.")))
        } @else {
            @if page.officer.role != OfficerRole::Auditor && words.is_empty() { (actions(page, dossiers, is_whole)) }
            (rows(page, paging.rows(dossiers)))
            (paging.links(page.language, "/applications", &page.query))
        }
        @if let Some(after) = next {
            p { a href={ "/applications?show=" (part) "&q=" (encode(words)) "&after=" (after) } { (page.t("これより後の申請", "Later applications")) } }
        }
    }
}

fn actions(page: &Page, dossiers: &[Dossier], is_whole: bool) -> Markup {
    let passed = dossiers.iter().filter(|dossier| dossier.has_passed()).count();
    let others_may_pass = !is_whole && dossiers.iter().any(|dossier| dossier.status.stage == Stage::Review);
    let accept = if is_whole {
        page.t(
            format!("すべての確認を通過した {passed} 件を受理"),
            format!("Accept the {passed} that passed every check"),
        )
    } else {
        page.t(
            format!("すべての確認を通過した申請を {APPROVAL_BATCH_MAX} 件まで受理"),
            format!("Accept up to {APPROVAL_BATCH_MAX} that passed every check"),
        )
    };
    html! {
        @if passed > 0 || others_may_pass {
            form.actions.spaced method="post" action="/applications/accept" {
                (page.token())
                button { (accept) }
            }
        }
        @if dossiers.iter().any(|dossier| Stage::DECIDED.contains(&dossier.status.stage)) {
            form.actions.spaced method="post" action="/applications/continue" {
                (page.token()) button { (page.t("自分の担当分を進める", "Continue with my part")) }
            }
        }
    }
}

async fn show(State(app): State<Arc<App>>, Path(id): Path<String>, page: Page) -> Reply {
    let dossier = registrar(&app)?.fresh_dossier(&id).await?;
    Ok(page.show(Tab::Applications, dossier.application.name.as_str(), &application::view(&page, &dossier)))
}

async fn accept_all(State(app): State<Arc<App>>, _: PostedForm) -> Reply {
    let mut dossiers = registrar(&app)?.dossiers(&[Stage::Review]).await?;
    dossiers.retain(Dossier::has_passed);
    let approval_batch =
        ApprovalBatch::accept_some(app.inbox().await?, registrar(&app)?, dossiers, APPROVAL_BATCH_MAX, &app.officer)
            .await?;
    offer(&app, Tab::Applications, text!("申請を受理", "Accept applications"), approval_batch, None).await
}

async fn accept(State(app): State<Arc<App>>, Path(id): Path<String>, form: PostedForm) -> Reply {
    let (dossiers, checked) = (vec![registrar(&app)?.dossier(&id).await?], note(&form, "checked")?);
    let approval_batch =
        ApprovalBatch::accept(app.inbox().await?, registrar(&app)?, dossiers, checked.as_ref(), &app.officer).await?;
    offer(&app, Tab::Applications, text!("申請を受理", "Accept applications"), approval_batch, checked).await
}

async fn refuse(State(app): State<Arc<App>>, Path(id): Path<String>, form: PostedForm) -> Reply {
    let (dossiers, reason): (_, Note) = (vec![registrar(&app)?.dossier(&id).await?], form.text("reason").parse()?);
    let approval_batch =
        ApprovalBatch::refuse(app.inbox().await?, registrar(&app)?, dossiers, &reason, &app.officer).await?;
    offer(&app, Tab::Applications, text!("申請を却下", "Refuse the application"), approval_batch, Some(reason)).await
}

async fn resume(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let (only, inbox, registrar) = (form.optional("id")?, app.inbox().await?, registrar(&app)?);
    let approval_batch = ApprovalBatch::resume_ready(inbox, registrar, only, APPROVAL_BATCH_MAX, &app.officer).await?;
    offer(
        &app,
        Tab::Applications,
        text!("申請の処理を進める", "Continue the accepted applications"),
        approval_batch,
        None,
    )
    .await
}
