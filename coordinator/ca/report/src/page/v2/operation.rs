//! The tables of sites, officers, pinned CAs, their changes, and alarms.

use maud::{Markup, html};
use warifu_protocol::NodeId;

use super::bits::{both, heading};
use super::words::excerpt;
use crate::facts::{Facts, IncidentKind};
use crate::page::v1::operation::{ALARMS, INCIDENT_COLUMNS, cluster, incident_row};

pub(super) fn tables(facts: &Facts) -> Markup {
    let incidents = |alarms| {
        let shown = facts.incidents.iter().filter(|incident| incident.kind != IncidentKind::BackedUp);
        let chosen = Vec::from_iter(shown.filter(|incident| ALARMS.contains(&incident.kind) == alarms));
        excerpt(&INCIDENT_COLUMNS, &chosen, |incident| incident_row(incident))
    };
    html! {
        (cluster(facts, "連署済み", "変更と指示", site_name))
        (heading("アラーム", "Alarms"))
        (incidents(true))
        (heading("復元と記録の消去", "Restores, and erasures of records"))
        (incidents(false))
    }
}

fn site_name(node: NodeId, address: &str) -> Markup {
    html! { b.inline { (both("拠点", "Site")) " " (node.get()) } div.remark { (address) } }
}
