//! The texts of the agent's pages, in Japanese and English.

use http::HeaderMap;
use http::header::ACCEPT_LANGUAGE;

/// A page's language.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Language {
    Japanese,
    English,
}

impl Language {
    /// Returns the language that the URL requests, or else the browser's. The default is Japanese.
    pub(crate) fn of(asked: Option<&str>, headers: &HeaderMap) -> Self {
        let browser = headers.get(ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
        match asked.or(browser) {
            Some(language) if language.starts_with("en") => Self::English,
            _ => Self::Japanese,
        }
    }

    pub(crate) const fn code(self) -> &'static str {
        match self {
            Self::Japanese => "ja",
            Self::English => "en",
        }
    }

    /// Chooses between a Japanese and an English text.
    pub(crate) fn pick<T>(self, (japanese, english): (T, T)) -> T {
        match self {
            Self::Japanese => japanese,
            Self::English => english,
        }
    }

    pub(crate) const fn texts(self) -> &'static Texts {
        match self {
            Self::Japanese => &JAPANESE,
            Self::English => &ENGLISH,
        }
    }
}

/// The texts of the pages in one language.
pub(crate) struct Texts {
    pub(crate) title: &'static str,
    pub(crate) all_well: &'static str,
    pub(crate) nobody: &'static str,
    pub(crate) unreachable: &'static str,
    pub(crate) cluster_problem: &'static str,
    pub(crate) for_support: &'static str,
    pub(crate) clock: &'static str,
    pub(crate) signers: &'static str,
    /// Before and after the time.
    pub(crate) logged_in_until: [&'static str; 2],
    pub(crate) ends_soon: &'static str,
    pub(crate) certificate_ends: &'static str,
    pub(crate) not_logged_in: &'static str,
    pub(crate) log_in: &'static str,
    pub(crate) renew: &'static str,
    pub(crate) log_out: &'static str,
    pub(crate) signed_today: &'static str,
    pub(crate) none_today: &'static str,
    pub(crate) time: &'static str,
    pub(crate) document: &'static str,
    pub(crate) signer: &'static str,
    pub(crate) reference: &'static str,
    pub(crate) prescription: &'static str,
    pub(crate) dispensing: &'static str,
    /// Before and after the number.
    pub(crate) in_all: [&'static str; 2],
    pub(crate) pin: &'static str,
    pub(crate) pin_help: &'static str,
    /// A My Number Card has four secrets.
    pub(crate) pin_help_mnc: &'static str,
    pub(crate) pin_on_reader: &'static str,
    pub(crate) last_try: &'static str,
    pub(crate) other_card: &'static str,
    pub(crate) logged_in: &'static str,
    pub(crate) go_back: &'static str,
    pub(crate) form_used: &'static str,
    pub(crate) certificate_of: &'static str,
    /// Before and after the number.
    pub(crate) login_hours: [&'static str; 2],
    /// Before and after the number.
    pub(crate) few_left: [&'static str; 2],
    pub(crate) files_wait: &'static str,
    /// Before the path.
    pub(crate) folder_unusable: &'static str,
    pub(crate) waiting: &'static str,
    pub(crate) waits_for_writer: &'static str,
    pub(crate) waits_for_marker: &'static str,
    pub(crate) waits_for_login: &'static str,
    pub(crate) waits_for_retry: &'static str,
    pub(crate) not_signed_today: &'static str,
    pub(crate) reason: &'static str,
    pub(crate) not_logged_out: &'static str,
}

const JAPANESE: Texts = Texts {
    title: "電子処方箋の署名",
    all_well: "正常です。署名できます。",
    nobody: "署名サービスは正常です。署名するには、ログインしてください。",
    unreachable: "署名サービスに接続できません。紙の処方箋に切り替えてください。",
    cluster_problem: "署名サービスに問題があります。署名できない処方箋は、紙で発行してください。",
    for_support: "詳細（サポート担当者向け）",
    clock: "このパソコンの時計が合っていません。時計を合わせてください。",
    signers: "署名者",
    logged_in_until: ["ログイン中（", "まで）"],
    ends_soon: "まもなく終了します",
    certificate_ends: "証明書の有効期限 ",
    not_logged_in: "ログインしていません",
    log_in: "ログイン",
    renew: "延長する",
    log_out: "ログアウト",
    signed_today: "本日の署名",
    none_today: "本日の署名はまだありません。",
    time: "時刻",
    document: "文書",
    signer: "署名者",
    reference: "番号",
    prescription: "処方箋",
    dispensing: "調剤情報",
    in_all: ["全", "件"],
    pin: "カードの暗証番号",
    pin_help: "カードをリーダーに置いて、暗証番号を入力してください。",
    pin_help_mnc: "マイナンバーカードをリーダーに置いて、利用者証明用の暗証番号（数字4桁）を入力してください。",
    pin_on_reader: "カードをリーダーに置き、ボタンを押してから、リーダーで暗証番号を入力してください。",
    last_try: "あと1回間違えるとカードがロックされます。",
    other_card: "別のカードでログイン",
    logged_in: "ログインしました。",
    go_back: "戻る",
    form_used: "このページは使用済みです。暗証番号は送信されていません。もう一度入力してください。",
    certificate_of: "署名に使う証明書: ",
    login_hours: ["ログインは", "時間有効です。"],
    few_left: ["このログインで署名できるのは、あと", "件です。ログインを延長してください。"],
    files_wait: "ログインを待っているファイルがあります。ログインしてください。",
    folder_unusable: "このフォルダーを使用できないため、中のファイルは署名されません: ",
    waiting: "署名待ちのファイル",
    waits_for_writer: "書き込み中です。",
    waits_for_marker: "完了マーカーのファイルを待っています。",
    waits_for_login: "ログイン後に署名されます。",
    waits_for_retry: "再試行しています。",
    not_signed_today: "本日署名されなかった文書",
    reason: "理由",
    not_logged_out: "このページは古いため、ログアウトしていません。戻って、もう一度ログアウトしてください。",
};

const ENGLISH: Texts = Texts {
    title: "E-prescription signing",
    all_well: "All is well: documents can be signed.",
    nobody: "The signing service is working. Log in to sign documents.",
    unreachable: "The signing service cannot be reached. Use paper prescriptions instead.",
    cluster_problem: "The signing service has a problem. Issue prescriptions on paper if they cannot be signed.",
    for_support: "Details for support",
    clock: "This computer's clock is wrong. Correct it.",
    signers: "Signers",
    logged_in_until: ["logged in until ", ""],
    ends_soon: "expires soon",
    certificate_ends: "the certificate expires on ",
    not_logged_in: "not logged in",
    log_in: "Log in",
    renew: "Renew",
    log_out: "Log out",
    signed_today: "Signed today",
    none_today: "No documents have been signed today.",
    time: "Time",
    document: "Document",
    signer: "Signer",
    reference: "Reference",
    prescription: "Prescription",
    dispensing: "Dispensing",
    in_all: ["", " in total"],
    pin: "Card PIN",
    pin_help: "Put the card on the reader and type its PIN.",
    pin_help_mnc: "Put the My Number Card on the reader and type its 4-digit user authentication PIN.",
    pin_on_reader: "Put the card on the reader, press the button, and type the PIN on the reader.",
    last_try: "One more wrong PIN locks the card.",
    other_card: "Log in with another card",
    logged_in: "You are logged in.",
    go_back: "Go back",
    form_used: "This form was already used, so the PIN was not sent to the card. Type it again.",
    certificate_of: "Signs with the certificate of ",
    login_hours: ["The login lasts ", " h."],
    few_left: ["This login can sign only ", " more. Renew it."],
    files_wait: "Files are waiting to be signed. Log in.",
    folder_unusable: "This folder cannot be used, so its files are not signed: ",
    waiting: "Waiting files",
    waits_for_writer: "A program is still writing it.",
    waits_for_marker: "The agent is waiting for its marker file.",
    waits_for_login: "It will be signed after the login.",
    waits_for_retry: "The agent is trying again.",
    not_signed_today: "Not signed today",
    reason: "Reason",
    not_logged_out: "This page was out of date, and you are still logged in. Go back and log out again.",
};
