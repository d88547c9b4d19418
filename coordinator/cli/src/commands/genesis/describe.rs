//! The summary of a genesis that its parties read before they sign or install it.

use jiff::SignedDuration;
use warifu_pages::{Language, text};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::description::terms;
use warifu_protocol::{
    AnchorKind, CommandClass, GenesisBody, GenesisDocument, KeyApprovers, KeyRule, OfficerRole, Policy, Sha256,
};
use warifu_report::facts::CaKey;

use crate::console::table;

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub(crate) enum LanguageArg {
    Ja,
    En,
}

impl From<LanguageArg> for Language {
    fn from(language: LanguageArg) -> Self {
        match language {
            LanguageArg::Ja => Self::Japanese,
            LanguageArg::En => Self::English,
        }
    }
}

/// Describes the contents of a genesis, and which officers have signed it.
#[must_use]
pub(crate) fn describe(document: &GenesisDocument, language: Language) -> String {
    let body = &document.genesis;
    let parts = [heading(body, language), members(document, language), cas(body, language), rules(body, language)];
    parts.concat().join("\n")
}

fn heading(body: &GenesisBody, language: Language) -> Vec<String> {
    let GenesisBody { name, created, liars, .. } = body;
    let (cluster, threshold, sites) = (body.cluster(), body.threshold.0, body.nodes.len());
    let mut lines = vec![
        text!("クラスター {name}（{cluster}）", "Cluster {name} ({cluster})"),
        text!("作成日時 {created}", "created {created}"),
        text!(
            "しきい値: n = {sites} 拠点のうち t = {threshold} 拠点で署名します。応答の確認は f = {liars} 拠点の不正に耐えます。",
            "threshold: {threshold} of {sites} nodes; acknowledgements tolerate {liars} faulty node(s) \
             (n = {sites}, t = {threshold}, f = {liars})"
        ),
    ];
    lines.extend(body.minority_threshold.then(|| {
        text!(
            "【注意】しきい値が過半数に届きません。互いに重ならない拠点の組が、それぞれ署名できます。",
            "THE THRESHOLD IS LESS THAN A MAJORITY: disjoint groups of nodes can sign"
        )
    }));
    lines.push(if body.is_strict() {
        text!(
            "厳格クラスター: ストアの交換には、最初から t 拠点の同意が必要です。",
            "strict cluster: replacing a store needs the consent of t sites from the start"
        )
    } else {
        text!(
            "【注意】従来型クラスター: 当初は、拠点の同意なしにストアを交換できます。",
            "LEGACY CLUSTER: it begins without the sites' consent to replaced stores"
        )
    });
    lines.iter().map(|line| line.get(language).to_owned()).collect()
}

fn members(document: &GenesisDocument, language: Language) -> Vec<String> {
    let body = &document.genesis;
    let tls = language.pick("TLS 鍵（SPKI SHA-256）", "TLS key (SPKI SHA-256)");
    let identity = language.pick("識別鍵", "identity key");
    let nodes = body.nodes.iter().map(|node| {
        [body.names.site_label(node.id), node.address.clone(), node.tls_spki.to_string(), node.identity.to_string()]
    });
    let coordinators = body
        .coordinators
        .iter()
        .map(|entry| [entry.id.to_string(), entry.tls_spki.to_string(), entry.identity.to_string()]);
    let officers = body.officers.iter().map(|officer| {
        let has_signed = document.signatures.iter().any(|signature| signature.officer == officer.id);
        let state =
            if has_signed { language.pick("署名済み", "signed") } else { language.pick("未署名", "NOT SIGNED") };
        let label = body.names.officer_label(&officer.id);
        let organization = body.names.officer(&officer.id).map(|named| format!(", {}", named.organization));
        [
            label + &organization.unwrap_or_default(),
            terms::role(language, officer.role).into(),
            officer.key.to_string(),
            state.into(),
        ]
    });
    vec![
        table([language.pick("ノード", "node"), language.pick("アドレス", "address"), tls, identity], nodes),
        table([language.pick("コーディネーター", "coordinator"), tls, identity], coordinators),
        table(language.pick(["担当者", "役割", "鍵", "ジェネシス"], ["officer", "role", "key", "genesis"]), officers),
    ]
}

