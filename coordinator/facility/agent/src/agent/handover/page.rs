//! The form of a handover, the page with its code, and the form that cancels a waiting card.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Form, Query, State};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use http::{HeaderMap, StatusCode};
use maud::{Markup, PreEscaped, html};
use serde::Deserialize;
use warifu_client::clock::now;
use warifu_client::handover::HandoverCode;
use warifu_pages::{Language, Localize as _, Text, messages, negotiate_language, text};
use warifu_protocol::directory::CARD_NOTICE_MILLIS;
use warifu_protocol::handover::{HandoverState, Handovers};
use warifu_protocol::{Name, Sha256, UnixMillis};
use zeroize::Zeroizing;

use super::steps::{Machine, Wish};
use crate::agent::pages::{HANDOVER_PAGE, day, handover_title, titled, try_again};
use crate::agent::pin_forms::{PinForms, Repeat, needs_new_form, spent};
use crate::agent::pin_prompt::{PinPrompt, check_same_card};
use crate::agent::relay::Relay;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::layout::{hidden, localized, page};
use crate::shared::page_texts::PageText;
use crate::shared::sessions::Agent;

/// Marks the place of the code in a rendered page. Escaped text cannot contain it.
const CODE_PLACE: &str = "<!--code-->";

messages! {
    enum Words {
        Purpose => "市区町村の窓口でマイナンバーカードを更新する前に、引き継ぎコードを作成して印刷してください。更新後のカードを、予告期間なしで使えるようになります。新しく作成すると、以前のコードは使えなくなります。",
            "Make a handover code and print it before the municipal office renews your My Number Card. The renewed card then needs no notice period. A new code replaces any earlier one.";
        Early => "このカードの有効期限はまだ先です。コードは 120 日間有効なので、更新の直前に作成してください。",
            "This card does not end soon. A code lasts 120 days, so make it shortly before the renewal.";
        OtherCard => "引き継ぎコードを作成できるのは、マイナンバーカードだけです。このカードの更新は、認証局の窓口へご相談ください。",
            "Only a My Number Card can make a handover code. Ask the CA's desk about renewing this card.";
        Make => "引き継ぎコードを作成する", "Make a handover code";
        End => "引き継ぎを取り消す", "End the handover";
        Ended => "引き継ぎを取り消しました。以前のコードは使えません。", "The handover has ended. No earlier code works.";
        FormUsed => "このページは使用済みで、コードを再表示することはできません。控えがない場合は、新しく作成してください。",
            "This form was already used, and a code is never shown again. If you have no printout, make a new code.";
        PrintNow => "このコードは一度しか表示されません。今すぐ印刷（Ctrl+P）するか書き写して、このページを閉じてください。",
            "This code is shown only once. Print it now (Ctrl+P) or write it down, and close this page.";
        Keep => "コードは誰にも教えず、カードとは別に保管します。", "Tell the code to nobody, and keep it apart from your card.";
        Renew => "市区町村の窓口でカードを更新します。休診日の前日がおすすめです。",
            "Renew your card at the municipal office, ideally before a day off.";
        Apply => "更新したカードとこのコードで申請します。承認されれば、通常は翌日から署名できます。",
            "Apply with the renewed card and this code. Once that is approved, you can usually sign from the next day.";
        Lost => "コードをなくしたときは、更新の前に新しく作成してください。更新の後なら、認証局の窓口へ連絡してください。",
            "If you lose the code, make a new one before the renewal. After the renewal, call the CA's desk.";
        Cancel => "発効待ちのカードを取り消す", "Cancel the waiting card";
        CancelPurpose => "ご自身で申請していないカードであれば、今お使いのカードで取り消してください。ご自身のカードを取り消した場合は、申請し直す必要があります。",
            "If you did not apply for that card, cancel it with the card that you use now. If you cancel a card of your own, you must apply again.";
        Cancelled => "カードを取り消しました。心当たりのないカードだった場合は、認証局の窓口へも連絡してください。",
            "The card is cancelled. If it was not yours, tell the CA's desk too.";
    }
}

struct Pages {
    machine: Machine,
    forms: PinForms<Outcome>,
}

enum Outcome {
    Made { name: String, code: HandoverCode, not_after: UnixMillis },
    Ended,
    Cancelled,
}

