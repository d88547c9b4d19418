//! An approval batch: one page shows all that the officer's key will sign, and the next one the result of each row.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::post;
use maud::{Markup, html};
use warifu_desk::applications::{ApprovalBatch, Choice, Outcome, Row, RowState};
use warifu_desk::work::{Extent, Target};
use warifu_pages::{Text, notes, text};
use warifu_protocol::{Note, Sha256};

use super::{application, inbox};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Done;
use crate::offers::ApprovalOffer;
use crate::orders::after_dealing;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, badge, empty, lines, plain, remarks, table};
use crate::{japanese, words};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/sitting", post(begin))
}

/// Rows of other pages that one approval batch takes, since one page shows all its orders. The rest stay in the list.
pub(super) const OTHER_ROWS_MAX: usize = 1_000;

async fn begin(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let mut choice = Choice { applications: ticked(&form, "application")?, batches: ticked(&form, "batch")? };
    if !form.text("others").is_empty() {
        let list = app.work(Extent::Signatures { has_stop: false }).await;
        if let Some(gap) = list.gaps.iter().find(|gap| gap.is_failure()) {
            return Err(Failure::input(gap.text()));
        }
        let (shown, topic) = (ticked(&form, "shown")?, form.text("topic"));
        let is_other = |target| matches!(target, Target::Application(id) | Target::Batch(id) if !shown.contains(&id));
        let own = list.rows.iter().filter(|row| row.is_routine_for(&app.officer.id) && is_other(row.target));
        for row in own.filter(|row| topic.is_empty() || row.topic.word() == topic).take(OTHER_ROWS_MAX) {
            match row.target {
                Target::Application(id) => choice.applications.extend([id]),
                Target::Batch(id) => choice.batches.extend([id]),
                Target::Holder(..) | Target::Site(_) | Target::Roster | Target::Notice => {}
            }
        }
    }
    if choice.applications.is_empty() && choice.batches.is_empty() {
        return Err(Failure::input(text!("処理する行を選択してください。", "Choose at least one row.")));
    }
    let approval_batch =
        ApprovalBatch::of_rows(app.inbox().await?, app.registrar.clone(), &choice, &app.officer).await?;
    offer(&app, text!("まとめて承認", "Approval batch"), approval_batch, None).await
}

fn ticked(form: &PostedForm, name: &str) -> Result<BTreeSet<Sha256>, Failure> {
    form.all(name).map(|value| value.parse().map_err(|_| Failure::not_found())).collect()
}

/// Shows the decisions, with the officer's `words`, and the orders that the key will sign.
pub(super) async fn offer(app: &App, title: Text, approval_batch: ApprovalBatch, words: Option<Note>) -> Reply {
    let offer = with_remarks(ApprovalOffer::new(Tab::Work, title).button(text!("署名する", "Sign")), &approval_batch);
    if approval_batch.is_empty() {
        return Ok(app.offer(offer));
    }
    let mut offer = with_grounds(offer, &approval_batch, words);
    let orders = approval_batch.orders();
    if !orders.is_empty() {
        offer = offer.orders_of(&app.known_desk(), &orders, approval_batch.applications()).await?;
    }
    let may_deal = approval_batch.may_deal(&app.officer);
    if may_deal {
        offer = offer.details(inbox::dealing_notice);
    }
    Ok(app.offer(offer.run(move |key, job| async move { Ok(result(approval_batch.run(&key, &job).await?, may_deal)) })))
}

/// Adds the rows that have failed or wait for somebody else.
fn with_remarks(offer: ApprovalOffer, approval_batch: &ApprovalBatch) -> ApprovalOffer {
    let mut rows = approval_batch.rows();
    rows.retain(|row| !row.notes.is_empty());
    let is_empty = approval_batch.is_empty();
    let later = approval_batch.later_text();
    offer.details(move |page| {
        html! {
            @if is_empty { (empty(page.t("いま署名できるものはありません。", "There is nothing that you can sign now."))) }
            @if !rows.is_empty() { h2 { (page.t("補足のある行", "Rows with a remark")) } (rows_view(page, &rows)) }
            (remarks(Tone::Info, page.language, later.as_slice()))
        }
    })
}

