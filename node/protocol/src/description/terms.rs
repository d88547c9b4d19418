//! The names of roles, cards and classes of orders.

use crate::language::Language;
use crate::{ApprovalRule, AuthenticatorKind, CommandClass, OfficerRole};

#[must_use]
pub fn role(language: Language, role: OfficerRole) -> &'static str {
    match role {
        OfficerRole::SecurityOfficer => language.pick("セキュリティ責任者", "security officer"),
        OfficerRole::Administrator => language.pick("管理者", "administrator"),
        OfficerRole::Operator => language.pick("オペレーター", "operator"),
        OfficerRole::Auditor => language.pick("監査者", "auditor"),
        OfficerRole::Assessor => language.pick("外部評価者", "assessor"),
    }
}

#[must_use]
pub fn card(language: Language, kind: AuthenticatorKind) -> &'static str {
    match kind {
        AuthenticatorKind::MyNumberCard => language.pick("マイナンバーカード", "My Number Card"),
        AuthenticatorKind::HpkiCard => language.pick("HPKI カード", "HPKI card"),
    }
}

/// Names the officers and sites that must agree, such as "2 security officers, 3 sites".
#[must_use]
pub fn needs(language: Language, rules: &[ApprovalRule], sites: u8) -> String {
    let plural = |count: u8| if count == 1 { "" } else { "s" };
    let officers = rules.iter().filter(|rule| rule.count > 0).map(|rule| {
        let name = role(language, rule.role);
        let count = rule.count;
        language.pick(format!("{name} {count} 名"), format!("{count} {name}{}", plural(count)))
    });
    let sites = (sites > 0).then(|| language.pick(format!("{sites} 拠点"), format!("{sites} site{}", plural(sites))));
    officers.chain(sites).collect::<Vec<_>>().join(language.pick("、", ", "))
}

pub(super) const fn japanese_class(class: CommandClass) -> &'static str {
    match class {
        CommandClass::Enrol => "加入者の登録（Ed25519）",
        CommandClass::InstallCertificate => "証明書の登録",
        CommandClass::Suspend => "一時停止",
        CommandClass::Revoke => "永久停止",
        CommandClass::CloseSession => "セッションの終了",
        CommandClass::UpdateCrl => "CRL の更新",
        CommandClass::Facility => "施設と端末の変更",
        CommandClass::BindFirst => "最初のカードのひも付け",
        CommandClass::BindFurther => "カードの追加",
        CommandClass::BindWithNotice => "予告付きのひも付け",
        CommandClass::Unbind => "ひも付けの解除",
        CommandClass::Resume => "再開",
        CommandClass::Destroy => "鍵の廃棄",
        CommandClass::Import => "RSA 鍵の生成と鍵のインポート",
        CommandClass::Refresh => "シェアの更新",
        CommandClass::Repair => "ストアの交換",
        CommandClass::Roster => "構成情報の変更",
        CommandClass::Policy => "ポリシーの変更",
        CommandClass::FirstKey => "最初の鍵の生成",
        CommandClass::NextKey => "次の鍵の生成",
        CommandClass::Anchors => "信頼する認証局の変更",
    }
}
