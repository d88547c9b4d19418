//! Warnings for an order that takes a node or its store away.

use std::collections::BTreeSet;

use warifu_protocol::{ClusterRecord, NodeId, OrderCommand};

use super::desk::Desk;

/// The nodes according to a coordinator. The leader checks again which of them answer.
pub(super) struct NodesNow {
    cluster: ClusterRecord,
    running: BTreeSet<NodeId>,
}

impl NodesNow {
    pub(super) async fn ask(desk: &Desk) -> Option<Self> {
        let status = desk.sites().ok()?.client().status().await.ok()?;
        let running = status.nodes.iter().filter(|one| one.status.is_some()).map(|one| one.node).collect();
        Some(Self { cluster: desk.refreshed().await.ok()?.cluster, running })
    }
}

pub(super) fn departures(now: Option<&NodesNow>, local: &ClusterRecord, command: &OrderCommand) -> Vec<String> {
    now.map_or(local, |now| &now.cluster).departure_warnings(command, "approve", |id| Some(now?.running.contains(&id)))
}
