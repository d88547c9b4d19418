//! The context that the services of one node share.

use std::sync::Arc;
use std::time::Duration;

use warifu_core::identity::NodeIdentity;
use warifu_core::registry::Registry as _;
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_protocol::transport::{PeerClient, Role};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{ClusterRecord, NodeId};

use super::current::CurrentCluster;
use super::state::{StateDatabase, StateView};
use crate::base::metrics::NodeMetrics;
use crate::disk::local::LocalStore;
use crate::disk::store::StoreChanges;

/// See the module. Cheap to clone.
#[derive(Clone)]
pub struct NodeContext {
    /// Who this node is to the others.
    pub identity: NodeIdentity,
    /// Who belongs to the cluster now.
    pub current: Arc<CurrentCluster>,
    /// The registry as far as it is applied here.
    pub state: StateDatabase,
    /// What belongs to this node alone.
    pub local: Arc<LocalStore>,
    /// Whether it may sign.
    pub gate: Arc<Gate>,
    /// What it obeys before the log says so.
    pub holds: Arc<Holds>,
    /// The way to the others.
    pub peers: PeerClient,
    pub metrics: NodeMetrics,
}

impl NodeContext {
    /// Returns the other nodes of the roster.
    pub(crate) fn peer_ids(&self) -> Vec<NodeId> {
        self.current.cluster().node_ids().into_iter().filter(|node| *node != self.identity.node()).collect()
    }

    /// Makes a call of the ceremony protocol at another node.
    pub(crate) async fn ask_peer(
        &self,
        node: NodeId,
        call: CeremonyCall,
        deadline: Duration,
    ) -> anyhow::Result<CeremonyReply> {
        let reply = self.peers.call(node, Role::Ceremony, &postcard::to_vec(&call)?, deadline).await?;
        Ok(postcard::from_bytes(&reply)?)
    }

    /// Returns applied state, unless a roster file has shown this node newer members: no secret moves under older ones.
    pub(crate) fn current_view(&self) -> Option<StateView> {
        let newest = self.current.cluster();
        let view = self.state.view().ok()?;
        has_newest_nodes(&view.cluster().ok()?, &newest).then_some(view)
    }

    pub(crate) fn changes(&self) -> StoreChanges {
        StoreChanges::new([self.state.commits(), self.local.commits()])
    }
}

fn has_newest_nodes(applied: &ClusterRecord, newest: &ClusterRecord) -> bool {
    applied.roster_version >= newest.roster_version || applied.nodes == newest.nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ceremonies_wait_only_while_a_newer_roster_has_other_nodes() {
        let older = warifu_testkit::cluster_record(warifu_protocol::ClusterId::new([1; 32]));
        let mut newer = older.clone();
        newer.roster_version.0 += 1;
        assert!(has_newest_nodes(&older, &newer));
        newer.nodes.pop();
        assert!(!has_newest_nodes(&older, &newer));
        assert!(has_newest_nodes(&newer, &older));
    }
}
