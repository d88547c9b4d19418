//! State shared by all requests to the nodes: the fleet, the clock and the queues.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use warifu_api::ActiveCrl;
use warifu_coordinator_core::{Fleet, MonotonicMillis, Rules, Signing, StopRules};
use warifu_protocol::health::StorageFault;
use warifu_protocol::transport::Role;
use warifu_protocol::versions::PROTOCOL_VERSION;
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{ClusterId, ClusterRecord, CredentialId, Name, NodeId, Threshold};
use warifu_threshold::Suite;

use super::background;
use super::batches::{self, Queued};
use super::call::{CallFailure, CallNode};
use super::crls::keep_crls;
use super::dealing_reads::DealingReads;
use super::log_version::keep_log_version;
use super::missed_stops::keep_missed_stops;
use super::probe::keep_status;
use super::reach::{Contact, keep_probing};
use super::rsa_cores::RsaCores;
use super::rsa_keys::keep_rsa_keys;
use super::rsa_turns::RsaTurns;
use super::storage::keep_storage_faults;
use crate::clock::Clock;
use crate::limits::{NODE_QUEUE_MAX, UPKEEP_CALL_DEADLINE};
use crate::metrics::{Member, Metrics, OwnState};
use crate::readiness::{Probe, Readiness};

/// The parts of the genesis that never change.
#[derive(Clone, Debug)]
pub(crate) struct ClusterFacts {
    pub(crate) cluster: ClusterId,
    pub(crate) coordinator: Name,
    pub(crate) threshold: Threshold,
    pub(crate) liars: u8,
}

impl ClusterFacts {
    pub(crate) const fn new(cluster: &ClusterRecord, coordinator: Name) -> Self {
        Self { cluster: cluster.cluster, coordinator, threshold: cluster.threshold, liars: cluster.liars }
    }

    /// Returns f + 1, the number of nodes that must include an honest one.
    pub(crate) fn honest_quorum(&self) -> usize {
        usize::from(self.liars) + 1
    }
}

pub(crate) struct Nodes {
    pub(crate) facts: ClusterFacts,
    pub(crate) clock: Clock,
    pub(crate) fleet: Mutex<Fleet>,
    pub(crate) probes: Mutex<BTreeMap<NodeId, Probe>>,
    pub(super) contacts: Mutex<BTreeMap<NodeId, Contact>>,
    /// True from the start of a drain or a shutdown.
    pub(super) is_leaving: AtomicBool,
    pub(crate) metrics: Arc<Metrics>,
    /// Wakes the upkeep tasks when pools may have run low.
    pub(crate) pools_used: Notify,
    pub(crate) rsa_turns: RsaTurns,
    pub(crate) rsa_cores: Arc<RsaCores<Signing>>,
    pub(crate) dealing_reads: DealingReads,
    /// The active CRLs, once enough nodes have agreed on them.
    pub(super) crls: Mutex<Option<Vec<ActiveCrl>>>,
    /// RSA keys by the number of nodes that have their shares, once enough nodes have agreed on them.
    pub(crate) rsa_keys: Mutex<Option<BTreeMap<u8, u64>>>,
    /// Names the nodes that keep the log from the newest version, while there are any.
    pub(super) log_warning: Mutex<Option<String>>,
    /// What each site last said is unsafe in its storage.
    pub(super) storage_faults: Mutex<BTreeMap<NodeId, BTreeSet<StorageFault>>>,
    /// The number of stops that each absent or lagging node has not confirmed.
    pub(crate) missed_stops: Mutex<BTreeMap<NodeId, u64>>,
    /// The nodes according to the files that a restart would read.
    pub(super) nodes_at_start: Vec<warifu_protocol::NodeEntry>,
    /// Notified when a CRL is uploaded through this coordinator.
    pub(crate) crls_brought: Notify,
    /// Keys whose shares made up no signature, with when that was last seen.
    pub(super) faulty_keys: Mutex<BTreeMap<CredentialId, MonotonicMillis>>,
    /// The offset by which the signing time of the last signed document was ahead of this coordinator's clock.
    pub(super) terminal_offset_millis: AtomicI64,
    calls: Arc<dyn CallNode>,
    cluster: RwLock<Arc<ClusterRecord>>,
    queues: Mutex<BTreeMap<NodeId, NodeWorker>>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// A node's queue, and the token that cancels its tasks.
struct NodeWorker {
    queue: mpsc::Sender<Queued>,
    stop: CancellationToken,
}

impl Nodes {
    /// Starts the tasks that keep pools filled and batches going; they end when `stop` is cancelled.
    pub(crate) fn start(
        cluster: ClusterRecord,
        coordinator: Name,
        calls: Arc<dyn CallNode>,
        metrics: Arc<Metrics>,
        stop: &CancellationToken,
        tasks: &TaskTracker,
    ) -> Arc<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let nodes = Arc::new(Self {
            facts: ClusterFacts::new(&cluster, coordinator),
            clock: Clock::start(),
            fleet: Mutex::new(Fleet::new(cluster.node_ids())),
            probes: Mutex::default(),
            contacts: Mutex::default(),
            is_leaving: AtomicBool::default(),
            metrics,
            pools_used: Notify::new(),
            rsa_turns: RsaTurns::new(cores),
            rsa_cores: RsaCores::new(cores, Suite::group_size, Signing::work_ahead),
            dealing_reads: DealingReads::new(),
            crls: Mutex::default(),
            rsa_keys: Mutex::default(),
            log_warning: Mutex::default(),
            storage_faults: Mutex::default(),
            missed_stops: Mutex::default(),
            nodes_at_start: cluster.nodes.clone(),
            crls_brought: Notify::new(),
            faulty_keys: Mutex::default(),
            terminal_offset_millis: AtomicI64::new(0),
            calls,
            cluster: RwLock::new(Arc::new(cluster)),
            queues: Mutex::default(),
            stop: stop.clone(),
            tasks: tasks.clone(),
        });
        nodes.work_for_members();
        tasks.spawn(stop.clone().run_until_cancelled_owned(keep_crls(Arc::clone(&nodes))));
        tasks.spawn(stop.clone().run_until_cancelled_owned(keep_rsa_keys(Arc::clone(&nodes))));
        tasks.spawn(stop.clone().run_until_cancelled_owned(keep_log_version(Arc::clone(&nodes))));
        tasks.spawn(stop.clone().run_until_cancelled_owned(keep_storage_faults(Arc::clone(&nodes))));
        tasks.spawn(stop.clone().run_until_cancelled_owned(keep_missed_stops(Arc::clone(&nodes))));
        nodes
    }

