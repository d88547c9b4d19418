//! The platforms, portals and other clients that orders admit, and the form for a new terminal's code.

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use maud::{Markup, html};
use warifu_client::terminal::TerminalCodeError;
use warifu_core::directory::fold;
use warifu_desk::batch::{BatchRequest, List};
use warifu_desk::clients::{self, ClientRow};
use warifu_pages::{Explain as _, text};
use warifu_protocol::clients::OrderedRole;
use warifu_protocol::description::OrderKind;
use warifu_protocol::{CommandClass, Name};

use super::batches::{inputs, note, prepare};
use super::holder_actions::row_button;
use super::lists;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::orders::offer_order;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Paging, Tone, badge, empty, select, table};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/lists/clients", get(list).post(remove))
        .route("/clients/admit", post(admit))
        .route("/clients/facilities", post(change_facilities))
        .route("/clients/terminal", post(enrol_terminal))
}

async fn list(State(app): State<Arc<App>>, page: Page) -> Reply {
    let (mut rows, wanted) = (clients::list(&app.sites).await?, fold(page.query.text("q")));
    let fits = |name: &Name| fold(name.as_str()).contains(&wanted);
    rows.retain(|row| fits(&row.client) || row.facilities.iter().any(fits));
    Ok(page.show(Tab::Lists, page.t("一覧", "Lists"), &view(&page, &rows)))
}

async fn remove(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    offer_order(&app, Tab::Lists, clients::removal(&app.sites, form.required("client")?).await?, None).await
}

async fn admit(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let role = OrderedRole::ALL.into_iter().find(|role| role.word() == form.text("role")).ok_or_else(Failure::gone)?;
    let facilities = Vec::from_iter(form.optional("facility")?);
    if !role.has_facilities() && !facilities.is_empty() {
        return Err(Failure::input(text!(
            "施設を担当するのはプラットフォームだけです。",
            "Only a platform has facilities."
        )));
    }
    let certificate = form.file("certificate")?;
    let key = clients::client_key_in(Path::new(&certificate.name), &certificate.bytes).map_err(|error| {
        let advice = text!(
            "クライアント自身の TLS 証明書を 1 枚だけ含むファイルを選んでください。",
            "Choose a file that has only the client's own TLS certificate."
        );
        Failure::input(advice).because(&error)
    })?;
    let command = clients::admission(&app.sites, form.required("client")?, role, key, facilities).await?;
    offer_order(&app, Tab::Lists, command, None).await
}

async fn change_facilities(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let list = match (form.optional::<Name>("facility")?, form.files.is_empty()) {
        (Some(facility), true) => List::of_row(&[("facility", Some(facility.to_string()))]),
        (None, false) => List { input: inputs(&form)?.swap_remove(0), as_written: false },
        _ => {
            let text =
                text!("医療機関コードか表の、どちらか一方を指定してください。", "Give either a facility or a list.");
            return Err(Failure::input(text));
        }
    };
    let (kind, are_added) = match form.text("change") {
        "add" => (OrderKind::ClientFacilitiesAdded, true),
        "withdraw" => (OrderKind::ClientFacilitiesWithdrawn, false),
        _ => return Err(Failure::gone()),
    };
    let request = BatchRequest::PlatformFacilities { client: form.required("client")?, list, are_added };
    prepare(&app, Tab::Lists, kind.title(), request)
}

async fn enrol_terminal(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let code = form.text("code").parse().map_err(|error: TerminalCodeError| Failure::input(error.text()))?;
    let request =
        BatchRequest::TerminalByCode { facility: form.required("facility")?, code, name: note(&form, "name")? };
    prepare(&app, Tab::Lists, OrderKind::TerminalEnrolled.title(), request)
}

