//! The two pages of the application form. The first asks for the facts. The second shows what will be sent, and asks for
//! the secrets, which no page repeats.

use std::str::FromStr;

use maud::{Markup, html};
use serde::Deserialize;
use tokio::task::block_in_place;
use warifu_application::{Applicant, FieldError, Licence};
use warifu_client::card::{CardChoice, PinState};
use warifu_pages::{Explain as _, Language, Localize as _, Text, messages, text};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Note, Sha256};
use zeroize::Zeroizing;

use crate::agent::pages::home_link;
use crate::agent::pin_prompt::{PinPrompt, tries_left};
use crate::shared::config::HolderConfig;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::layout::{hidden, localized, page};
use crate::shared::page_texts::PageText;

messages! {
    /// The title of the form and the labels of its fields.
    pub(super) enum Label {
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

impl Label {
    /// Returns the error of a field that cannot be used.
    pub(super) fn wrong(&self) -> ErrorBody {
        let Text { ja, en } = self.text();
        refused(text!("「{ja}」の入力内容を確認してください。", "Check the field “{en}”."))
    }

    fn read<T: FromStr>(&self, typed: &str) -> Result<T, ErrorBody> {
        typed.trim().parse().map_err(|_| self.wrong())
    }

    fn read_optional<T: FromStr>(&self, typed: &str) -> Result<Option<T>, ErrorBody> {
        (!typed.trim().is_empty()).then(|| self.read(typed)).transpose()
    }

    fn caption(&self, help: &Text, language: Language) -> Markup {
        html! { (self.localize(language)) span.quiet { (help.get(language)) } }
    }
}

pub(super) fn refused(text: Text) -> ErrorBody {
    ErrorBody::new(Code::Refused).with_text(text)
}

/// Returns the request for the code of a handover that she has made.
pub(super) fn code_missing() -> ErrorBody {
    refused(text!(
        "引き継ぎコードを作成済みです。コードを入力すると、予告期間なしで新しいカードを使えます。",
        "You have made a handover code. Enter it, and your new card needs no notice period."
    ))
}

/// The button that was pressed.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Step {
    Edit,
    Review,
    #[default]
    Sign,
}

/// The fields of both pages.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Fields {
    pub(super) form: String,
    pub(super) lang: Option<String>,
    pub(super) step: Step,
    pub(super) card: Option<Sha256>,
    pub(super) holder: String,
    name: String,
    kana: String,
    contact: String,
    latin_name: String,
    licence: String,
    number: String,
    registered: String,
    born: String,
    pub(super) code: Zeroizing<String>,
    /// Present if she applies without the code of her handover.
    pub(super) without_code: Option<String>,
    pub(super) pin: Zeroizing<String>,
    pub(super) password: Zeroizing<String>,
}

/// The facts as they will be sent.
#[derive(Clone)]
pub(super) struct Stated {
    pub(super) applicant: Applicant,
    pub(super) kana: Option<Note>,
    pub(super) contact: Option<Note>,
}

impl Fields {
    pub(super) fn read(&self) -> Result<Stated, ErrorBody> {
        let applicant = Applicant::new(
            &self.name,
            &self.latin_name,
            Label::Licence.read(&self.licence)?,
            Label::Number.read(&self.number)?,
            Label::Registered.read(&self.registered)?,
            Label::Born.read_optional(&self.born)?,
        );
        let applicant = applicant.map_err(|error| match error {
            FieldError::Name => Label::Name.wrong(),
            FieldError::LatinName => Label::LatinName.wrong(),
            FieldError::BirthDate => Label::Born.wrong(),
        })?;
        Ok(Stated {
            applicant,
            kana: Label::Kana.read_optional(&self.kana)?,
            contact: Label::Contact.read_optional(&self.contact)?,
        })
    }

    /// Returns a hash of the first page's fields.
    pub(super) fn digest(&self) -> [u8; 32] {
        sha256(hidden(&self.facts()).into_string().as_bytes())
    }

    fn facts(&self) -> [(&str, &str); 9] {
        [
            ("holder", self.holder.as_str()),
            ("name", self.name.as_str()),
            ("kana", self.kana.as_str()),
            ("latin_name", self.latin_name.as_str()),
            ("licence", self.licence.as_str()),
            ("number", self.number.as_str()),
            ("registered", self.registered.as_str()),
            ("born", self.born.as_str()),
            ("contact", self.contact.as_str()),
        ]
    }
}

