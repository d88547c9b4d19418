//! The page on which a holder applies for a credential with her card. The agent sends the application to the registrar
//! and stores nothing of it.

mod form;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Form, Path, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use http::{HeaderMap, StatusCode};
use maud::{Markup, html};
use tokio::task::block_in_place;
use warifu_application::{
    ApplicationStatus, Reason, ReceiptNumber, Refusal, RegistrarClient, RegistrarError, Stage, Submission, cms,
};
use warifu_client::card::{CardChoice, CardError, Pin};
use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_client::error::chain;
use warifu_client::handover::HandoverCode;
use warifu_pages::{Explain as _, Language, Localize as _, Text, negotiate_language, text};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{AuthenticatorKind, Blob, CertificateHash, ClusterId, Sha256};

use self::form::{Fields, Label, Stated, Step, code_missing, facts_page, refused, review_page};
use crate::agent::app::App;
use crate::agent::pages::{Wanted, home_link, notice};
use crate::agent::pin_forms::{PinForms, Readers, Repeat};
use crate::agent::pin_prompt::check_same_card;
use crate::shared::cards::{Cards, read_card};
use crate::shared::config::{
    AgentConfig, CardAgentConfig, CoordinatorsConfig, HolderConfig, PortalConfig, RegistrarConfig,
};
use crate::shared::error_body::ErrorBody;
use crate::shared::layout::{localized, page};
use crate::shared::page_texts::PageText;

/// Longer than the registrar waits for a licence register.
const REQUEST_DEADLINE: Duration = Duration::from_secs(30);
const REFRESH_SECONDS: u32 = 20;

/// What the pages need of an agent's settings.
pub(crate) struct Portal {
    cluster: ClusterId,
    registrar: Option<Connection>,
    holders: Vec<HolderConfig>,
    /// The cards of applicants whom the settings do not name, if those may apply.
    cards: Option<Vec<PathBuf>>,
    reader: Option<String>,
    /// A form results in its application's identifier.
    forms: PinForms<Sha256>,
}

impl Portal {
    pub(crate) fn of_terminal(config: &AgentConfig, cluster: ClusterId, readers: &Arc<Readers>) -> Self {
        let own = config.coordinators.connection(REQUEST_DEADLINE);
        let connection = |RegistrarConfig { url, ca }| Connection { url: Some(url), ca: Some(ca), ..own };
        Self {
            cluster,
            registrar: config.registrar.clone().map(connection),
            holders: config.holders.clone(),
            cards: config.holders_by_card.then(|| config.cards.clone()),
            reader: config.reader.clone(),
            forms: PinForms::new(readers, Repeat::Always),
        }
    }

    pub(crate) fn of_card_agent(config: &CardAgentConfig, cluster: ClusterId, readers: &Arc<Readers>) -> Self {
        let connection = |PortalConfig { url, ca, certificate, key, proxy }| {
            CoordinatorsConfig { urls: vec![url], ca, certificate, key, proxy }.connection(REQUEST_DEADLINE)
        };
        Self {
            cluster,
            registrar: config.registrar.clone().map(connection),
            holders: Vec::new(),
            cards: Some(config.cards.clone()),
            reader: config.reader.clone(),
            forms: PinForms::new(readers, Repeat::Always),
        }
    }

    pub(crate) fn routes(self) -> Router {
        Router::new()
            .route("/apply", get(ask).post(send))
            .route("/apply/{id}", get(show_status))
            .route("/apply/{id}/withdraw", post(withdraw))
            .with_state(Arc::new(self))
    }

    fn card_of(&self, applicant: &str) -> Result<CardChoice, ErrorBody> {
        let named = self.holders.iter().find(|holder| holder.name.as_str() == applicant);
        let names = named.map(|holder| std::slice::from_ref(&holder.card)).or(self.cards.as_deref());
        Ok(Cards::new(names.ok_or_else(|| Label::Applicant.wrong())?, self.reader.as_ref()).first())
    }

