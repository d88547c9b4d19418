//! The login and logout pages.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Form, FromRequestParts, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use http::header::ORIGIN;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use maud::{Markup, html};
use serde::Deserialize;
use warifu_api::WaitingCard;
use warifu_client::clock::now;
use warifu_pages::{Language, Localize as _, negotiate_language};
use warifu_protocol::directory::CARD_NOTICE_MILLIS;
use warifu_protocol::{Name, Sha256, UnixMillis};
use zeroize::Zeroizing;

use crate::agent::app::App;
use crate::agent::pin_forms::spent;
use crate::agent::pin_prompt::{PinPrompt, check_same_card};
use crate::shared::cards::{read_card, typed_pin};
use crate::shared::error_body::{Code, ErrorBody, Retry};
use crate::shared::layout::{hidden, localized, page, refusal};
use crate::shared::page_texts::PageText;
use crate::shared::server::run_to_completion;
use crate::shared::signer::SignerDetails;

/// Query of the pages.
#[derive(Deserialize)]
pub(crate) struct PageQuery {
    holder: Option<String>,
    /// The URL to return to after a login.
    #[serde(rename = "return")]
    back: Option<String>,
    lang: Option<String>,
}

/// The language that a page's URL or its browser asks for.
pub(crate) struct Wanted(pub(crate) Language);

impl<S: Sync> FromRequestParts<S> for Wanted {
    type Rejection = QueryRejection;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, QueryRejection> {
        let Query(PageQuery { lang, .. }) = Query::try_from_uri(&parts.uri)?;
        Ok(Self(negotiate_language(lang.as_deref(), &parts.headers)))
    }
}

/// Returns the holder's label, or else the name.
pub(crate) fn label(app: &App, holder: &Name) -> String {
    app.agent.holder(holder).ok().and_then(|state| state.config.label.clone()).unwrap_or_else(|| holder.to_string())
}

/// Renders the owner of the certificate that signs under a holder's name, once that is known.
pub(crate) fn certificate(app: &App, holder: &Name, language: Language) -> Markup {
    let signer = app.agent.holder(holder).ok().and_then(|state| state.signer.current());
    html! { @if let Some(signer) = signer { p.quiet { (PageText::CertificateOf.localize(language)) (signer.display_name()) } } }
}

/// The page on which a PIN is typed.
pub(crate) async fn ask_for_pin(
    State(app): State<Arc<App>>,
    Query(query): Query<PageQuery>,
    Wanted(language): Wanted,
) -> Response {
    let holder = match query.holder {
        None if app.agent.config.holders_by_card => app.agent.holder_of_card().await,
        name => name.unwrap_or_default().parse().map_err(|_| ErrorBody::new(Code::HolderUnknown)),
    };
    let back = query.back.as_deref().filter(|url| app.guard.may_return_to(url));
    let obstacle = match holder {
        Ok(holder) => match rehearse(&app, &holder).await {
            Ok(known) => return pin_page(&app, &holder, back, language, &known, None).await.into_response(),
            Err(failure) => failure,
        },
        Err(failure) => failure,
    };
    let content = html! {
        (refusal(language, &obstacle))
        p { a href=(back.unwrap_or(&home_address(language))) { (PageText::GoBack.localize(language)) } }
    };
    (obstacle.status_code(), page(language, None, HOME, &content)).into_response()
}

