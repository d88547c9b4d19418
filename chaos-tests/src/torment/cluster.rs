//! The cluster under test, and the operations on it that all nemeses share.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};
use warifu_protocol::wire::NodeStatus;
use warifu_protocol::{NodeId, OrderCommand, versions};
use warifu_testkit::disk::Disk;
use warifu_testkit::proxy::{Faults, Mesh, Party};
use warifu_testkit::{Dice, Wait};
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::{Holder, LocalCluster, OpenSession};

use super::checker::{Checked, TriedDisk};
use super::faulted_sites::FaultedSites;
use super::links::set_faults;
use super::oracle::Oracle;
use super::platform::Platform;
use crate::fixture::Fixture;
use crate::half_faults::{ClientLink, Lights, Machine};
use crate::key_queue::{OrderedKeys, approve_again};
use crate::renewal::Cardholder;
use crate::site::numbered_holder;

/// Time for a node to sign again after its start. A late one is in the report; one that never comes ends the run.
const SERVING_DEADLINE: Duration = Duration::from_secs(60);
/// Time for the nodes to agree on a leader.
const LEADER_DEADLINE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
pub(super) const COORDINATORS: u8 = 2;

pub(super) struct Cluster {
    pub(super) fixture: Fixture,
    pub(super) mesh: Mesh,
    pub(super) dice: Dice,
    pub(super) platform: Platform,
    pub(super) oracle: Oracle,
    /// A physician whose key is to be revoked, and a session of theirs.
    pub(super) condemned: Option<(Holder, OpenSession)>,
    /// The session of those who have many documents signed in one call.
    pub(super) batches: OpenSession,
    /// Disks that are no node's any more, with the node that they were of: their audit logs count as those of others
    /// do.
    pub(super) lost: Vec<(NodeId, PathBuf)>,
    /// Old disks on which nodes were tried.
    pub(super) tried: Vec<TriedDisk>,
    /// Nodes that run on a replaced store.
    pub(super) replaced: BTreeSet<NodeId>,
    /// Nodes that run the program of the next version.
    pub(super) upgraded: BTreeSet<NodeId>,
    /// Nodes that another fault of this round has.
    pub(super) taken: FaultedSites,
    /// The nodes' disks, if they can forget and fail.
    pub(super) disks: BTreeMap<NodeId, Disk>,
    /// The nodes' machines, if their disks can stall and their clocks jump.
    pub(super) machines: BTreeMap<NodeId, Machine>,
    /// The link of each coordinator to its clients, if they can be cut.
    pub(super) client_links: Vec<ClientLink>,
    pub(super) lights: Lights,
    /// Whether nodes say what became of their disks.
    pub(super) told: Checked,
    /// How long one fault is held.
    pub(super) hold: Duration,
    /// Whether the next fault comes before the last one on the lines has healed.
    pub(super) is_restless: bool,
    /// Whether each fault meets the generation of an RSA key.
    pub(super) generates: bool,
    /// Present if each fault meets a switch and a handover.
    pub(super) cardholder: Option<Cardholder>,
}

impl Cluster {
    pub(super) const fn local(&mut self) -> &mut LocalCluster {
        &mut self.fixture.cluster
    }

    /// Has a key made for somebody new, which every node must know from then on. What fails may have been done.
    pub(super) async fn make_key(&self, number: u64) -> anyhow::Result<()> {
        if let Ok(keys) = self.fixture.cluster.enrol(&[numbered_holder("key", number)?]).await {
            self.oracle.lock().keys.extend(keys);
        }
        Ok(())
    }

    /// Orders an RSA key, and waits until the nodes search for it.
    pub(super) async fn begin_generation(&self) -> anyhow::Result<OrderedKeys> {
        let key = OrderedKeys::begin(&self.fixture.cluster, 1, KeySize::Rsa2048).await?;
        self.oracle.lock().ordered.push(key.enrolments[0].credential);
        Ok(key)
    }

