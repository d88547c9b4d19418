//! The login and logout pages.

use std::sync::Arc;

use axum::extract::{Form, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use http::header::ORIGIN;
use http::{HeaderMap, StatusCode};
use maud::{Markup, html};
use serde::Deserialize;
use tokio::task::block_in_place;
use warifu_client::card::{CardChoice, PinEntry, PinState};
use warifu_client::clock::now;
use warifu_pages::{Language, negotiate_language};
use warifu_protocol::directory::CARD_NOTICE_MILLIS;
use warifu_protocol::{AuthenticatorKind, Name, UnixMillis};
use zeroize::Zeroizing;

use crate::agent::app::App;
use crate::shared::cards::{card_end, read_card, typed_pin};
use crate::shared::error_body::{Code, ErrorBody, Retry};
use crate::shared::layout::{hidden, localized, page, refusal};
use crate::shared::page_texts::Texts;
use crate::shared::server::run_to_completion;

/// Query of the pages.
#[derive(Deserialize)]
pub(crate) struct PageQuery {
    holder: Option<String>,
    /// The URL to return to after a login.
    #[serde(rename = "return")]
    back: Option<String>,
    pub(crate) lang: Option<String>,
}

/// Returns the holder's label, or else the name.
pub(crate) fn label(app: &App, holder: &Name) -> String {
    app.agent.holder(holder).ok().and_then(|state| state.config.label.clone()).unwrap_or_else(|| holder.to_string())
}

/// Renders the owner of the certificate that signs under a holder's name, once that is known.
pub(crate) fn certificate(app: &App, holder: &Name, language: Language) -> Markup {
    let signer = app.agent.holder(holder).ok().and_then(|state| state.signer.current());
    html! { @if let Some(signer) = signer { p.quiet { (Texts::of(language).certificate_of) (signer.display_name()) } } }
}

/// The page on which a PIN is typed.
pub(crate) async fn ask_for_pin(
    State(app): State<Arc<App>>,
    Query(query): Query<PageQuery>,
    headers: HeaderMap,
) -> Response {
    let language = negotiate_language(query.lang.as_deref(), &headers);
    let holder = match query.holder {
        None if app.agent.config.holders_by_card => app.agent.holder_of_card().await,
        name => name.unwrap_or_default().parse().map_err(|_| ErrorBody::new(Code::HolderUnknown)),
    };
    let back = query.back.as_deref().filter(|url| app.guard.may_return_to(url));
    let obstacle = match holder {
        Ok(holder) => match obstacle(&app, &holder).await {
            None => return pin_page(&app, &holder, back, language, None).await.into_response(),
            Some(failure) => failure,
        },
        Err(failure) => failure,
    };
    let content = html! {
        (refusal(language, &obstacle))
        p { a href=(back.unwrap_or(&home_address(language))) { (Texts::of(language).go_back) } }
    };
    (obstacle.status_code(), page(language, None, HOME, &content)).into_response()
}

/// Returns the reason why the PIN would not help, unless the PIN page itself tells it.
async fn obstacle(app: &App, holder: &Name) -> Option<ErrorBody> {
    let (agent, state) = (&app.agent, app.agent.holder(holder).ok()?);
    let rehearsal = async {
        let ahead_millis = agent.check_clock().await?;
        agent.check_standing(&state).await?;
        let (_, shown) = read_card(&agent.card_of(&state).await)?;
        agent.offer(&state, 1, shown, ahead_millis).await
    };
    rehearsal
        .await
        .err()
        .filter(|failure| failure.retry == Retry::Paper || failure.is(Code::Internal) || failure.is_card_stopped())
}

/// The parts of a PIN page that depend on the card.
pub(crate) struct PinPrompt {
    /// The earlier failure, and the card's state if it needs attention.
    pub(crate) banners: Markup,
    pub(crate) card_ends: Option<UnixMillis>,
    pub(crate) is_locked: bool,
    /// The instructions, and the input unless the PIN is typed on the reader.
    pub(crate) input: Markup,
}

impl PinPrompt {
    /// Looks at the card without using a try.
    pub(crate) fn of(choice: &CardChoice, language: Language, failure: Option<&str>, is_required: bool) -> Self {
        let texts = Texts::of(language);
        let mut ends = None;
        let card = block_in_place(|| {
            choice.open(None).map(|mut card| {
                ends = card.certificate().ok().and_then(|certificate| card_end(&certificate));
                card.describe()
            })
        });
        let (on_reader, pin_state) = match &card {
            Ok(card) => (card.pin_entry == PinEntry::Reader, card.pin_state),
            Err(_) => (false, PinState::Unknown),
        };
        let is_mnc = choice.name.as_os_str() == "mnc"
            || card.as_ref().is_ok_and(|card| card.kind == Some(AuthenticatorKind::MyNumberCard));
        let mut banners: Vec<String> = failure.map(str::to_owned).into_iter().collect();
        match pin_state {
            PinState::Locked => banners.push(localized(language, &ErrorBody::new(Code::CardLocked))),
            PinState::FinalTry | PinState::Tries(1) => banners.push(texts.last_try.to_owned()),
            _ => banners.extend(card.as_ref().err().map(|error| localized(language, &ErrorBody::from(error)))),
        }
        // The login error and the card's state may produce the same message.
        banners.dedup();
        let input = html! {
            p { @if on_reader { (texts.pin_on_reader) } @else if is_mnc { (texts.pin_help_mnc) } @else { (texts.pin_help) } }
            @if !on_reader {
                label for="pin" { (texts.pin) }
                input #pin type="password" name="pin" inputmode="numeric" autocomplete="off" maxlength="64" required[is_required] autofocus;
            }
            p.quiet { (texts.take_card) }
        };
        let banners = html! { @for text in &banners { p.banner.bad role="alert" { (text) } } };
        Self { banners, card_ends: ends, is_locked: pin_state == PinState::Locked, input }
    }
}

/// Warns of a card that ends soon, and offers a handover.
pub(crate) fn card_warning(language: Language, ends: Option<UnixMillis>, holder: Option<&Name>) -> Markup {
    let Some(day) = ends.filter(|ends| *ends < now().plus(CARD_NOTICE_MILLIS)).map(day) else { return html! {} };
    let text = warifu_pages::text!(
        "このカードの電子証明書の有効期限は {day} です。マイナンバーカードは、更新の前に引き継ぎコードを用意してください。",
        "This card's certificate ends on {day}. Before you renew a My Number Card, make sure that you have a handover code."
    );
    html! { p.banner.bad role="status" { (text.get(language)) " " (handover_link(language, holder)) } }
}

/// Links to the handover page. It opens beside a login that is under way.
pub(crate) fn handover_link(language: Language, holder: Option<&Name>) -> Markup {
    let holder = holder.map(|holder| format!("&holder={holder}")).unwrap_or_default();
    html! { a href={ (HANDOVER_PAGE) "?lang=" (language.code()) (holder) } target="_blank" { (handover_title(language)) } }
}

pub(crate) fn handover_title(language: Language) -> &'static str {
    language.pick("カード更新の準備", "Prepare your card's renewal")
}

