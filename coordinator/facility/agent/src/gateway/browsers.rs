//! The steps of a login at which a browser visits the gateway. `login_steps` describes them.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{AppendHeaders, IntoResponse as _, Redirect, Response};
use axum::routing::get;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::header::SET_COOKIE;
use http::{HeaderMap, HeaderValue, Uri};
use maud::{Markup, html};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use warifu_client::clock::now;
use warifu_pages::{Language, Localize as _, negotiate_language};
use warifu_protocol::{Name, Sha256};

use super::logins::Finished;
use super::state::Gateway;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::layout::{page, refusal, style};
use crate::shared::login_steps::{ARRIVE, BEGIN, CANCEL, CONFIRM, FINISH, Nonce, PIN, cookie, url};
use crate::shared::page_texts::PageText;
use crate::shared::server::run_to_completion;

pub(super) fn routes() -> Router<Arc<Gateway>> {
    Router::new()
        .route("/", get(home))
        .route(BEGIN, get(begin))
        .route(CONFIRM, get(confirm))
        .route(FINISH, get(finish))
        .route(CANCEL, get(cancel))
        .route("/style.css", get(style))
}

/// Shows an administrator that this browser reaches the gateway and trusts its certificate.
async fn home(headers: HeaderMap) -> Markup {
    let language = negotiate_language(None, &headers);
    let text = language.pick(
        "ゲートウェイに接続できました。ログインは、業務ソフトから開始してください。",
        "You have reached the gateway. Begin the login in your application.",
    );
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
        let tenants = gateway.tenants();
        let application = tenants.applications.named(&link.application).ok_or_else(invalid)?;
        application.check_sender(&headers)?;
        if back.as_deref().is_some_and(|url| !application.has_page(url) || !is_redirect_target(url)) {
            return Err(ErrorBody::new(Code::ReturnRefused));
        }
        // A browser keeps its cookie, so that a login in one tab does not break that in another.
        let (browser, facility) =
            (Nonce::of_cookie(&headers, COOKIE).unwrap_or_else(Nonce::random), link.facility.clone());
        let cookies =
            AppendHeaders([(SET_COOKIE, browser.cookie(COOKIE, true)), (SET_COOKIE, return_cookie(back.as_deref()))]);
        let ticket = gateway.logins.lock().begin(link, back, browser, Nonce::random(), now())?;
        Ok((cookies, to_agent(&gateway, ARRIVE, &facility, ticket)).into_response())
    };
    step().unwrap_or_else(|failure| {
        let back = query::<BeginQuery>(&uri).ok().and_then(|query| query.back);
        refuse(&gateway, &headers, back, &failure)
    })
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
    step().unwrap_or_else(|failure| refuse(&gateway, &headers, None, &failure))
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
        Ok((finished, ticket, negotiate_language(lang.as_deref(), &headers)))
    };
    let (Finished { link, back, signed }, ticket, language) = match step() {
        Ok(finished) => finished,
        Err(failure) => return refuse(&gateway, &headers, None, &failure),
    };
    let browser = Nonce::of_cookie(&headers, COOKIE);
    let opened = run_to_completion(async move {
        // A reload may have removed the application since the login began.
        if !gateway.tenants().applications.named(&link.application).is_some_and(|one| one.serves(&link.facility)) {
            return Err(ErrorBody::new(Code::FacilityRefused));
        }
        if let Some((offer, signature)) = signed {
            let outcome = gateway.accept(&link.facility, &link.holder, offer, signature).await;
            // A repeat must not take her earlier session for the success of this login.
            return outcome.inspect_err(|_| drop(gateway.logins.lock().cancel(ticket, browser, now())));
        }
        let agent = gateway.facility(&link.facility)?.agent;
        drop(agent.holder(&link.holder)?.login.lock().await);
        agent.session(&link.holder).map(drop)
    });
    match (opened.await, back) {
        (Ok(()), Some(back)) => redirect_back(&back),
        (Ok(()), None) => {
            let content = html! {
                p.banner.good role="status" { (PageText::LoggedIn.localize(language)) }
                p { (close_page(language)) }
            };
            page(language, None, NO_SWITCH, &content).into_response()
        }
        (Err(failure), back) => refusal_page(language, back, &failure),
    }
}

#[derive(Deserialize)]
struct CancelQuery {
    ticket: Nonce,
    code: String,
}