/// The query of the page, and its form.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    holder: Option<Name>,
    lang: Option<String>,
    form: String,
    /// The hash of the card that the page was shown for.
    card: Option<Sha256>,
    end: bool,
    /// The hash of the waiting card, if the page is to cancel one.
    cancel: Option<String>,
    pin: Zeroizing<String>,
}

impl Fields {
    fn query(&self) -> Vec<(&str, &str)> {
        let holder = self.holder.iter().map(|holder| ("holder", holder.as_str()));
        holder.chain(self.cancel.iter().map(|card| ("cancel", card.as_str()))).collect()
    }

    fn wish(&self) -> Result<Wish, ErrorBody> {
        match &self.cancel {
            Some(card) => card.parse().map(Wish::CancelCard).map_err(|_| ErrorBody::new(Code::Malformed)),
            None => Ok(if self.end { Wish::End } else { Wish::Make }),
        }
    }
}

pub(crate) fn routes(agent: Option<Arc<Agent>>, relay: Arc<Relay>) -> Router {
    let forms = PinForms::new(&relay.readers, Repeat::WhileRunning);
    let pages = Pages { machine: Machine { agent, relay }, forms };
    Router::new().route(HANDOVER_PAGE, get(ask).post(submit)).with_state(Arc::new(pages))
}

async fn ask(State(pages): State<Arc<Pages>>, Query(fields): Query<Fields>, headers: HeaderMap) -> Response {
    pages.show(negotiate_language(fields.lang.as_deref(), &headers), &fields, None).await
}

async fn submit(State(pages): State<Arc<Pages>>, headers: HeaderMap, Form(fields): Form<Fields>) -> Response {
    let language = negotiate_language(fields.lang.as_deref(), &headers);
    let fields = Arc::new(fields);
    let answer = pages.forms.submit(&fields.form, Arc::clone(&pages).carry_out(Arc::clone(&fields))).await;
    match answer.as_deref() {
        Ok(Outcome::Made { name, code, not_after }) => printout(language, name, code, *not_after),
        Ok(outcome @ (Outcome::Ended | Outcome::Cancelled)) => {
            let words = if matches!(outcome, Outcome::Ended) { Words::Ended } else { Words::Cancelled };
            let content = html! { p.banner.good role="status" { (words.localize(language)) } };
            framed(language, &fields, &content).into_response()
        }
        Err(failure) if *failure == spent() => {
            pages.show(language, &fields, Some(&Words::FormUsed.localize(language))).await
        }
        Err(failure) if needs_new_form(failure) => {
            pages.show(language, &fields, Some(&localized(language, failure))).await
        }
        Err(failure) => fail(language, &fields, failure.clone()),
    }
}

impl Pages {
    async fn carry_out(self: Arc<Self>, fields: Arc<Fields>) -> Result<Outcome, ErrorBody> {
        let card = self.machine.card(fields.holder.as_ref()).await?;
        check_same_card(fields.card, &card.shown.card_certificate)?;
        let owner = self.machine.owner(&card.shown).await?;
        let name = owner.name.clone();
        let made = self.machine.carry_out(card, owner, fields.wish()?, &fields.pin).await?;
        let done = if fields.cancel.is_some() { Outcome::Cancelled } else { Outcome::Ended };
        Ok(made.map_or(done, |(code, not_after)| Outcome::Made { name, code, not_after }))
    }

    /// Shows the form, with the reason why it is shown again.
    async fn show(&self, language: Language, fields: &Fields, again: Option<&str>) -> Response {
        let status = if again.is_some() { StatusCode::FORBIDDEN } else { StatusCode::OK };
        match self.form(language, fields, again).await {
            Ok(form) => (status, framed(language, fields, &form)).into_response(),
            Err(failure) => fail(language, fields, failure),
        }
    }

