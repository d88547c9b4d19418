//! An order's changes to the roster, the policy or the pinned CAs. Keys stand in full, because officers compare them.

use warifu_core::describe::NodeChange;
use warifu_pages::Language;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AnchorEntry, AnchorKind, ClusterRecord, CommandClass, CoordinatorEntry, NodeEntry, OfficerEntry, OrderBody,
    OrderCommand, Policy, Sha256,
};
use warifu_report::facts::policy_settings;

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
    if let OrderCommand::UpdatePolicy { policy } = &body.command
        && policy.destroy_after_revocation_millis.is_some()
        && policy.destroy_after_revocation_millis != cluster.policy.destroy_after_revocation_millis
    {
        return vec!["失効させられる人は誰でも、鍵を永久に廃棄できます。".to_owned()];
    }
    let Some(NodeChange { sites, threshold, removes_node, rsa_misfit }) = NodeChange::of(cluster, body) else {
        return Vec::new();
    };
    let rsa = match rsa_misfit {
        Some(_) => "この構成では RSA 鍵を保管できません。RSA 鍵がある間、拠点はこの指示を拒否します。",
        None => "RSA 鍵のシェアを更新します。全ノードの稼働が必要で、完了までは元からあるノードだけが署名します。",
    };
    let mut lines = vec![format!("変更後は、{sites} ノード中 {threshold} ノードで署名します。"), rsa.to_owned()];
    if removes_node {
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
    let mut lines =
        Vec::from_iter(policy_settings(policy).iter().map(|(name, value)| format!("{}：{}", name.ja, value.ja)));
    lines.extend(CommandClass::ALL.map(|class| {
        format!("{}の承認：{}", class_name(class), words::needs(Language::Japanese, &policy.rules_for(class), 0))
    }));
    lines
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
