//! The page on which a holder applies for a credential with her card. The agent sends the application to the registrar
//! and keeps nothing of it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Form, Path, Query, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use http::{HeaderMap, StatusCode};
use maud::{Markup, html};
use serde::Deserialize;
use tokio::task::block_in_place;
use warifu_application::{
    Applicant, FieldError, Licence, Reason, Refusal, RegistrarClient, RegistrarError, Stage, Standing, Submission, cms,
};
use warifu_client::card::{CardError, Pin};
use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_client::error::chain;
use warifu_client::handover::HandoverCode;
use warifu_pages::forms::Forms;
use warifu_pages::{Language, Localize as _, Text, messages, negotiate_language, text};
use warifu_protocol::{Blob, ClusterId, Sha256};
use zeroize::Zeroizing;

use crate::agent::app::App;
use crate::agent::pages::{PageQuery, home_address, notice};
use crate::shared::cards::Cards;
use crate::shared::config::{AgentConfig, CardAgentConfig, HolderConfig, PortalConfig, RegistrarConfig};
use crate::shared::error_body::ErrorBody;
use crate::shared::layout::{localized, page};
use crate::shared::page_texts::Texts;

messages! {
    /// The title of the form and the labels of its fields.
    enum Label {
        Title => "署名用の鍵を申請する", "Apply for a signing key";
        Applicant => "申請者", "Applicant";
        Name => "氏名", "Name";
        Kana => "ふりがな", "Name in kana";
        Contact => "連絡先", "Contact";
        LatinName => "ローマ字氏名", "Name in Latin letters";
        Licence => "資格", "Licence";
        Number => "登録番号", "Registration number";
        Registered => "登録年月日", "Date of registration";
        Born => "生年月日", "Date of birth";
        Code => "引き継ぎコード", "Handover code";
        Pin => "利用者証明用の暗証番号", "PIN for user authentication";
        Password => "署名用パスワード", "Signature password";
    }
}

/// Longer than the registrar waits for a licence register.
const REQUEST_DEADLINE: Duration = Duration::from_secs(30);
const REFRESH_SECONDS: u32 = 20;

/// The fields of the form.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    form: String,
    lang: Option<String>,
    holder: String,
    name: String,
    kana: String,
    contact: String,
    latin_name: String,
    licence: String,
    number: String,
    registered: String,
    born: String,
    code: Zeroizing<String>,
    pin: Zeroizing<String>,
    password: Zeroizing<String>,
}

/// What the pages need of an agent's settings.
pub(crate) struct Portal {
    cluster: ClusterId,
    registrar: Option<Connection>,
    holders: Vec<HolderConfig>,
    /// The cards of applicants whom the settings do not name, if those may apply.
    cards: Option<Vec<PathBuf>>,
    reader: Option<String>,
    forms: Forms,
}

impl Portal {
    pub(crate) fn of_terminal(config: &AgentConfig, cluster: ClusterId) -> Self {
        let own = &config.coordinators;
        let registrar = config.registrar.clone().map(|RegistrarConfig { url, ca }| {
            connection(PortalConfig {
                url,
                ca,
                certificate: own.certificate.clone(),
                key: own.key.clone(),
                proxy: own.proxy.clone(),
            })
        });
        Self {
            cluster,
            registrar,
            holders: config.holders.clone(),
            cards: config.holders_by_card.then(|| config.cards.clone()),
            reader: config.reader.clone(),
            forms: Forms::default(),
        }
    }

    pub(crate) fn of_card_agent(config: &CardAgentConfig, cluster: ClusterId) -> Self {
        Self {
            cluster,
            registrar: config.registrar.clone().map(connection),
            holders: Vec::new(),
            cards: Some(config.cards.clone()),
            reader: config.reader.clone(),
            forms: Forms::default(),
        }
    }

    pub(crate) fn routes(self) -> Router {
        Router::new()
            .route("/apply", get(ask).post(send))
            .route("/apply/{id}", get(standing))
            .with_state(Arc::new(self))
    }
}

