//! The cluster and its processes.

mod founding;
mod reopening;
mod responders;
mod sample;
mod sites;

pub use responders::OcspCa;
pub use sample::{Sample, sign_sample};
pub use sites::status_at;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use serde::Serialize;
use warifu_api::{ApiClient, StatusAnswer};
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_daemon::LogSettings;
use warifu_node::disk::config::{BackgroundSection, ListenSection, NodeConfig, NodeSection};
use warifu_protocol::{Genesis, KeyRules, NodeId, Policy};
use warifu_setup::GENESIS_FILE;

use self::responders::Responder;
use super::clients::ClientIdentity;
use super::error::LocalClusterError;
use super::officers::Officers;
use super::process::Process;
use super::{COORDINATOR_COMMAND, EXIT_WITH_STDIN, NODE_COMMAND};
use crate::pki::{CaKeys, TrialHpki, TrialJpki};

/// The options for founding a local cluster.
#[derive(Clone, Debug)]
pub struct LocalClusterOptions {
    /// The directory for all files. It must be absent or empty.
    pub directory: PathBuf,
    pub nodes: u8,
    pub threshold: u8,
    /// The policy; its defaults are those of a real cluster.
    pub policy: Policy,
    /// The rules on keys, or `None` for the default ones.
    pub key_rules: Option<KeyRules>,
    /// Whether the genesis pins HPKI's root instead of the signing CA below it.
    pub pins_root: bool,
    /// The CAs that go by OCSP instead of CRLs.
    pub by_ocsp: &'static [OcspCa],
    pub ca_keys: CaKeys,
    /// The `warifu` binary, built with the feature `embedded`.
    pub program: PathBuf,
}

impl LocalClusterOptions {
    /// Returns the options for a cluster with the default policy and rules on keys, which pins the signing CA and goes by
    /// CRLs.
    #[must_use]
    pub fn new(directory: PathBuf, program: PathBuf, nodes: u8, threshold: u8) -> Self {
        Self {
            directory,
            nodes,
            threshold,
            policy: Policy::default(),
            key_rules: None,
            pins_root: false,
            by_ocsp: &[],
            ca_keys: CaKeys::default(),
            program,
        }
    }

    /// Returns these options with other rules on keys.
    #[must_use]
    pub fn allowing(self, key_rules: KeyRules) -> Self {
        Self { key_rules: Some(key_rules), ..self }
    }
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
    responders: Vec<Responder>,
}

#[derive(Debug)]
struct CoordinatorProcess {
    daemon: Daemon,
    url: String,
    ca: PathBuf,
}

#[derive(Debug)]
struct NodeProcess {
    daemon: Daemon,
    http: SocketAddr,
    founded: bool,
}

/// The directory of a node or a coordinator, and its process while it runs.
#[derive(Debug)]
struct Daemon {
    directory: PathBuf,
    /// Additional environment variables for its next start.
    environment: Vec<(OsString, OsString)>,
    /// The command that wraps the daemon; empty if it is run directly.
    launcher: Vec<OsString>,
    process: Option<Process>,
}

impl Daemon {
    const fn at(directory: PathBuf) -> Self {
        Self { directory, environment: Vec::new(), launcher: Vec::new(), process: None }
    }

