//! The row that asks for a further officer.

use warifu_core::officer_reserve::{Shortage, shortages, shortages_after};
use warifu_pages::{Language, glossary, text};
use warifu_protocol::{ClusterRecord, CommandClass, OrderCommand};

use super::row::{Party, Row, Target, Urgency};
use super::topic::Topic;
use crate::inbox::Item;

/// Returns a row if one lost key would freeze the roster, unless an open order mends that.
pub(super) fn row(cluster: &ClusterRecord, items: &[Item]) -> Option<Row> {
    let Shortage { role, present, .. } =
        shortages(&cluster.policy, &cluster.officers).into_iter().find(|one| one.is_final)?;
    let mends = |command: &OrderCommand| {
        matches!(command, OrderCommand::UpdateRoster { .. })
            && shortages_after(cluster, command).iter().all(|one| !one.is_final)
    };
    if items.iter().filter(|item| item.state.is_open()).filter_map(Item::command).any(mends) {
        return None;
    }
    let [ja, en] = [Language::Japanese, Language::English].map(|language| glossary::role(language, role));
    Some(Row {
        topic: Topic::Officers,
        target: Target::Roster,
        person: None,
        owed: text!("{ja}の追加", "Add another {en}"),
        details: vec![text!(
            "現在の {present} 名のうち 1 名でも鍵を失うと、構成情報とポリシーを二度と変更できません。",
            "if one of the present {present} loses her key, the roster and the policy can never be changed again"
        )],
        by: Party::approving(cluster, &[CommandClass::Roster]),
        since: None,
        due: None,
        is_ready: false,
        urgency: Urgency::Roster,
        caution: None,
    })
}
