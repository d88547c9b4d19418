//! The cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use serde::Serialize;
use warifu_api::{ApiClient, StatusAnswer};
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_daemon::LogSettings;
use warifu_desk::genesis::{Draft, liars_default, new_coordinator};
use warifu_node::config::{BackgroundSection, ListenSection, NodeConfig, NodeSection};
use warifu_node::keys::NodeKeys;
use warifu_protocol::{CoordinatorEntry, Genesis, NodeEntry, NodeId, OfficerRole, Policy, Threshold};
use warifu_setup::{ClientEntry, ClientRole, CoordinatorConfig, CoordinatorFiles, GENESIS_FILE};

use super::EXIT_WITH_STDIN;
use super::clients::ClientIdentity;
use super::error::LocalClusterError;
use super::officers::Officers;
use super::ports::free_addresses;
use super::process::Process;
use super::{COORDINATOR_COMMAND, NODE_COMMAND};
use crate::pki::{TrialHpki, TrialJpki, create_https};

/// The options for founding a local cluster.
#[derive(Clone, Debug)]
pub struct LocalClusterOptions {
    /// The directory for all files. It must be absent or empty.
    pub directory: PathBuf,
    pub nodes: u8,
    pub threshold: u8,
    /// The policy; its defaults are those of a real cluster.
    pub policy: Policy,
    /// The `warifu` binary, built with the feature `embedded`.
    pub program: PathBuf,
}

/// A cluster on this machine with all that its operators have.
///
/// Every process is killed on drop.
#[derive(Debug)]
pub struct LocalCluster {
    directory: PathBuf,
    program: PathBuf,
    genesis: Genesis,
    pub officers: Officers,
    /// The trial CA that certifies holders' keys.
    pub hpki: TrialHpki,
    /// The trial CA of My Number Cards.
    pub jpki: TrialJpki,
    clients: Vec<ClientIdentity>,
    nodes: BTreeMap<NodeId, NodeProcess>,
    coordinators: Vec<CoordinatorProcess>,
}

/// One coordinator: where it is, and its process while it runs.
#[derive(Debug)]
struct CoordinatorProcess {
    directory: PathBuf,
    url: String,
    ca: PathBuf,
    process: Option<Process>,
}

/// One node: its directory, and its process while it runs.
#[derive(Debug)]
struct NodeProcess {
    directory: PathBuf,
    http: SocketAddr,
    founded: bool,
    /// Additional environment variables for its next start.
    environment: Vec<(OsString, OsString)>,
    /// The command that wraps the daemon; empty if it is run directly.
    launcher: Vec<OsString>,
    process: Option<Process>,
}

impl NodeProcess {
    const fn new(directory: PathBuf, http: SocketAddr) -> Self {
        Self { directory, http, founded: false, environment: Vec::new(), launcher: Vec::new(), process: None }
    }
}

impl LocalCluster {
    /// The clinic at which doctors write.
    pub const CLINIC: &str = "1310000001";
    /// The pharmacy.
    pub const PHARMACY: &str = "1340000001";
    /// Client: the clinic's platform.
    pub const CLIENT_CLINIC: &str = "clinic";
    /// Client: the pharmacy's platform.
    pub const CLIENT_PHARMACY: &str = "pharmacy";
    /// Client: the CA's desk.
    pub const CLIENT_CA: &str = "ca-desk";
    /// Client: the operator.
    pub const CLIENT_OPERATIONS: &str = "operations";

    /// Creates keys, trial CAs, the genesis and the configuration files. Nothing is started.
    pub fn found(options: &LocalClusterOptions) -> Result<Self, LocalClusterError> {
        Self::found_with_coordinators(options, 1)
    }

    /// As [`Self::found`], with several coordinators, which the same clients may use.
    pub fn found_with_coordinators(options: &LocalClusterOptions, coordinators: u8) -> Result<Self, LocalClusterError> {
        Self::found_with(options, coordinators, &[])
    }

    /// As [`Self::found`], with a fifth officer, who is an auditor.
    pub fn found_with_auditor(options: &LocalClusterOptions) -> Result<Self, LocalClusterError> {
        Self::found_with(options, 1, &[("auditor", OfficerRole::Auditor)])
    }