    /// The newest cluster that is known.
    pub(crate) fn cluster(&self) -> Arc<ClusterRecord> {
        Arc::clone(&self.cluster.read())
    }

    /// Returns the text of `/metrics`.
    pub(crate) fn metrics_page(&self, readiness: &Readiness, own: &OwnState<'_>) -> String {
        self.metrics.expose(readiness, self.facts.threshold, || {
            self.metrics.set_own(own, self.reached(), self.why_cut_off().is_some(), self.cluster().revision());
            let member = |node| {
                let view = self.fleet.lock().view(node, self.clock.now());
                let probe = self.probes.lock().get(&node).cloned();
                Member { node, view, probe, fails_probes: self.fails_probes(node), link: self.calls.link(node) }
            };
            self.cluster().node_ids().into_iter().map(member).collect()
        })
    }

    /// Returns true if a node has been reached, and speaks this program's version of frames.
    pub(super) fn speaks_newest(&self, node: NodeId) -> bool {
        self.calls.version_of(node).is_some_and(|version| version >= PROTOCOL_VERSION)
    }

    /// Returns true while a node runs the release before. The log then has none of this release's orders.
    pub(crate) fn has_older_node(&self) -> bool {
        let mut versions = self.cluster().node_ids().into_iter().filter_map(|node| self.calls.version_of(node));
        versions.any(|version| version < PROTOCOL_VERSION)
    }

    /// Returns the cluster parameters that signing needs.
    pub(crate) fn rules(&self) -> Rules {
        let cluster = self.cluster();
        Rules { nodes: cluster.nodes.len(), threshold: cluster.threshold, liars: cluster.liars }
    }

    /// Returns the nodes whose receipts count for a stop, and the number needed.
    pub(crate) fn stop_rules(&self) -> StopRules {
        StopRules::of(&self.cluster())
    }

    /// Adopts a changed cluster: starts tasks for new nodes and stops those of removed nodes.
    pub(super) fn follow(self: &Arc<Self>, cluster: ClusterRecord) {
        self.calls.follow(&cluster);
        let ids = cluster.node_ids();
        *self.cluster.write() = Arc::new(cluster);
        self.fleet.lock().set_nodes(ids.iter().copied());
        self.probes.lock().retain(|node, _| ids.contains(node));
        self.contacts.lock().retain(|node, _| ids.contains(node));
        self.work_for_members();
    }