    /// Waits for that key, has it sign its CSR, and says what became of it.
    pub(super) async fn finish_generation(
        &self,
        mut key: OrderedKeys,
        is_roster_changed: bool,
    ) -> anyhow::Result<String> {
        if is_roster_changed {
            approve_again(&self.fixture.cluster).await?;
        }
        key.finish().await?;
        let credential = key.enrolments[0].credential;
        self.oracle.lock().keys.push(credential);
        self.fixture
            .cluster
            .certify(credential, &["Medical Doctor"])
            .await
            .context("the generated key cannot be certified")?;
        Ok(format!("the RSA key was generated after {} void attempt(s)", key.void_attempts))
    }

    /// Orders new shares of the RSA key that signs, and does not wait for them. What fails may have been done.
    pub(super) async fn refresh_rsa_key(&self) -> anyhow::Result<()> {
        let refresh = OrderCommand::Refresh { credentials: vec![self.fixture.doctor.credential] };
        Ok(self.fixture.cluster.order(refresh, None).await.map(drop)?)
    }

    /// So many of the free nodes, drawn; `first` among them if it is given.
    pub(super) fn draw(&mut self, count: usize, first: Option<NodeId>) -> Vec<NodeId> {
        let mut drawn: Vec<NodeId> = first.into_iter().collect();
        let mut others: Vec<NodeId> = self.taken.free().into_iter().filter(|node| Some(*node) != first).collect();
        while drawn.len() < count && !others.is_empty() {
            let place = self.dice.below(others.len() as u64) as usize;
            drawn.push(others.swap_remove(place));
        }
        drawn
    }

    pub(super) fn draw_one(&mut self) -> anyhow::Result<NodeId> {
        self.draw(1, None).pop().context("there are nodes")
    }

    /// From one to as many nodes as may be away.
    pub(super) fn draw_spare(&mut self) -> Vec<NodeId> {
        let count = self.dice.between(1, self.taken.spare() as u64) as usize;
        self.draw(count, None)
    }

    /// The leader as the node with the newest term sees it, once it is one that no other fault has.
    pub(super) async fn leader(&self) -> anyhow::Result<NodeId> {
        let wait = Wait::at_most(LEADER_DEADLINE).every(POLL);
        loop {
            let mut statuses = Vec::new();
            for node in self.fixture.cluster.running().filter(|node| !self.taken.has(*node)) {
                statuses.extend(self.status(node).await);
            }
            let leader = statuses.into_iter().max_by_key(|status| status.term).and_then(|status| status.leader);
            if let Some(leader) = leader.filter(|leader| !self.taken.has(*leader)) {
                return Ok(leader);
            }
            wait.pause().await.context("no node sees a leader, or none but one that is about to be lost")?;
        }
    }

    /// How a node says that it is, at its own socket.
    pub(super) async fn status(&self, node: NodeId) -> Option<NodeStatus> {
        self.fixture.cluster.node_status(node).await
    }

    /// Has a node pass for the next version, from its next start on.
    pub(super) fn upgrade(&mut self, node: NodeId) {
        self.upgraded.insert(node);
        let mut environment = hardware_environment(self.disks.get(&node), self.machines.get(&node));
        environment.push((versions::VARIABLE.into(), "next".into()));
        self.local().set_node_environment(node, environment);
    }

    /// Refuses to go on when a process has ended by itself at which no other fault is.
    pub(super) fn check_processes(&mut self) -> anyhow::Result<()> {
        Ok(self.fixture.cluster.check_processes_but(self.taken.second)?)
    }

    /// SIGKILL.
    pub(super) fn kill(&mut self, nodes: &[NodeId]) {
        nodes.iter().for_each(|node| self.local().kill_node(*node));
    }

    pub(super) fn start(&mut self, nodes: &[NodeId]) -> anyhow::Result<()> {
        for node in nodes {
            self.local().start_node(*node)?;
        }
        Ok(())
    }

    /// Starts these nodes and waits until they serve; how long each took.
    pub(super) async fn bring_back(&mut self, nodes: &[NodeId]) -> anyhow::Result<Vec<Duration>> {
        let started = Instant::now();
        self.start(nodes)?;
        self.until_serving(nodes, started).await
    }