/// Renders the first page. With `by_card`, people whom the settings do not name may apply.
pub(super) fn facts_page(
    token: &str,
    holders: &[HolderConfig],
    by_card: bool,
    language: Language,
    fields: &Fields,
    failure: Option<&ErrorBody>,
) -> Markup {
    let input = |title: Label, help: Text, name: &str, value: &str| {
        let is_required = ![Label::Born, Label::Kana, Label::Contact].contains(&title);
        html! { label { (title.caption(&help, language)) input name=(name) value=(value) maxlength="100" required[is_required]; } }
    };
    let content = html! {
        @if let Some(failure) = failure { p.banner.bad role="alert" { (localized(language, failure)) } }
        h2 { (Label::Title.localize(language)) }
        form.sheet.apply method="post" action="/apply" autocomplete="off" {
            p { (language.pick(
                "カードをリーダーに置いてください。次のページで送信する内容を確認してから、暗証番号を入力します。",
                "Put your card on the reader. The next page shows what will be sent, and asks for your PINs.",
            )) }
            (hidden(&[("lang", language.code()), ("form", token)]))
            label {
                (Label::Applicant.localize(language))
                select name="holder" required[!by_card] {
                    option value="" { @if by_card { (language.pick("リーダー上のカードの本人", "The owner of the card on the reader")) } }
                    @for HolderConfig { name, label, .. } in holders {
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
            button name="step" value="review" { (language.pick("内容を確認する", "Review")) }
        }
        (home_link(language))
    };
    page(language, None, ("/apply", &[]), &content)
}

/// Renders the second page. It has no language switch, which would lose the facts.
pub(super) fn review_page(
    token: &str,
    card: &CardChoice,
    stated: &Stated,
    language: Language,
    fields: &Fields,
    failure: Option<&ErrorBody>,
) -> Markup {
    let has_handover = fields.without_code.is_some() || failure == Some(&code_missing());
    let failure = failure.map(|failure| localized(language, failure));
    let prompt = PinPrompt::of(token, card, language, failure.as_deref(), true);
    let password_state = block_in_place(|| card.signature_pin_state()).unwrap_or(PinState::Unknown);
    let secret = |title: Label, help: Text, name: &str, state: PinState| {
        html! {
            label { (title.caption(&help, language)) input type="password" name=(name) maxlength="64" autocomplete="off" required; }
            (tries_left(language, state))
        }
    };
    let code_help = text!(
        "マイナンバーカードを更新した方のみ。コードはこの端末の外には送られません",
        "Only with a renewed My Number Card. The code does not leave this machine"
    );
    let content = html! {
        (prompt.banners)
        h2 { (language.pick("登録局に送信する内容", "What the registration authority will receive")) }
        form.sheet.apply method="post" action="/apply" autocomplete="off" {
            (summary(stated, language))
            (prompt.hidden)
            (hidden(&fields.facts()))
            @if password_state == PinState::Locked {
                p.banner.bad role="alert" { (Label::Password.localize(language)) ": " (localized(language, &ErrorBody::new(Code::CardLocked))) }
            } @else if !prompt.is_locked {
                @if !fields.code.is_empty() {
                    p { strong { (language.pick("引き継ぎコードも、もう一度入力してください。", "Enter your handover code again, too.")) } }
                }
                label { (Label::Code.caption(&code_help, language)) input name="code" maxlength="100" autocomplete="off" spellcheck="false"; }
                @if has_handover {
                    label {
                        input type="checkbox" name="without_code" checked[fields.without_code.is_some()];
                        (language.pick("コードなしで申請する（予告期間がかかります）", "Apply without the code, which takes a notice period"))
                    }
                }
                (secret(Label::Pin, text!("マイナンバーカードでは数字4桁", "4 digits on a My Number Card"), "pin", prompt.pin_state))
                (secret(Label::Password, text!("マイナンバーカードでは英大文字と数字の6～16文字", "6 to 16 capital letters and digits on a My Number Card"), "password", password_state))
                p.quiet { (PageText::TakeCard.localize(language)) }
                button { (language.pick("署名して申請する", "Sign and apply")) } " "
            }
            button.plain name="step" value="edit" formnovalidate { (language.pick("修正する", "Edit")) }
        }
    };
    page(language, None, ("", &[]), &content)
}

fn summary(Stated { applicant, kana, contact }: &Stated, language: Language) -> Markup {
    let (name, latin_name) = applicant.names();
    let (registered, born) = applicant.dates();
    let rows = [
        (Label::Name, Some(name.to_owned())),
        (Label::Kana, kana.as_ref().map(|kana| kana.as_str().to_owned())),
        (Label::LatinName, Some(latin_name.to_owned())),
        (Label::Licence, Some(language.of_pair(applicant.licence.texts()).to_owned())),
        (Label::Number, Some(applicant.registration_number.to_string())),
        (Label::Registered, Some(registered.to_string())),
        (Label::Born, born.map(|born| born.to_string())),
        (Label::Contact, contact.as_ref().map(|contact| contact.as_str().to_owned())),
    ];
    html! {
        dl { @for (label, value) in rows { @if let Some(value) = value { dt { (label.localize(language)) } dd { (value) } } } }
        p { (language.pick(
            "カードの 2 つの電子証明書も送信します。マイナンバーカードの署名用電子証明書には、氏名、住所、生年月日、性別が記録されています。マイナンバーと暗証番号は送信しません。",
            "It also receives your card's two certificates. The signature certificate of a My Number Card has your name, \
             address, birth date and sex. It receives neither your My Number nor your PINs.",
        )) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn review_shows_submitted_facts_without_secrets() {
        let typed = serde_json::json!({
            "name": "<b>花子", "latin_name": "Ｈａｎａｋｏ", "licence": "dentist", "number": "第０１２号",
            "registered": "H22.4.20", "code": "SECRET", "pin": "SECRET", "password": "SECRET",
        });
        let fields: Fields = serde_json::from_value(typed).expect("fields");
        let stated = fields.read().expect("valid facts");
        let page = review_page("", &CardChoice::default(), &stated, Language::Japanese, &fields, None).into_string();
        let (before_pin, _) = page.split_once("name=\"pin\"").expect("a PIN field");
        for shown in ["&lt;b&gt;花子", "Hanako", "歯科医師", "12", "2010-04-20"] {
            assert!(before_pin.contains(&format!("<dd>{shown}</dd>")), "{shown}: {page}");
        }
        assert!(!page.contains("SECRET") && !page.contains("<b>"), "{page}");
    }
}