fn connection(PortalConfig { url, ca, certificate, key, proxy }: PortalConfig) -> Connection {
    Connection {
        url: Some(url),
        ca: Some(ca),
        certificate: Some(certificate),
        key: Some(key),
        proxy: proxy.and_then(|proxy| proxy.parse().ok()),
        timeout: REQUEST_DEADLINE,
    }
}

/// Renders the link to the page, if a registrar is configured.
pub(crate) fn link(app: &App, language: Language) -> Markup {
    html! {
        @if app.agent.config.registrar.is_some() { p { a href={ "/apply?lang=" (language.code()) } { (Label::Title.localize(language)) } } }
    }
}

/// Shows the empty form.
async fn ask(State(portal): State<Arc<Portal>>, Query(query): Query<PageQuery>, headers: HeaderMap) -> Response {
    let language = negotiate_language(query.lang.as_deref(), &headers);
    match registrar(&portal, language) {
        Ok(_) => form(&portal, language, &Fields::default(), None).into_response(),
        Err(text) => (StatusCode::NOT_FOUND, notice(language, &text)).into_response(),
    }
}

/// Signs and sends an application. Each PIN is tried once.
async fn send(State(portal): State<Arc<Portal>>, headers: HeaderMap, Form(fields): Form<Fields>) -> Response {
    let language = negotiate_language(fields.lang.as_deref(), &headers);
    let outcome = match portal.forms.take(&fields.form) {
        true => apply(&portal, language, &fields).await,
        false => Err(Texts::of(language).form_used.to_owned()),
    };
    match outcome {
        Ok(standing) => Redirect::to(&format!("/apply/{}?lang={}", standing.id, language.code())).into_response(),
        Err(text) => (StatusCode::UNPROCESSABLE_ENTITY, form(&portal, language, &fields, Some(&text))).into_response(),
    }
}

async fn apply(portal: &Portal, language: Language, fields: &Fields) -> Result<Standing, String> {
    let wrong = |field: Label| {
        let field = field.localize(language);
        text!("「{field}」の入力内容を確認してください。", "Check the field “{field}”.").localize(language)
    };
    let named = portal.holders.iter().find(|holder| holder.name.as_str() == fields.holder);
    let names = named.map(|holder| std::slice::from_ref(&holder.card)).or(portal.cards.as_deref());
    let choice = Cards::new(names.ok_or_else(|| wrong(Label::Applicant))?, portal.reader.as_ref()).first();
    let applicant = Applicant::new(
        &fields.name,
        &fields.latin_name,
        fields.licence.parse().map_err(|_| wrong(Label::Licence))?,
        fields.number.parse().map_err(|_| wrong(Label::Number))?,
        fields.registered.parse().map_err(|_| wrong(Label::Registered))?,
        Some(fields.born.trim())
            .filter(|text| !text.is_empty())
            .map(str::parse)
            .transpose()
            .map_err(|_| wrong(Label::Born))?,
    );
    let applicant = applicant.map_err(|error| match error {
        FieldError::Name => wrong(Label::Name),
        FieldError::LatinName => wrong(Label::LatinName),
        FieldError::BirthDate => wrong(Label::Born),
    })?;
    let optional = |text: &str, field| {
        Some(text.trim()).filter(|text| !text.is_empty()).map(str::parse).transpose().map_err(|_| wrong(field))
    };
    let (kana, contact) = (optional(&fields.kana, Label::Kana)?, optional(&fields.contact, Label::Contact)?);
    let code = Some(fields.code.trim()).filter(|text| !text.is_empty()).map(str::parse::<HandoverCode>);
    let code = code.transpose().map_err(|error| error.localize(language))?;
    let pin = Pin::new(fields.pin.to_string()).map_err(|_| wrong(Label::Pin))?;
    let password = Pin::new(fields.password.to_string()).map_err(|_| wrong(Label::Password))?;
    // The registrar is asked first, so that no PIN is tried while it is unreachable.
    let registrar = registrar(portal, language)?;
    let credential = registrar.credential_of(applicant.licence, &applicant.registration_number).await;
    let credential = credential.map_err(|error| failure(language, &error))?;
    if code.is_some() && credential.is_none() {
        return Err(failure(language, &Refusal::from(Reason::HandoverUnknown).into()));
    }
    let of_card = |field: Label, error: &CardError| {
        format!("{}: {}", field.localize(language), localized(language, &ErrorBody::from(error)))
    };
    let application = block_in_place(|| {
        let mut card = choice.open(None)?;
        let kind = choice.kind(card.as_ref());
        applicant.fill_in(portal.cluster, credential, kind, card.as_mut(), &pin, now())
    });
    let mut application = application.map_err(|error| of_card(Label::Pin, &error))?;
    application.kana = kana;
    application.handover = code.map(|code| code.approve(&application.binding));
    let file = application.to_bytes();
    let signed = block_in_place(|| cms::sign(&file, choice.open_for_signature(&password)?.as_mut(), &password));
    let signed = signed.map_err(|error| match error {
        // The card has signed with its other key a moment ago.
        CardError::NoToken { .. } | CardError::NoObject { .. } | CardError::NoCertificate { .. } => {
            no_signature_certificate(language).to_owned()
        }
        CardError::File { source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
            no_signature_certificate(language).to_owned()
        }
        error => of_card(Label::Password, &error),
    })?;
    let submission = Submission { cms: Blob(signed), application: None, contact };
    registrar.submit(&submission).await.map_err(|error| failure(language, &error))
}

