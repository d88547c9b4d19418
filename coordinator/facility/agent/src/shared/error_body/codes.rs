//! The error codes, each with its HTTP status, retry advice and default messages.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The action that the application should take.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Retry {
    /// Do not retry without changing the request.
    No,
    /// Send the same request again, with the same id.
    Same,
    /// Log in, then send the same request again.
    Login,
    /// Fall back to a paper prescription.
    Paper,
}

/// A code with its HTTP status, retry advice and default messages.
pub(super) struct Row {
    pub(super) code: &'static str,
    pub(super) status: u16,
    pub(super) retry: Retry,
    pub(super) ja: &'static str,
    pub(super) en: &'static str,
}

const fn row(code: &'static str, status: u16, retry: Retry, ja: &'static str, en: &'static str) -> Row {
    Row { code, status, retry, ja, en }
}

/// The agent's error codes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Code {
    LoginNeeded,
    PinWrong,
    CardLocked,
    CardAbsent,
    CardRefused,
    ClockWrong,
    HolderUnknown,
    CsvNotLf,
    CsvNotUtf8,
    CsvEmpty,
    CsvTooLarge,
    CsvIsXml,
    CsvWrongRecord,
    CsvBadLine,
    DocumentRefused,
    PrescriptionUnverified,
    IdInUse,
    WrongRole,
    Refused,
    OutcomeUnknown,
    ClusterUnreachable,
    ApplicationUnknown,
    PageRefused,
    Malformed,
    TooLarge,
    Busy,
    Internal,
    FacilityRefused,
    TicketRefused,
    BrowserRefused,
    ReturnRefused,
    GatewayRefused,
    FieldsRefused,
    GatewayUnreachable,
}

impl Code {
    /// All codes.
    pub const ALL: [Self; 34] = [
        Self::LoginNeeded,
        Self::PinWrong,
        Self::CardLocked,
        Self::CardAbsent,
        Self::CardRefused,
        Self::ClockWrong,
        Self::HolderUnknown,
        Self::CsvNotLf,
        Self::CsvNotUtf8,
        Self::CsvEmpty,
        Self::CsvTooLarge,
        Self::CsvIsXml,
        Self::CsvWrongRecord,
        Self::CsvBadLine,
        Self::DocumentRefused,
        Self::PrescriptionUnverified,
        Self::IdInUse,
        Self::WrongRole,
        Self::Refused,
        Self::OutcomeUnknown,
        Self::ClusterUnreachable,
        Self::ApplicationUnknown,
        Self::PageRefused,
        Self::Malformed,
        Self::TooLarge,
        Self::Busy,
        Self::Internal,
        Self::FacilityRefused,
        Self::TicketRefused,
        Self::BrowserRefused,
        Self::ReturnRefused,
        Self::GatewayRefused,
        Self::FieldsRefused,
        Self::GatewayUnreachable,
    ];

