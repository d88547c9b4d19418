//! Whole nodes in one test process: real QUIC, real consensus, real stores in temporary directories.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::TryFutureExt as _;
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use warifu_core::identity::NodeIdentity;
use warifu_node::base::clock;
use warifu_node::commands::found;
use warifu_node::daemon::assembly;
use warifu_node::disk::config::NodeConfig;
use warifu_node::disk::keys::NodeKeys;
use warifu_node::disk::local::{BackupSummary, LocalStore};
use warifu_node::disk::placement::BackupPlaces;
use warifu_node::disk::store::{Database, DatabaseOptions, StoreLock};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::transport::{PeerClient, PeerEntry, PeerId, PeerRoster, TlsIdentity};
use warifu_protocol::{AnchorKind, Genesis, GenesisBody, KeyRules, NodeEntry, NodeId, Policy, Threshold};
use warifu_testkit::{Ca, Officers, cluster_directory, make_legacy, test_directory, until};
pub(crate) use warifu_testkit::{name, node as node_id};

/// Time for a cluster to get somewhere: several elections on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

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

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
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
        self.until_applied(&nodes, last_start).await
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
        let peers = founders(&genesis);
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

    pub(crate) async fn stop_nodes(&mut self, nodes: &[NodeId]) -> anyhow::Result<()> {
        for node in nodes {
            self.stop_node(*node).await?;
        }
        Ok(())
    }

    /// Stops a node and starts it again, without waiting for its confirmation.
    pub(crate) async fn restart(&mut self, id: NodeId) -> anyhow::Result<()> {
        self.stop_node(id).await?;
        self.start_node(id, false);
        Ok(())
    }

    /// Starts stopped nodes on their stores, and waits until they are confirmed.
    pub(crate) async fn rejoin(&mut self, nodes: &[NodeId]) -> anyhow::Result<()> {
        for node in nodes {
            self.start_node(*node, false);
        }
        self.until_confirmed(nodes).await
    }

    /// Starts a stopped node that must end by itself, with these words in its error. Returns the error.
    pub(crate) async fn start_fails(&mut self, id: NodeId, words: &str) -> anyhow::Result<String> {
        self.start_node(id, false);
        fails(self.ended_node(id).await, words)
    }

    pub(crate) fn has_ended(&self, id: NodeId) -> bool {
        self.running.get(&id).is_some_and(|(_, task)| task.is_finished())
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

    /// Returns a place for a test's own file.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn keys(&self, node: NodeId) -> anyhow::Result<NodeKeys> {
        Ok(NodeKeys::load(&self.configs[&node].node.keys)?)
    }

    pub(crate) fn identity(&self, node: NodeId) -> anyhow::Result<NodeIdentity> {
        Ok(self.keys(node)?.identity(node, self.genesis.cluster()))
    }

    /// Returns a client that calls the founders with a node's keys, as that node could if it were corrupt.
    pub(crate) fn client_of(&self, node: NodeId) -> anyhow::Result<PeerClient> {
        Ok(PeerClient::new(&self.keys(node)?.tls, founders(&self.genesis))?)
    }

    /// Opens a stopped node's local store, or a copy of it, without the KEK. Blocks.
    pub(crate) fn open_locked(&self, node: NodeId, path: &Path) -> anyhow::Result<LocalStore> {
        let database = Database::open(path, DatabaseOptions::default())?;
        Ok(LocalStore::open_locked(database, node, self.genesis.cluster())?)
    }

    /// Gives a node that is started later a known port for its pages.
    pub(crate) fn serve_pages(&mut self, node: NodeId) -> anyhow::Result<()> {
        self.config_mut(node).listen.http.set_port(free_port()?);
        Ok(())
    }

    /// Stops a node, writes its sealed shares into a file as releases before 0.6.0 did, and starts it again.
    pub(crate) async fn back_up_shares(&mut self, node: NodeId, out: &Path) -> anyhow::Result<BackupSummary> {
        self.stop_node(node).await?;
        let summary = tokio::task::block_in_place(|| {
            let store = self.open_locked(node, &self.configs[&node].local_store())?;
            anyhow::Ok(store.write_backup(File::create(out)?, out)?)
        })?;
        self.until_free(node).await?;
        self.rejoin(&[node]).await?;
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

fn free_port() -> anyhow::Result<u16> {
    Ok(warifu_daemon::ports::free_address().context("no free port")?.port())
}

/// Returns the nodes of a genesis as peers.
pub(crate) fn founders(genesis: &Genesis) -> Arc<PeerRoster> {
    Arc::new(PeerRoster::new(genesis.cluster(), peer_entries(&genesis.body().nodes)))
}

fn peer_entries(nodes: &[NodeEntry]) -> BTreeMap<PeerId, PeerEntry> {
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

/// Checks that this is an error with these words, and returns its text.
pub(crate) fn fails<T>(outcome: anyhow::Result<T>, words: &str) -> anyhow::Result<String> {
    let error = format!("{:#}", outcome.err().with_context(|| format!("no refusal with `{words}`"))?);
    ensure!(error.contains(words), "no `{words}` in: {error}");
    Ok(error)
}

pub(crate) fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else if entry.file_type()?.is_file() {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
