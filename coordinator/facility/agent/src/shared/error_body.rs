//! The errors that the agent returns to applications and shows to users.

mod codes;

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_agent_core::Cause;
use warifu_api::{ApiError, Problem, ProblemCode};
use warifu_application::Outlook;
use warifu_client::card::{CardError, PinShape, TriesLeft};
use warifu_client::error::chain;
use warifu_client::files::FileError;
use warifu_client::terminal::TerminalError;
use warifu_client::verify::{Verdict, Waiver, Waivers};
use warifu_document::{DocumentError, Finding};
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::Fault;
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::request_id::RequestId;

use self::codes::Row;
pub use self::codes::{Code, Retry};
use crate::shared::error_texts::Message;

/// The body of an error response, with a message for the user.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema, thiserror::Error)]
#[error("{en}{}", .detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default())]
pub struct ErrorBody {
    /// A stable code.
    pub code: String,
    /// The message in Japanese.
    pub ja: String,
    /// The message in English.
    pub en: String,
    pub retry: Retry,
    /// Technical details for support staff.
    #[schema(value_type = Option<String>)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<Box<str>>,
    /// The URL at which the holder logs in, if that is needed.
    #[schema(value_type = Option<String>)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_url: Option<Box<str>>,
    /// Finds the document or login in the logs of the coordinators and nodes, if it was sent to them.
    #[schema(value_type = Option<String>)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<RequestId>,
    /// The verdict on the prescription in a refused dispensing record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// The value of `waive` with which the document would be signed. Send it only when the signer has decided so.
    #[serde(default, skip_serializing_if = "Waivers::is_empty")]
    #[schema(value_type = Option<Vec<Waiver>>)]
    pub waive: Waivers,
}

impl ErrorBody {
    pub(crate) fn new(code: Code) -> Self {
        let Row { code, retry, ja, en, .. } = code.row();
        Self {
            code: code.to_owned(),
            ja: ja.to_owned(),
            en: en.to_owned(),
            retry,
            detail: None,
            login_url: None,
            request_id: None,
            verdict: None,
            waive: Waivers::default(),
        }
    }

    pub(crate) fn with_detail(code: Code, detail: impl Into<String>) -> Self {
        Self { detail: Some(detail.into().into()), ..Self::new(code) }
    }

    /// Replaces the code's default message with a more specific one. Applications rely on the code.
    pub(crate) fn with_message(self, message: Message) -> Self {
        self.with_text(message.text())
    }

    pub(crate) fn with_text(self, Text { ja, en }: Text) -> Self {
        Self { ja, en, ..self }
    }

    /// Puts words before the message.
    pub(crate) fn after(self, Text { ja, en }: Text) -> Self {
        Self { ja: ja + &self.ja, en: en + &self.en, ..self }
    }

    /// Adds a sentence to the message.
    fn followed_by(self, Text { ja, en }: Text) -> Self {
        Self { ja: format!("{}{ja}", self.ja), en: format!("{} {en}", self.en), ..self }
    }

    /// Returns the error of a PIN form that is not carried out.
    pub(crate) fn form_refused(why: Message) -> Self {
        Self::new(Code::PageRefused).with_message(why)
    }

    pub(crate) fn session_used_up() -> Self {
        Self::new(Code::LoginNeeded).with_message(Message::SessionUsedUp)
    }

    /// Returns the error of a bound card that cannot log in, or cannot before a given time.
    pub(crate) fn card_stopped(detail: String, usable_from: Option<warifu_protocol::UnixMillis>) -> Self {
        let error = Self::with_detail(Code::CardRefused, detail);
        match usable_from {
            Some(at) => error.with_text(Outlook::From(at).text()).followed_by(Message::CardPending.text()),
            None => error.with_message(Message::CardStopped),
        }
    }

    pub(crate) fn is_card_stopped(&self) -> bool {
        [Message::CardStopped, Message::CardPending].iter().any(|message| self.en.ends_with(&message.to_string()))
    }

    pub(crate) fn too_many_documents() -> Self {
        Self::with_detail(Code::TooLarge, format!("a request may have at most {SIGN_BATCH_MAX} documents"))
    }

    /// Returns the detail, unless it concerns a document or request and so may quote patient data.
    pub(crate) fn detail_for_log(&self) -> Option<&str> {
        self.detail.as_deref().filter(|_| self.retry != Retry::No)
    }

    /// Returns the error for a document file that is too large, and `None` for any other read error.
    pub fn too_large(error: &FileError) -> Option<Self> {
        matches!(error, FileError::TooLarge { .. }).then(|| Self::with_detail(Code::CsvTooLarge, chain(error)))
    }

