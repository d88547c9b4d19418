//! The forms that enrol or rename one person.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_desk::Request;
use warifu_desk::batch::{Input, List};
use warifu_desk::credential::NewNames;
use warifu_desk::directory::{CredentialRef, HolderRow, Tabular, csv};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::{CredentialId, SubjectFieldsError, printable};

use super::batches::{key_fields, note, start_enrolment};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::offers::ApprovalOffer;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, remarks};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/enrol", get(ask).post(enrol))
}

/// The form as a list of one line, so that it gets every check of a list.
impl Tabular for &PostedForm {
    const HEADER: &'static [&'static str] = &["holder", "common_name", "serial_number", "kanji", "kana"];

    fn cells(&self) -> Vec<String> {
        Self::HEADER.iter().map(|field| self.text(field).to_owned()).collect()
    }
}

async fn ask(State(app): State<Arc<App>>, page: Page) -> Reply {
    let content = html! {
        form.card.narrow method="post" action="/enrol" {
            (page.token())
            (names(&page, None))
            label.field { (page.t("登録番号", "Number")) input name="serial_number" required autocomplete="off"; }
            label.field { (page.t("ID（例：physician-123456）", "Identifier, such as physician-123456")) input name="holder" required autocomplete="off"; }
            (key_fields(&page, &app.desk().await.unwrap_or_else(|_| app.known_desk()).cluster))
            button { (page.t("内容を確認", "Review")) }
        }
    };
    Ok(page.show(Tab::Holders, page.t("加入者を 1 名登録", "Enrol one holder"), &content))
}

async fn enrol(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let input = Input { name: "form".to_owned(), bytes: csv(&[&form]) };
    start_enrolment(&app, Tab::Holders, List { input, as_written: true }, &form)
}

/// Renders the fields of a person's names, with those that she has.
pub(super) fn names(page: &Page, row: Option<&HolderRow>) -> Markup {
    html! {
        label.field { (page.t("氏名", "Name in Japanese")) input name="kanji" value=[row.and_then(|row| row.kanji.as_deref()).map(printable::line)] autocomplete="off"; }
        label.field { (page.t("ふりがな", "Reading")) input name="kana" value=[row.and_then(|row| row.kana.as_deref()).map(printable::line)] autocomplete="off"; }
        label.field { (page.t("ローマ字氏名", "Latin name")) input name="common_name" value=[row.map(|row| row.subject.common_name())] required autocomplete="off"; }
    }
}

/// Offers the orders for the names that the form changes.
pub(super) async fn rename(app: &App, credential: CredentialId, form: &PostedForm) -> Reply {
    let (inbox, row) = (app.inbox().await?, app.sites.credential(&CredentialRef::Credential(credential)).await?);
    let wrong = |error: SubjectFieldsError| {
        Failure::input(Text::new(error.japanese(), "Check the Latin name.")).because(&error)
    };
    let (common_name, kanji, kana) =
        (Some(form.text("common_name").to_owned()), note(form, "kanji")?, note(form, "kana")?);
    let commands =
        NewNames { common_name, kanji, kana, ..NewNames::default() }.commands(credential, Some(&row)).map_err(wrong)?;
    if commands.is_empty() {
        return Err(Failure::input(text!("氏名が変更されていません。", "No name was changed.")));
    }
    let advice = [text!(
        "承認の後、証明書を更新してください。それまでの署名には、以前の氏名の証明書が付きます。",
        "Renew the certificate after the approval. Until then, signatures carry the certificate with the earlier name."
    )];
    let offer = ApprovalOffer::new(Tab::Holders, text!("氏名の変更", "Rename"))
        .details(move |page| remarks(Tone::Info, page.language, &advice));
    Ok(app.offer(offer.requests(inbox.desk(), commands.into_iter().map(Request::order).collect()).await?))
}
