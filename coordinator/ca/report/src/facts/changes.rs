//! Changes of sites, officers, policy and pinned CAs, in words.

use serde::{Deserialize, Serialize};
use warifu_pages::{Language, Text, glossary, text};
use warifu_protocol::{
    ClusterRecord, CommandClass, Name, NodeId, OfficerRole, OrderId, Policy, RosterChain, UnixMillis,
};

use super::roster::consenting_sites;
use super::status_sources::source_changes;
use super::whole::Anchor;
use crate::time::{DAY, Period, duration};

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
    chain: &RosterChain,
    times: &[Option<UnixMillis>],
    period: Period,
) -> Vec<ClusterChange> {
    let steps = records.windows(2).zip(chain.orders()).zip(times);
    let in_period = steps.filter(|((_, order), at)| match at {
        Some(at) => period.contains(*at),
        None => order.body.not_after >= period.from,
    });
    let described = in_period.map(|((pair, order), at)| ClusterChange {
        at: *at,
        order: order.body.id,
        officers: order.approvals.iter().map(|approval| approval.officer.clone()).collect(),
        consents: consenting_sites(chain, order),
        differences: differences(&pair[0], &pair[1]),
    });
    described.collect()
}

/// Returns the name that a policy file has for a class.
pub(crate) fn class_name(class: CommandClass) -> String {
    serde_json::json!(class).as_str().unwrap_or_default().to_owned()
}

fn role_text(role: OfficerRole) -> Text {
    Text::new(glossary::role(Language::Japanese, role), role.to_string())
}

fn differences(old: &ClusterRecord, new: &ClusterRecord) -> Vec<Text> {
    let mut found = Vec::new();
    if new.is_strict() && !old.is_strict() {
        found.push(text!("厳格クラスターへ移行", "Cluster made strict"));
    }
    let former_rules = old.key_rules().described();
    found.extend(new.key_rules().described().into_iter().filter(|rule| !former_rules.contains(rule)));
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
        let [before, after] = [old, new].map(|cluster| {
            Vec::from_iter(Anchor::all_of(cluster).into_iter().map(|one| Anchor { source: None, ..one }))
        });
        found.push(text!("信頼する認証局を変更", "Pinned CAs changed"));
        for (Anchor { subject, .. }, (ja, en)) in removed_and_added(&before, &after) {
            found.push(text!("{subject} を{ja}", "{subject} {en}"));
        }
    }
    found.extend(source_changes(old, new));
    for ((Text { ja, en }, from), (_, to)) in
        settings(old).into_iter().zip(settings(new)).filter(|(from, to)| from != to)
    {
        found.push(Text::new(format!("{ja}: {} → {}", from.ja, to.ja), format!("{en}: {} → {}", from.en, to.en)));
    }
    found
}

/// Returns the name and the value of each setting of a policy, except its approvals.
#[must_use]
pub fn policy_settings(policy: &Policy) -> Vec<(Text, Text)> {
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
    // A rounded time could hide a change.
    let time = |millis: u64| match [DAY, DAY / 24, 60_000, 1000].into_iter().find(|unit| millis >= *unit) {
        Some(unit) if !millis.is_multiple_of(unit) => {
            let seconds = millis as f64 / 1000.0;
            text!("{seconds} 秒", "{seconds} s")
        }
        _ => duration(millis),
    };
    let optional = |millis: Option<u64>| millis.map_or_else(|| text!("行わない", "never"), time);
    vec![
        (text!("セッションの最長時間", "Longest session"), time(session_millis_max)),
        (
            text!("セッションの最大署名数", "Most signatures of a session"),
            Text::alike(session_signatures_max.to_string()),
        ),
        (text!("CRL を使用できる期間", "Greatest age of a CRL"), time(crl_age_millis_max)),
        (text!("時計のずれの許容値", "Clock skew"), time(clock_skew_millis_max)),
        (text!("鍵の生成や更新の制限時間", "Longest ceremony"), time(ceremony_millis_max)),
        (text!("指示の最長有効期間", "Longest life of an order"), time(order_millis_max)),
        (text!("カード追加の予告期間", "Notice period of a card"), time(binding_delay_millis)),
        (
            text!("シェアの定期更新", "Refresh by age"),
            if refresh_after_millis == 0 { text!("既定値", "the default") } else { time(refresh_after_millis) },
        ),
        (text!("永久停止後の自動廃棄", "Destruction after revocation"), optional(destroy_after_revocation_millis)),
    ]
}

fn settings(ClusterRecord { policy, minority_threshold, .. }: &ClusterRecord) -> Vec<(Text, Text)> {
    let mut all = policy_settings(policy);
    all.push((
        text!("過半数未満のしきい値", "Threshold below a majority"),
        if *minority_threshold { text!("許可", "allowed") } else { text!("禁止", "forbidden") },
    ));
    for class in CommandClass::ALL {
        let rule = policy.approvals_for(class);
        let class = class_name(class);
        let (count, Text { ja, en }) = (rule.count, role_text(rule.role));
        all.push((
            text!("指示「{class}」の承認者", "Approvals for {class}"),
            text!("{ja} {count} 名", "{count} × {en}"),
        ));
    }
    all
}

/// Returns the entries that only one list has, each with its verb. A changed entry is removed and added.
fn removed_and_added<'a, T: PartialEq>(
    old: &'a [T],
    new: &'a [T],
) -> impl Iterator<Item = (&'a T, (&'static str, &'static str))> {
    let removed = old.iter().filter(|entry| !new.contains(entry)).map(|entry| (entry, ("削除", "removed")));
    removed.chain(new.iter().filter(|entry| !old.contains(entry)).map(|entry| (entry, ("追加", "added"))))
}
