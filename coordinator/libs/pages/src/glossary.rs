//! The one Japanese word for each thing. A test refuses the other words in the product's texts.

use std::sync::LazyLock;

use warifu_protocol::SubjectField;
use warifu_protocol::description::OrderKind;
pub use warifu_protocol::description::terms::{card, needs, role};
use warifu_protocol::wire::CredentialState;

use crate::language::{Language, Text, text};
use crate::messages::Localize;

/// Each term in English and Japanese, and the Japanese words that texts must not use for it. ARCHITECTURE.md defines them.
const TERMS: &[(&str, &str, &[&str])] = &[
    ("holder", "加入者", &["利用者", "保有者"]),
    ("signer of a document", "署名者", &[]),
    ("order", "指示", &["命令"]),
    ("approval", "承認", &[]),
    ("consent", "同意", &[]),
    ("inbox", "承認箱", &["受信箱"]),
    ("site", "拠点", &["サイト"]),
    ("roster", "構成情報", &["ロスター", "名簿"]),
    ("licence register", "資格名簿", &[]),
    ("registrar", "登録局", &["申請受付サービス"]),
    ("operations staff", "運用担当者", &["運用者"]),
    ("auditor", "監査者", &["監査担当者", "監査人"]),
    ("share", "シェア", &["鍵片"]),
    ("binding", "ひも付け", &["紐付", "紐づ"]),
    ("suspension", "一時停止", &[]),
    (
        "revocation of a key",
        "永久停止",
        &[
            "鍵の失効",
            "鍵を失効",
            "鍵が失効",
            "鍵は失効",
            "失効した鍵",
            "失効させた鍵",
            "加入者を失効",
            "クレデンシャルを失効",
        ],
    ),
    ("revocation of a certificate", "失効", &[]),
    ("destruction", "廃棄", &["破棄"]),
    ("receipt", "受領証", &["レシート"]),
    ("receipt number", "受付番号", &["受領番号"]),
    ("work list", "作業一覧", &["作業リスト", "ワークリスト"]),
    ("retirement", "利用終了", &[]),
];

/// The names of a My Number Card's certificate and of licence registers, which contain a refused word.
const PROPER_NAMES: [&str; 3] = ["利用者証明", "資格名簿", "薬剤師名簿"];

/// Returns a word that a text must not use, and the word to use for it.
#[must_use]
pub fn misused(text: &str) -> Option<(&'static str, &'static str)> {
    let text = PROPER_NAMES.iter().fold(text.to_owned(), |text, name| text.replace(*name, ""));
    TERMS.iter().find_map(|(_, right, others)| Some((*others.iter().find(|other| text.contains(**other))?, *right)))
}

impl Localize for CredentialState {
    fn localize(&self, language: Language) -> String {
        language.pick(state(language, *self).to_owned(), self.to_string())
    }
}

#[must_use]
pub fn state(language: Language, state: CredentialState) -> &'static str {
    match state {
        CredentialState::Generating => language.pick("鍵生成中", "Generating"),
        CredentialState::Generated => language.pick("証明書待ち", "No certificate"),
        CredentialState::Certified => language.pick("カード待ち", "No card"),
        CredentialState::Active => language.pick("有効", "Active"),
        CredentialState::Suspended => language.pick("一時停止", "Suspended"),
        CredentialState::Revoked => language.pick("永久停止", "Revoked"),
        CredentialState::Destroyed => language.pick("鍵廃棄済み", "Destroyed"),
    }
}

/// Returns the Japanese name of a subject's field.
#[must_use]
pub const fn field(field: SubjectField) -> &'static str {
    match field {
        SubjectField::Country => "国コード",
        SubjectField::Organization => "組織名",
        SubjectField::CommonName => "ローマ字氏名",
        SubjectField::SerialNumber => "登録番号",
    }
}

/// Names a kind of order or audit entry. An unknown kind is shown as it is.
#[must_use]
pub fn kind(kind: &str) -> Text {
    let known = kinds().find(|(name, _)| *name == kind);
    known.map_or_else(|| Text::alike(kind.to_owned()), |(_, title)| title)
}

/// Returns the kinds of audit entries and orders that have a title.
pub fn kinds() -> impl Iterator<Item = (&'static str, Text)> {
    EVENT_KINDS.iter().cloned().chain(OrderKind::ALL.iter().map(|kind| (kind.name(), kind.title())))
}

static EVENT_KINDS: LazyLock<Vec<(&str, Text)>> = LazyLock::new(|| {
    vec![
        ("signature", text!("署名", "Signature")),
        ("signature-refused", text!("署名の拒否", "Refused signature")),
        ("session-opened", text!("ログイン", "Login")),
        ("session-closed", text!("ログアウト", "Logout")),
        ("csr", text!("証明書発行要求（CSR）", "Certificate request (CSR)")),
        ("key-test", text!("鍵のテスト署名", "Test signature")),
        ("receipt", text!("停止の受領証", "Stop receipt")),
        ("stop-held", text!("拠点での停止", "Stop at a site")),
        ("session-receipt", text!("ログアウトの受領証", "Logout receipt")),
        ("session-closed-by-card", text!("カードによるログアウト", "Logout by card")),
        ("login", text!("ログインの記録", "Login record")),
        ("signature-deferred", text!("署名の保留", "Deferred signature")),
        ("command-refused", text!("ログインや指示の拒否", "Refused login or order")),
        ("call-refused", text!("要求の拒否", "Refused request")),
        ("certificate-listed", text!("証明書の失効（CRL に掲載）", "Certificate listed in a CRL")),
        ("card-status", text!("カードの失効情報（OCSP 応答）", "OCSP answer about a card")),
        ("handover-made", text!("引き継ぎの作成", "Handover made")),
        ("waiting-card-cancelled", text!("本人による発効待ちカードの取り消し", "Waiting card cancelled by the holder")),
        ("handover-ended", text!("引き継ぎの取り消し", "Handover ended")),
        ("key-dealt", text!("シェアの配布", "Shares dealt")),
        ("key-tested", text!("鍵のテストの完了", "Key tested")),
        ("share-damaged", text!("シェアの破損", "Damaged share")),
        ("shares-deleted", text!("シェアの削除", "Shares deleted")),
        ("destruction-receipt", text!("廃棄証明", "Destruction receipt")),
        ("key-shares-deleted", text!("不要になった鍵のシェアの削除", "Shares of a past key deleted")),
        ("key-destruction-receipt", text!("不要になった鍵の廃棄証明", "Destruction receipt of a past key")),
        ("queried", text!("監査ログの照会", "Audit query")),
        ("started", text!("ノードの起動", "Node start")),
        ("alarm", text!("アラーム", "Alarm")),
    ]
});