async fn cancel(State(gateway): State<Arc<Gateway>>, uri: Uri, headers: HeaderMap) -> Response {
    let Ok(CancelQuery { ticket, code }) = query(&uri) else { return refuse(&gateway, &headers, None, &invalid()) };
    let back = gateway.logins.lock().cancel(ticket, Nonce::of_cookie(&headers, COOKIE), now());
    let code = if Code::ALL.iter().any(|known| ErrorBody::new(*known).code == code) { &code } else { "cancelled" };
    if let Some(back) = back.unwrap_or_else(|| way_back(&gateway, &headers, None)) {
        return redirect_back(&with_error(&back, code));
    }
    let language = negotiate_language(None, &headers);
    page(language, None, NO_SWITCH, &html! { p { (close_page(language)) } }).into_response()
}

/// The browser keeps the return address, because it is still needed when the login has expired.
fn return_cookie(back: Option<&str>) -> HeaderValue {
    let value = BASE64.encode(back.filter(|back| back.len() <= RETURN_COOKIE_BYTES_MAX).unwrap_or_default());
    format!("{RETURN_COOKIE}={value}; Path=/; HttpOnly; SameSite=Lax; Secure").try_into().expect("base64 is ASCII")
}

/// Returns the given return address or else the browser's last one, provided that it is an application's.
fn way_back(gateway: &Gateway, headers: &HeaderMap, given: Option<String>) -> Option<String> {
    let back = given.or_else(|| String::from_utf8(BASE64.decode(cookie(headers, RETURN_COOKIE)?).ok()?).ok())?;
    (gateway.tenants().applications.have_page(&back) && is_redirect_target(&back)).then_some(back)
}

fn with_error(url: &str, code: &str) -> String {
    let (address, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
    format!("{address}{}warifu_error={code}{fragment}", if address.contains('?') { '&' } else { '?' })
}

fn to_agent(gateway: &Gateway, path: &str, facility: &Name, ticket: Nonce) -> Redirect {
    let query = [("gateway", gateway.url.as_str()), ("facility", facility.as_str()), ("ticket", &ticket.text())];
    Redirect::to(&url(&gateway.agent_url, path, &query))
}

fn is_redirect_target(url: &str) -> bool {
    url.len() <= RETURN_BYTES_MAX && HeaderValue::from_bytes(url.as_bytes()).is_ok()
}

/// An application's address may have Japanese in it, and a header may not.
fn redirect_back(url: &str) -> Response {
    Redirect::to(&utf8_percent_encode(url, CONTROLS).to_string()).into_response()
}

fn query<T: DeserializeOwned>(uri: &Uri) -> Result<T, ErrorBody> {
    Query::try_from_uri(uri).map(|Query(query)| query).map_err(|_| invalid())
}

fn invalid() -> ErrorBody {
    ErrorBody::new(Code::TicketRefused)
}

fn refuse(gateway: &Gateway, headers: &HeaderMap, back: Option<String>, failure: &ErrorBody) -> Response {
    gateway.record_refusal(failure);
    let back = way_back(gateway, headers, back).filter(|_| !failure.is(Code::ReturnRefused));
    refusal_page(negotiate_language(None, headers), back, failure)
}

fn refusal_page(language: Language, back: Option<String>, failure: &ErrorBody) -> Response {
    let content = html! {
        (refusal(language, failure))
        @if let Some(back) = back {
            p { a #back href=(with_error(&back, &failure.code)) { (PageText::GoBack.localize(language)) } }
        } @else {
            p { (close_page(language)) }
        }
    };
    (failure.status_code(), page(language, None, NO_SWITCH, &content)).into_response()
}

const RETURN_COOKIE: &str = "__Host-warifu-return";
/// Browsers keep a cookie of 4,096 bytes.
const RETURN_COOKIE_BYTES_MAX: usize = 3000;
/// The cookie by which the gateway knows a browser. Because of its prefix, no other host of the domain can set it.
const COOKIE: &str = "__Host-warifu-gateway";
/// The gateway's pages follow the browser's language.
const NO_SWITCH: (&str, &[(&str, &str)]) = ("", &[]);
/// The longest return address, which is kept in memory during the login.
const RETURN_BYTES_MAX: usize = 4096;

fn close_page(language: Language) -> &'static str {
    language.pick("このページを閉じて、業務ソフトに戻ってください。", "Close this page and return to your application.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_return_address_may_have_japanese_but_no_line_break() {
        let url = "https://emr.example/処方?a=%20";
        assert!(is_redirect_target(url) && !is_redirect_target("https://emr.example/\r\nx: y"));
        assert_eq!(redirect_back(url).headers()["location"], "https://emr.example/%E5%87%A6%E6%96%B9?a=%20");
    }
}
