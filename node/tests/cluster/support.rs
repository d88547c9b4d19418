//! Whole nodes in one test process: real QUIC, real consensus, real stores in temporary directories.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::TryFutureExt as _;
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use warifu_node::base::clock;
use warifu_node::commands::found;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_node::daemon::assembly;
use warifu_node::disk::config::NodeConfig;
use warifu_node::disk::keys::NodeKeys;
use warifu_node::disk::local::{BackupSummary, LocalStore};
use warifu_node::disk::placement::BackupPlaces;
use warifu_node::disk::store::{Database, DatabaseOptions, StoreLock};
use warifu_node::services::work::Work;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::transport::{PeerClient, PeerEntry, PeerId, PeerRoster, Role, TlsIdentity};
use warifu_protocol::wire::{Applied, CredentialView, EntryVerdict, NodeStatus, OrderCall, OrderReply, Read, View};
use warifu_protocol::{
    AnchorKind, AuditEvent, Command, CredentialId, Genesis, GenesisBody, KeyRules, NodeEntry, NodeId, ObjectVersion,
    Order, OrderCommand, Policy, Refusal, Threshold,
};
use warifu_testkit::{
    Ca, Officers, cluster_directory, eventually, http, make_legacy, order_body, test_directory, until,
};
pub(crate) use warifu_testkit::{name, node as node_id};

/// Time for one call of a test.
pub(crate) const CALL: Duration = Duration::from_secs(10);
/// Time for a call that a node answers at the lowest priority, and so only when a busy machine has time left.
pub(crate) const BULK_CALL: Duration = Duration::from_secs(120);
/// Time for a cluster to get somewhere: several elections on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);
/// Life of an order: longer than anything that a test waits for.
const ORDER_LIFE_MILLIS: u64 = 60 * 60 * 1000;

/// A cluster with the keys of its founders.
pub(crate) struct TestCluster {
    pub(crate) directory: tempfile::TempDir,
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) officers: Officers,
    pub(crate) client: PeerClient,
    /// The kind of key that holders get: RSA, unless a test is about Ed25519.
    pub(crate) algorithm: KeyAlgorithm,
    /// The pinned CA of the holders' certificates.
    pub(crate) holders_authority: Ca,
    /// The pinned CA of the cards.
    pub(crate) cards_authority: Ca,
    peers: Arc<PeerRoster>,
    configs: BTreeMap<NodeId, NodeConfig>,
    running: BTreeMap<NodeId, (watch::Sender<bool>, JoinHandle<anyhow::Result<()>>)>,
    runtimes: NodeRuntimes,
}

/// A runtime for each node, whose threads name the node in the shared log.
#[derive(Default)]
struct NodeRuntimes(BTreeMap<NodeId, Runtime>);

impl NodeRuntimes {
    fn of(&mut self, id: NodeId) -> &Runtime {
        self.0.entry(id).or_insert_with(|| {
            let mut builder = runtime::Builder::new_multi_thread();
            builder.thread_name(format!("node-{id}")).enable_all().build().expect("threads for a node")
        })
    }
}

impl Drop for NodeRuntimes {
    fn drop(&mut self) {
        // Tokio refuses to drop a runtime in async code.
        std::thread::scope(|scope| drop(scope.spawn(|| self.0.clear())));
    }
}

impl TestCluster {
    /// Founds a cluster and starts its nodes.
    pub(crate) async fn start(nodes: u8, threshold: u8) -> anyhow::Result<Self> {
        Self::start_with(nodes, threshold, |_| ()).await
    }

    /// Founds a cluster with another policy and starts its nodes.
    pub(crate) async fn start_with(nodes: u8, threshold: u8, change: impl Fn(&mut Policy)) -> anyhow::Result<Self> {
        let mut policy = Policy::default();
        change(&mut policy);
        let mut cluster = Self::found(nodes, threshold, policy)?;
        cluster.start_all().await?;
        Ok(cluster)
    }

    /// Starts all nodes of a cluster that was only founded.
    pub(crate) async fn start_all(&mut self) -> anyhow::Result<()> {
        for node in self.nodes() {
            self.start_node(node, true);
        }
        self.until_founded().await
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.configs.keys().copied().collect()
    }

    /// Waits until all nodes are confirmed and have applied each other's starts.
    pub(crate) async fn until_founded(&self) -> anyhow::Result<()> {
        let nodes = self.nodes();
        self.until_confirmed(&nodes).await?;
        let mut last_start = 0;
        for node in &nodes {
            last_start = last_start.max(self.confirmed_start(*node).await?);
        }
        for node in nodes {
            self.until(node, "past the last start", |status| status.applied >= last_start).await?;
        }
        Ok(())
    }