    fn ask_for_facts(&self, language: Language, fields: &Fields, failure: Option<&ErrorBody>) -> Response {
        let content = facts_page(&self.forms.issue(), &self.holders, self.cards.is_some(), language, fields, failure);
        (status(failure), content).into_response()
    }
}

/// Renders the link to the page, if a registrar is configured.
pub(crate) fn link(app: &App, language: Language) -> Markup {
    html! {
        @if app.agent.config.registrar.is_some() { p { a href={ "/apply?lang=" (language.code()) } { (Label::Title.localize(language)) } } }
    }
}

/// Shows the empty form.
async fn ask(State(portal): State<Arc<Portal>>, Wanted(language): Wanted) -> Response {
    match registrar(&portal) {
        Ok(_) => portal.ask_for_facts(language, &Fields::default(), None),
        Err(failure) => (StatusCode::NOT_FOUND, notice(language, &localized(language, &failure))).into_response(),
    }
}

/// Handles both pages. They share a token, so that a reload of the second finds an application that is under way.
async fn send(State(portal): State<Arc<Portal>>, headers: HeaderMap, Form(fields): Form<Fields>) -> Response {
    let language = negotiate_language(fields.lang.as_deref(), &headers);
    let (card, stated) = match (portal.card_of(&fields.holder), fields.read()) {
        (Ok(card), Ok(stated)) => (card, stated),
        (Err(failure), _) | (_, Err(failure)) => return portal.ask_for_facts(language, &fields, Some(&failure)),
    };
    let fields = Arc::new(fields);
    let answer = match fields.step {
        Step::Edit => return portal.ask_for_facts(language, &fields, None),
        Step::Review => portal.forms.answer_to(&fields.form, fields.digest()).await,
        Step::Sign => {
            let work = apply(Arc::clone(&portal), card.clone(), stated.clone(), Arc::clone(&fields));
            Some(portal.forms.submit_with(&fields.form, fields.digest(), work).await)
        }
    };
    let failure = match answer {
        Some(Ok(id)) => return Redirect::to(&format!("/apply/{id}?lang={}", language.code())).into_response(),
        Some(Err(failure)) => Some(failure),
        None => None,
    };
    let token = portal.forms.carry_over(&fields.form);
    (status(failure.as_ref()), review_page(&token, &card, &stated, language, &fields, failure.as_ref())).into_response()
}

const fn status(failure: Option<&ErrorBody>) -> StatusCode {
    if failure.is_some() { StatusCode::UNPROCESSABLE_ENTITY } else { StatusCode::OK }
}

/// Signs and sends an application. It stops at the first wrong PIN.
async fn apply(
    portal: Arc<Portal>,
    choice: CardChoice,
    stated: Stated,
    fields: Arc<Fields>,
) -> Result<Sha256, ErrorBody> {
    let Stated { applicant, kana, contact } = stated;
    let code = Some(fields.code.trim()).filter(|text| !text.is_empty()).map(str::parse::<HandoverCode>);
    let code = code.transpose().map_err(|error| refused(error.text()))?;
    let pin = Pin::new(fields.pin.to_string()).map_err(|_| Label::Pin.wrong())?;
    let password = Pin::new(fields.password.to_string()).map_err(|_| Label::Password.wrong())?;
    // The registrar is asked first, so that no PIN is tried while it is unreachable.
    let registrar = registrar(&portal)?;
    let credential = registrar.credential_of(applicant.licence, &applicant.registration_number).await;
    let credential = credential.map_err(|error| of_registrar(&error))?;
    if code.is_some() && credential.is_none() {
        return Err(of_registrar(&Refusal::from(Reason::HandoverUnknown).into()));
    }
    if code.is_none() && credential.is_some() && fields.without_code.is_none() {
        let (kind, shown) = read_card(&choice).map(|(card, shown)| (choice.kind(card.as_ref()), shown))?;
        let card = CertificateHash::new(sha256(shown.card_certificate.as_slice()));
        let has_handover = registrar.has_handover(applicant.licence, &applicant.registration_number, card);
        if kind == AuthenticatorKind::MyNumberCard && has_handover.await.map_err(|error| of_registrar(&error))? {
            return Err(code_missing());
        }
    }
    let (mut card, shown) = read_card(&choice)?;
    check_same_card(fields.card, &shown.card_certificate)?;
    let application = block_in_place(|| {
        let kind = choice.kind(card.as_ref());
        applicant.fill_in(portal.cluster, credential, kind, card.as_mut(), &pin, now())
    });
    drop(card);
    let mut application = application.map_err(|error| of_card(&Label::Pin, error))?;
    application.kana = kana;
    application.handover = code.map(|code| code.approve(&application.binding));
    let file = application.to_bytes();
    let signed = block_in_place(|| cms::sign(&file, choice.open_for_signature(&password)?.as_mut(), &password));
    let signed = signed.map_err(|error| match error {
        // The card has signed with its other key a moment ago.
        CardError::NoToken { .. } | CardError::NoObject { .. } | CardError::NoCertificate { .. } => {
            no_signature_certificate()
        }
        CardError::File { source, .. } if source.kind() == std::io::ErrorKind::NotFound => no_signature_certificate(),
        error => of_card(&Label::Password, error),
    })?;
    let submission = Submission { cms: Blob(signed), application: None, contact };
    let status = registrar.submit(&submission).await.map_err(|error| of_submission(&file, &error))?;
    Ok(status.id)
}