    async fn form(&self, language: Language, fields: &Fields, again: Option<&str>) -> Result<Markup, ErrorBody> {
        let card = self.machine.card(fields.holder.as_ref()).await?;
        let owner = self.machine.owner(&card.shown).await?;
        let cancels = matches!(fields.wish()?, Wish::CancelCard(_));
        let can_make = card.is_my_number_card;
        let choice = card.choice.clone();
        // The prompt opens the card itself.
        drop(card);
        let prompt = PinPrompt::of(&self.forms.issue(), &choice, language, again, true);
        let is_early = prompt.card_ends.is_some_and(|ends| ends >= now().plus(CARD_NOTICE_MILLIS));
        Ok(html! {
            (prompt.banners)
            p { strong { (owner.name) } }
            @if cancels { p { (Words::CancelPurpose.localize(language)) } } @else {
                @if let Some(known) = &owner.known { p role="status" { (status(known, now()).get(language)) } }
                p { @if can_make { (Words::Purpose.localize(language)) } @else { (Words::OtherCard.localize(language)) } }
                @if can_make && is_early { p.quiet { (Words::Early.localize(language)) } }
            }
            @if !prompt.is_locked {
                form.sheet method="post" action=(HANDOVER_PAGE) autocomplete="off" {
                    (prompt.input)
                    (hidden(&fields.query()))
                    (prompt.hidden)
                    @if cancels { button { (Words::Cancel.localize(language)) } } @else {
                        @if can_make { button { (Words::Make.localize(language)) } " " }
                        button.plain name="end" value="true" { (Words::End.localize(language)) }
                    }
                }
            }
        })
    }
}

fn status(known: &Handovers, now: UnixMillis) -> Text {
    if let Some(holding) = known.handovers.iter().rfind(|one| one.holds_at(now)) {
        let made = day(holding.made_at);
        let ends = day(holding.not_after);
        return text!(
            "{made} に作成した引き継ぎコードは、{ends} まで有効です。",
            "Your code of {made} is valid until {ends}."
        );
    }
    match known.handovers.last().map(|latest| latest.state) {
        Some(HandoverState::Void(cause)) => {
            let Text { ja, en } = cause.text();
            text!("以前の引き継ぎコードは無効です。{ja}。", "Your earlier code is void, because {en}.")
        }
        _ => text!("有効な引き継ぎコードはありません。", "You have no valid handover code."),
    }
}

/// Renders the code into a buffer that is zeroized. The page has no language switch, which would lose the code.
fn printout(language: Language, name: &str, code: &HandoverCode, not_after: UnixMillis) -> Response {
    let content = html! {
        p.banner.good role="status" { (Words::PrintNow.localize(language)) }
        h2 { (language.pick("引き継ぎコード", "Handover code")) }
        div.sheet {
            p #handover translate="no" { (PreEscaped(CODE_PLACE)) }
            dl {
                dt { (language.pick("氏名", "Name")) } dd { (name) }
                dt { (language.pick("有効期限", "Valid until")) } dd { (not_after.format_in_japan("%Y-%m-%d %H:%M JST")) }
            }
            ol { @for step in [Words::Keep, Words::Renew, Words::Apply] { li { (step.localize(language)) } } }
            p.quiet { (Words::Lost.localize(language)) }
        }
        p.quiet { (PageText::TakeCard.localize(language)) }
    };
    let rendered = page(language, None, ("", &[]), &content).into_string();
    let (before, after) = rendered.split_once(CODE_PLACE).expect("the page has a place for the code");
    let body = Zeroizing::new([before, code.reveal().as_str(), after].concat().into_bytes());
    Html(Bytes::from_owner(body)).into_response()
}

/// Shows a failure. The usual messages of some codes speak of documents and paper.
fn fail(language: Language, fields: &Fields, mut failure: ErrorBody) -> Response {
    let of_documents = [Code::Refused, Code::DocumentRefused, Code::ClusterUnreachable];
    let is_general = of_documents.into_iter().any(|code| failure.is(code));
    let is_of_cluster = is_general || failure.is(Code::OutcomeUnknown) || failure.is(Code::CardRefused);
    if fields.cancel.is_some() && is_of_cluster {
        failure = failure.with_message(Message::NotCancelled);
    } else if failure.is(Code::OutcomeUnknown) {
        failure = failure.with_message(Message::HandoverUnconfirmed);
    } else if is_general {
        failure = failure.with_message(Message::HandoverRefused);
    }
    let content = try_again(language, (HANDOVER_PAGE, &fields.query()), &failure);
    (failure.status_code(), framed(language, fields, &content)).into_response()
}

fn framed(language: Language, fields: &Fields, content: &Markup) -> Markup {
    let title = if fields.cancel.is_some() { &Words::Cancel.localize(language) } else { handover_title(language) };
    titled(language, title, (HANDOVER_PAGE, &fields.query()), content)
}