    /// Founds a strict cluster that allows every kind of key.
    pub(crate) fn found(nodes: u8, threshold: u8, policy: Policy) -> anyhow::Result<Self> {
        Self::found_as(nodes, threshold, policy, |body| body.make_strict(KeyRules::ALLOW_ALL))
    }

    /// Founds a cluster as a release before 0.5.0 did. Its log begins at version 1.
    pub(crate) fn found_legacy(nodes: u8, threshold: u8) -> anyhow::Result<Self> {
        Self::found_as(nodes, threshold, Policy::default(), make_legacy)
    }

    fn found_as(nodes: u8, threshold: u8, policy: Policy, kind: fn(&mut GenesisBody)) -> anyhow::Result<Self> {
        keep_log()?;
        let directory = cluster_directory()?;
        let mut entries = Vec::new();
        let mut configs = BTreeMap::new();
        for id in 1..=nodes {
            let (entry, config) = prepare(directory.path().join(format!("node-{id}")), node_id(id))?;
            entries.push(entry);
            configs.insert(node_id(id), config);
        }
        let tls = TlsIdentity::generate()?;
        let (officers, now) = (Officers::default(), clock::now());
        let [holders_authority, cards_authority] = [AnchorKind::HpkiSigning, AnchorKind::JpkiUserAuthentication]
            .map(|kind| Ca::at(kind, &format!("{kind:?} test CA"), now));
        let genesis = officers.found(|body| {
            (body.created, body.policy) = (now.minus(1000), policy);
            (body.nodes, body.threshold, body.liars) = (entries, Threshold(threshold), u8::from(nodes >= 5));
            body.coordinators[0].tls_spki = tls.spki_hash();
            body.anchors = vec![holders_authority.anchor(), cards_authority.anchor()];
            kind(body);
        });
        for config in configs.values() {
            std::fs::write(&config.node.genesis, genesis.document().to_toml())?;
        }
        let peers = Arc::new(PeerRoster::new(genesis.cluster(), peer_entries(&genesis.body().nodes)));
        let client = PeerClient::new(&tls, Arc::clone(&peers) as _)?;
        Ok(Self {
            directory,
            genesis: Arc::new(genesis),
            officers,
            client,
            algorithm: KeyAlgorithm::Rsa,
            holders_authority,
            cards_authority,
            peers,
            configs,
            running: BTreeMap::new(),
            runtimes: NodeRuntimes::default(),
        })
    }

    /// Makes the keys and the configuration of one more site.
    pub(crate) fn prepare_node(&mut self, id: NodeId) -> anyhow::Result<NodeEntry> {
        let (entry, config) = prepare(self.directory.path().join(format!("node-{id}")), id)?;
        std::fs::write(&config.node.genesis, self.genesis.document().to_toml())?;
        self.configs.insert(id, config);
        Ok(entry)
    }

    pub(crate) fn config_mut(&mut self, id: NodeId) -> &mut NodeConfig {
        self.configs.get_mut(&id).expect("a prepared node")
    }

    /// Lets the test's client call these nodes.
    pub(crate) fn know(&self, nodes: &[NodeEntry]) {
        self.peers.replace(peer_entries(nodes));
    }

    /// Changes the configuration of every node that is started later.
    pub(crate) fn configure(&mut self, change: impl Fn(&mut NodeConfig)) {
        self.configs.values_mut().for_each(change);
    }

    /// Has nodes that are started later wait so long for a leader that a busy machine costs none its place: for tests
    /// that need one throughout. `.ci/trials/unsettled` leaves such a leader alone.
    pub(crate) fn keep_leader(&mut self) {
        self.configure(|config| {
            (config.raft.election_min, config.raft.election_max) = (Duration::from_secs(2), Duration::from_secs(3))
        });
    }

    #[expect(clippy::print_stderr, reason = "a failed test shows it")]
    pub(crate) fn start_node(&mut self, id: NodeId, found: bool) {
        let (stop, stopped) = watch::channel(false);
        let config = self.configs[&id].clone();
        let run = async move {
            if found {
                let config = as_trial(&config);
                warifu_node::base::blocking::run(move || found::found(&config, &BackupPlaces::default())).await??;
            }
            assembly::run(config, stopped).await
        };
        // Otherwise a test whose node cannot start shows only what the other nodes wait for.
        let run = run.inspect_err(move |error| {
            tracing::error!("node {id} ended: {error:#}");
            eprintln!("node {id} ended: {error:#}");
        });
        self.running.insert(id, (stop, self.runtimes.of(id).spawn(run)));
    }

