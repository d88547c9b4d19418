//! The page of an offer, on which the officer reads and signs. It is the only one that takes a passphrase.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use maud::{Markup, html};
use warifu_client::keys::{OfficerKey, OfficerKeyError, OfficerKeyFile, Passphrase};
use warifu_pages::{Explain as _, text};

use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::offers::{ApprovalOffer, Stage};
use crate::page::Page;
use crate::posted_form::PostedForm;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/review/{id}", get(review).post(approve))
}

async fn review(State(app): State<Arc<App>>, page: Page, Path(id): Path<String>) -> Reply {
    let offer = app.offers.find(&id)?;
    Ok(show(&app, &page, &offer).await)
}

/// Shows an offer, or the job that it has become.
pub(super) async fn show(app: &App, page: &Page, offer: &ApprovalOffer) -> Response {
    let stage = offer.stage.lock().await;
    if let Some(job) = &stage.job {
        return Redirect::to(job).into_response();
    }
    let content = html! {
        @for view in &offer.views { (view(page)) }
        @if stage.work.is_some() { (form(page, offer, &stage, app.key_file.is_on_token())) }
        @if let Some(view) = &offer.after { (view(page)) }
    };
    page.show(offer.tab, offer.title.get(page.language), &content)
}

fn form(page: &Page, offer: &ApprovalOffer, stage: &Stage, is_on_token: bool) -> Markup {
    let officer = &page.officer.id;
    let label = match is_on_token {
        true => page.t(format!("{officer} のトークンの PIN"), format!("PIN of the token of {officer}")),
        false => page.t(format!("{officer} の鍵のパスフレーズ"), format!("Passphrase of the key of {officer}")),
    };
    html! {
        form #approve .card.approve method="post" action=(offer.path()) autocomplete="off" {
            @if let Some(failure) = &stage.failure { (page.failure(failure)) }
            (page.token())
            input type="hidden" name="attempt" value=(stage.attempts);
            label.field {
                (label)
                input type="password" name="passphrase" autocomplete="off" required autofocus[stage.failure.is_some()];
            }
            p.quiet { (page.t("この操作にだけ使い、保存しません。", "It is used for this action only, and is not kept.")) }
            div.actions {
                button.danger[offer.is_dangerous] { (page.say(&offer.button)) }
                a.button.secondary href=(offer.tab.path()) { (page.t("キャンセル", "Cancel")) }
            }
        }
    }
}

async fn approve(State(app): State<Arc<App>>, Path(id): Path<String>, form: PostedForm) -> Reply {
    let offer = app.offers.find(&id)?;
    // A double click drops the first request, whose attempt must still come to its end.
    tokio::spawn(async move {
        let mut stage = offer.stage.lock().await;
        if stage.work.is_some() && form.text("attempt") == stage.attempts.to_string() {
            stage.attempts += 1;
            stage.failure = attempt(&app, &offer, &mut stage, form).await.err();
        }
        Ok(Redirect::to(&stage.job.clone().unwrap_or_else(|| offer.path())).into_response())
    })
    .await
    .map_err(Failure::other)?
}

/// Tries the passphrase once, and starts the offer's work if it opens the key.
async fn attempt(app: &Arc<App>, offer: &ApprovalOffer, stage: &mut Stage, form: PostedForm) -> Result<(), Failure> {
    let file = app.key_file.clone();
    let key = tokio::task::spawn_blocking(move || open_key(&file, &form)).await.map_err(Failure::other)??;
    let (work, own) = (stage.work.take().ok_or_else(Failure::gone)?, Arc::clone(app));
    let job = app.jobs.start(offer.tab, offer.title.clone(), move |job| async move {
        let outcome = work(key, job).await;
        own.outdate_waiting();
        outcome
    });
    stage.job = Some(job?.path());
    Ok(())
}

fn open_key(file: &OfficerKeyFile, form: &PostedForm) -> Result<OfficerKey, Failure> {
    let passphrase = Passphrase::new(form.raw("passphrase").to_owned()).map_err(OfficerKeyError::from);
    passphrase.and_then(|passphrase| file.open(&passphrase)).map_err(|error| {
        let cause = error.japanese();
        Failure::input(text!("{cause}何も署名していません。", "The key could not be opened. Nothing was signed."))
            .because(&error)
    })
}
