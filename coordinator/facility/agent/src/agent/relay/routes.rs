//! The routes of the pages for gateways, and the home page of an agent that has no others.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_client::verify::Check;
use warifu_pages::Localize as _;

use super::gateways::Relay;
use super::{login, logout};
use crate::agent::checkup::{Finding, Part};
use crate::agent::pages::{HOME, Wanted, handover_link};
use crate::shared::layout::page;
use crate::shared::login_steps::{ARRIVE, PIN};
use crate::shared::page_texts::PageText;

pub(crate) fn routes(relay: Arc<Relay>) -> Router {
    Router::new()
        .route(ARRIVE, get(login::arrive))
        .route(PIN, get(login::ask_for_pin).post(login::sign))
        .route(logout::PATH, get(logout::ask_for_pin).post(logout::end))
        .with_state(relay)
}

pub(crate) async fn home(State(relay): State<Arc<Relay>>, Wanted(language): Wanted) -> Markup {
    let findings = relay.check().await;
    let has_failed = |finding: &&Finding| finding.result == Check::Failed;
    // One gateway is enough, and the holder brings the card.
    let has_gateway = findings.iter().any(|one| one.part == Part::Network && !has_failed(&one));
    let blocks = |one: &&Finding| one.part != Part::Card && !(one.part == Part::Network && has_gateway);
    let content = html! {
        @if let Some(failed) = findings.iter().filter(has_failed).find(blocks) {
            p.banner.bad role="alert" { (failed.advice.get(language)) }
        } @else {
            p.banner.good role="status" { (language.pick(
                "このパソコンでカードを使えます。ログインは、業務ソフトから開始してください。",
                "This computer is ready for your card. Begin the login in your application.",
            )) }
        }
        h2 { (language.pick("動作確認", "Checks")) }
        table { tbody { @for Finding { part, result, advice, .. } in &findings { tr {
            th { (language.of_pair(part.texts())) }
            td { @match result {
                Check::Passed => (language.pick("✓ 正常", "✓ Works")),
                Check::Failed => { "✗ " (advice.get(language)) }
                Check::NotChecked | Check::Waived => (language.pick("未確認", "Not checked")),
            } }
        } } } }
        details {
            summary { (PageText::ForSupport.localize(language)) }
            @for one in findings.iter().filter(|one| !one.detail.is_empty()) { p { (one.part.texts().1) ": " (one.detail) } }
        }
        h2 { (language.pick("このパソコンの施設", "Facilities of this computer")) }
        @for gateway in &relay.gateways {
            @for facility in &gateway.entry.facilities {
                section.card { p { strong { (gateway.name_of(facility)) } } p.quiet { (gateway.entry.url) } }
            }
        }
        (logout::logout_link(language))
        p { (handover_link(language, None)) }
    };
    page(language, None, HOME, &content)
}