    /// SIGSTOP or SIGCONT.
    pub(super) fn signal(&self, nodes: &[NodeId], signal: Signal) -> anyhow::Result<()> {
        for node in nodes {
            let process = self.fixture.cluster.node_process(*node).context("the node runs")?;
            signal_process(process, signal).with_context(|| format!("node {node} cannot be signalled"))?;
        }
        Ok(())
    }

    /// The same of the coordinator at this place, from 0.
    pub(super) fn signal_coordinator(&self, place: usize, signal: Signal) -> anyhow::Result<()> {
        let process = self.fixture.cluster.coordinator_process(place).context("the coordinator runs")?;
        signal_process(process, signal).with_context(|| format!("coordinator {} cannot be signalled", place + 1))
    }

    /// Puts faults on every pair of these parties, in both directions.
    pub(super) fn among(&self, parties: &[Party], others: &[Party], faults: Faults) {
        set_faults(&self.mesh, parties, others, faults);
        set_faults(&self.mesh, others, parties, faults);
    }

    /// Drops all that one of `senders` sends to one of `receivers`.
    pub(super) fn cut(&self, senders: &[Party], receivers: &[Party]) {
        set_faults(&self.mesh, senders, receivers, Faults::CUT);
    }

    /// Puts faults on every line.
    pub(super) fn everywhere(&self, faults: Faults) {
        let parties = self.mesh.parties();
        set_faults(&self.mesh, &parties, &parties, faults);
    }

    pub(super) fn parties(nodes: &[NodeId]) -> Vec<Party> {
        nodes.iter().map(|node| Party::Node(*node)).collect()
    }

    /// Waits until each of these nodes is confirmed and has given a signature share since its start; how long each took
    /// since `since`.
    pub(super) async fn until_serving(&mut self, nodes: &[NodeId], since: Instant) -> anyhow::Result<Vec<Duration>> {
        self.until_more_than(nodes.iter().map(|node| (*node, 0)).collect(), since).await
    }

    /// Waits until every free node has given a further signature share, for right after a fault that took nobody's
    /// process away; how long that took.
    pub(super) async fn until_all_serve(&mut self) -> anyhow::Result<Duration> {
        let (since, mut before) = (Instant::now(), BTreeMap::new());
        for node in self.taken.free() {
            let status =
                self.status(node).await.with_context(|| format!("node {node} does not respond on its admin socket"))?;
            before.insert(node, status.shares_given);
        }
        self.until_more_than(before, since).await?;
        Ok(since.elapsed())
    }

    /// Waits until each node is confirmed and has given more shares than this. Returns how long each took since `since`,
    /// the shortest first.
    async fn until_more_than(
        &mut self,
        mut waiting: BTreeMap<NodeId, u64>,
        since: Instant,
    ) -> anyhow::Result<Vec<Duration>> {
        let mut times = Vec::new();
        loop {
            self.check_processes()?;
            let mut last = String::new();
            for (node, shares) in waiting.clone() {
                match self.status(node).await {
                    Some(status) if status.confirmed && status.shares_given > shares => {
                        waiting.remove(&node);
                        times.push(since.elapsed());
                    }
                    Some(status) => {
                        let given = status.shares_given.saturating_sub(shares);
                        let (confirmed, reasons) = (status.confirmed, status.reasons.join("; "));
                        last = format!("node {node}: confirmed {confirmed}, {given} shares given, {reasons}");
                    }
                    None => last = format!("node {node} does not respond on its admin socket"),
                }
            }
            if waiting.is_empty() {
                return Ok(times);
            }
            ensure!(since.elapsed() < SERVING_DEADLINE, "not serving after {SERVING_DEADLINE:?}; {last}");
            sleep(POLL).await;
        }
    }
}

/// What puts a node on this disk and this machine.
pub(super) fn hardware_environment(disk: Option<&Disk>, machine: Option<&Machine>) -> Vec<(OsString, OsString)> {
    let environment = disk.map(Disk::environment).unwrap_or_default();
    match machine {
        Some(machine) => machine.environment(environment),
        None => environment,
    }
}

pub(crate) fn signal_process(id: u32, signal: Signal) -> anyhow::Result<()> {
    let process = Pid::from_raw(id.cast_signed()).context("a process id")?;
    Ok(kill_process(process, signal)?)
}