    fn work_for_members(self: &Arc<Self>) {
        let ids = self.cluster().node_ids();
        let mut queues = self.queues.lock();
        queues.retain(|node, worker| {
            let stays = ids.contains(node);
            if !stays {
                worker.stop.cancel();
            }
            stays
        });
        for node in ids {
            if queues.contains_key(&node) {
                continue;
            }
            let (queue, receiver) = mpsc::channel(NODE_QUEUE_MAX);
            let stop = self.stop.child_token();
            self.tasks.spawn(stop.clone().run_until_cancelled_owned(batches::serve(Arc::clone(self), node, receiver)));
            self.tasks.spawn(stop.clone().run_until_cancelled_owned(background::keep_pool(Arc::clone(self), node)));
            self.tasks.spawn(stop.clone().run_until_cancelled_owned(keep_status(Arc::clone(self), node)));
            self.tasks.spawn(stop.clone().run_until_cancelled_owned(keep_probing(Arc::clone(self), node)));
            queues.insert(node, NodeWorker { queue, stop });
        }
    }

    /// Puts an item into a node's queue; false if it is full or the node has left, which counts as a failure of the
    /// node.
    pub(crate) fn enqueue(&self, node: NodeId, queued: Queued) -> bool {
        self.queues.lock().get(&node).is_some_and(|worker| worker.queue.try_send(queued).is_ok())
    }

    /// Asks on `warifu-order/1`.
    pub(crate) async fn ask(
        &self,
        node: NodeId,
        call: &OrderCall,
        deadline: Duration,
    ) -> Result<OrderReply, CallFailure> {
        self.exchange(node, Role::Order, encode(call), deadline).await
    }

    /// As [`Self::ask`], for a call with one kind of reply, whose content is `T`. An error is the reason, for people.
    pub(crate) async fn ask_for<T: TryFrom<OrderReply>>(
        &self,
        node: NodeId,
        call: &OrderCall,
        deadline: Duration,
    ) -> Result<T, String> {
        let reply = self.ask(node, call, deadline).await.map_err(|failure| failure.reason)?;
        reply.try_into().map_err(|_| "it sent an unexpected response".to_owned())
    }

    /// As [`Self::ask_for`], for a call that the release before lacks. Such a node is not asked, because it would audit the
    /// call as malformed.
    pub(super) async fn ask_if_newest<T: TryFrom<OrderReply>>(&self, node: NodeId, call: OrderCall) -> Option<T> {
        if !self.speaks_newest(node) {
            return None;
        }
        self.ask_for(node, &call, UPKEEP_CALL_DEADLINE).await.ok()
    }

    pub(super) async fn exchange<R: DeserializeOwned>(
        &self,
        node: NodeId,
        role: Role,
        request: Vec<u8>,
        deadline: Duration,
    ) -> Result<R, CallFailure> {
        let reply = self.calls.call_node(node, role, request, deadline).await?;
        self.contacts.lock().entry(node).or_default().heard = Some(self.clock.now());
        postcard::from_bytes_exact(&reply)
            .map_err(|_| CallFailure { reason: format!("node {node} sent a response that cannot be decoded") })
    }
}

pub(super) fn encode<T: serde::Serialize>(call: &T) -> Vec<u8> {
    postcard::to_vec(call).expect("calls have no map and no unsized sequence")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::testing::{Away, cluster};

    #[tokio::test]
    async fn a_node_that_left_is_in_no_metric() {
        let ids = [1, 2, 3, 4].map(|number| NodeId::new(number).expect("in range"));
        let nodes = Away::Unreachable.sites(4);
        let metrics = &nodes.metrics;
        for id in ids {
            nodes.fleet.lock().call_answered(id, 0, 1_000, nodes.clock.now());
            nodes.probes.lock().insert(id, Probe::Failed("it is away".to_owned()));
            metrics.count_failure(id);
            metrics.count_culprit(id);
            metrics.count_unproved(id);
        }
        let port = warifu_daemon::connections::Port::new(1);
        let own = OwnState { is_drained: false, ports: [("https", &*port); 2], limits: [("bodies", 0); 3] };
        let named =
            |id: NodeId| nodes.metrics_page(&Readiness::default(), &own).matches(&format!("node=\"{id}\"")).count();
        assert_eq!(ids.map(named), [12; 4]);
        nodes.follow(cluster(3));
        // A request and a probe that were under way end afterwards.
        metrics.count_failure(ids[3]);
        nodes.probes.lock().insert(ids[3], Probe::Failed("it is away".to_owned()));
        assert_eq!(ids.map(named), [12, 12, 12, 0]);
    }
}
