//! Warnings for an order that takes a node or its store away, or abandons queued keys.

use std::collections::BTreeSet;

use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{ClusterRecord, NodeId, OrderCommand};

use super::desk::Desk;

/// The nodes according to a coordinator. The leader checks again which of them answer.
pub(super) struct NodesNow {
    cluster: ClusterRecord,
    running: BTreeSet<NodeId>,
    queued_keys: u32,
}

impl NodesNow {
    pub(super) async fn ask(desk: &Desk) -> Option<Self> {
        let status = desk.sites().ok()?.client().status().await.ok()?;
        let running = status.nodes.iter().filter(|one| one.status.is_some()).map(|one| one.node).collect();
        let queued_keys = desk.sites().ok()?.client().generation().await.ok().flatten().map_or(0, |queue| queue.queued);
        Some(Self { cluster: desk.refreshed().await.ok()?.cluster, running, queued_keys })
    }
}

pub(super) fn departures(now: Option<&NodesNow>, local: &ClusterRecord, command: &OrderCommand) -> Vec<String> {
    let mut warnings = now
        .map_or(local, |now| &now.cluster)
        .departure_warnings(command, "approve", |id| Some(now?.running.contains(&id)));
    if let Some(NodesNow { queued_keys: count @ 1.., .. }) = now.filter(|_| changes_roster(command)) {
        warnings.push(format!(
            "this change abandons the {count} RSA key(s) that wait to be generated, and deletes their credentials: \
             let the queue empty first, or save the list of credentials in the state `generating`"
        ));
    }
    warnings
}

pub(super) fn changes_roster(command: &OrderCommand) -> bool {
    command.versioned_object() == Some(ObjectRef::Roster)
}
