//! The findings that compare a cluster with a strict one, for the criteria K4 and A1.

use warifu_pages::{Text, text};
use warifu_protocol::description::legacy_notice;
use warifu_protocol::strict::STRICT_REVOCATION;
use warifu_protocol::{ClusterRecord, CommandClass, KeyRule, KeyRules, OfficerRole};

use super::finding::{Findings, Outcome, listed};
use crate::facts::{Facts, Replacement, Source, class_name};
use crate::time::japan_time;

pub(super) fn kind_of_cluster(facts: &Facts, found: &mut Findings) {
    found.note(match (facts.cluster.strict.map(|strict| strict.since), facts.roster.converted_at.map(japan_time)) {
        (None, _) => legacy_notice(facts.replacements_need_consent == Some(true)),
        (Some(0), _) => text!("設立時から厳格クラスターである。", "The cluster has been strict since its genesis."),
        (Some(revision), Some(at)) => text!(
            "{at}（{revision} 回目の構成の変更）から厳格クラスターである。",
            "The cluster has been strict since {at} (revision {revision})."
        ),
        (Some(revision), None) => text!(
            "構成情報によると、{revision} 回目の構成の変更から厳格クラスターである。読み取ったログに、その指示の記録はない。",
            "The roster says that the cluster has been strict since revision {revision}. No log that was read has that order."
        ),
    });
}

/// Judges every replacement since the genesis, because shares that a false store took stay taken.
///
/// A conversion excuses none: officers who have taken t stores can also give its consents.
pub(super) fn replacements(facts: &Facts, found: &mut Findings) {
    let threshold = facts.cluster.threshold.0;
    for Replacement { order, node, consents } in &facts.roster.replacements {
        let (outcome, remark) = match facts.roster.pin {
            _ if consents.len() >= usize::from(threshold) => (Outcome::Passed, Text::default()),
            Some(pin) => (
                Outcome::Note,
                text!(
                    "{threshold} 拠点に満たないが、作成者が指定した構成情報のピン {pin} は、この交換を認めている。",
                    " These are fewer than {threshold}, but the preparer's roster pin {pin} accepts the replacement."
                ),
            ),
            None if facts.source == Source::Archives => (
                Outcome::Unknown,
                text!(
                    "{threshold} 拠点に満たない。ただし、旧版のアーカイブは同意を保存していない。",
                    " These are fewer than {threshold}, but the archive of an earlier release keeps no consents."
                ),
            ),
            None => (
                Outcome::Failed,
                text!(
                    "{threshold} 拠点に満たないため、セキュリティ責任者がこの拠点のシェアを入手した可能性がある。各拠点に構成情報を確認してもらい、拠点が示す構成情報のピンを指定して報告書を作成し直すこと。",
                    " These are fewer than {threshold}, so security officers may have taken this site's shares. Have each site confirm its node, and prepare the report again with the sites' roster pin."
                ),
            ),
        };
        let Text { ja, en } = if consents.is_empty() { text!("なし", "none") } else { Text::alike(listed(consents)) };
        let Text { ja: remark_ja, en: remark_en } = remark;
        found.add(
            outcome,
            text!(
                "指示 {order} は、拠点 {node} のストアを交換した。同意を確認できた拠点: {ja}。{remark_ja}",
                "Order {order} replaced the store of site {node}. Sites whose consent was verified: {en}.{remark_en}"
            ),
        );
    }
}

/// Lists the rules that are weaker than those with which a strict cluster begins. Officers and sites may choose them.
pub(super) fn rules(facts: &Facts, found: &mut Findings) {
    let weaker = weaker_rules(&facts.cluster);
    if weaker.is_empty() {
        found.pass(text!("厳格クラスターの既定より弱い規則はない。", "No rule is weaker than the strict default."));
    }
    for Text { ja, en } in weaker {
        found.note(text!("厳格クラスターの既定より弱い規則: {ja}。", "Weaker than the strict default: {en}."));
    }
}

fn weaker_rules(cluster: &ClusterRecord) -> Vec<Text> {
    let policy = &cluster.policy;
    let keys = cluster.key_rules();
    let allowed = KeyRule::ALL.into_iter().filter(|rule| keys.allows(*rule) && !KeyRules::default().allows(*rule));
    let mut weaker = Vec::from_iter(allowed.map(|rule| keys.describe(rule)));
    if policy.approvals_for(CommandClass::Revoke).count < STRICT_REVOCATION.count {
        weaker.push(text!("担当者 1 名で鍵を永久停止できる", "one officer can revoke a key"));
    }
    if policy.approvals_for(CommandClass::Suspend).count > 1 {
        weaker.push(text!("担当者 1 名では鍵を一時停止できない", "one officer cannot suspend a key"));
    }
    let classes = listed(policy.administrators_classes().map(class_name));
    if !classes.is_empty() {
        weaker.push(text!("管理者が指示「{classes}」を承認できる", "administrators can approve {classes}"));
    }
    let crls = policy.approvals_for(CommandClass::UpdateCrl);
    if cluster.counted_role(OfficerRole::Administrator, CommandClass::UpdateCrl) != crls.role
        || !has_administrator(cluster)
    {
        weaker.push(text!(
            "CRL を更新できる管理者がいないため、無人で CRL を更新する鍵には他の権限もある",
            "no administrator loads CRLs, so an unattended key that loads them has other powers too"
        ));
    }
    if policy.approvals_for(CommandClass::Policy).role != OfficerRole::SecurityOfficer {
        weaker
            .push(text!("セキュリティ責任者なしで規則を変更できる", "the rules can change without security officers"));
    }
    weaker
}

pub(super) fn has_administrator(cluster: &ClusterRecord) -> bool {
    cluster.officers.iter().any(|officer| officer.role == OfficerRole::Administrator)
}