fn cas(body: &GenesisBody, language: Language) -> Vec<String> {
    let anchors = body.anchors.iter().map(|anchor| {
        let der = anchor.certificate.as_slice();
        let subject = Certificate::parse(der)
            .map_or_else(|_| language.pick("読めません", "UNREADABLE").to_owned(), |ca| ca.subject().to_string());
        let japanese = match anchor.kind {
            AnchorKind::HpkiSigning => "HPKI 署名用",
            AnchorKind::HpkiAuthentication => "HPKI 認証用",
            AnchorKind::JpkiUserAuthentication => "JPKI 利用者証明用",
            AnchorKind::ApplicantJpki => "申請者の JPKI 署名用",
            AnchorKind::ApplicantHpki => "申請者の HPKI 署名用",
        };
        let kind = language.pick(japanese.to_owned(), format!("{:?}", anchor.kind));
        [kind, subject, Sha256::new(sha256(der)).to_string(), anchor.policies.join(" ")]
    });
    let keys = CaKey::all_of(&body.anchors, &body.status_sources);
    let keys =
        keys.iter().map(|one| [one.key.to_string(), one.subject.clone(), one.source_text().get(language).into()]);
    let of_anchors = language.pick(
        ["用途", "認証局", "証明書のフィンガープリント（SHA-256）", "ポリシー"],
        ["trusted for", "CA", "certificate's fingerprint (SHA-256)", "policies"],
    );
    let of_keys = language.pick(
        ["認証局の鍵（SPKI SHA-256）", "認証局", "失効情報の取得元"],
        ["CA's key (SPKI SHA-256)", "CA", "source of status"],
    );
    vec![table(of_anchors, anchors), table(of_keys, keys)]
}

fn rules(body: &GenesisBody, language: Language) -> Vec<String> {
    let value = language.pick("値", "value");
    let mut tables =
        vec![table([language.pick("ポリシーの設定", "policy setting"), value], policy_rows(&body.policy, language))];
    if let Some(rules) = body.key_rules {
        let row = |rule: KeyRule| {
            let japanese = match rule {
                KeyRule::Imports => "既存の鍵のインポート",
                KeyRule::Dealers => "担当者のマシンでの鍵の生成",
                KeyRule::Ed25519 => "Ed25519 鍵",
            };
            let state = if rules.allows(rule) {
                language.pick("許可", "allowed")
            } else {
                language.pick("禁止", "forbidden")
            };
            [language.pick(japanese.to_owned(), rule.to_string()), state.to_owned()]
        };
        let size = [language.pick("RSA 鍵のビット数", "rsa_bits").to_owned(), rules.rsa_bits.to_string()];
        let japanese = match rules.approvers {
            KeyApprovers::Operators => "オペレーター 2 名、またはセキュリティ責任者",
            KeyApprovers::SecurityOfficers => "セキュリティ責任者",
        };
        let approvers = language.pick(
            ["拠点が生成する鍵の承認".to_owned(), japanese.to_owned()],
            ["approvers".to_owned(), rules.approvers.to_string()],
        );
        let rows = KeyRule::ALL.map(row).into_iter().chain([size, approvers]);
        tables.push(table([language.pick("鍵の規則", "rule on keys"), value], rows));
    }
    let rows = CommandClass::ALL.map(|class| [format!("{class:?}"), approvals(body, class, language)]);
    tables.push(table(language.pick(["指示の種類", "必要な承認"], ["command", "approvals"]), rows));
    tables
}

fn approvals(body: &GenesisBody, class: CommandClass, language: Language) -> String {
    let policy = body.effective_policy();
    let rules = policy.rules_for(class);
    let english = Vec::from_iter(rules.iter().map(|rule| format!("{} x {}", rule.count, rule.role))).join(" and ");
    let more = match class {
        CommandClass::UpdateCrl if body.is_strict() && policy.approvals_for(class).role == OfficerRole::Operator => {
            language.pick("、または管理者", " or administrator")
        }
        _ if class.needs_consent() || (body.is_strict() && class == CommandClass::Repair) => {
            language.pick("と、t 拠点の同意", ", consent at t sites")
        }
        _ => "",
    };
    language.pick(terms::needs(language, &rules, 0), english) + more
}

fn policy_rows(policy: &Policy, language: Language) -> Vec<[String; 2]> {
    let duration =
        |millis: u64| format!("{:#}", SignedDuration::from_millis(i64::try_from(millis).unwrap_or(i64::MAX)));
    let destruction = match policy.destroy_after_revocation_millis {
        None => text!("別の指示による場合だけ", "only by a separate order"),
        Some(0) => text!("直ちに", "immediately"),
        Some(millis) => {
            let delay = duration(millis);
            text!("{delay} 後", "{delay} later")
        }
    };
    let rows = [
        (text!("セッションの最長時間", "maximum session lifetime"), duration(policy.session_millis_max)),
        (
            text!("セッションごとの最大署名数", "maximum signatures per session"),
            policy.session_signatures_max.to_string(),
        ),
        (text!("CRL を使える最長期間", "maximum CRL age"), duration(policy.crl_age_millis_max)),
        (text!("時刻のずれの上限", "maximum clock skew"), duration(policy.clock_skew_millis_max)),
        (text!("鍵の生成や更新の期限", "ceremony deadline"), duration(policy.ceremony_millis_max)),
        (text!("指示の最長有効期間", "maximum order lifetime"), duration(policy.order_millis_max)),
        (
            text!("既存のカードの承認がないひも付けの待機期間", "binding delay without a bound card's approval"),
            duration(policy.binding_delay_millis),
        ),
        (text!("永久停止の後の鍵の廃棄", "destruction after a revocation"), destruction.get(language).to_owned()),
    ];
    rows.into_iter().map(|(name, value)| [name.get(language).to_owned(), value]).collect()
}
