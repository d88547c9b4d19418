//! Warnings for orders that take away a node, its store or queued keys. One wrong digit there names a healthy node.

use crate::{ClusterRecord, NodeId, OrderCommand};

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

    /// Returns true if no node has come, gone or got a new store between these revisions. Addresses do not count.
    #[must_use]
    pub fn has_nodes_of(&self, other: &Self) -> bool {
        self.node_ids() == other.node_ids() && self.retired == other.retired
    }

    fn changes_nodes(&self, command: &OrderCommand) -> bool {
        self.leaving(command).is_some()
            || matches!(command, OrderCommand::UpdateRoster { nodes, .. } if nodes.len() != self.nodes.len())
    }

    /// Returns the warnings for an order, while `queued` keys wait to be generated. `runs` gives `None` for a node that
    /// could not be asked.
    pub fn departure_warnings(
        &self,
        command: &OrderCommand,
        queued: u32,
        runs: impl Fn(NodeId) -> Option<bool>,
    ) -> Vec<DepartureWarning> {
        let mut warnings = Vec::from_iter(self.leaving(command).and_then(|id| match runs(id) {
            Some(true) => Some(DepartureWarning::Running(id)),
            Some(false) => None,
            None => Some(DepartureWarning::Unchecked(id)),
        }));
        if let OrderCommand::ReplaceStore { node: new, .. } = command
            && let Some(old) = self.node(new.id)
        {
            if new.address != old.address {
                warnings.push(DepartureWarning::Moves {
                    id: new.id,
                    from: old.address.clone(),
                    to: new.address.clone(),
                });
            }
            warnings.push(DepartureWarning::NewStore(new.id));
        }
        if queued > 0 && self.changes_nodes(command) {
            warnings.push(DepartureWarning::QueueWaits(queued));
        }
        warnings
    }
}

/// A consequence of an order that its approvers must check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DepartureWarning {
    /// The node that leaves is running.
    Running(NodeId),
    /// The node that leaves could not be asked.
    Unchecked(NodeId),
    /// The new store has another address.
    Moves { id: NodeId, from: String, to: String },
    /// The new store gets shares.
    NewStore(NodeId),
    /// This many queued keys need a new approval.
    QueueWaits(u32),
    /// The new roster cannot generate RSA keys.
    CannotGenerate { threshold: u8, nodes: usize },
}

impl DepartureWarning {
    /// Describes it to somebody who is about to `act`: approve or consent.
    #[must_use]
    pub fn describe(&self, act: &str) -> String {
        match self {
            Self::Running(id) => {
                format!("node {id} is running, and this order retires its store for good: check the number")
            }
            Self::Unchecked(id) => format!("NOT CHECKED whether node {id} still runs: ask its site before you {act}"),
            Self::Moves { id, from, to } => format!("node {id}: its address changes from {from} to {to}"),
            Self::NewStore(id) => {
                format!("the new store gets a share of every key: compare its keys with the administrator of site {id}")
            }
            Self::QueueWaits(queued) => {
                format!("the {queued} RSA key(s) in the queue then wait for one new approval, which the inbox asks for")
            }
            Self::CannotGenerate { threshold, nodes } => format!(
                "{threshold} of {nodes} nodes CANNOT GENERATE RSA KEYS, so this roster gives nobody a first or next key \
                 that way; if a site has lost its disk, give it a new store instead of removing it"
            ),
        }
    }
}