/// Renders a button that loads the page at `here` again.
pub(crate) fn reload_button(language: Language, here: (&str, &[(&str, &str)]), text: &str) -> Markup {
    html! { form action=(here.0) { (hidden(here.1)) button name="lang" value=(language.code()) { (text) } } }
}

async fn pin_page(app: &App, holder: &Name, back: Option<&str>, language: Language, failure: Option<&str>) -> Markup {
    let texts = Texts::of(language);
    let Ok(state) = app.agent.holder(holder) else {
        return notice(language, &localized(language, &ErrorBody::new(Code::HolderUnknown)));
    };
    let prompt =
        PinPrompt::of(&app.agent.card_of(&state).await, language, failure, state.config.trial_pin_file.is_none());
    let mut here = vec![("holder", holder.as_str())];
    here.extend(back.map(|back| ("return", back)));
    let content = html! {
        (prompt.banners)
        (card_warning(language, prompt.card_ends, Some(holder)))
        h2 { (label(app, holder)) }
        (certificate(app, holder, language))
        @if prompt.is_locked {
            (reload_button(language, ("/login", &here), texts.other_card))
        } @else {
            form.sheet method="post" action="/login" autocomplete="off" {
                (prompt.input)
                (hidden(&here))
                (hidden(&[("lang", language.code()), ("form", &app.forms.issue())]))
                p.quiet { (texts.login_hours[0]) (app.agent.hours_of_next_login(&state)) (texts.login_hours[1]) }
                button { (texts.log_in) }
            }
        }
        p { a href=(back.unwrap_or(&home_address(language))) { (texts.go_back) } }
    };
    page(language, None, ("/login", &here), &content)
}

