//! The context that the services of one node share.

use std::sync::Arc;

use warifu_core::identity::NodeIdentity;
use warifu_protocol::NodeId;
use warifu_protocol::transport::PeerClient;

use crate::cluster::current::CurrentCluster;
use crate::gate::Gate;
use crate::holds::Holds;
use crate::local::LocalStore;
use crate::metrics::NodeMetrics;
use crate::state::StateDatabase;
use crate::store::StoreChanges;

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

    pub(crate) fn changes(&self) -> StoreChanges {
        StoreChanges::new([self.state.commits(), self.local.commits()])
    }
}