    pub(crate) async fn stop_node(&mut self, id: NodeId) -> anyhow::Result<()> {
        let (stop, task) = self.running.remove(&id).context("not running")?;
        stop.send(true)?;
        task.await??;
        self.until_free(id).await
    }

    pub(crate) fn is_running(&self, id: NodeId) -> bool {
        self.running.contains_key(&id)
    }

    /// Waits until a node ends by itself.
    pub(crate) async fn ended_node(&mut self, id: NodeId) -> anyhow::Result<()> {
        let (_stop, task) = self.running.remove(&id).context("not running")?;
        let ended = tokio::time::timeout(PATIENCE, task).await??;
        self.until_free(id).await?;
        ended
    }

    /// Waits until a node that has ended can be started again. Requests that were abandoned keep its socket and its
    /// stores until they end by themselves; with a process of its own they would end with it.
    async fn until_free(&self, id: NodeId) -> anyhow::Result<()> {
        let config = &self.configs[&id];
        let stores = ["local.redb", "state.redb", "raft/raft.redb"].map(|store| config.node.data.join(store));
        let is_locked = |store: &PathBuf| store.exists() && StoreLock::take(store).is_err();
        let is_free = async || Ok(UdpSocket::bind(config.listen.quic).is_ok() && !stores.iter().any(is_locked));
        until("the socket and the stores of a node that has ended are free", is_free).await
    }

    pub(crate) fn config(&self, id: NodeId) -> &NodeConfig {
        &self.configs[&id]
    }

    pub(crate) async fn call(&self, node: NodeId, call: &OrderCall) -> anyhow::Result<OrderReply> {
        let time = match call {
            OrderCall::KeyPacket(_) | OrderCall::ImportPacket(_) => BULK_CALL,
            OrderCall::Propose(command) if matches!(**command, Command::KeyDealt(_)) => BULK_CALL,
            _ => CALL,
        };
        let reply = self.client.call(node, Role::Order, &postcard::to_vec(call)?, time).await?;
        Ok(postcard::from_bytes(&reply)?)
    }

    pub(crate) async fn status(&self, node: NodeId) -> anyhow::Result<NodeStatus> {
        match self.call(node, &OrderCall::Status).await? {
            OrderReply::Status(status) => Ok(*status),
            other => bail!("not a status: {other:?}"),
        }
    }

    pub(crate) async fn work(&self, node: NodeId) -> anyhow::Result<Work> {
        match admin::ask(&self.configs[&node].admin_socket(), &AdminRequest::Work).await? {
            AdminReply::Work(work) => Ok(*work),
            other => bail!("not what is under way: {other:?}"),
        }
    }

    /// Stops a node, writes its sealed shares into a file as releases before 0.6.0 did, and starts it again.
    pub(crate) async fn back_up_shares(&mut self, node: NodeId, out: &Path) -> anyhow::Result<BackupSummary> {
        self.stop_node(node).await?;
        let summary = tokio::task::block_in_place(|| {
            let database = Database::open(&self.configs[&node].local_store(), DatabaseOptions::default())?;
            let store = LocalStore::open_locked(database, node, self.genesis.cluster())?;
            anyhow::Ok(store.write_backup(File::create(out)?, out)?)
        })?;
        self.until_free(node).await?;
        self.start_node(node, false);
        self.until_confirmed(&[node]).await?;
        Ok(summary)
    }

    /// Deletes what shows that a node has run before, as a careless administrator might.
    pub(crate) fn delete_markers(&self, node: NodeId) {
        let config = &self.configs[&node];
        for directory in [config.node.keys.clone(), config.kek_directory()] {
            // A marker that stays makes the next step fail.
            let _ = std::fs::remove_file(directory.join(format!("has-run-{}", self.genesis.cluster())));
        }
    }

    /// Returns the events in a node's audit log.
    pub(crate) async fn events(&self, node: NodeId) -> anyhow::Result<Vec<AuditEvent>> {
        let mut events = Vec::new();
        loop {
            let request = AdminRequest::Audit { from: events.len() as u64, limit: 1000 };
            match admin::ask(&self.configs[&node].admin_socket(), &request).await? {
                AdminReply::Audit(entries) if entries.is_empty() => return Ok(events),
                AdminReply::Audit(entries) => events.extend(entries.into_iter().map(|(_, entry)| entry.event)),
                other => bail!("no entries: {other:?}"),
            }
        }
    }

