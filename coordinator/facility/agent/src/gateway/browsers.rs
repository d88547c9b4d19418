//! The steps of a login at which a browser visits the gateway. `login_steps` describes them.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use http::header::SET_COOKIE;
use http::{HeaderMap, HeaderValue, Uri};
use maud::{Markup, html};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use warifu_client::clock::now;
use warifu_pages::Language;
use warifu_protocol::{Name, Sha256};

use super::logins::Finished;
use super::state::Gateway;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::layout::{page, refusal, style};
use crate::shared::login_steps::{ARRIVE, BEGIN, CONFIRM, FINISH, Nonce, PIN, url};
use crate::shared::page_texts::Texts;
use crate::shared::server::run_to_completion;

pub(super) fn routes() -> Router<Arc<Gateway>> {
    Router::new()
        .route("/", get(home))
        .route(BEGIN, get(begin))
        .route(CONFIRM, get(confirm))
        .route(FINISH, get(finish))
        .route("/style.css", get(style))
}

/// Shows an administrator that this browser reaches the gateway and trusts its certificate.
async fn home(headers: HeaderMap) -> Markup {
    let language = Language::negotiate(None, &headers);
    let text = language.of_pair((
        "ゲートウェイに接続できました。ログインは、業務ソフトから開始してください。",
        "You have reached the gateway. Begin the login in your application.",
    ));
    page(language, None, NO_SWITCH, &html! { p.banner.good role="status" { (text) } })
}

#[derive(Deserialize)]
struct BeginQuery {
    link: String,
    #[serde(rename = "return")]
    back: Option<String>,
}

async fn begin(State(gateway): State<Arc<Gateway>>, uri: Uri, headers: HeaderMap) -> Response {
    let step = || {
        let BeginQuery { link, back } = query(&uri)?;
        let link = gateway.link_key.open(&link).ok_or_else(invalid)?;
        let application = gateway.applications.named(&link.application).ok_or_else(invalid)?;
        application.check_sender(&headers)?;
        if back.as_deref().is_some_and(|url| !application.has_page(url) || !is_redirect_target(url)) {
            return Err(ErrorBody::new(Code::ReturnRefused));
        }
        // A browser keeps its cookie, so that a login in one tab does not break that in another.
        let (browser, ticket) = (Nonce::of_cookie(&headers, COOKIE).unwrap_or_else(Nonce::random), Nonce::random());
        let next = to_agent(&gateway, ARRIVE, &link.facility, ticket);
        gateway.logins.lock().begin(link, back, browser, ticket, now())?;
        Ok(([(SET_COOKIE, browser.cookie(COOKIE, true))], next).into_response())
    };
    step().unwrap_or_else(|failure| refuse(&gateway, &headers, &failure))
}

#[derive(Deserialize)]
struct ConfirmQuery {
    ticket: Nonce,
    challenge: Sha256,
}

async fn confirm(State(gateway): State<Arc<Gateway>>, uri: Uri, headers: HeaderMap) -> Response {
    let step = || {
        let ConfirmQuery { ticket, challenge } = query(&uri)?;
        let facility = gateway.logins.lock().confirm(ticket, Nonce::of_cookie(&headers, COOKIE), challenge, now())?;
        Ok(to_agent(&gateway, PIN, &facility, ticket).into_response())
    };
    step().unwrap_or_else(|failure| refuse(&gateway, &headers, &failure))
}

#[derive(Deserialize)]
struct FinishQuery {
    ticket: Nonce,
    code: Nonce,
    lang: Option<String>,
}

async fn finish(State(gateway): State<Arc<Gateway>>, uri: Uri, headers: HeaderMap) -> Response {
    let step = || {
        let FinishQuery { ticket, code, lang } = query(&uri)?;
        let finished = gateway.logins.lock().finish(ticket, Nonce::of_cookie(&headers, COOKIE), code, now())?;
        Ok((finished, Language::negotiate(lang.as_deref(), &headers)))
    };
    let (Finished { link, back, offer, signature }, language) = match step() {
        Ok(finished) => finished,
        Err(failure) => return refuse(&gateway, &headers, &failure),
    };
    let opened = run_to_completion(async move { gateway.accept(&link.facility, &link.holder, offer, signature).await });
    match (opened.await, back) {
        (Ok(()), Some(back)) => Redirect::to(&back).into_response(),
        (Ok(()), None) => {
            let content = html! {
                p.banner.good role="status" { (Texts::of(language).logged_in) }
                p { (language.pick("このページを閉じて、業務ソフトに戻ってください。", "Close this page and return to your application.")) }
            };
            page(language, None, NO_SWITCH, &content).into_response()
        }
        (Err(failure), back) => {
            let content = html! {
                (refusal(language, &failure))
                @if let Some(back) = back { p { a href=(back) { (Texts::of(language).go_back) } } }
            };
            (failure.status_code(), page(language, None, NO_SWITCH, &content)).into_response()
        }
    }
}

fn to_agent(gateway: &Gateway, path: &str, facility: &Name, ticket: Nonce) -> Redirect {
    let query = [("gateway", gateway.url.as_str()), ("facility", facility.as_str()), ("ticket", &ticket.text())];
    Redirect::to(&url(&gateway.agent_url, path, &query))
}

fn is_redirect_target(url: &str) -> bool {
    url.len() <= RETURN_BYTES_MAX && HeaderValue::from_str(url).is_ok()
}

fn query<T: DeserializeOwned>(uri: &Uri) -> Result<T, ErrorBody> {
    Query::try_from_uri(uri).map(|Query(query)| query).map_err(|_| invalid())
}

fn invalid() -> ErrorBody {
    ErrorBody::new(Code::TicketRefused)
}

fn refuse(gateway: &Gateway, headers: &HeaderMap, failure: &ErrorBody) -> Response {
    gateway.record_refusal(failure);
    let language = Language::negotiate(None, headers);
    (failure.status_code(), page(language, None, NO_SWITCH, &refusal(language, failure))).into_response()
}

/// The cookie by which the gateway knows a browser. Because of its prefix, no other host of the domain can set it.
const COOKIE: &str = "__Host-warifu-gateway";
/// A step of a login cannot be loaded twice, so the gateway's pages follow the browser's language.
const NO_SWITCH: (&str, &[(&str, &str)]) = ("", &[]);
/// The longest return address, which is kept in memory during the login.
const RETURN_BYTES_MAX: usize = 4096;
