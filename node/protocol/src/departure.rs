//! Warnings for orders that take away a node, its store or queued keys. One wrong digit there names a healthy node.

use crate::wire::ObjectRef;
use crate::{ClusterRecord, CommandClass, NodeId, OrderCommand};

impl OrderCommand {
    /// Returns true if it replaces a node's store. The consents to that travel beside the order.
    #[must_use]
    pub const fn replaces_store(&self) -> bool {
        matches!(self, Self::ReplaceStore { .. })
    }
}

impl ClusterRecord {
    /// Returns the node that an order removes, or whose store it replaces.
    #[must_use]
    pub fn leaving(&self, command: &OrderCommand) -> Option<NodeId> {
        if let OrderCommand::ReplaceStore { node, .. } = command {
            return Some(node.id);
        }
        let OrderCommand::UpdateRoster { nodes, .. } = command else { return None };
        self.node_ids().into_iter().find(|id| nodes.iter().all(|node| node.id != *id))
    }

    /// Returns the warning for an order that abandons the `queued` keys.
    #[must_use]
    pub fn queue_warning(&self, command: &OrderCommand, queued: u32) -> Option<String> {
        let abandons = if let OrderCommand::UpdatePolicy { policy } = command {
            policy.rules_for(CommandClass::Import) != self.policy.rules_for(CommandClass::Import)
        } else {
            command.versioned_object() == Some(ObjectRef::Roster)
        };
        (abandons && queued > 0).then(|| {
            format!(
                "this change abandons the {queued} RSA key(s) that wait to be generated, and deletes their credentials: \
                 let the queue empty first, or save the list of credentials in the state `generating`"
            )
        })
    }

    /// Returns the warnings for somebody who is about to `act`: approve or consent. `runs` gives `None` for a node that
    /// could not be asked.
    pub fn departure_warnings(
        &self,
        command: &OrderCommand,
        act: &str,
        runs: impl Fn(NodeId) -> Option<bool>,
    ) -> Vec<String> {
        let Some(id) = self.leaving(command) else { return Vec::new() };
        let mut lines = Vec::from_iter(match runs(id) {
            Some(true) => {
                Some(format!("node {id} is running, and this order retires its store for good: check the number"))
            }
            Some(false) => None,
            None => Some(format!("NOT CHECKED whether node {id} still runs: ask its site before you {act}")),
        });
        if let (OrderCommand::ReplaceStore { node: new, .. }, Some(old)) = (command, self.node(id)) {
            if new.address != old.address {
                lines.push(format!("node {id}: its address changes from {} to {}", old.address, new.address));
            }
            lines.push(format!(
                "the new store gets a share of every key: compare its keys with the administrator of site {id}"
            ));
        }
        lines
    }
}