    /// Returns the log index of a node's latest confirmed start.
    pub(crate) async fn confirmed_start(&self, node: NodeId) -> anyhow::Result<u64> {
        let start = self.events(node).await?.into_iter().rev().find_map(|event| match event {
            AuditEvent::Confirmed { index, .. } => Some(index),
            _ => None,
        });
        start.with_context(|| format!("node {node} has audited no confirmed start"))
    }

    /// Waits until a node sees every member vote, in this plan of the membership or a later one. Whoever only looks at
    /// the voters may see those of long before: of an earlier plan, or of the part of the log that the node has read so
    /// far.
    pub(crate) async fn until_settled(&self, node: NodeId, plan: u64) -> anyhow::Result<()> {
        self.until_work(node, "the members are settled", |work| work.plan >= plan && work.is_settled()).await
    }

    /// Waits until a node sees consensus have this plan of the membership, or a later one.
    pub(crate) async fn until_reached(&self, node: NodeId, plan: u64) -> anyhow::Result<()> {
        self.until_work(node, "the plan is reached", |work| work.plan >= plan && work.plan_reached).await
    }

    async fn until_work(&self, node: NodeId, what: &str, reached: impl Fn(&Work) -> bool) -> anyhow::Result<()> {
        let judge = |work| if reached(&work) { Ok(()) } else { bail!("{work:?}") };
        self.wait_at(node, what, async || judge(self.work(node).await?)).await
    }

    pub(crate) async fn propose(&self, node: NodeId, command: Command) -> anyhow::Result<EntryVerdict> {
        match self.call(node, &OrderCall::Propose(Box::new(command))).await? {
            OrderReply::Verdict(verdict) => Ok(verdict),
            other => bail!("no verdict: {other:?}"),
        }
    }

    /// Proposes again until there is a verdict, since a new leader may have to be found first, and waits until the node
    /// has applied what was logged: as long as it has not heard of it, it refuses what builds on it.
    pub(crate) async fn until_proposed(&self, node: NodeId, command: Command) -> anyhow::Result<EntryVerdict> {
        let mut after_unknown = false;
        let propose = async || self.propose(node, command.clone()).await.inspect_err(|_| after_unknown = true);
        let mut verdict = eventually(propose).await?;
        if after_unknown && verdict.outcome.as_ref().is_err_and(says_applied_before) {
            let applied = self.until(node, "there", |_| true).await?.applied;
            verdict = EntryVerdict { index: verdict.index.max(applied), outcome: Ok(Applied::Done) };
        }
        if verdict.outcome.is_ok() {
            self.until(node, "past what it was asked to propose", |status| status.applied >= verdict.index).await?;
        }
        Ok(verdict)
    }

    /// Has one more entry logged, and applied at this node. Gives its index.
    pub(crate) async fn write(&self, node: NodeId, id: u8) -> anyhow::Result<u64> {
        let order = self.order(id, OrderCommand::EnrolFacility { facility: name(&format!("clinic-{id}")) }, 1);
        let verdict = self.until_proposed(node, Command::Order(order)).await?;
        Ok(verdict.outcome.map(|_| verdict.index)?)
    }

    pub(crate) async fn until_credential(
        &self,
        node: NodeId,
        credential: CredentialId,
        what: &str,
        reached: impl Fn(&CredentialView) -> bool,
    ) -> anyhow::Result<CredentialView> {
        let look = async || match self.call(node, &OrderCall::Read(Read::Credential(credential))).await? {
            OrderReply::View(Some(View::Credential(view))) if reached(&view) => Ok(*view),
            other => bail!("{other:?}"),
        };
        self.wait_at(node, &format!("the credential is {what}"), look).await
    }

    /// An order that changes the cluster: approved by the security officers and with the consents of these sites, each
    /// given at the site's own admin socket.
    pub(crate) async fn change(
        &self,
        id: u8,
        version: u64,
        command: OrderCommand,
        sites: &[u8],
    ) -> anyhow::Result<Order> {
        let mut order = self.order_at(id, version, command, 2);
        for site in sites {
            let socket = self.configs[&node_id(*site)].admin_socket();
            match admin::ask(&socket, &AdminRequest::Consent { order: Box::new(order.clone()) }).await? {
                AdminReply::Consent(consent) => order.consents.push(*consent),
                AdminReply::ConsentLogged => {}
                other => bail!("no consent: {other:?}"),
            }
        }
        Ok(order)
    }

    /// An order for a new object, approved by the first `approvals` officers of the role that it needs.
    pub(crate) fn order(&self, id: u8, command: OrderCommand, approvals: usize) -> Order {
        self.order_at(id, 0, command, approvals)
    }

