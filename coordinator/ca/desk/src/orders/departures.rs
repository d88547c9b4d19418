//! Warnings for an order that takes a node or its store away. One wrong digit there names a healthy node.

use std::collections::BTreeSet;

use warifu_protocol::{ClusterRecord, NodeEntry, NodeId, OrderCommand};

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
    let (cluster, mut lines) = (now.map_or(local, |now| &now.cluster), Vec::new());
    for old in &cluster.nodes {
        let new: Option<&NodeEntry> = match command {
            OrderCommand::ReplaceStore { node, .. } if node.id == old.id => Some(node),
            OrderCommand::UpdateRoster { nodes, .. } if nodes.iter().all(|node| node.id != old.id) => None,
            _ => continue,
        };
        let id = old.id;
        match now {
            Some(now) if now.running.contains(&id) => {
                lines
                    .push(format!("node {id} is running, and this order retires its store for good: check the number"));
            }
            Some(_) => {}
            None => lines.push(format!("NOT CHECKED whether node {id} still runs: ask its site before you approve")),
        }
        if let Some(new) = new.filter(|new| new.address != old.address) {
            lines.push(format!("node {id}: its address changes from {} to {}", old.address, new.address));
        }
    }
    lines
}
