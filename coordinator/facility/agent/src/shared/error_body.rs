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
use warifu_document::{DataError, DocumentError};
use warifu_protocol::Fault;
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::request_id::RequestId;

use self::codes::Row;
pub use self::codes::{Code, Retry};
use crate::shared::error_texts::{self, Message};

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
        let plain = |text: &str| text.replace("{n}", "").trim_end().to_owned();
        let (ja, en, waive) = (plain(ja), plain(en), Waivers::default());
        Self {
            code: code.to_owned(),
            ja,
            en,
            retry,
            detail: None,
            login_url: None,
            request_id: None,
            verdict: None,
            waive,
        }
    }

    pub(crate) fn with_detail(code: Code, detail: impl Into<String>) -> Self {
        Self { detail: Some(detail.into().into()), ..Self::new(code) }
    }

    /// Replaces the code's default message with a more specific one. Applications rely on the code.
    pub(crate) fn with_message(self, (ja, en): Message) -> Self {
        Self { ja: ja.to_owned(), en: en.to_owned(), ..self }
    }

    /// Puts words before the message.
    pub(crate) fn after(self, ja: &str, en: &str) -> Self {
        Self { ja: format!("{ja}{}", self.ja), en: format!("{en}{}", self.en), ..self }
    }

    /// Returns the error of a PIN form that is not carried out.
    pub(crate) fn form_refused(why: Message) -> Self {
        Self::new(Code::PageRefused).with_message(why)
    }

    pub(crate) fn session_used_up() -> Self {
        Self::new(Code::LoginNeeded).with_message(error_texts::SESSION_USED_UP)
    }

    /// Returns the error of a bound card that cannot log in, or cannot before a given time.
    pub(crate) fn card_stopped(detail: String, usable_from: Option<warifu_protocol::UnixMillis>) -> Self {
        let error = Self::with_detail(Code::CardRefused, detail).with_message(error_texts::CARD_STOPPED);
        let Some(from) = usable_from.map(|at| Outlook::From(at).text()) else { return error };
        let (ja, en) = error_texts::CARD_PENDING;
        Self { ja: format!("{}{ja}", from.ja), en: format!("{} {en}", from.en), ..error }
    }

    pub(crate) fn is_card_stopped(&self) -> bool {
        self.en == error_texts::CARD_STOPPED.1 || self.en.ends_with(error_texts::CARD_PENDING.1)
    }

    pub(crate) fn card_of_another(detail: String) -> Self {
        Self::with_detail(Code::CardRefused, detail).with_message(error_texts::CARD_OF_ANOTHER)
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

    fn wrong_pin(tries: TriesLeft) -> Self {
        let (ja, en) = match tries {
            TriesLeft::Exactly(1) | TriesLeft::Last => ("残り1回です。".to_owned(), "One try is left.".to_owned()),
            TriesLeft::Exactly(tries) => (format!("残り{tries}回です。"), format!("{tries} tries are left.")),
            TriesLeft::Few => ("残りわずかです。".to_owned(), "Only a few tries are left.".to_owned()),
            TriesLeft::Unknown => Default::default(),
        };
        Self::wrong_pin_with(&ja, &en)
    }

    /// Returns the error for a PIN that was not sent to the card. `ja` and `en` describe the expected format.
    fn untried_pin(error: &CardError, ja: &str, en: &str) -> Self {
        let ja = format!("このカードの暗証番号は{ja}です。カードには送っていないため、残り回数は減っていません。");
        let en = format!("This card's PIN has {en}. It was not sent to the card, so no try was used.");
        Self { detail: Some(chain(error).into()), ..Self::wrong_pin_with(&ja, &en) }
    }

    fn wrong_pin_with(ja: &str, en: &str) -> Self {
        let Row { ja: ja_text, en: en_text, .. } = Code::PinWrong.row();
        let put = |text: &str, tries: &str| text.replace("{n}", tries).trim_end().to_owned();
        Self { ja: put(ja_text, ja), en: put(en_text, en), ..Self::new(Code::PinWrong) }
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

impl From<&CardError> for ErrorBody {
    fn from(error: &CardError) -> Self {
        let code = match error {
            CardError::WrongPin { tries } => {
                return Self { detail: Some(chain(error).into()), ..Self::wrong_pin(*tries) };
            }
            CardError::Locked { .. } => Code::CardLocked,
            CardError::NoModule { .. }
            | CardError::NoToken { .. }
            | CardError::TokenRemoved { .. }
            | CardError::Cancelled
            | CardError::File { .. }
            | CardError::Busy { .. } => Code::CardAbsent,
            CardError::PinShape { shape: PinShape::FourDigits } => {
                return Self::untried_pin(error, "数字4桁", "4 digits");
            }
            CardError::PinShape { shape: PinShape::SignaturePassword } => {
                return Self::untried_pin(error, "英大文字と数字の6～16文字", "6 to 16 capital letters and digits");
            }
            CardError::PinShape { shape: PinShape::Ascii } => {
                return Self::untried_pin(error, "半角の英数字・記号", "only ASCII letters, digits and symbols");
            }
            CardError::PinLength { min, max } if min == max => {
                return Self::untried_pin(error, &format!("{min}文字"), &format!("{min} characters"));
            }
            CardError::PinLength { min, max } if min < max => {
                return Self::untried_pin(error, &format!("{min}～{max}文字"), &format!("{min} to {max} characters"));
            }
            CardError::PinLength { .. } | CardError::Pin(_) => Code::PinWrong,
            _ => Code::CardRefused,
        };
        let failure = Self::with_detail(code, chain(error));
        match error_texts::of_card(error) {
            Some(message) => failure.with_message(message),
            None => failure,
        }
    }
}

impl From<&DocumentError> for ErrorBody {
    fn from(error: &DocumentError) -> Self {
        let code = match error {
            DocumentError::Data(data) => match data {
                DataError::Empty => Code::CsvEmpty,
                DataError::TooLarge => Code::CsvTooLarge,
                DataError::Xml => Code::CsvIsXml,
                DataError::Encoding => Code::CsvNotUtf8,
                DataError::LineEnd { .. } => Code::CsvNotLf,
                DataError::FirstRecord { .. } => Code::CsvWrongRecord,
                DataError::Record { .. } | DataError::CutOff { .. } => Code::CsvBadLine,
            },
            _ => Code::DocumentRefused,
        };
        Self::with_detail(code, chain(error))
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
        _ if ApiError::Problem(Box::new(problem.clone())).is_transient() => Cause::Unknown,
        _ => Cause::Refused,
    }
}

impl From<&Problem> for ErrorBody {
    fn from(problem: &Problem) -> Self {
        use ProblemCode::*;
        let of = |code| Self::with_detail(code, problem.detail.clone());
        match (cause_of(problem), problem.known_code(), problem.fault) {
            (Cause::SigningTime, ..) => of(Code::ClockWrong),
            (Cause::SessionEnded, ..) => of(Code::LoginNeeded),
            (Cause::Unknown, ..) => of(Code::OutcomeUnknown),
            (_, Some(CrlStale | CrlMissing | ApiVersion), _) => of(Code::Refused).with_message(error_texts::OUTAGE),
            // This is the certificate of the escrowed key, so neither another card nor a new login helps.
            (_, Some(CertificateRevoked | CertificateNotValid), _) => {
                of(Code::Refused).with_message(error_texts::HOLDER_STOPPED)
            }
            (_, Some(CardUnknown), _) => of(Code::CardRefused).with_message(error_texts::CARD_UNKNOWN),
            (_, Some(RoleMissing), _) => of(Code::WrongRole),
            (_, Some(PrescriptionUnverified), _) => of(Code::PrescriptionUnverified),
            (.., Fault::Card) => of(Code::CardRefused),
            (.., Fault::Request) if ![403, 404, 409].contains(&problem.status) => of(Code::DocumentRefused),
            _ => of(Code::Refused),
        }
    }
}

impl From<&ApiError> for ErrorBody {
    fn from(error: &ApiError) -> Self {
        match error {
            ApiError::Problem(problem) => Self::from(&**problem),
            error if error.was_never_sent() => Self::with_detail(Code::ClusterUnreachable, chain(error)),
            ApiError::Unreachable { .. } | ApiError::Deadline { .. } | ApiError::Unexpected { .. } => {
                Self::with_detail(Code::OutcomeUnknown, chain(error))
            }
            ApiError::Url { .. } | ApiError::Tls { .. } => Self::with_detail(Code::Internal, chain(error)),
        }
    }
}

impl From<&TerminalError> for ErrorBody {
    fn from(error: &TerminalError) -> Self {
        let code = match error {
            TerminalError::Card(card) => return Self::from(card),
            TerminalError::Document(document) => return Self::from(document),
            TerminalError::Api(api) => return Self::from(api),
            TerminalError::Refused { problem } => return Self::from(&**problem),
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
        Self::with_detail(code, chain(error))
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
        let message = |tries| {
            let failure = ErrorBody::from(&CardError::WrongPin { tries });
            (failure.ja, failure.en)
        };
        let texts = |ja: &str, en: &str| (ja.to_owned(), en.to_owned());
        assert_eq!(
            message(TriesLeft::Exactly(2)),
            texts("暗証番号が違います。残り2回です。", "The PIN is wrong. 2 tries are left.")
        );
        assert_eq!(
            message(TriesLeft::Last),
            texts("暗証番号が違います。残り1回です。", "The PIN is wrong. One try is left.")
        );
        assert_eq!(message(TriesLeft::Unknown), texts("暗証番号が違います。", "The PIN is wrong."));
        assert_eq!(ErrorBody::from(&CardError::Locked { remedy: Remedy::Issuer }).retry, Retry::Paper);
    }

    #[test]
    fn cluster_errors_map_to_codes_with_retry_advice() {
        // A login gets the problem as the error of its request, and a document as its own result in a batch.
        let problem = |status, code, fault| {
            let problem = Box::new(Problem::new(status, code, fault, "detail"));
            let of_login = ErrorBody::from(&ApiError::Problem(problem.clone()));
            assert_eq!(ErrorBody::from(&TerminalError::Refused { problem }), of_login);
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
            (problem(400, "already-signed", Fault::Request), "document-refused", Retry::No),
        ];
        for (failure, code, retry) in rows {
            assert_eq!((failure.code.as_str(), failure.retry), (code, retry));
        }
    }
}
