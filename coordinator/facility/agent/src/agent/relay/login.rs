//! The agent's steps of a login at a gateway, which `login_steps` describes.

use std::sync::Arc;

use axum::extract::rejection::{FormRejection, QueryRejection};
use axum::extract::{Form, Query, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use http::header::SET_COOKIE;
use http::{HeaderMap, StatusCode};
use maud::{Markup, html};
use serde::Deserialize;
use tokio::task::block_in_place;
use warifu_client::card::{Card, CardChoice};
use warifu_client::clock::now;
use warifu_pages::{Language, Localize as _, negotiate_language};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::STATEMENT_AGE_MILLIS_MAX;
use warifu_protocol::{Blob, ClusterRecord, Name, SessionId, Sha256, Statement, UnixMillis};
use zeroize::Zeroizing;

use super::gateways::{Gateway, Relay};
use crate::agent::pages::{HOME, card_warning, clock_time, day, reload_button, try_again, waiting_cards};
use crate::agent::pin_forms::needs_new_form;
use crate::agent::pin_prompt::PinPrompt;
use crate::shared::cards::{pin_for, read_card, typed_pin};
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::layout::{hidden, localized, page, refusal};
use crate::shared::login_steps::{
    CANCEL, CONFIRM, FIELDS, FINISH, Fields, FieldsRequest, Next, Nonce, PIN, SIGNATURE, SignatureRequest, url,
};
use crate::shared::page_texts::PageText;

/// The query of these pages, and the PIN form. Any page on the web can make up a query.
#[derive(Deserialize)]
pub(super) struct Parameters {
    gateway: String,
    facility: Name,
    ticket: Nonce,
    lang: Option<String>,
    /// The hash of the statement that the page showed.
    shown: Option<SessionId>,
    #[serde(default)]
    form: String,
    #[serde(default)]
    pin: Zeroizing<String>,
}

impl Parameters {
    /// Returns the value that only this browser can make the agent send for this ticket.
    fn verifier(&self, browser: Nonce) -> Nonce {
        Nonce(Sha256::new(sha256(format!("{} {} {}", browser.text(), self.ticket.text(), self.gateway).as_bytes())))
    }
}

/// A login at a gateway and for a facility that the settings name.
struct Login<'a> {
    relay: &'a Relay,
    gateway: &'a Gateway,
    parameters: &'a Parameters,
    verifier: Nonce,
    language: Language,
}

/// Sends the browser back to the gateway, which checks that it began the login.
pub(super) async fn arrive(
    State(relay): State<Arc<Relay>>,
    headers: HeaderMap,
    query: Result<Query<Parameters>, QueryRejection>,
) -> Response {
    let Ok(Query(parameters)) = query else { return refuse(&headers, None, &ErrorBody::new(Code::TicketRefused)) };
    let gateway = match relay.gateway(&parameters.gateway, &parameters.facility) {
        Ok(gateway) => gateway,
        Err(failure) => return refuse(&headers, Some((&relay, &parameters)), &failure),
    };
    let browser = Nonce::of_cookie(&headers, COOKIE).unwrap_or_else(Nonce::random);
    let (ticket, challenge) = (parameters.ticket.text(), parameters.verifier(browser).digest().to_string());
    let next = url(&gateway.entry.url, CONFIRM, &[("ticket", &ticket), ("challenge", &challenge)]);
    ([(SET_COOKIE, browser.cookie(COOKIE, false))], Redirect::to(&next)).into_response()
}

/// Shows what the card is to sign, and asks for its PIN.
pub(super) async fn ask_for_pin(
    State(relay): State<Arc<Relay>>,
    headers: HeaderMap,
    query: Result<Query<Parameters>, QueryRejection>,
) -> Response {
    let Ok(Query(parameters)) = query else { return refuse(&headers, None, &ErrorBody::new(Code::TicketRefused)) };
    match Login::of(&relay, &parameters, &headers) {
        Ok(login) => login.show(None).await,
        Err(failure) => refuse(&headers, Some((&relay, &parameters)), &failure),
    }
}

/// Tries the PIN once.
pub(super) async fn sign(
    State(relay): State<Arc<Relay>>,
    headers: HeaderMap,
    form: Result<Form<Parameters>, FormRejection>,
) -> Response {
    let Ok(Form(parameters)) = form else { return refuse(&headers, None, &ErrorBody::new(Code::Malformed)) };
    let parameters = Arc::new(parameters);
    let login = match Login::of(&relay, &parameters, &headers) {
        Ok(login) => login,
        Err(failure) => return refuse(&headers, None, &failure),
    };
    let (own_relay, own_parameters) = (Arc::clone(&relay), Arc::clone(&parameters));
    let signing = async move { Login::of(&own_relay, &own_parameters, &headers)?.sign().await };
    match relay.logins.submit(&parameters.form, signing).await {
        Ok(code) => login.lead_on(*code),
        Err(failure) if needs_new_form(&failure) => login.show(Some(&localized(login.language, &failure))).await,
        Err(failure) => login.fail(&failure),
    }
}