/// Shows the state of an application.
async fn standing(
    State(portal): State<Arc<Portal>>,
    Path(id): Path<Sha256>,
    Query(query): Query<PageQuery>,
    headers: HeaderMap,
) -> Markup {
    let language = negotiate_language(query.lang.as_deref(), &headers);
    let ask = async { registrar(&portal, language)?.standing(id).await.map_err(|error| failure(language, &error)) };
    let standing = match ask.await {
        Ok(standing) => standing,
        Err(text) => return notice(language, &text),
    };
    let content = html! {
        h2 { (language.pick("申請の状況", "Your application")) }
        @if let Some(refusal) = &standing.refusal {
            p.banner.bad role="alert" { (language.pick(refusal.japanese(), refusal.english())) }
        } @else if standing.hindrance.is_some() || standing.stage == Stage::Withdrawal {
            p.banner.bad role="alert" { (standing.text().get(language)) }
            p { (language.pick("登録局にお問い合わせください。", "Please contact the registration authority.")) }
        } @else {
            p.banner.good role="status" { (language.pick("受付済み：", "Received: ")) (language.of_pair(standing.stage.texts())) }
            @if let Some(outlook) = standing.outlook { p { strong { (outlook.text().get(language)) } } }
            p { (language.pick(
                "ほかに手続きは要りません。完了すると、同じカードでログインして署名できます。",
                "You need do nothing more. When it is ready, log in with the same card and sign.",
            )) }
        }
        p { (Texts::of(language).take_card) }
        p.quiet { (language.pick("受付番号 ", "Reference ")) code { (id) } }
        p { a href=(home_address(language)) { (Texts::of(language).go_back) } }
    };
    let path = format!("/apply/{id}");
    let again = format!("{path}?lang={}", language.code());
    let refresh = Stage::OPEN.contains(&standing.stage).then_some((REFRESH_SECONDS, again.as_str()));
    page(language, refresh, (&path, &[]), &content)
}