    fn found_with(
        options: &LocalClusterOptions,
        coordinators: u8,
        more_officers: &[(&str, OfficerRole)],
    ) -> Result<Self, LocalClusterError> {
        let directory = empty_directory(&options.directory)?;
        let ids: Vec<NodeId> = (1..=options.nodes).filter_map(NodeId::new).collect();
        let addresses = free_addresses(2 * ids.len() + 2 * usize::from(coordinators))?;
        let (quic, rest) = addresses.split_at(ids.len());
        let (http, coordinator_addresses) = rest.split_at(ids.len());

        let made = |name: &str| -> Result<PathBuf, LocalClusterError> {
            let path = directory.join(name);
            files::make_directory(&path)?;
            Ok(path)
        };
        let officers = Officers::create(&made("officers")?, more_officers)?;
        let (hpki, jpki) = (TrialHpki::new(now())?, TrialJpki::new(now())?);
        hpki.save(&directory.join("trial-hpki"))?;
        jpki.save(&directory.join("trial-jpki"))?;
        let (clients, client_entries): (Vec<_>, Vec<_>) = make_clients(&made("clients")?)?.into_iter().unzip();

        let (mut entries, mut nodes) = (Vec::new(), BTreeMap::new());
        for ((&id, quic), &http) in ids.iter().zip(quic).zip(http) {
            let node_directory = made(&format!("node-{id}"))?;
            entries.push(make_node(&node_directory, id, *quic, http, None)?);
            nodes.insert(id, NodeProcess::new(node_directory, http));
        }
        let (mut coordinator_entries, mut coordinator_processes) = (Vec::new(), Vec::new());
        for (number, addresses) in (1..=coordinators).zip(coordinator_addresses.chunks_exact(2)) {
            let &[api, metrics] = addresses else { unreachable!("chunks of two") };
            let (name, ca) = if number == 1 {
                ("coordinator".to_owned(), CA_FILE.to_owned())
            } else {
                (format!("coordinator-{number}"), format!("coordinator-{number}-{CA_FILE}"))
            };
            let process = CoordinatorProcess {
                directory: made(&name)?,
                url: format!("https://{api}"),
                ca: directory.join("clients").join(ca),
                process: None,
            };
            coordinator_entries.push(make_coordinator(&process, number, api, metrics, &client_entries)?);
            coordinator_processes.push(process);
        }
        let document = Draft {
            name: "local-trial".parse().expect("a name"),
            created: now(),
            threshold: Threshold(options.threshold),
            liars: liars_default(ids.len()),
            minority_threshold: false,
            policy: options.policy.clone(),
            nodes: entries,
            coordinators: coordinator_entries,
            officers: officers.entries(),
            anchors: vec![hpki.anchor(), jpki.anchor()],
        }
        .into_document()?;
        let genesis = sign_genesis(document, &officers)?;
        files::write_new(&directory.join(GENESIS_FILE), genesis.document().to_toml().as_bytes(), MODE_PUBLIC)?;
        let program = options.program.clone();
        Ok(Self {
            directory,
            program,
            genesis,
            officers,
            hpki,
            jpki,
            clients,
            nodes,
            coordinators: coordinator_processes,
        })
    }

    /// Returns a cluster whose daemons somebody else runs, so it must not be started. `url` may name several
    /// coordinators, separated by commas, and `ca` verifies them.
    pub(super) fn attach(
        directory: PathBuf,
        genesis: Genesis,
        officers: Officers,
        (hpki, jpki): (TrialHpki, TrialJpki),
        clients: Vec<ClientIdentity>,
        url: String,
        ca: PathBuf,
    ) -> Self {
        let coordinators = vec![CoordinatorProcess { directory: directory.clone(), url, ca, process: None }];
        let (program, nodes) = (PathBuf::new(), BTreeMap::new());
        Self { directory, program, genesis, officers, hpki, jpki, clients, nodes, coordinators }
    }

    /// Starts every process that is not running.
    pub fn start(&mut self) -> Result<(), LocalClusterError> {
        let stopped: Vec<NodeId> =
            self.nodes.iter().filter(|(_, node)| node.process.is_none()).map(|(&id, _)| id).collect();
        for id in stopped {
            self.start_node(id)?;
        }
        (0..self.coordinators.len()).try_for_each(|place| self.start_coordinator(place))
    }