/// Shows a refusal without any text from the request, so that nobody can put words on this machine's page.
fn refuse(headers: &HeaderMap, login: Option<(&Relay, &Parameters)>, failure: &ErrorBody) -> Response {
    let language = negotiate_language(None, headers);
    let back = match login {
        Some((relay, parameters)) => way_back(relay, parameters, language, &failure.code),
        None => html! { p { (use_back_button(language)) } },
    };
    (failure.status_code(), page(language, None, HOME, &html! { (refusal(language, failure)) (back) })).into_response()
}

/// Links to the gateway, which alone knows the application's address. It links to no gateway that the settings lack.
fn way_back(relay: &Relay, Parameters { gateway, ticket, .. }: &Parameters, language: Language, code: &str) -> Markup {
    let is_known = relay.gateways.iter().any(|known| known.entry.url == *gateway);
    html! {
        @if is_known {
            p { a #back href=(url(gateway, CANCEL, &[("ticket", &ticket.text()), ("code", code)])) {
                (language.pick("中止して業務ソフトに戻る", "Cancel, and return to your application"))
            } }
        }
        @if !is_known || code == ErrorBody::new(Code::GatewayUnreachable).code { p { (use_back_button(language)) } }
    }
}

impl<'a> Login<'a> {
    fn of(relay: &'a Relay, parameters: &'a Parameters, headers: &HeaderMap) -> Result<Self, ErrorBody> {
        let gateway = relay.gateway(&parameters.gateway, &parameters.facility)?;
        let browser = Nonce::of_cookie(headers, COOKIE).ok_or_else(|| ErrorBody::new(Code::BrowserRefused))?;
        let language = negotiate_language(parameters.lang.as_deref(), headers);
        Ok(Self { relay, gateway, parameters, verifier: parameters.verifier(browser), language })
    }

    /// Finds the holder's card among those on the readers, with its next step.
    async fn next(&self) -> Result<(CardChoice, Box<dyn Card>, Next), ErrorBody> {
        let mut outcome = Err(ErrorBody::new(Code::CardAbsent));
        for choice in self.relay.cards.each() {
            outcome = self.next_of(&choice).await.map(|(card, next)| (choice, card, next));
            if !outcome.as_ref().is_err_and(|failure| failure.is(Code::CardRefused)) {
                break;
            }
        }
        outcome
    }

    /// Asks the gateway what a card is to sign, and checks that.
    async fn next_of(&self, choice: &CardChoice) -> Result<(Box<dyn Card>, Next), ErrorBody> {
        let (card, shown) = read_card(choice)?;
        let Parameters { ticket, facility, .. } = self.parameters;
        let request = FieldsRequest {
            ticket: *ticket,
            verifier: self.verifier,
            facility: facility.clone(),
            card_certificate: shown.card_certificate,
        };
        let next = self.gateway.ask(FIELDS, &request).await?;
        if let Next::Sign(fields) = &next {
            check(&fields.statement, self.relay.roster.configured(), facility, now())?;
        }
        Ok((card, next))
    }

    /// Has the card sign, and returns the code. The gateway is asked again first, because the card may have been
    /// changed or the login may have expired since the page was shown.
    async fn sign(&self) -> Result<Nonce, ErrorBody> {
        let (mut card, statement) = match self.next().await? {
            (_, card, Next::Sign(fields)) => (card, fields.statement),
            (.., Next::Finish(code)) => return Ok(code),
        };
        if Some(statement.session()) != self.parameters.shown {
            return Err(ErrorBody::with_detail(Code::FieldsRefused, "the fields are not those that the page showed"));
        }
        let typed = typed_pin(&self.parameters.pin)?;
        let card_signature = block_in_place(|| {
            let pin = pin_for(card.as_ref(), typed, None)?;
            card.sign(&pin, &statement.message()).map(Blob)
        })?;
        tracing::info!(gateway = self.gateway.entry.url, facility = %statement.facility, session = %statement.session(), "a card signed a login");
        let request = SignatureRequest { ticket: self.parameters.ticket, verifier: self.verifier, card_signature };
        self.gateway.ask(SIGNATURE, &request).await
    }