fn form(portal: &Portal, language: Language, fields: &Fields, failure: Option<&str>) -> Markup {
    let by_card = portal.cards.is_some();
    let caption = |title: &Label, help: Text| html! { (title.localize(language)) span.quiet { (help.get(language)) } };
    let input = |title: Label, help: Text, name: &str, value: &str| {
        html! { label { (caption(&title, help)) input name=(name) value=(value) maxlength="100" required[![Label::Born, Label::Kana, Label::Contact].contains(&title)]; } }
    };
    let secret = |title: Label, help: Text, name: &str| {
        html! { label { (caption(&title, help)) input type="password" name=(name) maxlength="64" autocomplete="off" required; } }
    };
    let content = html! {
        @if let Some(text) = failure { p.banner.bad role="alert" { (text) } }
        h2 { (Label::Title.localize(language)) }
        form.sheet.apply method="post" action="/apply" autocomplete="off" {
            p { (language.pick(
                "カードで申請書に電子署名し、登録局に送ります。署名用電子証明書に記録された住所と生年月日も登録局に届きます。",
                "Your card signs the application, and the agent sends it to the registration authority. That authority also \
                 receives the address and the birth date in your signature certificate.",
            )) }
            input type="hidden" name="lang" value=(language.code());
            input type="hidden" name="form" value=(portal.forms.issue());
            label {
                (Label::Applicant.localize(language))
                select name="holder" required[!by_card] {
                    option value="" { @if by_card { (language.pick("リーダー上のカードの本人", "The owner of the card on the reader")) } }
                    @for HolderConfig { name, label, .. } in &portal.holders {
                        option value=(name) selected[name.as_str() == fields.holder] { (label.as_deref().unwrap_or_else(|| name.as_str())) }
                    }
                }
            }
            (input(Label::Name, text!("免許証のとおりに", "As on your licence"), "name", &fields.name))
            (input(Label::Kana, text!("任意。例：しけん はなこ", "Optional"), "kana", &fields.kana))
            (input(Label::LatinName, text!("例：Hanako Shiken", "For example, Hanako Shiken"), "latin_name", &fields.latin_name))
            label {
                (Label::Licence.localize(language))
                select name="licence" required {
                    option value="" {}
                    @for licence in Licence::ALL {
                        option value=(licence) selected[licence.texts().1 == fields.licence] { (language.of_pair(licence.texts())) }
                    }
                }
            }
            (input(Label::Number, text!("例：123456", "For example, 123456"), "number", &fields.number))
            (input(Label::Registered, text!("例：平成22年4月1日、2010/4/1", "For example, 2010-04-01"), "registered", &fields.registered))
            (input(Label::Born, text!("HPKI カードの場合のみ", "Only with an HPKI card"), "born", &fields.born))
            (input(Label::Contact, text!("任意。お知らせを受け取るメールアドレス", "Optional: an e-mail address for notices"), "contact", &fields.contact))
            label {
                (caption(&Label::Code, text!("マイナンバーカードを更新した方のみ。コードはこの端末の外には送られません", "Only with a renewed My Number Card. The code does not leave this machine")))
                input name="code" maxlength="100" autocomplete="off" spellcheck="false";
            }
            (secret(Label::Pin, text!("マイナンバーカードでは数字4桁", "4 digits on a My Number Card"), "pin"))
            (secret(Label::Password, text!("マイナンバーカードでは英大文字と数字の6～16文字", "6 to 16 capital letters and digits on a My Number Card"), "password"))
            p.quiet { (Texts::of(language).take_card) }
            button { (language.pick("署名して申請する", "Sign and apply")) }
        }
        p { a href=(home_address(language)) { (Texts::of(language).go_back) } }
    };
    page(language, None, ("/apply", &[]), &content)
}

fn registrar(portal: &Portal, language: Language) -> Result<RegistrarClient, String> {
    let absent =
        language.pick("この端末には申請先が設定されていません。", "No registrar is configured on this machine.");
    let connection = portal.registrar.as_ref().ok_or_else(|| absent.to_owned())?;
    block_in_place(|| RegistrarClient::new(connection)).map_err(|error| failure(language, &error))
}

fn failure(language: Language, error: &RegistrarError) -> String {
    if let RegistrarError::Refused(refusal) = error {
        return language.pick(refusal.japanese(), refusal.english());
    }

    let cause = chain(error);
    tracing::warn!(?cause, "the registrar did not serve a request");
    text!(
        "登録局で処理できませんでした。しばらくしてからもう一度お試しください。",
        "The registrar could not serve the request. Try again later. ({cause})"
    )
    .localize(language)
}

fn no_signature_certificate(language: Language) -> &'static str {
    language.pick(
    "署名用電子証明書が見つかりません。カードを置き直しても同じなら、発行元（マイナンバーカードは市区町村）にご相談ください。",
    "The card shows no signature certificate. Put it on the reader again, and ask its issuer if that does not help.",
)
}