pub(super) fn view(page: &Page, rows: &[ClientRow]) -> Markup {
    let paging = Paging::of(&page.query, rows.len());
    let cells = paging.rows(rows).map(|row| {
        let client = ("client", row.client.as_str());
        vec![
            html! { strong { (row.client) } div.quiet { code { (row.spki) } } },
            page.say(&row.role.text()),
            html! { @if row.role.has_facilities() { (row.facilities.len()) } },
            if row.removed {
                badge(Tone::Neutral, page.t("削除済み", "Removed"))
            } else {
                row_button(page, row.role.removal_class(), "/lists/clients", client, page.t("削除する", "Remove"))
            },
        ]
    });
    let headings = page.t(
        ["クライアントと TLS 鍵", "役割", "担当施設数", "操作"],
        ["Client and TLS key", "Role", "Facilities", "Action"],
    );
    html! {
        (lists::heading(page, "clients"))
        p.quiet { (page.t(
            "指示で許可したクライアントの一覧です。設定ファイルだけにあるクライアントは載りません。",
            "These are the clients that orders have admitted. Those that only a configuration file lists are not shown.",
        )) }
        @if rows.is_empty() { (empty(page.t("該当するものはありません。", "There are none."))) } @else {
            (table(&headings, cells))
            (paging.links(page.language, &page.path, &page.query))
        }
        div.columns { (admission_form(page)) (facilities_form(page)) }
    }
}

fn admission_form(page: &Page) -> Markup {
    let roles = OrderedRole::ALL.into_iter().filter(|role| page.can(role.admission_class()));
    let roles = Vec::from_iter(roles.map(|role| (role, role.text())));
    let options = roles.iter().map(|(role, text)| (role.word().to_owned(), text.get(page.language)));
    html! {
        @if !roles.is_empty() {
            form.card method="post" action="/clients/admit" enctype="multipart/form-data" autocomplete="off" {
                h2 { (page.t("クライアントを許可する", "Admit a client")) }
                (page.token())
                label.field { (page.t("クライアントの ID", "Client's identifier")) input name="client" required; }
                (select(page.t("役割", "Role"), "role", &page.query, options))
                label.field { (page.t("TLS 証明書", "TLS certificate")) input type="file" name="certificate" required; }
                @if roles.iter().any(|(role, _)| role.has_facilities()) {
                    label.field { (page.t("最初の医療機関コード（任意）", "First facility (optional)")) input name="facility"; }
                }
                button { (page.t("内容を確認", "Review")) }
            }
        }
    }
}

fn facilities_form(page: &Page) -> Markup {
    let changes = [
        ("add", OrderedRole::Platform.admission_class(), page.t("担当に追加する", "Add to the platform")),
        ("withdraw", OrderedRole::Platform.removal_class(), page.t("担当から外す", "Withdraw from the platform")),
    ];
    let changes = changes.into_iter().filter(|(_, class, _)| page.can(*class));
    let changes = Vec::from_iter(changes.map(|(value, _, label)| (value.to_owned(), label)));
    html! {
        @if !changes.is_empty() {
            form.card method="post" action="/clients/facilities" enctype="multipart/form-data" autocomplete="off" {
                h2 { (page.t("担当施設を変更する", "Change a platform's facilities")) }
                (page.token())
                label.field { (page.t("プラットフォームの ID", "Platform's identifier")) input name="client" required; }
                (select(page.t("変更", "Change"), "change", &page.query, changes))
                label.field { (page.t("医療機関コード", "Facility")) input name="facility"; }
                label.field { (page.t("または表（CSV か Excel のブック）", "Or a list (CSV or Excel workbook)")) input type="file" name="files"; }
                button { (page.t("内容を確認", "Review")) }
            }
        }
    }
}

/// Renders the form for a terminal's code. The console never shows a code, which an officer could copy from the screen.
pub(super) fn terminal_form(page: &Page) -> Markup {
    html! {
        @if page.can(CommandClass::Facility) {
            form.card.narrow method="post" action="/clients/terminal" autocomplete="off" {
                h2 { (page.t("コードで端末を登録する", "Enrol a terminal by its code")) }
                p.quiet { (page.t(
                    "施設に電話をかけ、端末に表示されたコードを読み上げてもらってください。",
                    "Call the facility, and have the code read out that its terminal shows.",
                )) }
                (page.token())
                label.field { (page.t("医療機関コード", "Facility")) input name="facility" required; }
                label.field { (page.t("端末コード", "Terminal's code")) input name="code" required spellcheck="false"; }
                label.field { (page.t("端末名（任意）", "Terminal's name (optional)")) input name="name"; }
                button { (page.t("内容を確認", "Review")) }
            }
        }
    }
}
