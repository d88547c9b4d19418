//! The names of the cluster's things in both languages.

use maud::Markup;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ApprovalRule, AuthenticatorKind, OfficerRole};
use warifu_report::{Language, Text};

use crate::widgets::{Tone, badge};

pub(crate) fn role(language: Language, role: OfficerRole) -> &'static str {
    match role {
        OfficerRole::SecurityOfficer => language.pick("セキュリティ責任者", "security officer"),
        OfficerRole::Administrator => language.pick("管理者", "administrator"),
        OfficerRole::Operator => language.pick("オペレーター", "operator"),
        OfficerRole::Auditor => language.pick("監査者", "auditor"),
    }
}

/// Names the officers and sites that must agree, such as "2 security officers, 3 sites".
pub(crate) fn needs(language: Language, rules: &[ApprovalRule], sites: u8) -> String {
    let plural = |count: u8| if count == 1 { "" } else { "s" };
    let officers = rules.iter().filter(|rule| rule.count > 0).map(|rule| {
        let (name, count) = (role(language, rule.role), rule.count);
        language.pick(format!("{name} {count} 名"), format!("{count} {name}{}", plural(count)))
    });
    let sites = (sites > 0).then(|| language.pick(format!("{sites} 拠点"), format!("{sites} site{}", plural(sites))));
    officers.chain(sites).collect::<Vec<_>>().join(language.pick("、", ", "))
}

pub(crate) fn state(language: Language, state: CredentialState) -> &'static str {
    match state {
        CredentialState::Generating => language.pick("鍵生成中", "Generating"),
        CredentialState::Generated => language.pick("証明書待ち", "No certificate"),
        CredentialState::Certified => language.pick("カード待ち", "No card"),
        CredentialState::Active => language.pick("有効", "Active"),
        CredentialState::Suspended => language.pick("一時停止", "Suspended"),
        CredentialState::Revoked => language.pick("失効", "Revoked"),
        CredentialState::Destroyed => language.pick("鍵破棄済み", "Destroyed"),
    }
}

pub(crate) fn state_badge(language: Language, of: CredentialState) -> Markup {
    let tone = match of {
        CredentialState::Generating | CredentialState::Generated | CredentialState::Certified => Tone::Info,
        CredentialState::Active => Tone::Good,
        CredentialState::Suspended => Tone::Warning,
        CredentialState::Revoked => Tone::Bad,
        CredentialState::Destroyed => Tone::Neutral,
    };
    badge(tone, state(language, of))
}

pub(crate) fn card(language: Language, kind: AuthenticatorKind) -> &'static str {
    match kind {
        AuthenticatorKind::MyNumberCard => language.pick("マイナンバーカード", "My Number Card"),
        AuthenticatorKind::HpkiCard => language.pick("HPKI カード", "HPKI card"),
    }
}

/// Names a kind of order or audit entry. An unknown kind is shown as it is.
pub(crate) fn kind(kind: &str) -> Text {
    let known = KINDS.iter().find(|row| row.0 == kind);
    known.map_or_else(|| Text::new(kind, kind), |row| Text::new(row.1, row.2))
}

/// Returns the consequence of an order that an officer must not overlook.
pub(crate) fn caution(kind: &str) -> Option<Text> {
    let (japanese, english) = match kind {
        "credential-revoked" => ("失効は取り消せません。", "A revocation cannot be undone."),
        "credential-destroyed" => (
            "破棄した鍵は、バックアップからも復元できません。",
            "A destroyed key cannot be recovered, even from a backup.",
        ),
        "authenticator-bound" | "authenticator-pending" | "authenticator-resumed" => (
            "このカードと PIN を持つ人は誰でも、加入者として署名できます。本人のカードであることを確認してください。",
            "Anyone with this card and its PIN can sign as the holder. Make sure that it is the holder's own.",
        ),
        "roster-updated" => (
            "新しい公開鍵は、電話や対面で本人に確認してください。",
            "Confirm each new public key with its owner, by telephone or in person.",
        ),
        "policy-updated" | "anchors-updated" | "minority-threshold-set" | "store-replaced" => (
            "クラスター全体の安全性に関わる変更です。変更点をすべて確認してください。",
            "This order affects the security of the whole cluster. Check every change.",
        ),
        "cards-erased" | "log-erased" => ("消去は取り消せません。", "An erasure cannot be undone."),
        "credential-annotated" => ("メモは後から削除できません。", "A note cannot be removed."),
        _ => return None,
    };
    Some(Text::new(japanese, english))
}

/// Kinds as orders and audit entries name them, in Japanese and in English.
pub(crate) const KINDS: &[(&str, &str, &str)] = &[
    ("signature", "署名", "Signature"),
    ("signature-refused", "署名の拒否", "Refused signature"),
    ("session-opened", "ログイン", "Login"),
    ("session-closed", "ログアウト", "Logout"),
    ("session-closed-by-order", "セッションの終了", "Close session"),
    ("csr", "証明書発行要求（CSR）", "Certificate request (CSR)"),
    ("key-test", "鍵のテスト署名", "Test signature"),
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
    ("credential-destroyed", "鍵の破棄", "Destroy key"),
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