    /// Starts the coordinator at this index. Does nothing if it is running or does not exist.
    pub fn start_coordinator(&mut self, place: usize) -> Result<(), LocalClusterError> {
        let Some(CoordinatorProcess { directory, process: None, .. }) = self.coordinators.get(place) else {
            return Ok(());
        };
        let process =
            self.daemon(&format!("coordinator {}", place + 1), COORDINATOR_COMMAND, directory, &[], &[], &[])?;
        if let Some(coordinator) = self.coordinators.get_mut(place) {
            coordinator.process = Some(process);
        }
        Ok(())
    }

    /// Kills the coordinator at this index (SIGKILL). Does nothing if it is not running.
    pub fn kill_coordinator(&mut self, place: usize) {
        if let Some(process) = self.coordinators.get_mut(place).and_then(|coordinator| coordinator.process.take()) {
            process.kill();
        }
    }

    /// Starts a node that is not running.
    ///
    /// # Errors
    /// [`LocalClusterError::Spawn`] or [`LocalClusterError::NoNode`].
    pub fn start_node(&mut self, id: NodeId) -> Result<(), LocalClusterError> {
        let node = self.nodes.get(&id).ok_or(LocalClusterError::NoNode { node: id })?;
        // Only ever at the first start: a store that is missing later was lost.
        let found: &[&Path] = if node.founded { &[] } else { &[Path::new("--found")] };
        let process = self.daemon(
            &format!("node {id}"),
            NODE_COMMAND,
            &node.directory,
            found,
            &node.environment,
            &node.launcher,
        )?;
        if let Some(node) = self.nodes.get_mut(&id) {
            node.founded = true;
            node.process = Some(process);
        }
        Ok(())
    }

    /// Kills every node at one instant, as a power cut would (SIGKILL).
    pub fn kill_all_nodes(&mut self) {
        Process::kill_together(self.nodes.values_mut().filter_map(|node| node.process.take()).collect());
    }

    /// Kills a node as a power cut would (SIGKILL). Nothing happens to one that is not running.
    pub fn kill_node(&mut self, id: NodeId) {
        if let Some(process) = self.nodes.get_mut(&id).and_then(|node| node.process.take()) {
            process.kill();
        }
    }

    /// Asks a node to shut down gracefully, and kills it after a timeout. Does nothing if it is not running.
    pub fn stop_node(&mut self, id: NodeId) {
        if let Some(mut process) = self.nodes.get_mut(&id).and_then(|node| node.process.take()) {
            process.ask_to_stop();
            process.wait_stopped(Instant::now() + STOP_DEADLINE);
        }
    }

    /// The process id of a node that is running.
    #[must_use]
    pub fn node_process(&self, id: NodeId) -> Option<u32> {
        Some(self.nodes.get(&id)?.process.as_ref()?.id())
    }

    /// Returns the process id of the coordinator at this index, if it is running.
    #[must_use]
    pub fn coordinator_process(&self, place: usize) -> Option<u32> {
        Some(self.coordinators.get(place)?.process.as_ref()?.id())
    }

    /// Waits for a node that was told to stop, and kills it after `deadline`. Returns its exit status if it exited by
    /// itself.
    pub fn node_ended(&mut self, id: NodeId, deadline: Duration) -> Option<ExitStatus> {
        self.nodes.get_mut(&id)?.process.take()?.wait_stopped(Instant::now() + deadline)
    }

    /// As [`Self::node_ended`], for the coordinator at this index.
    pub fn coordinator_ended(&mut self, place: usize, deadline: Duration) -> Option<ExitStatus> {
        self.coordinators.get_mut(place)?.process.take()?.wait_stopped(Instant::now() + deadline)
    }

