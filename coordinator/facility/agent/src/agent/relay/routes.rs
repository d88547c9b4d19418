//! The routes of the pages for gateways, and the home page of an agent that has no others.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, State};
use axum::routing::get;
use http::HeaderMap;
use maud::{Markup, html};
use warifu_pages::Language;

use super::gateways::Relay;
use super::{login, logout};
use crate::agent::pages::{HOME, PageQuery};
use crate::shared::layout::page;
use crate::shared::login_steps::{ARRIVE, PIN};

pub(crate) fn routes(relay: Arc<Relay>) -> Router {
    Router::new()
        .route(ARRIVE, get(login::arrive))
        .route(PIN, get(login::ask_for_pin).post(login::sign))
        .route(logout::PATH, get(logout::ask_for_pin).post(logout::end))
        .with_state(relay)
}

pub(crate) async fn home(
    State(relay): State<Arc<Relay>>,
    Query(query): Query<PageQuery>,
    headers: HeaderMap,
) -> Markup {
    let language = Language::negotiate(query.lang.as_deref(), &headers);
    let content = html! {
        p.banner.good role="status" { (language.of_pair((
            "このパソコンでカードを使えます。ログインは、業務ソフトから開始してください。",
            "This computer is ready for your card. Begin the login in your application.",
        ))) }
        h2 { (language.pick("このパソコンの施設", "Facilities of this computer")) }
        @for gateway in &relay.gateways {
            @for facility in &gateway.entry.facilities {
                section.card { p { strong { (gateway.name_of(facility)) } } p.quiet { (gateway.entry.url) } }
            }
        }
        (logout::logout_link(language))
    };
    page(language, None, HOME, &content)
}
