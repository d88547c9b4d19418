//! Changes of sites, officers, policy and pinned CAs, in words.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, text};
use warifu_protocol::{ClusterRecord, Name, NodeId, OfficerRole, Order, OrderId, UnixMillis};

use super::whole::Anchor;
use crate::time::Period;

/// An order that changed the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterChange {
    /// `None` if no log that was heard dates the order.
    pub at: Option<UnixMillis>,
    pub order: OrderId,
    pub officers: Vec<Name>,
    /// The sites that consented.
    pub consents: Vec<NodeId>,
    pub differences: Vec<Text>,
}

/// Describes the orders of a period, and those without a date that may belong to it. `records` has the cluster as it
/// was founded and after each order.
#[must_use]
pub fn cluster_changes(
    records: &[ClusterRecord],
    orders: &[Order],
    times: &[Option<UnixMillis>],
    period: Period,
) -> Vec<ClusterChange> {
    let steps = records.windows(2).zip(orders).zip(times);
    let in_period = steps.filter(|((_, order), at)| match at {
        Some(at) => period.contains(*at),
        None => order.body.not_after >= period.from,
    });
    let described = in_period.map(|((pair, order), at)| ClusterChange {
        at: *at,
        order: order.body.id,
        officers: order.approvals.iter().map(|approval| approval.officer.clone()).collect(),
        consents: order.consents.iter().map(|consent| consent.node).collect(),
        differences: differences(&pair[0], &pair[1]),
    });
    described.collect()
}

fn role_text(role: OfficerRole) -> Text {
    let japanese = match role {
        OfficerRole::SecurityOfficer => "セキュリティ責任者",
        OfficerRole::Administrator => "システム管理者",
        OfficerRole::Operator => "オペレーター",
        OfficerRole::Auditor => "監査者",
    };
    Text::new(japanese, role.to_string())
}

fn differences(old: &ClusterRecord, new: &ClusterRecord) -> Vec<Text> {
    let mut found = Vec::new();
    for node in &old.nodes {
        let id = node.id;
        match new.node(id) {
            None => found.push(text!("拠点 {id} を除外", "Site {id} removed")),
            Some(now) if now.identity != node.identity => {
                found.push(text!("拠点 {id} のストアと鍵を交換", "Store and keys of site {id} replaced"));
            }
            Some(now) if now != node => {
                let address = &now.address;
                found.push(text!("拠点 {id} のアドレスを {address} に変更", "Site {id} moved to {address}"));
            }
            Some(_) => {}
        }
    }
    for node in new.nodes.iter().filter(|node| old.node(node.id).is_none()) {
        let (id, address) = (node.id, &node.address);
        found.push(text!("拠点 {id}（{address}）を追加", "Site {id} ({address}) added"));
    }
    for (officer, (ja, en)) in removed_and_added(&old.officers, &new.officers) {
        let (id, Text { ja: role_ja, en: role_en }) = (&officer.id, role_text(officer.role));
        found.push(text!("担当者 {id}（{role_ja}）を{ja}", "Officer {id} ({role_en}) {en}"));
    }
    for (coordinator, (ja, en)) in removed_and_added(&old.coordinators, &new.coordinators) {
        let id = &coordinator.id;
        found.push(text!("コーディネーター {id} を{ja}", "Coordinator {id} {en}"));
    }
    if old.anchors != new.anchors {
        let (before, after) = (Anchor::all_of(old), Anchor::all_of(new));
        found.push(text!("信頼する認証局を変更", "Pinned CAs changed"));
        for (Anchor { subject, .. }, (ja, en)) in removed_and_added(&before, &after) {
            found.push(text!("{subject} を{ja}", "{subject} {en}"));
        }
    }
    let settings = |record: &ClusterRecord| {
        let mut all = serde_json::to_value(&record.policy).expect("a policy serializes to JSON");
        all["minority_threshold"] = record.minority_threshold.into();
        all
    };
    let (before, after) = (settings(old), settings(new));
    let names: BTreeSet<&String> = after.as_object().into_iter().flat_map(|all| all.keys()).collect();
    for (name, from, to) in names.into_iter().map(|name| (name, &before[name], &after[name])) {
        if from != to {
            found.push(text!("設定 {name}: {from} → {to}", "Setting {name}: {from} → {to}"));
        }
    }
    found
}

/// Returns the entries that only one list has, each with its verb. A changed entry is removed and added.
fn removed_and_added<'a, T: PartialEq>(
    old: &'a [T],
    new: &'a [T],
) -> impl Iterator<Item = (&'a T, (&'static str, &'static str))> {
    let removed = old.iter().filter(|entry| !new.contains(entry)).map(|entry| (entry, ("削除", "removed")));
    removed.chain(new.iter().filter(|entry| !old.contains(entry)).map(|entry| (entry, ("追加", "added"))))
}
