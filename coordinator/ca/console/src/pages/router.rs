//! The routes, and the guard in front of all of them.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::post;
use http::header::{CONNECTION, CONTENT_TYPE, LOCATION, REFERER, SET_COOKIE};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use warifu_client::clock::now;
use warifu_pages::loopback::{protect_page, protect_response};
use warifu_pages::{Language, negotiate_language};

use super::{
    applications, approval_batch, audit, batches, clients, done, evidence, holder, holder_actions, holders, inbox,
    jobs, lists, officers, overview, person, report, review, runbooks, search, work,
};
use crate::access::{ENTRANCE, cookies, set_cookie};
use crate::app::App;
use crate::failure::Failure;
use crate::fields::Fields;
use crate::page::{Page, STYLE_PATH, locked};
use crate::posted_form::PostedForm;

pub(crate) fn router(app: Arc<App>) -> Router {
    let pages = Router::new()
        .merge(work::routes())
        .merge(done::routes())
        .merge(search::routes())
        .merge(overview::routes())
        .merge(runbooks::routes())
        .merge(inbox::routes())
        .merge(applications::routes())
        .merge(approval_batch::routes())
        .merge(holders::routes())
        .merge(holder::routes())
        .merge(holder_actions::routes())
        .merge(batches::routes())
        .merge(person::routes())
        .merge(lists::routes())
        .merge(clients::routes())
        .merge(officers::routes())
        .merge(audit::routes())
        .merge(evidence::routes())
        .merge(report::routes())
        .merge(review::routes())
        .merge(jobs::routes())
        .route("/leave", post(leave))
        .fallback(async || Failure::not_found())
        .method_not_allowed_fallback(async || Failure::not_found())
        .with_state(Arc::clone(&app));
    // The guard removes the root from the address, so it must run before the routing.
    Router::new().fallback_service(pages).layer(middleware::from_fn_with_state(app, guard))
}

/// Passes a request to its handler or refuses it, and adds the security headers to the response.
async fn guard(State(app): State<Arc<App>>, mut request: Request, next: Next) -> Response {
    let is_form = request.method() == Method::POST;
    let (root, rest) = without_root(&app, request.uri());
    *request.uri_mut() = rest;
    let mut response = admit(&app, &root, request, next).await;
    if let Some(location) = response.headers_mut().get_mut(LOCATION) {
        let rooted = HeaderValue::from_bytes(&[root.as_bytes(), location.as_bytes()].concat());
        *location = rooted.expect("the root is ASCII");
    }
    protect_response(response.headers_mut());
    protect_page(response.headers_mut());
    if is_form {
        // The connection's read buffer may hold a passphrase, and can be zeroized only after the connection ends.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// Returns the root, and the address without it. An address that lacks the root learns nothing of it.
fn without_root(app: &App, uri: &Uri) -> (String, Uri) {
    let (root, rest) = app.access.split_root(uri.path_and_query().map_or("/", |address| address.as_str()));
    (root.to_owned(), Uri::try_from(rest).unwrap_or_default())
}

async fn admit(app: &App, root: &str, mut request: Request, next: Next) -> Response {
    let query = Fields::parse(request.uri().query().unwrap_or_default().as_bytes());
    let chosen = Some(query.text("lang")).filter(|code| !code.is_empty());
    let (is_chosen, language) = (chosen.is_some(), language(chosen, request.headers()));
    let refused = || (StatusCode::FORBIDDEN, locked(language)).into_response();
    // The page that refuses a request needs the style sheet too.
    if request.uri().path() == STYLE_PATH {
        return ([(CONTENT_TYPE, "text/css; charset=utf-8")], include_str!("../style.css")).into_response();
    }
    if !app.access.is_own_request(request.method(), request.headers()) {
        return refused();
    }
    let form_token = app.access.form_token(request.headers());
    if let Some(invitation) = request.uri().path().strip_prefix(ENTRANCE).filter(|_| request.method() == Method::GET) {
        return match app.access.enter(invitation) {
            Some(cookie) => {
                app.set_auditor(None);
                ([(SET_COOKIE, cookie)], Redirect::to("/")).into_response()
            }
            None if form_token.is_some() => Redirect::to("/").into_response(),
            None => refused(),
        };
    }
    let Some(form_token) = form_token else { return refused() };
    let (path, query) = match request.method() {
        &Method::GET => (local_path(request.uri()), query),
        _ => origin_of_form(app, request.headers()),
    };
    let page = Page {
        language,
        officer: app.officer.clone(),
        cluster: Arc::new(app.known_desk().cluster),
        form_token,
        root: root.to_owned(),
        path,
        query,
        waiting: app.waiting(),
        now: now(),
    };
    request.extensions_mut().insert(page.clone());
    let is_form = request.method() == Method::POST;
    let mut response = next.run(request).await;
    if let Some(failure) = response.extensions_mut().remove::<Failure>() {
        response = page.show_failure(&failure, is_form);
    }
    if is_chosen {
        response.headers_mut().append(SET_COOKIE, set_cookie(LANGUAGE_COOKIE, language.code(), ""));
    }
    response
}

/// Returns the language of the query, or else the one that was chosen before, or else the browser's.
fn language(chosen: Option<&str>, headers: &HeaderMap) -> Language {
    negotiate_language(chosen.or_else(|| cookies(headers, LANGUAGE_COOKIE).next()), headers)
}

/// Returns the path and the query of the page that a form was on.
fn origin_of_form(app: &App, headers: &HeaderMap) -> (String, Fields) {
    let uri = headers.get(REFERER).and_then(|value| Uri::try_from(value.as_bytes()).ok()).unwrap_or_default();
    let (_, uri) = without_root(app, &uri);
    (local_path(&uri), Fields::parse(uri.query().unwrap_or_default().as_bytes()))
}

/// A link that begins with two slashes would lead to another host.
fn local_path(uri: &Uri) -> String {
    format!("/{}", uri.path().trim_start_matches(['/', '\\']))
}

async fn leave(State(app): State<Arc<App>>, _: PostedForm) -> Redirect {
    app.access.leave();
    app.set_auditor(None);
    Redirect::to("/")
}

const LANGUAGE_COOKIE: &str = "warifu-language";