    /// Runs `program` with these words and the daemon's configuration. The log goes to the daemon's directory.
    fn spawn(&self, name: String, program: &Path, words: [&str; 2], log: &str) -> Result<Process, LocalClusterError> {
        let config = self.directory.join(CONFIG_FILE);
        let mut line: Vec<&Path> = self.launcher.iter().map(Path::new).collect();
        line.push(program);
        line.extend(words.map(Path::new));
        line.extend([Path::new("--config"), &config]);
        Process::start_in(name, line[0], &line[1..], &self.directory.join(log), &self.environment)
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

    /// Starts every responder and process that is not running.
    pub fn start(&mut self) -> Result<(), LocalClusterError> {
        self.start_responders()?;
        let stopped = Vec::from_iter(self.nodes.keys().copied().filter(|id| self.node_process(*id).is_none()));
        stopped.into_iter().try_for_each(|id| self.start_node(id))?;
        (0..self.coordinators.len()).try_for_each(|place| self.start_coordinator(place))
    }

    /// Starts the coordinator at this index. Does nothing if it is running or does not exist.
    pub fn start_coordinator(&mut self, place: usize) -> Result<(), LocalClusterError> {
        if let Some(CoordinatorProcess { daemon, .. }) = self.coordinators.get_mut(place)
            && daemon.process.is_none()
        {
            let (name, words) = (format!("coordinator {}", place + 1), [COORDINATOR_COMMAND, EXIT_WITH_STDIN]);
            daemon.process = Some(daemon.spawn(name, &self.program, words, LOG_FILE)?);
        }
        Ok(())
    }

    /// Changes a node's configuration file, for its next start.
    pub fn configure_node(&self, id: NodeId, change: impl FnOnce(&mut NodeConfig)) -> Result<(), LocalClusterError> {
        let path = self.node_directory(id).join(CONFIG_FILE);
        let mut config = NodeConfig::from_toml(&files::read_text(&path, "configuration", CONFIG_BYTES_MAX)?)?;
        change(&mut config);
        Ok(files::update(&path, toml_text(&config).as_bytes(), MODE_PUBLIC)?)
    }

    /// As [`Self::configure_node`], for every node.
    pub fn configure_nodes(&self, change: impl Fn(&mut NodeConfig)) -> Result<(), LocalClusterError> {
        self.nodes.keys().try_for_each(|id| self.configure_node(*id, &change))
    }

    /// Gives the nodes' background work a normal priority, so that the user's other programs cannot starve it.
    pub fn share_the_machine(&self) -> Result<(), LocalClusterError> {
        self.configure_nodes(|config| config.background.normal_priority = true)
    }

    /// Gives each node a journal beside its stores, and lets backups on that disk count.
    pub fn keep_journals(&self) -> Result<(), LocalClusterError> {
        self.configure_nodes(keep_journal)
    }

    /// Kills the coordinator at this index (SIGKILL). Does nothing if it is not running.
    pub fn kill_coordinator(&mut self, place: usize) {
        drop(self.take_coordinator(place));
    }

    /// Starts a node that is not running, after founding its store if this is its first start.
    ///
    /// # Errors
    /// [`LocalClusterError::Spawn`], [`LocalClusterError::Ended`] or [`LocalClusterError::NoNode`].
    pub fn start_node(&mut self, id: NodeId) -> Result<(), LocalClusterError> {
        let node = self.nodes.get(&id).ok_or(LocalClusterError::NoNode { node: id })?;
        let spawn = |word, log| node.daemon.spawn(format!("node {id}"), &self.program, [NODE_COMMAND, word], log);
        // Only ever at the first start: a store that is missing later was lost.
        if !node.founded {
            // A store is made only with a journal. The node keeps one only if its own configuration says so.
            let path = node.daemon.directory.join(CONFIG_FILE);
            let own = files::read(&path, "configuration", CONFIG_BYTES_MAX)?;
            self.configure_node(id, keep_journal)?;
            let founded = spawn("found", FOUNDING_LOG_FILE).and_then(Process::finish);
            files::update(&path, &own, MODE_PUBLIC)?;
            founded?;
        }
        let process = spawn(EXIT_WITH_STDIN, LOG_FILE)?;
        if let Some(node) = self.nodes.get_mut(&id) {
            node.founded = true;
            node.daemon.process = Some(process);
        }
        Ok(())
    }

    /// Kills every node at one instant, as a power cut would (SIGKILL).
    pub fn kill_all_nodes(&mut self) {
        Process::kill_together(self.nodes.values_mut().filter_map(|node| node.daemon.process.take()).collect());
    }

    /// Kills a node as a power cut would (SIGKILL). Nothing happens to one that is not running.
    pub fn kill_node(&mut self, id: NodeId) {
        drop(self.take_node(id));
    }

    /// Asks a node to shut down gracefully, and kills it after a timeout. Does nothing if it is not running.
    pub fn stop_node(&mut self, id: NodeId) {
        if let Some(mut process) = self.take_node(id) {
            process.ask_to_stop();
            process.wait_stopped(Instant::now() + STOP_DEADLINE);
        }
    }

    /// The process id of a node that is running.
    #[must_use]
    pub fn node_process(&self, id: NodeId) -> Option<u32> {
        Some(self.nodes.get(&id)?.daemon.process.as_ref()?.id())
    }

    /// Returns the process id of the coordinator at this index, if it is running.
    #[must_use]
    pub fn coordinator_process(&self, place: usize) -> Option<u32> {
        Some(self.coordinators.get(place)?.daemon.process.as_ref()?.id())
    }

    /// Waits for a node that was told to stop, and kills it after `deadline`. Returns its exit status if it exited by
    /// itself.
    pub fn node_ended(&mut self, id: NodeId, deadline: Duration) -> Option<ExitStatus> {
        self.take_node(id)?.wait_stopped(Instant::now() + deadline)
    }

    /// As [`Self::node_ended`], for the coordinator at this index.
    pub fn coordinator_ended(&mut self, place: usize, deadline: Duration) -> Option<ExitStatus> {
        self.take_coordinator(place)?.wait_stopped(Instant::now() + deadline)
    }

    /// Sets additional environment variables for a node, from its next start on.
    pub fn set_node_environment(&mut self, id: NodeId, environment: Vec<(OsString, OsString)>) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.daemon.environment = environment;
        }
    }

    /// Records the new address of a node's `/metrics`, and the command that wraps its daemon from the next start on.
    /// That command must `exec` the daemon, as `ip netns exec` does.
    pub fn move_node(&mut self, id: NodeId, http: SocketAddr, launcher: Vec<OsString>) {
        if let Some(node) = self.nodes.get_mut(&id) {
            (node.http, node.daemon.launcher) = (http, launcher);
        }
    }

    /// Sets the command that wraps the coordinator at this index, as [`Self::move_node`] does for a node.
    pub fn wrap_coordinator(&mut self, place: usize, launcher: Vec<OsString>) {
        if let Some(coordinator) = self.coordinators.get_mut(place) {
            coordinator.daemon.launcher = launcher;
        }
    }

    /// The nodes whose processes were started and not killed.
    pub fn running(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().filter(|(_, node)| node.daemon.process.is_some()).map(|(&id, _)| id)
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
        for daemon in self.daemons() {
            daemon.process.take_if(|process| process.check().is_err());
        }
        self.start()?;
        self.wait_ready(deadline).await
    }

    /// Fails, with the tail of its log, if the node's process has exited by itself.
    ///
    /// # Errors
    /// [`LocalClusterError::Ended`], or [`LocalClusterError::NoNode`] for one that was not started or was killed.
    pub fn check_node(&mut self, id: NodeId) -> Result<(), LocalClusterError> {
        let process = self.nodes.get_mut(&id).and_then(|node| node.daemon.process.as_mut());
        process.ok_or(LocalClusterError::NoNode { node: id })?.check()
    }

    /// Fails if any process has exited by itself.
    pub fn check_processes(&mut self) -> Result<(), LocalClusterError> {
        self.check_processes_but(None)
    }

    /// As [`Self::check_processes`], but this node may exit.
    pub fn check_processes_but(&mut self, but: Option<NodeId>) -> Result<(), LocalClusterError> {
        let nodes = self.nodes.iter_mut().filter(|(id, _)| Some(**id) != but).map(|(_, node)| &mut node.daemon);
        let daemons = nodes.chain(self.coordinators.iter_mut().map(|coordinator| &mut coordinator.daemon));
        daemons.filter_map(|daemon| daemon.process.as_mut()).try_for_each(Process::check)
    }

    /// Asks every process to stop, and kills those that have not stopped after a while.
    pub fn stop(mut self) {
        let mut processes: Vec<Process> = self.daemons().filter_map(|daemon| daemon.process.take()).collect();
        processes.iter_mut().for_each(Process::ask_to_stop);
        let deadline = Instant::now() + STOP_DEADLINE;
        for process in processes {
            process.wait_stopped(deadline);
        }
    }

    /// A client of the coordinator under one of the names in this type's constants.
    ///
    /// # Errors
    /// [`LocalClusterError::Connection`].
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
        Ok(self.identity(name).connection(&coordinator.url, &coordinator.ca, deadline).client()?)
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
        self.coordinators.get(coordinator).map(|coordinator| coordinator.daemon.directory.as_path())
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

    /// Returns the program that runs the daemons.
    #[must_use]
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// The coordinators, and then the nodes.
    fn daemons(&mut self) -> impl Iterator<Item = &mut Daemon> {
        let coordinators = self.coordinators.iter_mut().map(|coordinator| &mut coordinator.daemon);
        coordinators.chain(self.nodes.values_mut().map(|node| &mut node.daemon))
    }

    fn take_node(&mut self, id: NodeId) -> Option<Process> {
        self.nodes.get_mut(&id)?.daemon.process.take()
    }

    fn take_coordinator(&mut self, place: usize) -> Option<Process> {
        self.coordinators.get_mut(place)?.daemon.process.take()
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
                    let reason = report.unreachable.as_deref().unwrap_or("no response");
                    return Some(format!("node {id} does not respond: {reason}"));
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

fn keep_journal(config: &mut NodeConfig) {
    config.node.journal = Some("journal".into());
    config.node.allow_backups_on_data_disk = Some(true);
}

fn write_node_config(
    directory: &Path,
    id: NodeId,
    quic: SocketAddr,
    http: SocketAddr,
    roster: Option<PathBuf>,
) -> Result<(), LocalClusterError> {
    let config = NodeConfig {
        node: NodeSection {
            id,
            genesis: PathBuf::from("..").join(GENESIS_FILE),
            roster,
            roster_pin: None,
            replacements_need_consent: None,
            keys: "keys".into(),
            vm_generation_id_file: None,
            data: "data".into(),
            journal: None,
            allow_backups_on_data_disk: None,
            allow_unprotected_memory: true,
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
    write_toml(&directory.join(CONFIG_FILE), &config)
}

pub(super) fn write_toml<T: Serialize>(path: &Path, value: &T) -> Result<(), LocalClusterError> {
    Ok(files::write_new(path, toml_text(value).as_bytes(), MODE_PUBLIC)?)
}

fn toml_text<T: Serialize>(value: &T) -> String {
    toml::to_string_pretty(value).expect("configurations have only values that TOML can hold")
}

const CONFIG_FILE: &str = "config.toml";
/// The largest configuration file that is read back.
const CONFIG_BYTES_MAX: usize = 256 * 1024;
const LOG_FILE: &str = "log";
const FOUNDING_LOG_FILE: &str = "found.log";

/// The consensus library writes a line for every message at `info`.
const NODE_LOG_FILTER: &str = "info,openraft=warn";
/// Interval at which a starting cluster's status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of one status request.
const POLL_DEADLINE: Duration = Duration::from_secs(3);
/// Time for all processes together to shut down gracefully.
const STOP_DEADLINE: Duration = Duration::from_secs(5);