    /// Sets additional environment variables for a node, from its next start on.
    pub fn set_node_environment(&mut self, id: NodeId, environment: Vec<(OsString, OsString)>) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.environment = environment;
        }
    }

    /// Records the new address of a node's `/metrics`, and the command that wraps its daemon from the next start on.
    /// That command must `exec` the daemon, as `ip netns exec` does.
    pub fn move_node(&mut self, id: NodeId, http: SocketAddr, launcher: Vec<OsString>) {
        if let Some(node) = self.nodes.get_mut(&id) {
            (node.http, node.launcher) = (http, launcher);
        }
    }

    /// The nodes whose processes were started and not killed.
    pub fn running(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().filter(|(_, node)| node.process.is_some()).map(|(&id, _)| id)
    }

    /// Waits until the coordinator answers and every running node is confirmed and sees one leader.
    ///
    /// # Errors
    /// [`LocalClusterError::NotReady`] at `deadline`, [`LocalClusterError::Ended`] when a process does not stay up.
    pub async fn wait_ready(&mut self, deadline: Duration) -> Result<(), LocalClusterError> {
        let client = self.client(Self::CLIENT_OPERATIONS, POLL_DEADLINE)?;
        let end = Instant::now() + deadline;
        loop {
            self.check_processes()?;
            let missing = match client.status().await {
                Ok(status) => match self.missing(&status) {
                    None => self.outdated(&status).await,
                    missing => missing,
                },
                Err(error) => Some(error.to_string()),
            };
            let Some(reason) = missing else { return Ok(()) };
            if Instant::now() >= end {
                return Err(LocalClusterError::NotReady { deadline, reason, logs: self.directory.clone() });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts every process that has ended or was killed, and waits until all are ready.
    ///
    /// # Errors
    /// As [`Self::start`] and [`Self::wait_ready`].
    pub async fn revive(&mut self, deadline: Duration) -> Result<(), LocalClusterError> {
        let nodes = self.nodes.values_mut().map(|node| &mut node.process);
        for process in nodes.chain(self.coordinators.iter_mut().map(|one| &mut one.process)) {
            process.take_if(|process| process.check().is_err());
        }
        self.start()?;
        self.wait_ready(deadline).await
    }

    /// Fails, with the tail of its log, if the node's process has exited by itself.
    ///
    /// # Errors
    /// [`LocalClusterError::Ended`], or [`LocalClusterError::NoNode`] for one that was not started or was killed.
    pub fn check_node(&mut self, id: NodeId) -> Result<(), LocalClusterError> {
        let process = self.nodes.get_mut(&id).and_then(|node| node.process.as_mut());
        process.ok_or(LocalClusterError::NoNode { node: id })?.check()
    }

    /// Fails if any process has exited by itself.
    pub fn check_processes(&mut self) -> Result<(), LocalClusterError> {
        self.check_processes_but(&BTreeSet::new())
    }

    /// As [`Self::check_processes`], but these nodes may exit.
    pub fn check_processes_but(&mut self, but: &BTreeSet<NodeId>) -> Result<(), LocalClusterError> {
        let nodes =
            self.nodes.iter_mut().filter(|(id, _)| !but.contains(id)).filter_map(|(_, node)| node.process.as_mut());
        nodes.chain(self.coordinators.iter_mut().filter_map(|one| one.process.as_mut())).try_for_each(Process::check)
    }

    /// Asks every process to stop, and kills those that have not stopped after a while.
    pub fn stop(mut self) {
        let nodes = self.nodes.values_mut().filter_map(|node| node.process.take());
        let coordinators = self.coordinators.iter_mut().filter_map(|one| one.process.take());
        let mut processes: Vec<Process> = coordinators.chain(nodes).collect();
        processes.iter_mut().for_each(Process::ask_to_stop);
        let deadline = Instant::now() + STOP_DEADLINE;
        for process in processes {
            process.wait_stopped(deadline);
        }
    }

    /// A client of the coordinator under one of the names in this type's constants.
    ///
    /// # Errors
    /// [`LocalClusterError::File`] or [`LocalClusterError::Api`].
    ///
    /// # Panics
    /// For any other name.
    pub fn client(&self, name: &str, deadline: Duration) -> Result<ApiClient, LocalClusterError> {
        self.client_of(0, name, deadline)
    }

    /// As [`Self::client`], for the coordinator at this index.
    ///
    /// # Panics
    /// For any other name, and where there is no coordinator.
    pub fn client_of(
        &self,
        coordinator: usize,
        name: &str,
        deadline: Duration,
    ) -> Result<ApiClient, LocalClusterError> {
        let coordinator = self.coordinators.get(coordinator).expect("one of the cluster's own coordinators");
        self.identity(name).connect(&coordinator.url, &coordinator.ca, deadline)
    }

    /// Files of a client.
    ///
    /// # Panics
    /// For a name that is none of this type's constants.
    #[must_use]
    pub fn identity(&self, name: &str) -> &ClientIdentity {
        self.clients.iter().find(|client| client.name == name).expect("one of the cluster's own clients")
    }

    /// Base URL of the first coordinator.
    #[must_use]
    pub fn url(&self) -> String {
        self.coordinators.first().map(|coordinator| coordinator.url.clone()).unwrap_or_default()
    }

    /// Base URLs of all coordinators.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        self.coordinators.iter().map(|coordinator| coordinator.url.clone()).collect()
    }

    /// PEM of the CA that certified the first coordinator.
    #[must_use]
    pub fn ca_file(&self) -> PathBuf {
        self.coordinators.first().map(|coordinator| coordinator.ca.clone()).unwrap_or_default()
    }

    /// Returns the directory with the configuration and identity of the coordinator at this index.
    #[must_use]
    pub fn coordinator_directory(&self, coordinator: usize) -> Option<&Path> {
        self.coordinators.get(coordinator).map(|coordinator| coordinator.directory.as_path())
    }

    /// Address of a node's `/metrics`, `/healthz` and `/readyz`.
    #[must_use]
    pub fn node_http(&self, id: NodeId) -> Option<SocketAddr> {
        self.nodes.get(&id).map(|node| node.http)
    }

    /// The signed genesis.
    #[must_use]
    pub const fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// The file of the signed genesis.
    #[must_use]
    pub fn genesis_file(&self) -> PathBuf {
        self.directory.join(GENESIS_FILE)
    }

    /// Returns the directory that holds all of the cluster's files.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn insert_node(&mut self, id: NodeId, directory: PathBuf, http: SocketAddr) {
        self.nodes.insert(id, NodeProcess::new(directory, http));
    }

    pub(super) fn take_node(&mut self, id: NodeId) {
        self.nodes.remove(&id);
    }

    fn daemon(
        &self,
        name: &str,
        command: &str,
        directory: &Path,
        more: &[&Path],
        environment: &[(OsString, OsString)],
        launcher: &[OsString],
    ) -> Result<Process, LocalClusterError> {
        let config = directory.join(CONFIG_FILE);
        let mut line: Vec<&Path> = launcher.iter().map(Path::new).collect();
        line.extend([
            self.program.as_path(),
            Path::new(command),
            Path::new("--config"),
            &config,
            Path::new(EXIT_WITH_STDIN),
        ]);
        line.extend(more);
        let (program, arguments) = line.split_first().expect("the program is in it");
        Process::start_in(name.to_owned(), program, arguments, &directory.join(LOG_FILE), environment)
    }

    /// Returns the first unmet condition of readiness, if any.
    fn missing(&self, status: &StatusAnswer) -> Option<String> {
        let mut leaders = Vec::new();
        for id in self.running() {
            let Some(report) = status.nodes.iter().find(|report| report.node == id) else {
                return Some(format!("the coordinator does not know node {id} yet"));
            };
            match &report.status {
                Some(node) if node.confirmed => leaders.extend(node.leader),
                Some(node) => return Some(format!("node {id} is not confirmed: {}", node.reasons.join("; "))),
                None => {
                    return Some(format!(
                        "node {id} does not respond: {}",
                        report.unreachable.as_deref().unwrap_or("no response")
                    ));
                }
            }
        }
        leaders.dedup();
        if leaders.len() == 1 { None } else { Some("the nodes do not agree on a leader".to_owned()) }
    }

    /// Finds a report about a node's earlier process, which says nothing about the running one.
    async fn outdated(&self, status: &StatusAnswer) -> Option<String> {
        for report in &status.nodes {
            let Some(told) = report.status.as_ref().filter(|_| self.node_process(report.node).is_some()) else {
                continue;
            };
            if self.node_status(report.node).await.is_none_or(|own| own.boot != told.boot || !own.confirmed) {
                return Some(format!("the coordinator has no current status of node {} since its start", report.node));
            }
        }
        None
    }
}