/// Fails if the PIN would not help, unless the PIN page itself tells why. Returns what the page is to warn of.
async fn rehearse(app: &App, holder: &Name) -> Result<SignerDetails, ErrorBody> {
    let agent = &app.agent;
    let Ok(state) = agent.holder(holder) else { return Ok(SignerDetails::default()) };
    let rehearsal = async {
        let ahead_millis = agent.check_clock().await?;
        agent.check_holder_status(&state).await?;
        let (_, shown) = read_card(&agent.card_of(&state).await)?;
        agent.offer(&state, 1, shown, ahead_millis).await
    };
    match rehearsal.await {
        Ok(offer) => Ok(offer.details),
        Err(failure) if failure.retry == Retry::Paper || failure.is(Code::Internal) || failure.is_card_stopped() => {
            Err(failure)
        }
        Err(_) => Ok(SignerDetails::default()),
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

/// Warns of each card that waits to be bound to the holder's key, and offers to cancel it.
pub(crate) fn waiting_cards(language: Language, cards: &[WaitingCard], holder: Option<&Name>) -> Markup {
    let holder = holder.map(|holder| format!("&holder={holder}")).unwrap_or_default();
    html! {
        @for WaitingCard { card, effective_at } in cards {
            @let from = effective_at.format_in_japan("%Y-%m-%d %H:%M JST");
            @let text = warifu_pages::text!(
                "別のカードが、{from} からあなたの名前で署名できるようになります。心当たりがなければ、取り消してください。",
                "Another card can sign in your name from {from}. If it is not yours, cancel it."
            );
            p.banner.bad role="alert" {
                (text.get(language)) " "
                a href={ (HANDOVER_PAGE) "?cancel=" (card) "&lang=" (language.code()) (holder) } target="_blank" {
                    (language.pick("発効待ちのカードを取り消す", "Cancel the waiting card"))
                }
            }
        }
    }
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

async fn pin_page(
    app: &App,
    holder: &Name,
    back: Option<&str>,
    language: Language,
    known: &SignerDetails,
    failure: Option<&str>,
) -> Markup {
    let Ok(state) = app.agent.holder(holder) else {
        return notice(language, &localized(language, &ErrorBody::new(Code::HolderUnknown)));
    };
    let card = app.agent.card_of(&state).await;
    let prompt = PinPrompt::of(&app.logins.issue(), &card, language, failure, state.config.trial_pin_file.is_none());
    let mut here = vec![("holder", holder.as_str())];
    here.extend(back.map(|back| ("return", back)));
    let content = html! {
        (prompt.banners)
        (waiting_cards(language, &known.waiting_cards, Some(holder)))
        (card_warning(language, known.renewal_to_prepare(now()), Some(holder)))
        h2 { (label(app, holder)) }
        (certificate(app, holder, language))
        @if prompt.is_locked {
            (reload_button(language, ("/login", &here), &PageText::OtherCard.localize(language)))
        } @else {
            form.sheet method="post" action="/login" autocomplete="off" {
                (prompt.input)
                (hidden(&here))
                (prompt.hidden)
                p.quiet { (PageText::LoginHours { hours: app.agent.hours_of_next_login(&state).to_string() }.localize(language)) }
                button { (PageText::LogIn.localize(language)) }
            }
        }
        p { a href=(back.unwrap_or(&home_address(language))) { (PageText::GoBack.localize(language)) } }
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
    card: Option<Sha256>,
    #[serde(default)]
    pin: Zeroizing<String>,
}

/// Tries the PIN once.
pub(crate) async fn log_in(State(app): State<Arc<App>>, headers: HeaderMap, Form(form): Form<PageForm>) -> Response {
    let language = negotiate_language(form.lang.as_deref(), &headers);
    let back = form.back.as_deref().filter(|url| app.guard.may_return_to(url));
    let agent = Arc::clone(&app.agent);
    let holder = form.holder.clone();
    let pin = typed_pin(&form.pin);
    let expected = form.card;
    let login = async move {
        let state = agent.holder(&holder)?;
        let (_, present) = read_card(&agent.card_of(&state).await)?;
        check_same_card(expected, &present.card_certificate)?;
        agent.log_in(&holder, agent.hours_of_next_login(&state), pin?).await
    };
    if let Err(failure) = app.logins.submit(&form.form, login).await {
        let has_worked_before = failure == spent() && app.agent.is_logged_in(&form.holder).await;
        if !has_worked_before {
            let (known, failure) = (SignerDetails::default(), localized(language, &failure));
            let again = pin_page(&app, &form.holder, back, language, &known, Some(&failure)).await;
            return (StatusCode::FORBIDDEN, again).into_response();
        }
    }
    logged_in(&app, &form.holder, language, back)
}

fn logged_in(app: &App, holder: &Name, language: Language, back: Option<&str>) -> Response {
    let home = home_address(language);
    let next = back.unwrap_or(&home);
    let waiting = app.agent.holder(holder).map(|state| state.signer.details().waiting_cards).unwrap_or_default();
    let content = html! {
        p.banner.good role="status" { (PageText::LoggedIn.localize(language)) }
        (waiting_cards(language, &waiting, Some(holder)))
        (certificate(app, holder, language))
        p { a href=(next) { (PageText::GoBack.localize(language)) } }
    };
    // She must have time to read of a waiting card.
    page(language, waiting.is_empty().then_some((1, next)), HOME, &content).into_response()
}

/// Ends a holder's session.
pub(crate) async fn log_out(State(app): State<Arc<App>>, headers: HeaderMap, Form(form): Form<PageForm>) -> Response {
    let language = negotiate_language(form.lang.as_deref(), &headers);
    // A page from before a sleep or a restart must still log out. The guard has checked its origin, if it gave one.
    if app.logouts.find(&form.form).is_none() && !headers.contains_key(ORIGIN) {
        return (StatusCode::FORBIDDEN, notice(language, &PageText::NotLoggedOut.localize(language))).into_response();
    }
    match run_to_completion(async move { app.agent.log_out(&form.holder).await }).await {
        Ok(()) => Redirect::to(&home_address(language)).into_response(),
        Err(failure) => (failure.status_code(), notice(language, &localized(language, &failure))).into_response(),
    }
}

/// Renders the page at `here`, between its title and a link to the status page.
pub(crate) fn titled(language: Language, title: &str, here: (&str, &[(&str, &str)]), content: &Markup) -> Markup {
    page(language, None, here, &html! { h2 { (title) } (content) (home_link(language)) })
}

/// Renders a failure, with a button that loads the page at `here` again.
pub(crate) fn try_again(language: Language, here: (&str, &[(&str, &str)]), failure: &ErrorBody) -> Markup {
    html! { (refusal(language, failure)) (reload_button(language, here, language.pick("もう一度試す", "Try again"))) }
}

pub(crate) fn home_link(language: Language) -> Markup {
    html! { p { a href=(home_address(language)) { (PageText::GoBack.localize(language)) } } }
}

pub(crate) fn notice(language: Language, text: &str) -> Markup {
    page(language, None, HOME, &html! { p.banner.bad role="alert" { (text) } (home_link(language)) })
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
