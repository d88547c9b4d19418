//! The one Japanese word for each thing. A test refuses the other words in the product's texts.

use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ApprovalRule, AuthenticatorKind, OfficerRole, SubjectField};

use crate::language::{Language, Text};
use crate::messages::Localize;

/// Each term in English and Japanese, and the Japanese words that texts must not use for it. ARCHITECTURE.md defines them.
pub const TERMS: &[(&str, &str, &[&str])] = &[
    ("holder", "加入者", &["利用者", "保有者"]),
    ("signer of a document", "署名者", &[]),
    ("order", "指示", &["命令"]),
    ("approval", "承認", &[]),
    ("consent", "同意", &[]),
    ("inbox", "承認箱", &["受信箱"]),
    ("site", "拠点", &["サイト"]),
    ("roster", "名簿", &["ロスター"]),
    ("licence register", "資格名簿", &["資格の名簿"]),
    ("registrar", "登録局", &["申請受付サービス"]),
    ("operations staff", "運用担当者", &["運用者"]),
    ("auditor", "監査者", &["監査担当者", "監査人"]),
    ("share", "シェア", &["鍵片"]),
    ("binding", "ひも付け", &["紐付", "紐づ"]),
    ("suspension", "一時停止", &[]),
    ("revocation", "失効", &[]),
    ("destruction", "廃棄", &["破棄"]),
    ("receipt", "受領証", &["レシート"]),
];

impl Localize for CredentialState {
    fn localize(&self, language: Language) -> String {
        language.pick(state(language, *self).to_owned(), self.to_string())
    }
}

#[must_use]
pub fn role(language: Language, role: OfficerRole) -> &'static str {
    match role {
        OfficerRole::SecurityOfficer => language.pick("セキュリティ責任者", "security officer"),
        OfficerRole::Administrator => language.pick("管理者", "administrator"),
        OfficerRole::Operator => language.pick("オペレーター", "operator"),
        OfficerRole::Auditor => language.pick("監査者", "auditor"),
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
        CredentialState::Revoked => language.pick("失効", "Revoked"),
        CredentialState::Destroyed => language.pick("鍵廃棄済み", "Destroyed"),
    }
}

#[must_use]
pub fn card(language: Language, kind: AuthenticatorKind) -> &'static str {
    match kind {
        AuthenticatorKind::MyNumberCard => language.pick("マイナンバーカード", "My Number Card"),
        AuthenticatorKind::HpkiCard => language.pick("HPKI カード", "HPKI card"),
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

/// Names the officers and sites that must agree, such as "2 security officers, 3 sites".
#[must_use]
pub fn needs(language: Language, rules: &[ApprovalRule], sites: u8) -> String {
    let plural = |count: u8| if count == 1 { "" } else { "s" };
    let officers = rules.iter().filter(|rule| rule.count > 0).map(|rule| {
        let (name, count) = (role(language, rule.role), rule.count);
        language.pick(format!("{name} {count} 名"), format!("{count} {name}{}", plural(count)))
    });
    let sites = (sites > 0).then(|| language.pick(format!("{sites} 拠点"), format!("{sites} site{}", plural(sites))));
    officers.chain(sites).collect::<Vec<_>>().join(language.pick("、", ", "))
}

/// Names a kind of order or audit entry. An unknown kind is shown as it is.
#[must_use]
pub fn kind(kind: &str) -> Text {
    let known = KINDS.iter().find(|row| row.0 == kind);
    known.map_or_else(|| Text::new(kind, kind), |row| Text::new(row.1, row.2))
}

/// Kinds as orders and audit entries name them, in Japanese and in English.
pub const KINDS: &[(&str, &str, &str)] = &[
    ("signature", "署名", "Signature"),
    ("signature-refused", "署名の拒否", "Refused signature"),
    ("session-opened", "ログイン", "Login"),
    ("session-closed", "ログアウト", "Logout"),
    ("session-closed-by-order", "セッションの終了", "Close session"),
    ("csr", "証明書発行要求（CSR）", "Certificate request (CSR)"),
    ("key-test", "鍵のテスト署名", "Test signature"),
    ("enrol-at-sites", "加入者の登録（拠点で RSA 鍵を生成）", "Enrol with RSA keys generated at the sites"),
    ("new-keys-ordered", "加入者の登録（新しい RSA 鍵）", "Enrol with new RSA keys"),
    ("new-keys-dealt", "新しい RSA 鍵の配布", "Deal new RSA keys"),
    ("dealing-ordered", "RSA 鍵の配布", "Deal RSA keys"),
    ("enrol", "加入者の登録（Ed25519 鍵）", "Enrol with Ed25519 keys"),
    ("import-ordered", "鍵のインポート", "Import key"),
    ("certificate-installed", "証明書の登録", "Install certificate"),
    ("authenticator-bound", "カードのひも付け", "Bind card"),
    ("authenticator-pending", "カードのひも付け（予告付き）", "Bind card with notice"),
    ("authenticator-unbound", "カードのひも付け解除", "Unbind card"),
    ("authenticator-suspended", "カードの一時停止", "Suspend card"),
    ("authenticator-resumed", "カードの再開", "Resume card"),
    ("credential-suspended", "一時停止", "Suspend"),
    ("credential-resumed", "再開", "Resume"),
    ("credential-revoked", "失効", "Revoke"),
    ("credential-destroyed", "鍵の廃棄", "Destroy key"),
    ("credential-renamed", "氏名の変更", "Rename"),
    ("credential-annotated", "メモの追加", "Add note"),
    ("facility-enrolled", "施設の登録", "Enrol facility"),
    ("credentials-annotated", "理由の記録", "Record reasons"),
    ("names-recorded", "名前の記録", "Record names"),
    ("facility-ended", "施設の廃止", "End facility"),
    ("terminal-enrolled", "端末の登録", "Enrol terminal"),
    ("terminal-retired", "端末の廃止", "Retire terminal"),
    ("crl-announced", "CRL の更新", "Update CRL"),
    ("crl-set-announced", "複数の CRL の更新", "Update CRLs"),
    ("refresh-ordered", "シェアの更新", "Refresh shares"),
    ("refresh-of-all-ordered", "全シェアの更新", "Refresh all shares"),
    ("roster-updated", "名簿の変更", "Change roster"),
    ("policy-updated", "ポリシーの変更", "Change policy"),
    ("anchors-updated", "信頼する認証局の変更", "Change pinned CAs"),
    ("minority-threshold-set", "しきい値の条件の変更", "Change threshold rule"),
    ("store-replaced", "ノードのストアの交換", "Replace a node's store"),
    ("retention-set", "保存規則の変更", "Change retention rule"),
    ("cards-erased", "カード証明書の消去", "Erase cards' certificates"),
    ("log-erased", "監査ログの消去", "Erase audit log"),
    ("receipt", "停止の受領証", "Stop receipt"),
    ("queried", "監査ログの照会", "Audit query"),
    ("started", "ノードの起動", "Node start"),
    ("alarm", "アラーム", "Alarm"),
];