fn empty_directory(path: &Path) -> Result<PathBuf, LocalClusterError> {
    files::make_directory(path)?;
    if !files::is_empty_directory(path)? {
        return Err(LocalClusterError::NotEmpty { path: path.to_owned() });
    }
    Ok(files::absolute(path)?)
}

pub(super) fn make_node(
    directory: &Path,
    id: NodeId,
    quic: SocketAddr,
    http: SocketAddr,
    roster: Option<PathBuf>,
) -> Result<NodeEntry, LocalClusterError> {
    let keys = directory.join("keys");
    let entry = NodeKeys::init(&keys, id, &quic.to_string())
        .map_err(|source| LocalClusterError::NodeKeys { node: id, source })?;
    let config = NodeConfig {
        node: NodeSection {
            id,
            genesis: PathBuf::from("..").join(GENESIS_FILE),
            roster,
            roster_pin: None,
            replacements_need_consent: false,
            keys: "keys".into(),
            vm_generation_id_file: None,
            data: "data".into(),
        },
        listen: ListenSection { quic, http, admin: None },
        peers: BTreeMap::new(),
        store: Default::default(),
        archive: Default::default(),
        kek: Default::default(),
        raft: Default::default(),
        background: BackgroundSection::default(),
        log: LogSettings { filter: NODE_LOG_FILTER.to_owned(), ..LogSettings::default() },
    };
    write_toml(&directory.join(CONFIG_FILE), &config)?;
    Ok(entry)
}

