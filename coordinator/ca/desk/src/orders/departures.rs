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
    warnings.extend(now.and_then(|now| now.cluster.queue_warning(command, now.queued_keys)));
    warnings
}

/// Returns true if the warnings for this order need [`NodesNow`].
pub(super) fn concerns_nodes(command: &OrderCommand) -> bool {
    matches!(command.versioned_object(), Some(ObjectRef::Roster | ObjectRef::Policy))
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{ApprovalRule, ClusterId, CommandClass, OfficerRole};

    use super::*;

    #[test]
    fn only_a_policy_with_another_rule_for_new_keys_warns_of_the_queue() {
        let cluster = warifu_testkit::cluster_record(ClusterId::new([1; 32]));
        let now = NodesNow { cluster: cluster.clone(), running: BTreeSet::new(), queued_keys: 1 };
        let mut stricter = cluster.policy.clone();
        stricter.approvals.insert(CommandClass::Import, ApprovalRule { role: OfficerRole::Operator, count: 3 });
        for (policy, warnings) in [(cluster.policy.clone(), 0), (stricter, 1)] {
            let command = OrderCommand::UpdatePolicy { policy };
            assert!(concerns_nodes(&command));
            assert_eq!(departures(Some(&now), &cluster, &command).len(), warnings);
        }
    }
}