/// A submitted login or logout form.
#[derive(Deserialize)]
pub(crate) struct PageForm {
    holder: Name,
    #[serde(default)]
    form: String,
    lang: Option<String>,
    #[serde(rename = "return")]
    back: Option<String>,
    #[serde(default)]
    pin: Zeroizing<String>,
}

/// Tries the PIN once.
pub(crate) async fn log_in(State(app): State<Arc<App>>, headers: HeaderMap, Form(form): Form<PageForm>) -> Response {
    let language = negotiate_language(form.lang.as_deref(), &headers);
    let texts = Texts::of(language);
    let back = form.back.as_deref().filter(|url| app.guard.may_return_to(url));
    let again = async |text: String| {
        (StatusCode::FORBIDDEN, pin_page(&app, &form.holder, back, language, Some(&text)).await).into_response()
    };
    if !app.forms.take(&form.form) {
        // After a double click, the first one counts.
        let is_logged_in = app.agent.is_logged_in(&form.holder).await;
        return if is_logged_in {
            logged_in(&app, &form.holder, language, back)
        } else {
            again(texts.form_used.to_owned()).await
        };
    }
    let pin = match typed_pin(&form.pin) {
        Ok(pin) => pin,
        Err(failure) => return again(localized(language, &failure)).await,
    };
    let (agent, holder) = (Arc::clone(&app.agent), form.holder.clone());
    match run_to_completion(async move {
        agent.log_in(&holder, agent.hours_of_next_login(&*agent.holder(&holder)?), pin).await
    })
    .await
    {
        Ok(()) => logged_in(&app, &form.holder, language, back),
        Err(failure) => again(localized(language, &failure)).await,
    }
}

fn logged_in(app: &App, holder: &Name, language: Language, back: Option<&str>) -> Response {
    let (texts, home) = (Texts::of(language), home_address(language));
    let next = back.unwrap_or(&home);
    let content = html! {
        p.banner.good role="status" { (texts.logged_in) }
        (certificate(app, holder, language))
        p { a href=(next) { (texts.go_back) } }
    };
    page(language, Some((1, next)), HOME, &content).into_response()
}

/// Ends a holder's session.
pub(crate) async fn log_out(State(app): State<Arc<App>>, headers: HeaderMap, Form(form): Form<PageForm>) -> Response {
    let language = negotiate_language(form.lang.as_deref(), &headers);
    // A page from before a sleep or a restart must still log out. The guard has checked its origin, if it gave one.
    if !app.forms.take(&form.form) && !headers.contains_key(ORIGIN) {
        return (StatusCode::FORBIDDEN, notice(language, Texts::of(language).not_logged_out)).into_response();
    }
    match run_to_completion(async move { app.agent.log_out(&form.holder).await }).await {
        Ok(()) => Redirect::to(&home_address(language)).into_response(),
        Err(failure) => error_page(language, &failure),
    }
}

pub(crate) fn notice(language: Language, text: &str) -> Markup {
    let content = html! {
        p.banner.bad role="alert" { (text) }
        p { a href=(home_address(language)) { (Texts::of(language).go_back) } }
    };
    page(language, None, HOME, &content)
}

fn error_page(language: Language, failure: &ErrorBody) -> Response {
    (failure.status_code(), notice(language, &localized(language, failure))).into_response()
}

pub(crate) fn home_address(language: Language) -> String {
    format!("/?lang={}", language.code())
}

/// Returns the hours and minutes in Japan.
pub(crate) fn clock_time(at: UnixMillis) -> String {
    at.format_in_japan("%H:%M")
}

/// Returns the day in Japan.
pub(crate) fn day(at: UnixMillis) -> String {
    at.format_in_japan("%Y-%m-%d")
}

pub(crate) const HANDOVER_PAGE: &str = "/handover";
/// The status page. It is also the language switch's target on pages that cannot be shown again.
pub(crate) const HOME: (&str, &[(&str, &str)]) = ("/", &[]);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handover_is_offered_only_in_a_cards_last_ninety_days() {
        let warns = |days: u64| {
            card_warning(Language::Japanese, Some(now().plus(days * warifu_testkit::DAY)), None)
                .into_string()
                .contains(HANDOVER_PAGE)
        };
        assert_eq!([89, 91].map(warns), [true, false]);
    }
}