    /// Returns true if the error has this code.
    #[must_use]
    pub fn is(&self, code: Code) -> bool {
        self.code == code.row().code
    }

    /// The HTTP status that goes with the code.
    pub(crate) fn status(&self) -> u16 {
        Code::ALL.iter().map(|code| code.row()).find(|row| row.code == self.code).map_or(500, |row| row.status)
    }

    pub(crate) fn status_code(&self) -> StatusCode {
        StatusCode::from_u16(self.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl IntoResponse for ErrorBody {
    fn into_response(self) -> Response {
        (self.status_code(), Json(self)).into_response()
    }
}

impl From<CardError> for ErrorBody {
    fn from(error: CardError) -> Self {
        let of = |code| Self::with_detail(code, chain(&error));
        match error {
            CardError::WrongPin { .. }
            | CardError::PinShape { .. }
            | CardError::PinLength { .. }
            | CardError::Pin(_) => {
                pin_advice(&error).map_or_else(|| of(Code::PinWrong), |advice| of(Code::PinWrong).followed_by(advice))
            }
            CardError::Locked { .. } => of(Code::CardLocked),
            CardError::NoToken { .. } | CardError::File { .. } => of(Code::CardAbsent),
            CardError::NoModule { .. } => of(Code::CardAbsent).with_message(Message::NoCardSoftware),
            CardError::TokenRemoved { .. } => of(Code::CardAbsent).with_message(Message::CardRemoved),
            CardError::Cancelled => of(Code::CardAbsent).with_message(Message::PinCancelled),
            CardError::Busy { .. } => of(Code::CardAbsent).with_message(Message::CardBusy),
            CardError::Token { .. } | CardError::UnsupportedMechanism { .. } => {
                of(Code::CardRefused).with_message(Message::CardFailed)
            }
            CardError::SeveralTokens { .. } => of(Code::CardRefused).with_message(Message::SeveralCards),
            CardError::PinNotReady => of(Code::CardRefused).with_message(Message::PinNotReady),
            _ => of(Code::CardRefused),
        }
    }
}

/// Returns the tries that are left after a wrong PIN, or the form that a PIN lacked which was not sent to the card.
fn pin_advice(error: &CardError) -> Option<Text> {
    let untried = |Text { ja, en }| {
        text!(
            "このカードの暗証番号は{ja}です。カードには送っていないため、残り回数は減っていません。",
            "This card's PIN has {en}. It was not sent to the card, so no try was used."
        )
    };
    Some(match error {
        CardError::WrongPin { tries } => match tries {
            TriesLeft::Exactly(1) | TriesLeft::Last => text!("残り1回です。", "One try is left."),
            TriesLeft::Exactly(tries) => text!("残り{tries}回です。", "{tries} tries are left."),
            TriesLeft::Few => text!("残りわずかです。", "Only a few tries are left."),
            TriesLeft::Unknown => return None,
        },
        CardError::PinShape { shape } => untried(match shape {
            PinShape::FourDigits => text!("数字4桁", "4 digits"),
            PinShape::SignaturePassword => text!("英大文字と数字の6～16文字", "6 to 16 capital letters and digits"),
            PinShape::Ascii => text!("半角の英数字・記号", "only ASCII letters, digits and symbols"),
        }),
        CardError::PinLength { min, max } if min == max => untried(text!("{min}文字", "{min} characters")),
        CardError::PinLength { min, max } if min < max => {
            untried(text!("{min}～{max}文字", "{min} to {max} characters"))
        }
        _ => return None,
    })
}

impl From<Finding> for ErrorBody {
    fn from(finding: Finding) -> Self {
        use warifu_document::Cause::*;
        let code = match finding.cause {
            Empty => Code::CsvEmpty,
            TooLarge => Code::CsvTooLarge,
            Xml => Code::CsvIsXml,
            NotBase64 | EncodedTwice => Code::CsvNotBase64,
            Encoding => Code::CsvNotUtf8,
            LineEnd => Code::CsvNotLf,
            FirstRecord { .. } => Code::CsvWrongRecord,
            _ => Code::CsvBadLine,
        };
        let error = Self::new(code);
        match code {
            Code::CsvBadLine | Code::CsvWrongRecord => error.with_text(finding.text()),
            Code::CsvNotLf | Code::CsvNotBase64 => error.followed_by(finding.text()),
            _ => error,
        }
    }
}

impl From<DocumentError> for ErrorBody {
    fn from(error: DocumentError) -> Self {
        match error {
            DocumentError::Data(finding) => finding.into(),
            error => Self::with_detail(Code::DocumentRefused, chain(&error)),
        }
    }
}

/// Returns what a problem means for a retry.
pub(crate) fn cause_of(problem: &Problem) -> Cause {
    use ProblemCode::*;
    match problem.known_code() {
        Some(SigningTimeSkew | StatementTimes) => Cause::SigningTime,
        Some(SessionUnknown | SessionClosed | SessionNotValid | SeqOutOfRange) => Cause::SessionEnded,
        // Only the CA or an operator can end this, so a retry would keep the patient waiting for nothing.
        Some(CrlStale | CrlMissing | ApiVersion | CertificateRevoked | CertificateNotValid) => Cause::Refused,
        // Every coordinator has already asked the responder and waited for it.
        Some(OcspMissing) => Cause::Refused,
        _ if problem.is_transient() => Cause::Unknown,
        _ => Cause::Refused,
    }
}

impl From<Problem> for ErrorBody {
    fn from(problem: Problem) -> Self {
        use ProblemCode::*;
        let of = |code| Self::with_detail(code, problem.detail.clone());
        match (cause_of(&problem), problem.known_code(), problem.fault) {
            (Cause::SigningTime, ..) => of(Code::ClockWrong),
            (Cause::SessionEnded, ..) => of(Code::LoginNeeded),
            (Cause::Unknown, ..) => of(Code::OutcomeUnknown),
            (_, Some(CrlStale | CrlMissing | ApiVersion), _) => of(Code::Refused).with_message(Message::Outage),
            (_, Some(OcspMissing | OcspRefused), _) => of(Code::Refused).with_message(Message::CardStatusUnknown),
            // This is the certificate of the escrowed key, so neither another card nor a new login helps.
            (_, Some(CertificateRevoked | CertificateNotValid), _) => {
                of(Code::Refused).with_message(Message::HolderStopped)
            }
            (_, Some(CardUnknown), _) => of(Code::CardRefused).with_message(Message::CardUnknown),
            (_, Some(RoleMissing), _) => of(Code::WrongRole),
            (_, Some(PrescriptionUnverified), _) => of(Code::PrescriptionUnverified),
            (.., Fault::Card) => of(Code::CardRefused),
            (.., Fault::Request) if ![403, 404, 409].contains(&problem.status) => of(Code::DocumentRefused),
            _ => of(Code::Refused),
        }
    }
}

impl From<ApiError> for ErrorBody {
    fn from(error: ApiError) -> Self {
        match error {
            ApiError::Problem(problem) => Self::from(*problem),
            error if error.was_never_sent() => Self::with_detail(Code::ClusterUnreachable, chain(&error)),
            ApiError::Unreachable { .. } | ApiError::Deadline { .. } | ApiError::Unexpected { .. } => {
                Self::with_detail(Code::OutcomeUnknown, chain(&error))
            }
            ApiError::Url { .. } | ApiError::Tls { .. } => Self::with_detail(Code::Internal, chain(&error)),
        }
    }
}

impl From<TerminalError> for ErrorBody {
    fn from(error: TerminalError) -> Self {
        let code = match error {
            TerminalError::Card(card) => return Self::from(card),
            TerminalError::Document(document) => return Self::from(document),
            TerminalError::Api(api) => return Self::from(api),
            TerminalError::Refused { problem } => return Self::from(*problem),
            TerminalError::Clock { .. } => Code::ClockWrong,
            TerminalError::Prescription { .. } => Code::PrescriptionUnverified,
            TerminalError::SessionEnded { .. } | TerminalError::SessionSpent { .. } => Code::LoginNeeded,
            TerminalError::Answer { .. }
            | TerminalError::Certificate(_)
            | TerminalError::Path(_)
            | TerminalError::HandoverUnconfirmed { .. }
            | TerminalError::SessionNotClosed { .. } => Code::OutcomeUnknown,
            _ => Code::Internal,
        };
        Self::with_detail(code, chain(&error))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use warifu_client::card::Remedy;

    use super::*;

    #[test]
    fn every_code_has_unique_name_with_bilingual_text() {
        let codes: BTreeSet<&str> = Code::ALL.iter().map(|code| code.row().code).collect();
        assert_eq!(codes.len(), Code::ALL.len());
        for code in Code::ALL {
            let failure = ErrorBody::new(code);
            assert!(failure.ja.ends_with('。') && failure.en.ends_with('.'), "{failure:?}");
            assert!(!failure.ja.is_ascii() && failure.en.is_ascii(), "{failure:?}");
            assert!(failure.is(code) && (400..600).contains(&failure.status()));
        }
    }

    /// `UPDATE_EXPECT=1` regenerates the table.
    #[test]
    fn the_guide_for_vendors_has_every_code() {
        const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../api/errors.md");
        let rows = Code::ALL.iter().map(|code| {
            let (failure, retry) = (ErrorBody::new(*code), serde_json::to_value(code.row().retry).expect("a word"));
            format!(
                "| `{}` | {} | `{}` | {} {} |\n",
                failure.code,
                failure.status(),
                retry.as_str().unwrap_or_default(),
                failure.ja,
                failure.en
            )
        });
        let table =
            format!("| code | status | `retry` | default message |\n|---|---|---|---|\n{}", rows.collect::<String>());
        let guide = std::fs::read_to_string(FILE).expect("the guide");
        let (before, rest) = guide.split_once("<!-- codes of the agent -->\n").expect("its table");
        let (found, after) = rest.split_once("<!-- end -->").expect("its end");
        if std::env::var_os("UPDATE_EXPECT").is_some() {
            std::fs::write(FILE, format!("{before}<!-- codes of the agent -->\n{table}<!-- end -->{after}"))
                .expect("writes");
        } else {
            assert_eq!(found, table);
        }
    }

    #[test]
    fn a_wrong_pin_says_how_many_tries_are_left_if_the_card_does() {
        for (tries, ja, en) in [
            (TriesLeft::Exactly(2), "暗証番号が違います。残り2回です。", "The PIN is wrong. 2 tries are left."),
            (TriesLeft::Last, "暗証番号が違います。残り1回です。", "The PIN is wrong. One try is left."),
            (TriesLeft::Unknown, "暗証番号が違います。", "The PIN is wrong."),
        ] {
            let failure = ErrorBody::from(CardError::WrongPin { tries });
            assert_eq!([failure.ja, failure.en], [ja, en]);
        }
        assert_eq!(ErrorBody::from(CardError::Locked { remedy: Remedy::Issuer }).retry, Retry::Paper);
    }

    #[test]
    fn missing_module_is_not_reported_as_missing_card() {
        let source = cryptoki::error::Error::NotSupported;
        let module = ErrorBody::from(CardError::NoModule { path: "missing.so".into(), source });
        let card = ErrorBody::from(CardError::NoToken { wanted: String::new(), present: String::new() });
        assert_eq!((&module.code, module.retry), (&card.code, card.retry));
        assert!(module.en.contains("PKCS#11 module") && module.ja.contains("ソフトウェア"), "{module:?}");
        assert!(card.en.starts_with("No card was found"), "{card:?}");
    }

    #[test]
    fn cluster_errors_map_to_codes_with_retry_advice() {
        // A login gets the problem as the error of its request, and a document as its own result in a batch.
        let problem = |status, code, fault| {
            let problem = Box::new(Problem::new(status, code, fault, "detail"));
            let of_login = ErrorBody::from(ApiError::Problem(problem.clone()));
            assert_eq!(ErrorBody::from(TerminalError::Refused { problem }), of_login);
            of_login
        };
        let rows = [
            (problem(400, "signing-time-skew", Fault::Request), "clock-wrong", Retry::Same),
            (problem(403, "role-missing", Fault::Request), "wrong-role", Retry::No),
            (problem(409, "session-closed", Fault::Request), "login-needed", Retry::Login),
            (problem(409, "stopped", Fault::Request), "refused", Retry::Paper),
            (problem(403, "card-unbound", Fault::Card), "card-refused", Retry::Login),
            (problem(403, "certificate-revoked", Fault::Card), "refused", Retry::Paper),
            (problem(403, "certificate-not-valid", Fault::Card), "refused", Retry::Paper),
            (problem(503, "signers-unavailable", Fault::Cluster), "outcome-unknown", Retry::Same),
            (problem(429, "rate-limited", Fault::Request), "outcome-unknown", Retry::Same),
            (problem(429, "busy", Fault::Coordinator), "outcome-unknown", Retry::Same),
            (problem(503, "crl-stale", Fault::Cluster), "refused", Retry::Paper),
            (problem(503, "ocsp-missing", Fault::Cluster), "refused", Retry::Paper),
            (problem(400, "ocsp-refused", Fault::Request), "refused", Retry::Paper),
            (problem(400, "already-signed", Fault::Request), "document-refused", Retry::No),
        ];
        for (failure, code, retry) in rows {
            assert_eq!((failure.code.as_str(), failure.retry), (code, retry));
        }
    }
}
