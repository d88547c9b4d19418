//! One application: its page, and the officer's decisions.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use warifu_application::RegistrarClient;
use warifu_desk::applications::ApprovalBatch;
use warifu_pages::{Text, text};
use warifu_protocol::Note;

use super::application;
use super::approval_batch::offer;
use super::batches::note;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/applications/continue", post(resume))
        .route("/applications/{id}", get(show))
        .route("/applications/{id}/accept", post(accept))
        .route("/applications/{id}/refuse", post(refuse))
}

pub(super) fn registrar(app: &App) -> Result<RegistrarClient, Failure> {
    app.registrar.clone().ok_or_else(|| Failure::input(no_registrar()))
}

fn no_registrar() -> Text {
    text!(
        "登録局が設定されていません。申請を扱うには、登録局のアドレスを指定してコンソールを起動してください。",
        "No registrar is configured. To decide applications, start the console with the registrar's address.",
    )
}

async fn show(State(app): State<Arc<App>>, Path(id): Path<String>, page: Page) -> Reply {
    let dossier = registrar(&app)?.fresh_dossier(&id).await?;
    Ok(page.show(Tab::Work, dossier.application.name.as_str(), &application::view(&page, &dossier)))
}

async fn accept(State(app): State<Arc<App>>, Path(id): Path<String>, form: PostedForm) -> Reply {
    let (dossiers, checked) = (vec![registrar(&app)?.dossier(&id).await?], note(&form, "checked")?);
    let approval_batch =
        ApprovalBatch::accept(app.inbox().await?, registrar(&app)?, dossiers, checked.as_ref(), &app.officer).await?;
    offer(&app, text!("申請を受理", "Accept the application"), approval_batch, checked).await
}

async fn refuse(State(app): State<Arc<App>>, Path(id): Path<String>, form: PostedForm) -> Reply {
    let (dossiers, reason): (_, Note) = (vec![registrar(&app)?.dossier(&id).await?], form.text("reason").parse()?);
    let approval_batch =
        ApprovalBatch::refuse(app.inbox().await?, registrar(&app)?, dossiers, &reason, &app.officer).await?;
    offer(&app, text!("申請を却下", "Refuse the application"), approval_batch, Some(reason)).await
}

async fn resume(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let (only, inbox, registrar) = (form.required("id")?, app.inbox().await?, registrar(&app)?);
    let approval_batch = ApprovalBatch::resume_ready(inbox, registrar, only, &app.officer).await?;
    offer(&app, text!("申請の処理を進める", "Continue the accepted application"), approval_batch, None).await
}
