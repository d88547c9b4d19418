//! The page on which a holder ends her sessions at this machine's gateways with her card.

use std::sync::Arc;

use axum::extract::{Form, State};
use axum::response::{IntoResponse as _, Response};
use futures::future::join_all;
use http::HeaderMap;
use maud::{Markup, html};
use serde::Deserialize;
use tokio::task::block_in_place;
use warifu_client::terminal::close_by_card;
use warifu_pages::{Language, Localize as _, negotiate_language};
use warifu_protocol::limits::SESSIONS_OPEN_MAX;
use warifu_protocol::{Blob, Sha256};
use zeroize::Zeroizing;

use super::gateways::{Gateway, Relay};
use crate::agent::pages::{Wanted, clock_time, titled, try_again};
use crate::agent::pin_prompt::{PinPrompt, check_same_card};
use crate::shared::cards::{card_hash, pin_for, read_card, typed_pin};
use crate::shared::error_body::ErrorBody;
use crate::shared::layout::{localized, refusal};
use crate::shared::login_steps::{CLOSING, CardSession, SESSIONS, SessionsRequest};
use crate::shared::page_texts::PageText;

pub(super) const PATH: &str = "/gateway/logout";

pub(crate) fn logout_link(language: Language) -> Markup {
    html! { p { a.button href={ (PATH) "?lang=" (language.code()) } { (title(language)) } } }
}

/// The submitted form.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct LogoutForm {
    form: String,
    lang: Option<String>,
    card: Option<Sha256>,
    pin: Zeroizing<String>,
}

/// Lists the card's sessions, and asks for its PIN.
pub(super) async fn ask_for_pin(State(relay): State<Arc<Relay>>, Wanted(language): Wanted) -> Response {
    show(&relay, language, None).await
}

/// Ends the card's sessions. It stops at the first wrong PIN.
pub(super) async fn end(State(relay): State<Arc<Relay>>, headers: HeaderMap, Form(form): Form<LogoutForm>) -> Response {
    let language = negotiate_language(form.lang.as_deref(), &headers);
    let answer = relay.logouts.submit(&form.form, end_all(Arc::clone(&relay), form.card, form.pin)).await;
    match answer.as_deref() {
        Ok((0, none)) if none.is_empty() => show(&relay, language, None).await,
        Ok((_, none)) if none.is_empty() => {
            let done = language.pick("ログアウトしました。", "You are logged out.");
            framed(language, &html! { p.banner.good role="status" { (done) } }).into_response()
        }
        Ok((ended, failures)) => {
            let partly = warifu_pages::text!(
                "{ended} 件のログインを終了しました。次のゲートウェイでは、まだログイン中の可能性があります。",
                "{ended} login(s) have ended. You may still be logged in at the following gateways."
            );
            let content = html! {
                p.banner.bad role="status" { (partly.get(language)) }
                @for failure in failures { (refusal(language, failure)) }
            };
            framed(language, &content).into_response()
        }
        Err(failure) => show(&relay, language, Some(&localized(language, failure))).await,
    }
}

/// Returns the sessions that the card has opened, and the errors of gateways that did not list theirs.
async fn sessions<'a>(relay: &'a Relay, certificate: &Blob) -> (Vec<(&'a Gateway, CardSession)>, Vec<ErrorBody>) {
    let card = card_hash(certificate);
    let ask = |gateway: &'a Gateway| async move {
        let request = SessionsRequest { card, facilities: gateway.entry.facilities.clone() };
        (gateway, gateway.ask::<Vec<CardSession>>(SESSIONS, &request).await)
    };
    let (mut found, mut failures) = (Vec::new(), Vec::new());
    for (gateway, listed) in join_all(relay.gateways.iter().map(ask)).await {
        match listed {
            Ok(listed) => found.extend(listed.into_iter().take(SESSIONS_OPEN_MAX).map(|session| (gateway, session))),
            Err(failure) => failures.push(failure),
        }
    }
    (found, failures)
}

/// Returns the number of sessions that it ended, and the failures of gateways. One failure keeps no other session open.
async fn end_all(
    relay: Arc<Relay>,
    expected: Option<Sha256>,
    pin: Zeroizing<String>,
) -> Result<(usize, Vec<ErrorBody>), ErrorBody> {
    let (mut card, shown) = read_card(&relay.cards.first())?;
    check_same_card(expected, &shown.card_certificate)?;
    let (found, mut failures) = sessions(&relay, &shown.card_certificate).await;
    let unlisted = failures.len();
    let typed = typed_pin(&pin)?;
    let pin = block_in_place(|| pin_for(card.as_ref(), typed, None))?;
    for (gateway, CardSession { session, .. }) in &found {
        let closing = block_in_place(|| close_by_card(*session, card.as_mut(), &pin))?;
        failures.extend(gateway.ask::<()>(CLOSING, &closing).await.err());
    }
    Ok((found.len() + unlisted - failures.len(), failures))
}

async fn show(relay: &Relay, language: Language, failure: Option<&str>) -> Response {
    let name = &relay.cards.first();
    let certificate = match read_card(name) {
        Ok((_, shown)) => shown.card_certificate,
        Err(failure) => {
            return (failure.status_code(), framed(language, &try_again(language, (PATH, &[]), &failure)))
                .into_response();
        }
    };
    let (found, failures) = sessions(relay, &certificate).await;
    let prompt = PinPrompt::of(&relay.logouts.issue(), name, language, failure, true);
    let content = html! {
        @for failure in &failures { (refusal(language, failure)) }
        @if found.is_empty() {
            @if failures.is_empty() {
                p { (language.pick(
                    "このカードによるログインはありません。別のカードでログインした場合は、そのカードを使ってください。",
                    "This card has no open login. If you logged in with another card, use that one.",
                )) }
            }
        } @else {
            (prompt.banners)
            @for (gateway, session) in &found {
                section.card {
                    p { strong { (gateway.name_of(&session.facility)) } }
                    p.quiet { (PageText::LoggedInUntil { time: clock_time(session.not_after) }.localize(language)) }
                    p.quiet { (gateway.entry.url) }
                }
            }
            @if !prompt.is_locked {
                form.sheet method="post" action=(PATH) autocomplete="off" {
                    (prompt.input)
                    (prompt.hidden)
                    button { (PageText::LogOut.localize(language)) }
                }
            }
        }
    };
    framed(language, &content).into_response()
}

fn framed(language: Language, content: &Markup) -> Markup {
    titled(language, title(language), (PATH, &[]), content)
}

fn title(language: Language) -> &'static str {
    language.pick("カードでログアウト", "Log out with your card")
}