    pub(crate) fn order_at(&self, id: u8, version: u64, command: OrderCommand, approvals: usize) -> Order {
        let mut body = order_body(self.genesis.cluster(), id, clock::now().plus(ORDER_LIFE_MILLIS), command);
        body.object_version = ObjectVersion(version);
        let approvals = self.officers.approvals(&body, body.command.class().default_approvals().role, approvals);
        Order { body, approvals, consents: Vec::new() }
    }

    pub(crate) async fn until_confirmed(&self, nodes: &[NodeId]) -> anyhow::Result<()> {
        for node in nodes {
            self.until(*node, "confirmed", |status| status.confirmed).await?;
        }
        Ok(())
    }

    pub(crate) async fn until(
        &self,
        node: NodeId,
        what: &str,
        reached: impl Fn(&NodeStatus) -> bool,
    ) -> anyhow::Result<NodeStatus> {
        let look = async || match self.status(node).await? {
            seen if reached(&seen) => Ok(seen),
            seen => bail!("{seen:?}"),
        };
        self.wait_at(node, &format!("it is {what}"), look).await
    }

    /// Repeats a look at a node until it succeeds, and fails at once if the node has ended.
    async fn wait_at<T>(
        &self,
        node: NodeId,
        what: &str,
        mut look: impl AsyncFnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let has_ended = || self.running.get(&node).is_some_and(|(_, task)| task.is_finished());
        let look = async || match look().await {
            Err(_) if has_ended() => Ok(None),
            seen => seen.map(Some),
        };
        let seen = eventually(look).await.and_then(|seen| seen.context("the node has ended"));
        seen.with_context(|| format!("waiting at node {node} until {what}"))
    }
}

/// Writes the log of all nodes to one file, if the test has a directory of its own.
fn keep_log() -> anyhow::Result<()> {
    let Some(directory) = test_directory() else { return Ok(()) };
    let file = File::options().create(true).append(true).open(directory.join("nodes.log"))?;
    let log = tracing_subscriber::fmt().with_env_filter("info,openraft=error").with_thread_names(true).with_ansi(false);
    // It fails for a test's second cluster, which shares the log of the first.
    let _ = log.with_writer(file).try_init();
    Ok(())
}

/// Whether a command is refused because it was applied already.
fn says_applied_before(refusal: &Refusal) -> bool {
    match refusal {
        Refusal::OrderReplayed | Refusal::StatementUsed | Refusal::CeremonyStep => true,
        // Nothing more is expected after the last piece.
        Refusal::CrlChunkUnexpected { index, next } => next.is_none_or(|next| next > *index),
        _ => false,
    }
}

pub(crate) fn free_port() -> anyhow::Result<u16> {
    Ok(warifu_daemon::ports::free_address().context("no free port")?.port())
}

pub(crate) fn peer_entries(nodes: &[NodeEntry]) -> BTreeMap<PeerId, PeerEntry> {
    nodes
        .iter()
        .map(|node| (PeerId::Node(node.id), PeerEntry { spki: node.tls_spki, address: node.address.clone() }))
        .collect()
}

/// Returns the configuration with what a store needs on one disk. Most tests then run the node without a journal.
pub(crate) fn as_trial(config: &NodeConfig) -> NodeConfig {
    let mut config = config.clone();
    config.node.journal = Some(config.node.data.with_file_name("journal"));
    config.node.allow_backups_on_data_disk = Some(true);
    config
}

fn prepare(directory: PathBuf, id: NodeId) -> anyhow::Result<(NodeEntry, NodeConfig)> {
    let port = free_port()?;
    let keys = directory.join("keys");
    let entry = NodeKeys::init(&keys, id, &format!("127.0.0.1:{port}"))?;
    let path = |file: &str| directory.join(file).display().to_string();
    let text = format!(
        "[node]\nid = {id}\ngenesis = {:?}\nkeys = {:?}\ndata = {:?}\n[listen]\nquic = \"127.0.0.1:{port}\"\nhttp = \"127.0.0.1:0\"\n",
        path("genesis.toml"),
        path("keys"),
        path("data"),
    );
    Ok((entry, NodeConfig::from_toml(&text)?))
}

/// What a monitoring system fetches: the status of a page and what stands on it.
pub(crate) async fn page(port: u16, path: &str) -> anyhow::Result<(u16, String)> {
    let page = http::get(([127, 0, 0, 1], port).into(), path).await?;
    Ok((page.status, page.body))
}
