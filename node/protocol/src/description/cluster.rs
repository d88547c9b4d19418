//! The roster, the policy and the pinned CAs. Keys stand in full, because officers compare them.

use super::fact::{Fact, lines};
use super::sources::{CertificateFacts, Sources};
use super::{Change, japan_time, terms};
use crate::canonical::sha256;
use crate::language::{Language, Text, text};
use crate::{
    AnchorEntry, AnchorKind, ClusterRecord, CommandClass, CoordinatorEntry, NodeEntry, OfficerEntry, OfficerName,
    Policy, Refusal, RosterNames, Sha256, SiteName,
};

/// Describes what adding or removing a node means for the keys of each suite. `rsa_misfit` is the reason why the
/// revised cluster cannot hold RSA keys.
#[must_use]
pub fn node_change(
    cluster: &ClusterRecord,
    revised: &ClusterRecord,
    rsa_misfit: Option<Refusal>,
    language: Language,
) -> Vec<String> {
    let sites = revised.nodes.len();
    let threshold = usize::from(revised.threshold.0);
    let spare = sites.saturating_sub(threshold);
    let signers = text!(
        "変更後は、{sites} ノード中 {threshold} ノードで署名します。",
        "afterwards {threshold} of {sites} nodes are needed to sign, and {spare} may fail",
    );
    let rsa = match rsa_misfit {
        Some(refusal) => text!(
            "この構成では RSA 鍵を保管できません。RSA 鍵がある間、拠点はこの指示を拒否します。",
            "RSA keys: THE NODES REFUSE THIS ORDER WHILE ANY RSA KEY EXISTS: {refusal}",
        ),
        None => text!(
            "RSA 鍵のシェアを更新します。全ノードの稼働が必要で、完了までは元からあるノードだけが署名します。",
            "RSA keys: all are refreshed in the background, which needs ALL {sites} nodes running; until then only \
             the nodes that were there before sign with them",
        ),
    };
    let mut facts = vec![Fact::from(signers), Fact::from(rsa)];
    if cluster.nodes.iter().any(|node| revised.node(node.id).is_none()) {
        let needed = threshold + 1;
        facts.push(Fact::english_only(format!(
            "Ed25519 keys: all are refreshed in the background, which needs {needed} nodes that hold them"
        )));
        facts.push(Fact::from(text!(
            "外すノードのシェアは更新の完了まで有効です。ディスクは保管し、完了後に廃棄してください。",
            "a removed node's shares stay valid until these refreshes finish: keep its disk safe, then destroy it",
        )));
    } else {
        facts.push(Fact::english_only(format!(
            "Ed25519 keys: a new node receives its shares in the background, from {threshold} nodes that hold them"
        )));
    }
    lines(&facts, language)
}

/// Lists a whole roster, policy or set of CAs in English. The Japanese shows only what changes.
pub(super) fn english_listing(facts: &[Fact]) -> Fact {
    Fact::new(Vec::new(), lines(facts, Language::English))
}

pub(super) fn members(nodes: &[NodeEntry], coordinators: &[CoordinatorEntry], officers: &[OfficerEntry]) -> Vec<Fact> {
    nodes.iter().map(node).chain(coordinators.iter().map(coordinator)).chain(officers.iter().map(officer)).collect()
}

pub(super) fn node(NodeEntry { id, address, tls_spki, identity, sealing_key }: &NodeEntry) -> Fact {
    let sealing = Sha256::new(sha256(sealing_key.as_slice()));
    Fact::from(text!(
        "ノード {id}（{address:?}）：TLS 鍵 {tls_spki}、識別鍵 {identity}、封印鍵 {sealing}",
        "node {id} at {address:?}: TLS key {tls_spki}, identity {identity}, sealing key {sealing}",
    ))
}

fn coordinator(CoordinatorEntry { id, tls_spki, identity }: &CoordinatorEntry) -> Fact {
    Fact::from(text!(
        "コーディネーター {id}：TLS 鍵 {tls_spki}、識別鍵 {identity}",
        "coordinator {id}: TLS key {tls_spki}, identity {identity}",
    ))
}

fn officer(OfficerEntry { id, role, key }: &OfficerEntry) -> Fact {
    let title = terms::role(Language::Japanese, *role);
    text!("{title} {id}：公開鍵 {key}", "officer {id}, {role}: key {key}").into()
}

pub(super) fn names(names: &RosterNames) -> Vec<Fact> {
    let officers = names.officers.iter().map(|OfficerName { id, name, organization }| {
        let (name, organization) = (name.as_str(), organization.as_str());
        text!("担当者 {id}：{name:?}、所属 {organization:?}", "officer {id}: {name:?}, of {organization:?}")
    });
    let sites = names.sites.iter().map(|SiteName { id, name }| {
        let name = name.as_str();
        text!("拠点 {id}：{name:?}", "site {id}: {name:?}")
    });
    officers.chain(sites).map(Fact::from).collect()
}

