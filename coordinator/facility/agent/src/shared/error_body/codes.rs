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

/// Declares [`Code`] from its table, so that no code can lack a row or be missing from [`Code::ALL`].
macro_rules! codes {
    ($($name:ident = $code:literal, $status:literal, $retry:ident, $ja:literal, $en:literal;)*) => {
        /// The agent's error codes.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Code {
            $($name,)*
        }

        impl Code {
            /// All codes.
            pub const ALL: [Self; [$($code),*].len()] = [$(Self::$name),*];

            pub(super) const fn row(self) -> Row {
                match self {
                    $(Self::$name => Row { code: $code, status: $status, retry: Retry::$retry, ja: $ja, en: $en },)*
                }
            }
        }
    };
}

codes! {
    LoginNeeded = "login-needed", 401, Login,
        "本日のログインがまだです。カードを置いてログインしてください。",
        "This signer has not logged in yet today. Put the card on the reader and log in.";
    PinWrong = "pin-wrong", 403, Login,
        "暗証番号が違います。",
        "The PIN is wrong.";
    CardLocked = "card-locked", 403, Paper,
        "カードがロックされています。発行元に連絡してください。",
        "The card is locked. Contact its issuer.";
    CardAbsent = "card-absent", 403, Login,
        "カードが見つかりません。",
        "No card was found. Put the card on the reader.";
    CardRefused = "card-refused", 403, Login,
        "このカードではログインできません。登録済みのカードを使ってください。",
        "This card cannot log in. Use a card that is registered for the signer.";
    ClockWrong = "clock-wrong", 409, Same,
        "このパソコンの時計が合っていません。時計を合わせてから、もう一度送信してください。",
        "This computer's clock is wrong. Correct it, then send the document again.";
    HolderUnknown = "holder-unknown", 404, No,
        "登録されていない加入者です。",
        "This signer is not set up here.";
    HolderRefused = "holder-refused", 403, No,
        "このアプリケーションは、別の加入者専用に設定されています。",
        "This application's token is limited to another signer.";
    CsvNotLf = "csv-not-lf", 422, No,
        "処方データの改行がLFではありません。",
        "The data has line endings other than LF.";
    CsvNotUtf8 = "csv-not-utf8", 422, No,
        "処方データの文字コードがUTF-8（BOMなし）ではありません。",
        "The data must be UTF-8 without a byte order mark.";
    CsvEmpty = "csv-empty", 422, No,
        "処方データが空です。",
        "The data is empty.";
    CsvTooLarge = "csv-too-large", 422, No,
        "処方データが大きすぎます。",
        "The data is too large for a prescription.";
    CsvIsXml = "csv-is-xml", 422, No,
        "CSVの代わりにXMLが送信されました。xmlとして送信してください。",
        "This is XML, not CSV. Send it as `xml`.";
    CsvNotBase64 = "csv-not-base64", 422, No,
        "処方データは、Base64で1回だけ符号化してください。",
        "The data must be encoded in base64 exactly once.";
    CsvWrongRecord = "csv-wrong-record", 422, No,
        "処方データの先頭レコードが正しくありません。",
        "The first record must be SJ1 for a prescription or CJ1 for a dispensing record.";
    CsvBadLine = "csv-bad-line", 422, No,
        "処方データに、途中で切れているか、壊れている行があります。",
        "A line of the data is truncated or damaged.";
    DocumentRefused = "document-refused", 422, No,
        "この文書には署名できません。",
        "This document cannot be signed.";
    PrescriptionUnverified = "prescription-unverified", 422, No,
        "調剤情報に含まれる処方箋の医師の署名を確認できません。",
        "The doctor's signature on the prescription in this dispensing record cannot be verified.";
    IdInUse = "id-in-use", 409, No,
        "同じ番号で別の内容がすでに署名されています。新しい番号で送信してください。",
        "A different document was already signed with this id. Send this one with a new id.";
    WrongRole = "wrong-role", 403, No,
        "この資格ではこの文書に署名できません。",
        "This signer's licence does not cover the document.";
    Refused = "refused", 403, Paper,
        "署名サービスに拒否されました。発行元に連絡してください。",
        "The signing service refused this signer. Contact the certification authority.";
    OutcomeUnknown = "outcome-unknown", 503, Same,
        "結果を確認できません。もう一度送信してください。",
        "The outcome is unknown. Send the same request again.";
    ClusterUnreachable = "cluster-unreachable", 503, Paper,
        "署名サービスに接続できません。紙での運用に切り替えてください。",
        "The signing service cannot be reached. Work on paper instead.";
    ApplicationUnknown = "application-unknown", 401, No,
        "このアプリケーションは登録されていません。",
        "This application did not send a valid token.";
    PageRefused = "page-refused", 403, No,
        "このページからは利用できません。",
        "The agent does not accept requests from this origin or for this host name.";
    Malformed = "malformed", 400, No,
        "送信内容の形式が正しくありません。",
        "The request is malformed.";
    TooLarge = "too-large", 413, No,
        "送信内容が大きすぎます。",
        "The request is too large. Send fewer documents at once.";
    Busy = "busy", 503, Same,
        "処理中です。少し待ってから、もう一度送信してください。",
        "The agent is busy. Send the same request again in a moment.";
    Internal = "internal", 500, Same,
        "エージェントに問題があります。もう一度送信してください。",
        "The agent had an internal error. Send the same request again.";
    FacilityRefused = "facility-refused", 403, No,
        "このアプリケーションは、この施設の署名を利用できません。",
        "This application may not sign for this facility.";
    TicketRefused = "ticket-refused", 403, Login,
        "このログイン用リンクは使用済みか、期限切れです。業務ソフトからログインをやり直してください。",
        "This login link was already used, has expired or is for another gateway. Begin the login again in your application.";
    BrowserRefused = "browser-refused", 403, Login,
        "このログインは、このブラウザーで業務ソフトから開始されたものではありません。他人から届いたリンクは使わず、業務ソフトからログインしてください。",
        "This login was not begun in this browser by your application. Do not use links that others send you. Begin the login in your application.";
    ReturnRefused = "return-refused", 403, No,
        "ログイン後の戻り先が、このアプリケーションのものではありません。管理者に連絡してください。",
        "The return address does not belong to this application. Contact your administrator.";
    GatewayRefused = "gateway-refused", 403, No,
        "このゲートウェイまたは施設は、このパソコンに登録されていません。カードは署名していません。",
        "This gateway or facility is not set up on this computer. The card signed nothing.";
    FieldsRefused = "fields-refused", 403, Login,
        "ゲートウェイが求めたログインの内容を受け入れられません。カードは署名していません。繰り返す場合は、管理者に連絡してください。",
        "The gateway asked for a login that this computer does not accept. The card signed nothing. If this happens again, contact your administrator.";
    GatewayUnreachable = "gateway-unreachable", 503, Same,
        "ゲートウェイに接続できません。しばらくしてから、もう一度お試しください。",
        "The gateway cannot be reached. Try again in a moment.";
}
