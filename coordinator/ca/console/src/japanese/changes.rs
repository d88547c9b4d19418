//! An order's changes to the roster, the policy or the pinned CAs. Keys stand in full, because officers compare them.

use warifu_core::registry::rsa_misfit;
use warifu_pages::Language;

use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AnchorEntry, AnchorKind, ClusterRecord, CommandClass, CoordinatorEntry, NodeEntry, OfficerEntry, OrderBody,
    OrderCommand, Policy, Sha256,
};

use crate::words;

pub(super) fn changes(cluster: &ClusterRecord, body: &OrderBody) -> Vec<String> {
    let (before, after) = match &body.command {
        OrderCommand::UpdatePolicy { policy } => (settings(&cluster.policy), settings(policy)),
        OrderCommand::UpdateAnchors { anchors } => {
            (cluster.anchors.iter().map(anchor).collect(), anchors.iter().map(anchor).collect())
        }
        OrderCommand::UpdateRoster { nodes, coordinators, officers } => {
            (members(&cluster.nodes, &cluster.coordinators, &cluster.officers), members(nodes, coordinators, officers))
        }
        OrderCommand::ReplaceStore { node: new, .. } => {
            (Vec::from_iter(cluster.node(new.id).map(node)), vec![node(new)])
        }
        _ => return Vec::new(),
    };
    let gone = before.iter().filter(|line| !after.contains(line)).map(|line| format!("【削除】{line}"));
    let come = after.iter().filter(|line| !before.contains(line)).map(|line| format!("【追加】{line}"));
    let lines = Vec::from_iter(gone.chain(come).chain(consequences(cluster, body)));
    if lines.is_empty() { vec!["変更はありません。".to_owned()] } else { lines }
}

fn consequences(cluster: &ClusterRecord, body: &OrderBody) -> Vec<String> {
    let Some(revised) = cluster.revised(body).ok().filter(|revised| revised.node_ids() != cluster.node_ids()) else {
        return Vec::new();
    };
    let rsa = match rsa_misfit(cluster, &revised) {
        Some(_) => "この構成では RSA 鍵を保管できません。RSA 鍵がある間、拠点はこの指示を拒否します。",
        None => "RSA 鍵のシェアを更新します。全ノードの稼働が必要で、完了までは元からあるノードだけが署名します。",
    };
    let mut lines = vec![
        format!("変更後は、{} ノード中 {} ノードで署名します。", revised.nodes.len(), revised.threshold.0),
        rsa.to_owned(),
    ];
    if cluster.nodes.iter().any(|node| revised.node(node.id).is_none()) {
        lines.push("外すノードのシェアは更新の完了まで有効です。ディスクは保管し、完了後に廃棄してください。".into());
    }
    lines
}

fn members(nodes: &[NodeEntry], coordinators: &[CoordinatorEntry], officers: &[OfficerEntry]) -> Vec<String> {
    let coordinators = coordinators.iter().map(|CoordinatorEntry { id, tls_spki, identity }| {
        format!("コーディネーター {id}：TLS 鍵 {tls_spki}、識別鍵 {identity}")
    });
    let officers = officers
        .iter()
        .map(|OfficerEntry { id, role, key }| format!("{} {id}：公開鍵 {key}", words::role(Language::Japanese, *role)));
    nodes.iter().map(node).chain(coordinators).chain(officers).collect()
}

fn node(NodeEntry { id, address, tls_spki, identity, sealing_key }: &NodeEntry) -> String {
    let sealing = Sha256::new(sha256(sealing_key.as_slice()));
    format!("ノード {id}（{address:?}）：TLS 鍵 {tls_spki}、識別鍵 {identity}、封印鍵 {sealing}")
}

fn anchor(AnchorEntry { kind, certificate, policies }: &AnchorEntry) -> String {
    let kind = match kind {
        AnchorKind::HpkiSigning => "HPKI 署名用",
        AnchorKind::HpkiAuthentication => "HPKI 認証用",
        AnchorKind::JpkiUserAuthentication => "JPKI 利用者証明用",
    };
    let (hash, policies) = (Sha256::new(sha256(certificate.as_slice())), policies.join(" "));

    format!("{kind}の認証局：SHA-256 {hash}、ポリシー {policies}")
}

fn settings(policy: &Policy) -> Vec<String> {
    let Policy {
        session_millis_max,
        session_signatures_max,
        crl_age_millis_max,
        clock_skew_millis_max,
        ceremony_millis_max,
        order_millis_max,
        binding_delay_millis,
        refresh_after_millis,
        destroy_after_revocation_millis,
        approvals: _,
    } = *policy;
    let mut lines = vec![
        format!("セッションの最長時間：{}", span(session_millis_max)),
        format!("セッションの最大署名数：{session_signatures_max}"),
        format!("CRL を使用できる期間：{}", span(crl_age_millis_max)),
        format!("時計のずれの許容値：{}", span(clock_skew_millis_max)),
        format!("鍵の生成や更新の制限時間：{}", span(ceremony_millis_max)),
        format!("指示の最長有効期間：{}", span(order_millis_max)),
        format!("カード追加の予告期間：{}", span(binding_delay_millis)),
        match refresh_after_millis {
            0 => "シェアの定期更新：なし".to_owned(),
            millis => format!("シェアの定期更新：{}ごと", span(millis)),
        },
        match destroy_after_revocation_millis {
            None => "失効後の自動廃棄：なし".to_owned(),
            Some(millis) => {
                format!("失効後の自動廃棄：{}後。失効させられる人は誰でも、鍵を永久に廃棄できます", span(millis))
            }
        },
    ];
    lines.extend(CommandClass::ALL.map(|class| {
        format!("{}の承認：{}", class_name(class), words::needs(Language::Japanese, &policy.rules_for(class), 0))
    }));
    lines
}

/// Writes a duration without rounding, which could hide a change.
fn span(millis: u64) -> String {
    let mut units = [(86_400_000, "日"), (3_600_000, "時間"), (60_000, "分"), (1_000, "秒")].into_iter();
    let (size, unit) = units.find(|(size, _)| millis.is_multiple_of(*size)).unwrap_or((1, "ミリ秒"));
    format!("{} {unit}", millis / size)
}

const fn class_name(class: CommandClass) -> &'static str {
    match class {
        CommandClass::Enrol => "加入者の登録（Ed25519）",
        CommandClass::InstallCertificate => "証明書の登録",
        CommandClass::Suspend => "一時停止",
        CommandClass::Revoke => "失効",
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
        CommandClass::Roster => "名簿の変更",
        CommandClass::Policy => "ポリシーの変更",
        CommandClass::Anchors => "信頼する認証局の変更",
    }
}