/// Adds the applications and the batches behind the orders.
fn with_grounds(offer: ApprovalOffer, approval_batch: &ApprovalBatch, words: Option<Note>) -> ApprovalOffer {
    let decided = approval_batch.decided().to_vec();
    let (grounds, is_accepting) = (approval_batch.grounds(), approval_batch.accepts());
    let batches = Vec::from_iter(approval_batch.approved().map(<[_]>::to_vec));
    let declined = Vec::from_iter(approval_batch.declined().map(japanese::title));
    offer.details(move |page| {
        html! {
            @if !decided.is_empty() {
                @if is_accepting { h2 { (page.t("受理する申請", "Applications that you accept")) } }
                (application::rows(page, &decided))
            }
            @if let [dossier] = decided.as_slice() { (application::comparison(page, dossier)) }
            (lines(grounds.iter().map(|text| text.get(page.language))))
            @if let Some(words) = &words { p { strong { (page.t("記録される文：", "Recorded with your decision: ")) } (notes::shown(page.language, words.as_str())) } }
            @for batch in &batches { h2 { (page.say(&inbox::title(batch))) } (inbox::batch_view(page, batch)) }
            @if !declined.is_empty() { h2 { (page.t("却下する指示", "Orders that you decline")) } (lines(declined.iter().map(|text| text.get(page.language)))) }
        }
    })
}

fn result(Outcome { rows, unfinished, .. }: Outcome, may_deal: bool) -> Done {
    let signed = rows.iter().filter(|row| matches!(row.state, RowState::Signed | RowState::Unfinished)).count();
    let failed = rows.iter().filter(|row| row.state <= RowState::Unknown).count();
    let worst = rows.first().map_or(RowState::Waiting, |row| row.state);
    let text = match worst {
        RowState::Failed | RowState::Unknown => text!(
            "{signed} 件に署名しました。{failed} 件は、処理できなかったか、結果が未確認です。",
            "You have signed for {signed} row(s). {failed} were left out, or have an unknown result."
        ),
        RowState::Unfinished if !unfinished.is_empty() => {
            text!("署名しましたが、完了していない却下があります。", "You have signed, but a refusal is unfinished.")
        }
        RowState::Unfinished => {
            text!("署名しましたが、完了していない指示があります。", "You have signed, but an order is unfinished.")
        }
        RowState::Signed | RowState::Waiting => {
            text!("{signed} 件に署名しました。", "You have signed for {signed} row(s).")
        }
    };
    Done::new(text)
        .tone(tone(worst).max(Tone::Warning))
        .details(move |page| html! { @if may_deal { (after_dealing(page)) } (rows_view(page, &rows)) })
        .next("/".to_owned(), text!("作業一覧へ", "Back to the work list"))
}

fn rows_view(page: &Page, rows: &[Row]) -> Markup {
    let cells = |row: &Row| {
        let list = if row.is_batch { "/inbox/" } else { "/applications/" };
        vec![
            html! {
                @if let Some(name) = &row.name { div.name { (plain(name)) } }
                a.whole href={ (list) (row.id) } { (row.reference) }
            },
            badge(tone(row.state), row.state.text().get(page.language)),
            html! {
                @for note in &row.notes { div { (plain(note.get(page.language))) } }
                @for (kind, status) in &row.orders {
                    div { strong { (page.say(&words::kind(kind))) } " " (plain(status.text().get(page.language))) }
                }
            },
        ]
    };
    table(&page.t(["対象", "結果", "内容"], ["Row", "Result", "Details"]), rows.iter().map(cells))
}

const fn tone(state: RowState) -> Tone {
    match state {
        RowState::Failed => Tone::Bad,
        RowState::Unknown | RowState::Unfinished => Tone::Warning,
        RowState::Signed => Tone::Good,
        RowState::Waiting => Tone::Info,
    }
}
