//! Nodes that are not there, for tests of the shell.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, pending, ready};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use warifu_protocol::transport::Role;
use warifu_protocol::{ClusterId, ClusterRecord, NodeId, Threshold};
use warifu_testkit::{cluster_record, name, node_entry};

use super::{CallFailure, CallNode, Nodes};
use crate::metrics::Metrics;

/// What becomes of every call.
#[derive(Clone, Copy)]
pub(crate) enum Away {
    Silent,
    Unreachable,
}

impl Away {
    /// A coordinator's view of so many such nodes.
    pub(crate) fn sites(self, count: u8) -> Arc<Nodes> {
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        Nodes::start(cluster(count), name("coordinator-1"), Arc::new(self), Arc::new(Metrics::new()), &stop, &tasks)
    }
}

impl CallNode for Away {
    fn call_node(
        &self,
        _: NodeId,
        _: Role,
        _: Vec<u8>,
        _: Duration,
    ) -> BoxFuture<'static, Result<Vec<u8>, CallFailure>> {
        match self {
            Self::Silent => pending().boxed(),
            Self::Unreachable => ready(Err(CallFailure { reason: "nobody is there".to_owned() })).boxed(),
        }
    }

    fn follow(&self, _: &ClusterRecord) {}
}

/// Nodes 1 to `count`, of which two sign.
pub(super) fn cluster(count: u8) -> ClusterRecord {
    let nodes = (1..=count).map(node_entry).collect();
    ClusterRecord { nodes, threshold: Threshold(2), liars: 0, ..cluster_record(ClusterId::new([1; 32])) }
}