/// Shows the state of an application.
async fn show_status(State(portal): State<Arc<Portal>>, Path(id): Path<Sha256>, Wanted(language): Wanted) -> Markup {
    let ask = async { registrar(&portal)?.status(id).await.map_err(|error| of_registrar(&error)) };
    status_page(language, id, ask.await.ok().as_ref())
}

/// Withdraws an application. Only her page has its whole identifier.
async fn withdraw(State(portal): State<Arc<Portal>>, Path(id): Path<Sha256>, Wanted(language): Wanted) -> Response {
    let ask = async { registrar(&portal)?.withdraw(id).await.map_err(|error| of_registrar(&error)) };
    if ask.await.is_ok() {
        return Redirect::to(&format!("/apply/{id}?lang={}", language.code())).into_response();
    }
    let text = language.pick(
        "取り下げを確認できませんでした。すでに受理されている場合は、登録局にご連絡ください。",
        "The withdrawal is not confirmed. If the application is accepted already, contact the registration authority.",
    );
    (StatusCode::CONFLICT, notice(language, text)).into_response()
}

/// Without the registrar's answer, the page still gives the receipt number, and asks again.
fn status_page(language: Language, id: Sha256, status: Option<&ApplicationStatus>) -> Markup {
    let content = html! {
        h2 { (language.pick("申請の状況", "Your application")) }
        @if let Some(status) = status { (progress(language, status)) } @else {
            p.banner.bad role="alert" { (language.pick(
                "現在、申請の状況を確認できません。この表示が続く場合は、登録局にお問い合わせください。",
                "The state of this application cannot be checked now. If this lasts, contact the registration authority.",
            )) }
        }
        div.sheet {
            p { (language.pick("受付番号", "Receipt number")) br; span #receipt translate="no" { (ReceiptNumber::of(id)) } }
            (language.pick("この番号を控えて、お問い合わせの際にお伝えください。", "Write this number down, and give it when you call the desk."))
        }
        p { (PageText::TakeCard.localize(language)) }
        @if status.is_some_and(|status| status.stage == Stage::Review) {
            details {
                summary { (language.pick("申請の訂正と取り下げ", "Correct or withdraw this application")) }
                p { (language.pick(
                    "訂正するには、同じカードで申請し直してください。資格や登録番号を訂正する場合は、先に取り下げます。",
                    "To correct it, apply again with the same card. To correct the licence or its number, withdraw it first.",
                )) }
                form method="post" action={ "/apply/" (id) "/withdraw?lang=" (language.code()) } {
                    button.plain { (language.pick("申請を取り下げる", "Withdraw the application")) }
                }
            }
        }
        details { summary { (PageText::ForSupport.localize(language)) } code { (id) } }
        (home_link(language))
    };
    let path = format!("/apply/{id}");
    let again = format!("{path}?lang={}", language.code());
    let refresh =
        status.is_none_or(|status| Stage::OPEN.contains(&status.stage)).then_some((REFRESH_SECONDS, again.as_str()));
    page(language, refresh, (&path, &[]), &content)
}

fn progress(language: Language, status: &ApplicationStatus) -> Markup {
    html! {
        @if let Some(refusal) = &status.refusal {
            p.banner.bad role="alert" { (language.pick(refusal.japanese(), refusal.english())) }
        } @else if status.hindrance.is_some() || status.stage == Stage::Withdrawal {
            p.banner.bad role="alert" { (status.text().get(language)) }
            p { (language.pick("登録局にお問い合わせください。", "Please contact the registration authority.")) }
        } @else {
            p.banner.good role="status" { (language.pick("受付済み：", "Received: ")) (language.of_pair(status.stage.texts())) }
            @if let Some(outlook) = status.outlook { p { strong { (outlook.text().get(language)) } } }
            p { (language.pick(
                "ほかに手続きは要りません。完了すると、同じカードでログインして署名できます。",
                "You need do nothing more. When it is ready, log in with the same card and sign.",
            )) }
        }
    }
}

fn registrar(portal: &Portal) -> Result<RegistrarClient, ErrorBody> {
    let absent =
        || refused(text!("この端末には申請先が設定されていません。", "No registrar is configured on this machine."));
    let connection = portal.registrar.as_ref().ok_or_else(absent)?;
    block_in_place(|| RegistrarClient::new(connection)).map_err(|error| of_registrar(&error))
}

fn of_registrar(error: &RegistrarError) -> ErrorBody {
    if let RegistrarError::Refused(refusal) = error {
        return refused(Text::new(refusal.japanese(), refusal.english()));
    }

    let cause = chain(error);
    tracing::warn!(?cause, "the registrar did not serve a request");
    refused(text!(
        "登録局で処理できませんでした。しばらくしてからもう一度お試しください。",
        "The registrar could not serve the request. Try again later. ({cause})"
    ))
}

/// Only a refusal shows that the registrar does not have the application.
fn of_submission(file: &[u8], error: &RegistrarError) -> ErrorBody {
    let failure = of_registrar(error);
    if matches!(error, RegistrarError::Refused(_)) {
        return failure;
    }
    let receipt = ReceiptNumber::of(Sha256::new(sha256(file)));
    refused(text!(
        "申請が届いたかどうか確認できません。届いていれば、受付番号は {receipt} です。番号を控えて、しばらくしてからもう一度お試しください。",
        "It is unknown whether the application arrived. If it did, its receipt number is {receipt}. Write that down, and try again later."
    ))
}

/// Says which of the card's two secrets an error is about.
fn of_card(field: &Label, error: CardError) -> ErrorBody {
    let Text { ja, en } = field.text();
    ErrorBody::from(error).after(text!("{ja}: ", "{en}: "))
}

fn no_signature_certificate() -> ErrorBody {
    refused(text!(
        "署名用電子証明書が見つかりません。カードを置き直しても同じなら、発行元（マイナンバーカードは市区町村）にご相談ください。",
        "The card shows no signature certificate. Put it on the reader again, and ask its issuer if that does not help."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_registrar_does_not_cost_her_the_receipt_number() {
        let id = Sha256::new(sha256(b"file"));
        let receipt = ReceiptNumber::of(id).to_string();
        let silence = RegistrarError::Unreachable { url: String::new(), reason: String::new() };
        let errors = [silence, Refusal::from(Reason::Replay).into()];
        assert_eq!(errors.map(|error| of_submission(b"file", &error).en.contains(&receipt)), [true, false]);
        let page = status_page(Language::English, id, None).into_string();
        assert!(page.contains(&receipt) && page.contains("refresh") && !page.contains("Received"), "{page}");
    }
}
