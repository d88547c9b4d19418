//! The conversion to a strict cluster, and the rules on keys.

use super::fact::Fact;
use super::sources::Sources;
use super::{Change, Description, cluster};
use crate::language::{Text, text};
use crate::{ClusterRecord, Conversion, KeyApprovers, KeyRule, KeyRules};

pub(super) fn conversion(conversion: &Conversion, sources: &dyn Sources) -> Description {
    let Conversion { chain, unconsented, applicant_cas, administrators } = conversion;
    let settings = |record: &ClusterRecord| {
        let mut facts = cluster::policy(&record.policy, sources);
        facts.extend(cluster::members(&[], &[], &record.officers));
        facts.extend(rule_facts(record.key_rules()));
        facts
    };
    let description = Description::new(text!(
        "厳格クラスターへ移行します。元には戻せません。",
        "MAKE THE CLUSTER STRICT: this cannot be undone",
    ))
    .fact(text!(
        "現在までの構成情報（ハッシュ {chain}）を正しいものと認めます。",
        "it accepts the roster chain with hash {chain}"
    ))
    .facts(unconsented.iter().map(|one| Fact { is_warning: true, ..one.describe().into() }))
    .facts(unconsented.is_empty().then(|| {
        text!(
            "拠点の同意なしに交換されたストアはありません。",
            "that chain replaces no store without the sites' consent"
        )
    }))
    .fact(text!(
        "今後、ストアの交換には必ず、しきい値以上の拠点の同意が必要です。",
        "from now on, replacing a store always needs the consent of t sites",
    ))
    .fact(text!(
        "永久停止には 2 名以上の承認が必要になります。一時停止は変わりません。",
        "a revocation needs at least two officers; a suspension stays as it is",
    ))
    .facts(rule_facts(KeyRules::default()))
    .fact(unfinished_keys())
    .fact(text!("管理者ができるのは CRL の更新だけになります。", "administrators can load CRLs and do nothing else"))
    .facts(
        administrators
            .iter()
            .map(|id| text!("オペレーター {id} を管理者にします。", "operator {id} becomes an administrator")),
    )
    .facts(administrators.is_empty().then(|| {
        text!(
            "管理者になるオペレーターはいません。無人で使うオペレーターの鍵があれば、その権限は残ります。",
            "no operator becomes an administrator, so an unattended operator's key keeps all its powers",
        )
    }))
    .facts(cluster::anchors(applicant_cas, sources))
    .facts(applicant_cas.is_empty().then(|| {
        text!(
            "申請者の認証局の指定がありません。登録するまで、申請は承認できません。",
            "it names no CA of applicants, so officers can approve no application until one is pinned",
        )
    }))
    .caution(text!(
        "すべてのノードが正しい拠点のものであることを、各拠点に確認してから承認してください。",
        "Confirm with each site that its node in the roster is its own before you approve.",
    ));
    match sources.cluster().and_then(|old| old.converted(conversion).ok()) {
        Some(new) => description.change(sources, |old| Change::new(settings(old), settings(&new))),
        None => description,
    }
}

pub(super) fn key_rules(rules: KeyRules, sources: &dyn Sources) -> Description {
    Description::new(text!(
        "鍵の規則を変更します。既存の鍵には影響しません。",
        "REPLACE THE KEY RULES; existing keys are not affected"
    ))
    .facts(rule_facts(rules))
    .fact(unfinished_keys())
    .change(sources, |old| Change::new(rule_facts(old.key_rules()), rule_facts(rules)))
}

fn unfinished_keys() -> Text {
    text!("禁止される方法で登録中の鍵は、登録を中止します。", "unfinished keys that these rules forbid are abandoned")
}

fn rule_facts(rules: KeyRules) -> Vec<Fact> {
    rules.described().into_iter().map(Fact::from).collect()
}

impl KeyRules {
    /// Returns a sentence for each rule, always in the same order.
    #[must_use]
    pub fn described(self) -> Vec<Text> {
        let bits = self.rsa_bits;
        let size = text!(
            "新しい RSA 鍵と次の鍵の既定の長さ：{bits} ビット",
            "key rule rsa_bits: new and next RSA keys have {bits} bits by default"
        );
        let approvers = match self.approvers {
            KeyApprovers::SecurityOfficers => text!(
                "拠点が生成する鍵の承認：インポートを承認する担当者",
                "key rule approvers: keys that the sites generate need the approvals of an import"
            ),
            KeyApprovers::Operators => text!(
                "拠点が生成する鍵の承認：オペレーター 2 名でも可（ほかの加入者の資格を持つ証明書には、セキュリティ責任者も必要）",
                "key rule approvers: two operators may approve keys that the sites generate, and a certificate with \
                 another credential's licence needs security officers"
            ),
        };
        KeyRule::ALL.into_iter().map(|rule| self.describe(rule)).chain([size, approvers]).collect()
    }

    /// Says what one rule allows or forbids.
    #[must_use]
    pub fn describe(self, rule: KeyRule) -> Text {
        let Text { ja, en } = match rule {
            KeyRule::Imports => text!("既存の鍵のインポート", "importing existing keys"),
            KeyRule::Dealers => {
                text!("担当者のマシンでの新しい鍵の生成", "generating new keys on an officer's machine")
            }
            KeyRule::Ed25519 => text!("新しい Ed25519 鍵の生成", "generating new Ed25519 keys"),
        };
        if self.allows(rule) {
            text!("{ja}：許可", "key rule {rule}: {en} is allowed")
        } else {
            text!("{ja}：禁止", "key rule {rule}: {en} is forbidden")
        }
    }
}
