//! The texts of the agent's pages that are long or stand in several places, in Japanese and English.

use warifu_pages::Language;

impl Texts {
    pub(crate) fn of(language: Language) -> &'static Self {
        language.pick(&JAPANESE, &ENGLISH)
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
    /// Before and after the time.
    pub(crate) logged_in_until: [&'static str; 2],
    pub(crate) log_in: &'static str,
    pub(crate) log_out: &'static str,
    pub(crate) time: &'static str,
    pub(crate) document: &'static str,
    pub(crate) signer: &'static str,
    pub(crate) reference: &'static str,
    /// Before and after the number.
    pub(crate) in_all: [&'static str; 2],
    pub(crate) pin_help: &'static str,
    /// A My Number Card has four secrets.
    pub(crate) pin_help_mnc: &'static str,
    pub(crate) pin_on_reader: &'static str,
    /// A card may stay unlocked while it lies on the reader.
    pub(crate) take_card: &'static str,
    pub(crate) last_try: &'static str,
    pub(crate) other_card: &'static str,
    pub(crate) logged_in: &'static str,
    pub(crate) go_back: &'static str,
    pub(crate) certificate_of: &'static str,
    /// Before and after the number.
    pub(crate) login_hours: [&'static str; 2],
    /// Before and after the number.
    pub(crate) few_left: [&'static str; 2],
    /// Before the path.
    pub(crate) folder_unusable: &'static str,
    pub(crate) waiting: &'static str,
    pub(crate) reason: &'static str,
    pub(crate) not_logged_out: &'static str,
}

const JAPANESE: Texts = Texts {
    title: "電子処方箋の署名",
    all_well: "正常です。署名できます。",
    nobody: "署名サービスは正常です。署名するには、ログインしてください。",
    unreachable: "署名サービスに接続できません。紙での運用に切り替えてください。",
    cluster_problem: "署名サービスに問題があります。署名できない処方箋は、紙で発行してください。",
    for_support: "詳細（サポート担当者向け）",
    logged_in_until: ["ログイン中（", "まで）"],
    log_in: "ログイン",
    log_out: "ログアウト",
    time: "時刻",
    document: "文書",
    signer: "署名者",
    reference: "番号",
    in_all: ["全", "件"],
    pin_help: "カードをリーダーに置いて、暗証番号を入力してください。",
    pin_help_mnc: "マイナンバーカードをリーダーに置いて、利用者証明用の暗証番号（数字4桁）を入力してください。",
    pin_on_reader: "カードをリーダーに置き、ボタンを押してから、リーダーで暗証番号を入力してください。",
    take_card: "終わったら、カードをリーダーから外してください。置いたままだと、他のプログラムが暗証番号なしで使えることがあります。",
    last_try: "あと1回間違えるとカードがロックされます。",
    other_card: "別のカードでログイン",
    logged_in: "ログインしました。",
    go_back: "戻る",
    certificate_of: "署名に使う証明書: ",
    login_hours: ["ログインは", "時間有効です。"],
    few_left: ["このログインで署名できるのは、あと", "件です。ログインを延長してください。"],
    folder_unusable: "このフォルダーを使用できないため、中のファイルは署名されません: ",
    waiting: "署名待ちのファイル",
    reason: "理由",
    not_logged_out: "このページは古いため、ログアウトしていません。戻って、もう一度ログアウトしてください。",
};

const ENGLISH: Texts = Texts {
    title: "E-prescription signing",
    all_well: "All is well: documents can be signed.",
    nobody: "The signing service is working. Log in to sign documents.",
    unreachable: "The signing service cannot be reached. Work on paper instead.",
    cluster_problem: "The signing service has a problem. Issue prescriptions on paper if they cannot be signed.",
    for_support: "Details for support",
    logged_in_until: ["logged in until ", ""],
    log_in: "Log in",
    log_out: "Log out",
    time: "Time",
    document: "Document",
    signer: "Signer",
    reference: "Reference",
    in_all: ["", " in total"],
    pin_help: "Put the card on the reader and type its PIN.",
    pin_help_mnc: "Put the My Number Card on the reader and type its 4-digit user authentication PIN.",
    pin_on_reader: "Put the card on the reader, press the button, and type the PIN on the reader.",
    take_card: "When you are done, take the card off the reader. Until then, other programs may use it without its PIN.",
    last_try: "One more wrong PIN locks the card.",
    other_card: "Log in with another card",
    logged_in: "You are logged in.",
    go_back: "Go back",
    certificate_of: "Signs with the certificate of ",
    login_hours: ["The login lasts ", " h."],
    few_left: ["This login can sign only ", " more. Renew it."],
    folder_unusable: "This folder cannot be used, so its files are not signed: ",
    waiting: "Waiting files",
    reason: "Reason",
    not_logged_out: "This page was out of date, and you are still logged in. Go back and log out again.",
};