fn make_coordinator(
    coordinator: &CoordinatorProcess,
    number: u8,
    listen: SocketAddr,
    metrics: SocketAddr,
    clients: &[ClientEntry],
) -> Result<CoordinatorEntry, LocalClusterError> {
    let CoordinatorProcess { directory, ca, .. } = coordinator;
    let entry = new_coordinator(directory, format!("coordinator-{number}").parse().expect("a name"))?;
    create_https(
        &["127.0.0.1".to_owned(), "localhost".to_owned()],
        ca,
        &directory.join("https.pem"),
        &directory.join("https.key"),
    )?;
    let config = CoordinatorConfig {
        name: &entry.id,
        listen,
        metrics,
        files: CoordinatorFiles { genesis: "../genesis.toml", keys: "", https_certificate: "https.pem" },
        clients,
    };
    files::write_new(&directory.join(CONFIG_FILE), config.to_string().as_bytes(), MODE_PUBLIC)?;
    Ok(entry)
}

fn make_clients(directory: &Path) -> Result<Vec<(ClientIdentity, ClientEntry)>, LocalClusterError> {
    let create = |name, role, facilities: &[&str]| ClientIdentity::create(directory, name, role, facilities);
    Ok(vec![
        create(LocalCluster::CLIENT_CLINIC, ClientRole::Platform, &[LocalCluster::CLINIC])?,
        create(LocalCluster::CLIENT_PHARMACY, ClientRole::Platform, &[LocalCluster::PHARMACY])?,
        create(LocalCluster::CLIENT_CA, ClientRole::Ca, &[])?,
        create(LocalCluster::CLIENT_OPERATIONS, ClientRole::Operations, &[])?,
    ])
}

fn sign_genesis(
    mut document: warifu_protocol::GenesisDocument,
    officers: &Officers,
) -> Result<Genesis, LocalClusterError> {
    for key in &officers.keys {
        document.signatures.push(key.sign_genesis(&document.genesis)?);
    }
    Ok(Genesis::new(document)?)
}

pub(super) fn write_toml<T: Serialize>(path: &Path, value: &T) -> Result<(), LocalClusterError> {
    let text = toml::to_string_pretty(value).expect("configurations have only values that TOML can hold");
    Ok(files::write_new(path, text.as_bytes(), MODE_PUBLIC)?)
}

const CONFIG_FILE: &str = "config.toml";
const LOG_FILE: &str = "log";
const CA_FILE: &str = "ca.pem";

/// The consensus library writes a line for every message at `info`.
const NODE_LOG_FILTER: &str = "info,openraft=warn";
/// Interval at which a starting cluster's status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of one status request.
const POLL_DEADLINE: Duration = Duration::from_secs(3);
/// Time for all processes together to shut down gracefully.
const STOP_DEADLINE: Duration = Duration::from_secs(5);