    pub(super) const fn row(self) -> Row {
        use Retry::{Login, No, Paper, Same};
        match self {
            Self::LoginNeeded => row(
                "login-needed",
                401,
                Login,
                "本日のログインがまだです。カードを置いてログインしてください。",
                "This signer has not logged in yet today. Put the card on the reader and log in.",
            ),
            Self::PinWrong => row("pin-wrong", 403, Login, "暗証番号が違います。{n}", "The PIN is wrong. {n}"),
            Self::CardLocked => row(
                "card-locked",
                403,
                Paper,
                "カードがロックされています。発行元に連絡してください。",
                "The card is locked. Contact its issuer.",
            ),
            Self::CardAbsent => row(
                "card-absent",
                403,
                Login,
                "カードが見つかりません。",
                "No card was found. Put the card on the reader.",
            ),
            Self::CardRefused => row(
                "card-refused",
                403,
                Login,
                "このカードではログインできません。登録済みのカードを使ってください。",
                "This card cannot log in. Use a card that is registered for the signer.",
            ),
            Self::ClockWrong => row(
                "clock-wrong",
                409,
                Same,
                "このパソコンの時計が合っていません。時計を合わせてから、もう一度送信してください。",
                "This computer's clock is wrong. Correct it, then send the document again.",
            ),
            Self::HolderUnknown => {
                row("holder-unknown", 404, No, "登録されていない加入者です。", "This signer is not set up here.")
            }
            Self::CsvNotLf => row(
                "csv-not-lf",
                422,
                No,
                "処方データの改行がLFではありません。",
                "The data has line endings other than LF.",
            ),
            Self::CsvNotUtf8 => row(
                "csv-not-utf8",
                422,
                No,
                "処方データの文字コードがUTF-8（BOMなし）ではありません。",
                "The data must be UTF-8 without a byte order mark.",
            ),
            Self::CsvEmpty => row("csv-empty", 422, No, "処方データが空です。", "The data is empty."),
            Self::CsvTooLarge => {
                row("csv-too-large", 422, No, "処方データが大きすぎます。", "The data is too large for a prescription.")
            }
            Self::CsvIsXml => row(
                "csv-is-xml",
                422,
                No,
                "CSVの代わりにXMLが送信されました。xmlとして送信してください。",
                "This is XML, not CSV. Send it as `xml`.",
            ),
            Self::CsvWrongRecord => row(
                "csv-wrong-record",
                422,
                No,
                "処方データの先頭レコードが正しくありません。",
                "The first record must be SJ1 for a prescription or CJ1 for a dispensing record.",
            ),
            Self::CsvBadLine => row(
                "csv-bad-line",
                422,
                No,
                "処方データに、途中で切れているか、壊れている行があります。",
                "A line of the data is truncated or damaged.",
            ),
            Self::DocumentRefused => {
                row("document-refused", 422, No, "この文書には署名できません。", "This document cannot be signed.")
            }
            Self::PrescriptionUnverified => row(
                "prescription-unverified",
                422,
                No,
                "調剤情報に含まれる処方箋の医師の署名を確認できません。",
                "The doctor's signature on the prescription in this dispensing record cannot be verified.",
            ),
            Self::IdInUse => row(
                "id-in-use",
                409,
                No,
                "同じ番号で別の内容がすでに署名されています。新しい番号で送信してください。",
                "A different document was already signed with this id. Send this one with a new id.",
            ),
            Self::WrongRole => row(
                "wrong-role",
                403,
                No,
                "この資格ではこの文書に署名できません。",
                "This signer's licence does not cover the document.",
            ),
            Self::Refused => row(
                "refused",
                403,
                Paper,
                "署名サービスに拒否されました。発行元に連絡してください。",
                "The signing service refused this signer. Contact the certification authority.",
            ),
            Self::OutcomeUnknown => row(
                "outcome-unknown",
                503,
                Same,
                "結果を確認できません。もう一度送信してください。",
                "The outcome is unknown. Send the same request again.",
            ),
            Self::ClusterUnreachable => row(
                "cluster-unreachable",
                503,
                Paper,
                "署名サービスに接続できません。紙での運用に切り替えてください。",
                "The signing service cannot be reached. Work on paper instead.",
            ),
            Self::ApplicationUnknown => row(
                "application-unknown",
                401,
                No,
                "このアプリケーションは登録されていません。",
                "This application did not send a valid token.",
            ),
            Self::PageRefused => row(
                "page-refused",
                403,
                No,
                "このページからは利用できません。",
                "The agent does not accept requests from this origin or for this host name.",
            ),
            Self::Malformed => {
                row("malformed", 400, No, "送信内容の形式が正しくありません。", "The request is malformed.")
            }
            Self::TooLarge => row(
                "too-large",
                413,
                No,
                "送信内容が大きすぎます。",
                "The request is too large. Send fewer documents at once.",
            ),
            Self::Busy => row(
                "busy",
                503,
                Same,
                "処理中です。少し待ってから、もう一度送信してください。",
                "The agent is busy. Send the same request again in a moment.",
            ),
            Self::Internal => row(
                "internal",
                500,
                Same,
                "エージェントに問題があります。もう一度送信してください。",
                "The agent had an internal error. Send the same request again.",
            ),
            Self::FacilityRefused => row(
                "facility-refused",
                403,
                No,
                "このアプリケーションは、この施設の署名を利用できません。",
                "This application may not sign for this facility.",
            ),
            Self::TicketRefused => row(
                "ticket-refused",
                403,
                Login,
                "このログイン用リンクは使用済みか、期限切れです。業務ソフトからログインをやり直してください。",
                "This login link was already used, has expired or is for another gateway. Begin the login again in your application.",
            ),
            Self::BrowserRefused => row(
                "browser-refused",
                403,
                Login,
                "このログインは、このブラウザーで業務ソフトから開始されたものではありません。他人から届いたリンクは使わず、業務ソフトからログインしてください。",
                "This login was not begun in this browser by your application. Do not use links that others send you. Begin the login in your application.",
            ),
            Self::ReturnRefused => row(
                "return-refused",
                403,
                No,
                "ログイン後の戻り先が、このアプリケーションのものではありません。管理者に連絡してください。",
                "The return address does not belong to this application. Contact your administrator.",
            ),
            Self::GatewayRefused => row(
                "gateway-refused",
                403,
                No,
                "このゲートウェイまたは施設は、このパソコンに登録されていません。カードは署名していません。",
                "This gateway or facility is not set up on this computer. The card signed nothing.",
            ),
            Self::FieldsRefused => row(
                "fields-refused",
                403,
                Login,
                "ゲートウェイが求めたログインの内容を受け入れられません。カードは署名していません。繰り返す場合は、管理者に連絡してください。",
                "The gateway asked for a login that this computer does not accept. The card signed nothing. If this happens again, contact your administrator.",
            ),
            Self::GatewayUnreachable => row(
                "gateway-unreachable",
                503,
                Same,
                "ゲートウェイに接続できません。しばらくしてから、もう一度お試しください。",
                "The gateway cannot be reached. Try again in a moment.",
            ),
        }
    }
}