    /// Shows the PIN page, with the reason why it is shown again.
    async fn show(&self, failure: Option<&str>) -> Response {
        let (choice, fields) = match self.next().await {
            Ok((choice, _, Next::Sign(fields))) => (choice, fields),
            Ok((.., Next::Finish(code))) => return self.lead_on(code),
            Err(failure) => return self.fail(&failure),
        };
        let language = self.language;
        let prompt = PinPrompt::of(&self.relay.logins.issue(), &choice, language, failure, true);
        let shown = fields.statement.session().to_string();
        let content = self.page(|here| {
            html! {
                (prompt.banners)
                (waiting_cards(language, &fields.waiting_cards, None))
                (card_warning(language, prompt.card_ends.filter(|_| !fields.has_handover), None))
                h2 { (fields.signer.display_name()) }
                (self.terms(&fields))
                @if prompt.is_locked {
                    (reload_button(language, (PIN, here), &PageText::OtherCard.localize(language)))
                } @else {
                    form.sheet method="post" action=(PIN) autocomplete="off" {
                        (prompt.input)
                        (hidden(here))
                        (hidden(&[("shown", &shown)]))
                        (prompt.hidden)
                        button { (PageText::LogIn.localize(language)) }
                    }
                }
                (way_back(self.relay, self.parameters, language, if prompt.is_locked { "card-locked" } else { "" }))
            }
        });
        (if failure.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK }, content).into_response()
    }

    fn terms(&self, Fields { statement, application, .. }: &Fields) -> Markup {
        let rows = [
            (self.language.pick("施設", "Facility"), self.gateway.name_of(&statement.facility)),
            (self.language.pick("ゲートウェイ", "Gateway"), self.gateway.entry.url.clone()),
            (self.language.pick("アプリケーション", "Application"), application.to_string()),
            (
                self.language.pick("有効期限", "Valid until"),
                format!("{} {} JST", day(statement.not_after), clock_time(statement.not_after)),
            ),
            (self.language.pick("署名できる件数", "Documents at most"), statement.max_signatures.to_string()),
        ];
        html! {
            p { (self.language.pick(
                "ログインすると、このゲートウェイは、カードなしであなたの名前で署名できるようになります。",
                "After you log in, this gateway can sign in your name without your card.",
            )) }
            dl { @for (name, value) in rows { dt { (name) } dd { (value) } } }
        }
    }

    /// Shows a failure, with a button to try again unless the login is over.
    fn fail(&self, failure: &ErrorBody) -> Response {
        let is_over = failure.is(Code::TicketRefused) || failure.is(Code::BrowserRefused);
        let content = self.page(|here| {
            html! { @if is_over { (refusal(self.language, failure)) } @else { (try_again(self.language, (PIN, here), failure)) }
                (way_back(self.relay, self.parameters, self.language, &failure.code)) }
        });
        (failure.status_code(), content).into_response()
    }

    /// Renders a page of this login. `content` gets the query that loads the PIN page.
    fn page(&self, content: impl FnOnce(&[(&str, &str)]) -> Markup) -> Markup {
        let Parameters { gateway, facility, ticket, .. } = self.parameters;
        let ticket = ticket.text();
        let here = [("gateway", gateway.as_str()), ("facility", facility.as_str()), ("ticket", &ticket)];
        page(self.language, None, (PIN, &here), &content(&here))
    }

    /// Leads the browser to the gateway. The pages' policy forbids a form to redirect to another origin.
    fn lead_on(&self, code: Nonce) -> Response {
        let (ticket, code) = (self.parameters.ticket.text(), code.text());
        let query = [("ticket", ticket.as_str()), ("code", &code), ("lang", self.language.code())];
        let next = url(&self.gateway.entry.url, FINISH, &query);
        let content =
            html! { p { a #next href=(next) { (self.language.pick("ログインを完了する", "Complete the login")) } } };
        page(self.language, Some((0, &next)), HOME, &content).into_response()
    }
}

/// Refuses a statement that this machine's card must not sign.
fn check(statement: &Statement, cluster: &ClusterRecord, facility: &Name, now: UnixMillis) -> Result<(), ErrorBody> {
    let policy = &cluster.policy;
    let life_millis = statement.not_after.0.saturating_sub(statement.not_before.0);
    let problem = if statement.cluster != cluster.cluster {
        "the fields are for another cluster"
    } else if statement.facility != *facility {
        "the fields are for another facility"
    } else if life_millis > policy.session_millis_max || statement.max_signatures > policy.session_signatures_max {
        "the fields exceed the policy that this computer knows; if the policy has changed, update the agent's roster"
    } else if statement.not_before.distance(now) > STATEMENT_AGE_MILLIS_MAX {
        // A gateway could keep such a statement and open the session on another day.
        "the session would not begin now; check the clocks of this computer and the gateway"
    } else {
        return Ok(());
    };
    Err(ErrorBody::with_detail(Code::FieldsRefused, problem))
}

/// The cookie by which the agent knows a browser.
const COOKIE: &str = "warifu-agent";

fn use_back_button(language: Language) -> &'static str {
    language.pick(
        "ブラウザーの「戻る」ボタンで、業務ソフトに戻れます。",
        "Your browser's Back button leads to your application.",
    )
}