pub(super) fn anchors(anchors: &[AnchorEntry], sources: &dyn Sources) -> Vec<Fact> {
    anchors.iter().map(|entry| anchor(entry, sources)).collect()
}

fn anchor(AnchorEntry { kind, certificate, policies }: &AnchorEntry, sources: &dyn Sources) -> Fact {
    let Text { ja, en } = match kind {
        AnchorKind::HpkiSigning => text!("HPKI 署名用", "HPKI signing"),
        AnchorKind::HpkiAuthentication => text!("HPKI 認証用", "HPKI authentication"),
        AnchorKind::JpkiUserAuthentication => text!("JPKI 利用者証明用", "JPKI user-authentication"),
        AnchorKind::ApplicantJpki => text!("申請者の JPKI 署名用", "applicants' JPKI signature"),
        AnchorKind::ApplicantHpki => text!("申請者の HPKI 署名用", "applicants' HPKI signature"),
    };
    let hash = Sha256::new(sha256(certificate.as_slice()));
    let policies = policies.join(" ");
    let mut words = text!(
        "{ja}の認証局：SHA-256 {hash}、ポリシー {policies}",
        "{en} CA, SHA-256 of the certificate {hash}, policies {policies}",
    );
    // The generations of a CA may share their name, so the dates stand beside it.
    if let Some(Ok(CertificateFacts { subject, not_before, not_after, .. })) = sources.certificate(certificate) {
        words.ja += &format!("、名前 {subject:?}、有効期間 {} ～ {}", japan_time(not_before), japan_time(not_after));
        words.en += &format!(", subject {subject:?}, valid from {not_before} to {not_after}");
    }
    words.into()
}

pub(super) fn minority_threshold(allowed: bool) -> Vec<Fact> {
    let rule = if allowed { "allowed" } else { "refused" };
    vec![Fact::english_only(format!("a threshold below a majority: {rule}"))]
}

pub(super) fn policy_change(old: &Policy, new: &Policy, sources: &dyn Sources) -> Change {
    let mut change = Change::new(policy(old, sources), policy(new, sources));
    let delay = new.destroy_after_revocation_millis;
    // The English says this in the setting's own line.
    if delay.is_some() && delay != old.destroy_after_revocation_millis {
        change.consequence = Some(Fact::japanese_only("永久停止できる人は誰でも、鍵を永久に廃棄できます。"));
    }
    change
}

pub(super) fn policy(policy: &Policy, sources: &dyn Sources) -> Vec<Fact> {
    let mut facts = vec![Fact::new(sources.japanese_settings(policy), english_settings(policy))];
    for class in CommandClass::ALL {
        let rules = policy.rules_for(class);
        let name = terms::japanese_class(class);
        let japanese = terms::needs(Language::Japanese, &rules, 0);
        let english = Vec::from_iter(rules.iter().map(|rule| format!("{} x {}", rule.count, rule.role))).join(" and ");
        let consent = if class.needs_consent() { ", and consent of t sites" } else { "" };
        facts.push(text!("{name}の承認：{japanese}", "{class:?}: approvals by {english}{consent}").into());
    }
    facts
}

fn english_settings(policy: &Policy) -> Vec<String> {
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
    } = policy;
    vec![
        format!("session_millis_max {session_millis_max}"),
        format!("session_signatures_max {session_signatures_max}"),
        format!("crl_age_millis_max {crl_age_millis_max}"),
        format!("clock_skew_millis_max {clock_skew_millis_max}"),
        format!("ceremony_millis_max {ceremony_millis_max}"),
        format!("order_millis_max {order_millis_max}"),
        format!("binding_delay_millis {binding_delay_millis}"),
        match refresh_after_millis {
            0 => "refresh_after_millis 0: from log version 6 on, shares are refreshed after 90 days".to_owned(),
            millis => format!("refresh_after_millis {millis}: older shares are refreshed without an order"),
        },
        destruction_line(*destroy_after_revocation_millis),
    ]
}

/// Spells out that this setting lets anyone who may revoke also destroy, which a bare number would hide.
fn destruction_line(after_millis: Option<u64>) -> String {
    let what = match after_millis {
        None => "none: a revoked key is destroyed only by a separate order".to_owned(),
        Some(0) => {
            "0: ANYONE WHO MAY REVOKE CAN DESTROY: a revoked key is destroyed immediately and permanently on every node"
                .to_owned()
        }
        Some(millis) => {
            format!(
                "{millis}: ANYONE WHO MAY REVOKE CAN DESTROY: after this delay a revoked key is destroyed permanently on every node"
            )
        }
    };
    format!("destroy_after_revocation_millis {what}")
}
