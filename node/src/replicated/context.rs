//! The context that the services of one node share.

use std::sync::Arc;

use warifu_core::identity::NodeIdentity;
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_protocol::NodeId;
use warifu_protocol::transport::PeerClient;

use super::current::CurrentCluster;
use super::state::StateDatabase;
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

    pub(crate) fn changes(&self) -> StoreChanges {
        StoreChanges::new([self.state.commits(), self.local.commits()])
    }
}
