//! A running node: it opens the stores, joins Raft, gets confirmed, serves requests, and shuts down cleanly.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::watch;
use warifu_archive::{Archive, StoreInfo};
use warifu_core::registry::Registry as _;
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_daemon::connections::{Port, serve_plain};
use warifu_daemon::health;
use warifu_protocol::transport::{PeerClient, Role, Server};
use warifu_protocol::{AuditEvent, Checkpoint, Command, Genesis};

use super::admin::AdminService;
use super::http::{self, Pages};
use super::start_files::{StartFiles, check_entry, unused_setting};
use super::store_pin;
use crate::background::archive::Archiver;
use crate::background::backup::points::BackupService;
use crate::background::backup::site_check;
use crate::background::census;
use crate::background::destroy::DestroyService;
use crate::background::directory;
use crate::background::inbox;
use crate::background::leader_changes::LeaderChanges;
use crate::background::peer_comparison;
use crate::background::retention;
use crate::background::shred::ShredService;
use crate::background::stale_leader;
use crate::background::{drain, membership, step_down};
use crate::base::blocking;
use crate::base::bulk::Bulk;
use crate::base::bulk::pace::Pace;
use crate::base::bulk::thread::BulkThread;
use crate::base::clock::{self, ClockWatch};
use crate::base::durable;
use crate::base::last_read::LastRead;
use crate::base::metrics::NodeMetrics;
use crate::base::vm_clone::VmCloneWatch;
use crate::daemon::run_markers;
use crate::disk::config::NodeConfig;
use crate::disk::kek_manager::KekManager;
use crate::disk::local::Mark;
use crate::disk::local::{LocalStore, open_compacted};
use crate::disk::placement;
use crate::disk::placement::Storage;
use crate::disk::store::DatabaseOptions;
use crate::replicated::adapter::{Inspector, NodeRaft, NodeState, members};
use crate::replicated::admission;
use crate::replicated::clock_doubt;
use crate::replicated::context::NodeContext;
use crate::replicated::current::{CurrentCluster, OwnKeys};
use crate::replicated::migrate::adopt_raft_log;
use crate::replicated::point_slot::PointSlot;
use crate::replicated::raft;
use crate::replicated::raft::{RaftConfig, RaftHandle};
use crate::replicated::roster_trust::FILE_REFUSED;
use crate::replicated::snapshot_offers::SnapshotOffers;
use crate::replicated::snapshot_verifier::SnapshotVerifier;
use crate::replicated::stale_entries::StaleEntries;
use crate::replicated::state::StateDatabase;
use crate::services::audit::AuditService;
use crate::services::backfill::Backfill;
use crate::services::ceremony::CeremonyService;
use crate::services::confirm::ConfirmService;
use crate::services::consent::ConsentService;
use crate::services::disks::Disks;
use crate::services::fence;
use crate::services::generation::GenerationService;
use crate::services::journal::Journal;
use crate::services::journal_watch::JournalWatch;
use crate::services::order::OrderService;
use crate::services::origins::OriginProofs;
use crate::services::plans::PlanService;
use crate::services::refusals::Refusals;
use crate::services::rpc::NodeRpc;
use crate::services::search_index::SearchedLogs;
use crate::services::sign::SignService;
use crate::services::stop::StopService;
use crate::services::submission::SubmissionService;
use crate::services::witness::WitnessService;

/// The interval at which clocks are compared and expired nonces dropped.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which the audit checkpoint is offered to the others, if the log has grown.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// The time that the whole shutdown may take.
pub const SHUTDOWN_DEADLINE: Duration = Duration::from_secs(10);

/// Runs a node until `shutdown` becomes true.
///
/// # Errors
/// When the node cannot start; the error says who must act.
pub async fn run(config: NodeConfig, mut shutdown: watch::Receiver<bool>) -> anyhow::Result<()> {
    if warifu_protocol::versions::is_next() {
        tracing::warn!("this process is configured to simulate the next version; use this for tests only");
    }
    if let Some(note) = unused_setting(&config) {
        tracing::warn!("{note}");
    }
    let node = Node::open(config).await?;
    let served = node.serve(&mut shutdown).await;
    node.shut_down().await;
    served
}

/// Everything that runs.
struct Node {
    config: NodeConfig,
    context: NodeContext,
    kek_manager: Arc<KekManager>,
    raft: NodeRaft,
    stale: Arc<StaleEntries>,
    orders: Arc<OrderService>,
    signing: Arc<SignService>,
    ceremonies: Arc<CeremonyService>,
    stops: Arc<StopService>,
    witness: Arc<WitnessService>,
    archiver: Arc<Archiver>,
    backfill: Arc<Backfill>,
    origins: Arc<OriginProofs>,
    plans: Arc<PlanService>,
    key_generation: Arc<GenerationService>,
    searched: Arc<SearchedLogs>,
    snapshots: Arc<SnapshotOffers>,
    backups: Arc<BackupService>,
    journal_watch: Arc<JournalWatch>,
    confirm: parking_lot::Mutex<Option<ConfirmService>>,
    generation: parking_lot::Mutex<Option<VmCloneWatch>>,
    replicated: Arc<NodeState>,
    server: parking_lot::Mutex<Option<Server>>,
    /// Ends the background work.
    shutdown: watch::Sender<bool>,
    /// Ends the socket, which a node that has stopped for good still serves.
    closing: watch::Sender<bool>,
}

impl Node {
    async fn open(config: NodeConfig) -> anyhow::Result<Self> {
        if config.background.normal_priority {
            blocking::keep_priority();
        }
        let id = config.node.id;
        let StartFiles { genesis, roster: mut trust, keys } = StartFiles::read(&config)?;
        let file = trust.file.as_ref().map(|file| file.cluster().clone());
        let identity = keys.identity(id, genesis.cluster());
        fence::refuse_retired_start(&config, &identity.public_key()).await?;
        let founders_entry = genesis.node(id).filter(|entry| entry.identity == identity.public_key());
        // Only a founder votes from the first entry on. Any other store may have forgotten a vote of its node.
        let founder = file.is_none() && founders_entry.is_some();
        let data = config.node.data.clone();
        if !config.local_store().exists() {
            run_markers::refuse_if_it_has_run(&config, genesis.cluster())
                .with_context(|| format!("there is no store in {}", data.display()))?;
            anyhow::bail!(
                "there is no store in {}: run `warifu-node found` if this is the first start of a new node; do NOT do so if a disk was lost, because officers must then repair the node by order",
                data.display()
            );
        }
        placement::close_to_others(&data)?;
        let (mut state, local) = {
            let (config, genesis, data) = (config.clone(), Arc::clone(&genesis), data.clone());
            blocking::run(move || open_stores(&config, genesis, &data)).await.context("opening the stores")??
        };
        state.keep_serials(keys.serials_cipher()?);
        let local = Arc::new(local);
        let own = OwnKeys {
            node: id,
            tls_spki: keys.tls.spki_hash(),
            identity: identity.public_key(),
            store: local.meta().store,
        };
        let gate = Arc::new(Gate::new(local.meta().boot));
        let (current, trust) = {
            let (state, own, addresses, gate) =
                (state.clone(), own.clone(), config.peer_addresses(), Arc::clone(&gate));
            let settings = config.node.clone();
            let open = move || {
                let view = state.view().context("the state store")?;
                let applied = view.cluster().context("the state store")?;
                // Under a legacy genesis, only a pin keeps a leader from hiding the conversion from a new store.
                if trust.pin.is_none() && !applied.is_strict() && trust.is_new_store(&applied) {
                    trust.pin = store_pin::from_journal(&settings, &trust.genesis);
                }
                trust.check_file(&view).context(FILE_REFUSED)?;
                let trust = Arc::new(trust);
                let current =
                    CurrentCluster::open(&view, file, own, founder, addresses, gate).context("the state store")?;
                anyhow::Ok((Arc::new(current.checked_by(Arc::clone(&trust))), trust))
            };
            blocking::run(open).await.context("reading the roster")??
        };
        check_entry(&current.cluster(), id, &own.identity, own.tls_spki)?;
        run_markers::leave_markers(&config, genesis.cluster());
        make_trial_journal_directory(&config, &local)?;
        let number = current.cluster().store_number(id);
        let info = StoreInfo { cluster: genesis.cluster(), node: id, store: own.store, number };
        local.attach_archive(Archive::new(&config.archive_directory(), Some(&config.archive_keys())).store(info));
        if current.cluster().node(id).is_some_and(|entry| entry.sealing_key != *keys.sealing.public()) {
            tracing::warn!(
                "sealing.key is not the key that the roster names for this node; the node will refuse its packets of imported keys"
            );
        }
        record_start(&local).await?;
        let metrics = NodeMetrics::register();
        // The watch starts before the first nonce is made, so that no clone of this machine with nonces goes unnoticed.
        let generation = VmCloneWatch::start(config.node.vm_generation_id_file.clone())?;
        let source = config.kek_source().context("the key-encryption key")?;
        let kek = if source.directory().is_some() { "file" } else { "pkcs11" };
        let (settings, roster) = (config.clone(), Arc::clone(&current));
        let kek_manager = Arc::new(KekManager::new(
            id,
            genesis.cluster(),
            source,
            Box::new(move || settings.kek_age_millis_max(&roster.cluster().policy)),
            Arc::clone(&local),
            Arc::clone(&gate),
        ));
        kek_manager.reach().await;
        let roster = current.peers();
        let peers = PeerClient::new(&keys.tls, Arc::clone(&roster) as _).context("the QUIC client")?;
        let starts = local.run_blocking(LocalStore::starts).await.context("reading the starts")??;
        gate.note_shut_out(&admission::check(id, &gate, &current, &starts, &peers).await?);
        let rank = current.cluster().nodes.iter().filter(|node| node.id < id).count() as u64;
        let started = clock::boot_millis();
        let held = local.run_blocking(LocalStore::open_holds).await.context("reading the holds")??;
        let holds = Arc::new(Holds::new(held, rank, started));
        let context = NodeContext { identity, current, state, local, gate, holds, peers, metrics };
        let NodeContext { current, state, local, gate, holds, peers, metrics, .. } = context.clone();
        let snapshots = Arc::new(SnapshotOffers::default());
        let judge = SnapshotVerifier::new(context.clone(), &data, Arc::clone(&snapshots), trust);
        let replicated = NodeState::new(
            id,
            state.clone(),
            Arc::clone(&local),
            Arc::clone(&gate),
            Arc::clone(&holds),
            metrics.clone(),
            Arc::clone(&current),
            data.clone(),
        );
        let (owner, directory) = (context.clone(), config.node.journal.clone());
        let journal = blocking::run(move || Journal::open(owner, directory)).await?.context("the journal")?;
        let slot = Arc::new(PointSlot::default());
        let replicated =
            Arc::new(replicated.judged_by(judge).freezing_into(journal.is_some().then(|| Arc::clone(&slot))));
        replicated.record_missing().await.context("the audit log")?;
        let (keeper, raft_log) = (Arc::clone(&local), data.join("raft/raft.redb"));
        blocking::run(move || adopt_raft_log(&keeper, &raft_log)).await?.context("keeping the Raft log's records")?;
        let raft_config = RaftConfig {
            cache_bytes: config.store.log_cache_bytes,
            election_min: config.raft.election_min,
            election_max: config.raft.election_max,
            heartbeat: config.raft.heartbeat,
            snapshot_every: config.raft.snapshot_entries,
            entries_kept: config.raft.snapshot_entries / 4,
            snapshot_bytes_max: config.raft.snapshot_bytes_max.unwrap_or(raft::SNAPSHOT_BYTES_MAX),
            bootstrap: founder.then(|| members(&genesis)),
            writes: Some(metrics.raft_writes.clone()),
            ..RaftConfig::new(id, data.join("raft"))
        };
        let inspector = Arc::new(Inspector::new(current).trying_on(state.clone()).asking_peers(context.clone()));
        let stale = inspector.stale();
        let raft =
            RaftHandle::start(raft_config, peers, Arc::clone(&replicated), inspector).await.context("consensus")?;
        let pace = Arc::new(Pace::new(config.background.sign_latency_max));
        let refusals = Arc::new(Refusals::new(Arc::clone(&local), metrics.clone()));
        let bulk = || Bulk::start(Arc::clone(&pace)).context("the thread for bulk work");
        // Ceremonies compute for seconds, and the trial of a key would wait behind them until it is made elsewhere.
        let (key_tests, ceremonies) = (bulk()?, bulk()?);
        let signing = Arc::new(SignService::new(id, state, local, gate, holds, metrics, key_tests));
        let disks =
            Disks { context: context.clone(), raft: raft.clone(), journal: journal.clone(), data: data.clone() };
        let orders = Arc::new(OrderService::new(context.clone(), raft.clone(), Arc::clone(&refusals), disks));
        let batch = config.background.batch;
        let ceremonies =
            Arc::new(CeremonyService::new(context.clone(), Arc::clone(&orders), ceremonies, batch, keys.sealing));
        let stops = Arc::new(StopService {
            context: context.clone(),
            orders: Arc::clone(&orders),
            refusals: Arc::clone(&refusals),
            journal: journal.clone(),
        });
        let backups = Arc::new(BackupService {
            context: context.clone(),
            orders: Arc::clone(&orders),
            journal,
            slot,
            checker: site_check::SiteChecker::open(config.clone(), context.local.meta().store),
            data: data.clone(),
        });
        let journal_watch = Arc::new(JournalWatch::new(context.clone(), backups.journal.clone()));
        let confirm = ConfirmService {
            context: context.clone(),
            orders: Arc::clone(&orders),
            signing: Arc::clone(&signing),
            replicated: Arc::clone(&replicated),
            journal: Arc::clone(&journal_watch),
        };
        let witness = Arc::new(WitnessService::new(context.clone()));
        let archiver =
            Archiver::new(context.clone(), Arc::clone(&genesis), Arc::clone(&witness), config.archive.clone());
        let backfill = Arc::new(Backfill::new(context.clone(), replicated.progress()));
        let searched = Arc::new(SearchedLogs::new(Arc::clone(&context.local), data.join("index")));
        let audit = AuditService::new(
            context.clone(),
            Arc::clone(&orders),
            Arc::clone(&witness),
            Arc::clone(&refusals),
            Arc::clone(&searched),
            kek,
        );
        let origins = Arc::new(OriginProofs::new(context.clone()));
        let key_generation = GenerationService::new(
            context.clone(),
            Arc::clone(&genesis),
            Arc::clone(&orders),
            Arc::clone(&origins),
            pace,
        );
        let key_generation = Arc::new(key_generation.context("the thread for key generation")?);
        let plans = Arc::new(PlanService::new(context.clone(), Arc::clone(&genesis), &data));
        let rpc = NodeRpc {
            raft: raft.service(),
            signing: Arc::clone(&signing),
            orders: Arc::clone(&orders),
            stops: Arc::clone(&stops),
            ceremonies: Arc::clone(&ceremonies),
            witness: Arc::clone(&witness),
            backfill: Arc::clone(&backfill),
            generation: Arc::clone(&key_generation),
            origins: Arc::clone(&origins),
            journal: Arc::clone(&journal_watch),
            audit: Arc::new(audit),
            plans: Arc::clone(&plans),
            refusals,
        };
        let server = Server::start(config.listen.quic, &keys.tls, roster, &Role::ALL, Arc::new(rpc))
            .context("the QUIC endpoint")?;
        tracing::info!(node = %id, quic = %server.local_addr(), cluster = %genesis.cluster(), "started");
        Ok(Self {
            config,
            context,
            kek_manager,
            raft,
            stale,
            orders,
            signing,
            ceremonies,
            stops,
            witness,
            archiver: Arc::new(archiver),
            backfill,
            origins,
            plans,
            key_generation,
            searched,
            snapshots,
            backups,
            journal_watch,
            confirm: parking_lot::Mutex::new(Some(confirm)),
            generation: parking_lot::Mutex::new(Some(generation)),
            replicated,
            server: parking_lot::Mutex::new(Some(server)),
            shutdown: watch::Sender::new(false),
            closing: watch::Sender::new(false),
        })
    }

    async fn serve(&self, shutdown: &mut watch::Receiver<bool>) -> anyhow::Result<()> {
        let port = Port::new(health::CONNECTIONS_MAX);
        let pages = Arc::new(Pages {
            stored: LastRead::default(),
            port: Arc::clone(&port),
            context: self.context.clone(),
            orders: Arc::clone(&self.orders),
            witness: Arc::clone(&self.witness),
            data: self.config.node.data.clone(),
            archive: self.config.archive_directory(),
        });
        let admin = Arc::new(AdminService {
            orders: Arc::clone(&self.orders),
            context: self.context.clone(),
            signing: Arc::clone(&self.signing),
            kek_manager: Arc::clone(&self.kek_manager),
            witness: Arc::clone(&self.witness),
            archiver: Arc::clone(&self.archiver),
            snapshots: Arc::clone(&self.snapshots),
            journal: Arc::clone(&self.journal_watch),
            backups: Arc::clone(&self.backups),
            drain_turn: tokio::sync::Mutex::default(),
            submissions: SubmissionService { orders: Arc::clone(&self.orders), stops: Arc::clone(&self.stops) },
            consent: ConsentService { context: self.context.clone(), orders: Arc::clone(&self.orders) },
        });
        let address = self.config.listen.http;
        let listener =
            tokio::net::TcpListener::bind(address).await.with_context(|| format!("cannot listen on TCP {address}"))?;
        let http = serve_plain(listener, port, http::router(pages));
        self.follow_log();
        tokio::select! {
            _ = shutdown.wait_for(|is_due| *is_due) => Ok(()),
            served = http => served.context("serving HTTP"),
            served = admin.run(self.config.admin_socket(), self.closing.subscribe()) => served.context("serving the administrator"),
            Err(error) = self.begin_work() => Err(error),
            () = self.watch() => Ok(()),
            () = self.watch_generation() => Ok(()),
        }
    }

    /// Runs a task until the shutdown, which drops it wherever it waits. Every task survives a crash at such a place.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Tokio's code for tasks is large, and without the box it would be compiled once for each type of future.
        tokio::spawn(until_shutdown(self.shutdown.subscribe(), task.boxed()));
    }

    /// Starts the tasks that a node needs even while it only waits.
    fn follow_log(&self) {
        let current = Arc::clone(&self.context.current);
        self.spawn(membership::run(self.raft.clone(), current, self.context.changes()));
        self.spawn(stale_leader::run(self.raft.clone(), Arc::clone(&self.stale)));
        self.spawn(clock_doubt::run(self.context.clone()));
        self.spawn(step_down::run(Arc::clone(&self.orders)));
        let (compared, context) = (Arc::clone(&self.orders.peer_watch), self.context.clone());
        self.spawn(peer_comparison::run(compared, context, self.raft.clone()));
        if let Some(confirm) = self.confirm.lock().take() {
            self.spawn(confirm.run(self.replicated.progress()));
        }
        self.spawn(Arc::clone(&self.journal_watch).run());
        if let Some(journal) = &self.backups.journal {
            self.spawn(Arc::clone(journal).run(self.replicated.progress()));
        }
    }

    /// Starts all other tasks once the node no longer waits. A log's version never falls, so none of them looks at it.
    async fn begin_work(&self) -> anyhow::Result<()> {
        if let Some(reason) = self.context.gate.waiting() {
            tracing::warn!("{reason}");
            self.replicated.progress().wait_for(|_| self.context.gate.waiting().is_none()).await?;
            tracing::info!(version = self.context.current.log_version(), "the log has a version that this node serves");
        }
        self.spawn(Arc::clone(&self.ceremonies).run(self.replicated.progress()));
        self.spawn(Arc::clone(&self.key_generation).run(self.replicated.progress()));
        self.spawn(Arc::clone(&self.plans).run());
        self.spawn(Arc::clone(&self.origins).run());
        self.spawn(Arc::clone(&self.stops).run());
        self.spawn(Arc::clone(&self.witness).run());
        self.spawn(Arc::clone(&self.archiver).run(self.shutdown.subscribe()));
        let (state, thread) =
            (self.context.state.clone(), BulkThread::start().context("the thread for the audit index")?);
        self.spawn(Arc::clone(&self.searched).run(state, thread, self.context.changes()));
        self.spawn(Arc::clone(&self.backfill).run());
        tokio::spawn(Arc::new(DestroyService::new(self.context.clone())).run(self.shutdown.subscribe()).boxed());
        let shred = ShredService::new(self.context.clone(), Arc::clone(&self.kek_manager));
        self.spawn(Arc::new(shred).run());
        self.spawn(retention::run(self.context.clone()));
        self.spawn(census::run(self.context.state.clone()));
        let (orders, state) = (Arc::clone(&self.orders), self.context.state.clone());
        self.spawn(inbox::run(orders, state, self.context.changes()));
        self.spawn(directory::run(self.context.clone()));
        self.spawn(Arc::clone(&self.kek_manager).run());
        self.spawn(Arc::clone(&self.backups).run());
        Ok(())
    }

    /// Drops every nonce when this virtual machine goes on from an image: a copy of it may have them too.
    async fn watch_generation(&self) {
        let Some(mut generation) = self.generation.lock().take() else { return };
        loop {
            let sign = generation.changed().await.label();
            self.context.metrics.vm_generations.with_label_values(&[sign]).inc();
            tracing::warn!(sign, "the VM generation has changed; dropping all nonces");
            self.signing.drop_nonces();
            // `forget` waits for the running round, which must not delay the handling of the next change.
            tokio::spawn(Arc::clone(&self.key_generation).forget());
        }
    }

    /// Ages nonces, compares clocks, and offers checkpoints.
    async fn watch(&self) {
        let mut clocks = ClockWatch::start();
        let mut interval = tokio::time::interval(WATCH_INTERVAL);
        let mut offered = (tokio::time::Instant::now(), 0);
        let mut news = LeaderChanges::default();
        loop {
            interval.tick().await;
            if self.context.gate.stopped_for_good().is_some() {
                return self.stand_still().await;
            }
            let raft = self.raft.status();
            if news.is_new(raft.leader) {
                match (raft.leader, raft.leaderless()) {
                    (None, reason) => tracing::warn!("{}", reason.unwrap_or_default()),
                    (Some(leader), _) => tracing::info!(%leader, term = raft.term, "the cluster has a leader"),
                }
            }
            // The machine may have been suspended and copied, and a nonce that is used twice reveals the share.
            if clocks.jumped() {
                tracing::warn!("the clocks disagree on the elapsed time; dropping all nonces");
                self.signing.drop_nonces();
            }
            self.signing.tick();
            if let Err(error) = self.context.local.note_damaged_shares().await {
                tracing::error!(error = &error as &dyn std::error::Error, "cannot record damaged shares");
            }
            if offered.0.elapsed() >= CHECKPOINT_INTERVAL {
                offered.0 = tokio::time::Instant::now();
                if let Ok(Ok(checkpoint)) = self.context.local.run_blocking(LocalStore::checkpoint).await
                    && checkpoint.size > offered.1
                    && self.context.gate.is_open()
                {
                    offered.1 = checkpoint.size;
                    self.offer(checkpoint);
                }
            }
        }
    }

    /// Leaves Raft and ends all work. The process stays, so that it can say why.
    async fn stand_still(&self) {
        self.signing.drop_nonces();
        let _ = self.shutdown.send(true);
        self.raft.shutdown().await;
        std::future::pending().await
    }

    fn offer(&self, checkpoint: Checkpoint) {
        let (orders, command) =
            (Arc::clone(&self.orders), Command::CheckpointWitnessed(self.context.identity.sign(checkpoint)));
        tokio::spawn(async move { orders.propose(command).await });
    }

    async fn shut_down(self) {
        self.context.gate.shut_down();
        drain::finish(&self.orders, "it is stopping").await;
        self.signing.drop_nonces();
        let _ = self.shutdown.send(true);
        let _ = self.closing.send(true);
        let server = self.server.lock().take();
        let ended = tokio::time::timeout(SHUTDOWN_DEADLINE, async {
            if let Some(server) = server {
                server.shutdown().await;
            }
            self.raft.shutdown().await;
            self.context.peers.shutdown().await;
            // The write below fails as this one does, and reports it.
            let _ = self.context.local.run_blocking(|local| local.store_clocks(clock::doubt())).await;
            self.context.local.record_event(AuditEvent::Stopped).await
        });
        match ended.await {
            Ok(Ok(())) => tracing::info!("stopped"),
            Ok(Err(error)) => tracing::error!(
                error = &error as &dyn std::error::Error,
                "stopped, but could not write the final audit log entry"
            ),
            Err(_) => tracing::error!("some tasks did not stop in time"),
        }
    }
}

fn open_stores(config: &NodeConfig, genesis: Arc<Genesis>, data: &Path) -> anyhow::Result<(StateDatabase, LocalStore)> {
    let options = |cache_bytes| DatabaseOptions { cache_bytes };
    let cluster = genesis.cluster();
    let database =
        open_compacted(&config.local_store(), options(config.store.local_cache_bytes), config.archive.segment_entries)
            .context("the local store")?;
    let local = LocalStore::open_locked(database, config.node.id, cluster).context("the local store")?;
    fence::refuse_stopped(&local)?;
    let state = StateDatabase::open(&data.join("state.redb"), options(config.store.state_cache_bytes), genesis)
        .context("the state store")?;
    let view = state.view().context("the state store")?;
    if let Some(outdated) = warifu_core::registry::ProgramOutdated::look(&view).context("the state store")? {
        return Err(outdated).context("this node's binary was downgraded");
    }
    state.begin_census().context("the state store")?;
    local.note_log_time(view.time().context("the state store")?);
    let skew_millis = view.cluster().context("the state store")?.policy.clock_skew_millis_max;
    clock::watch_jumps(skew_millis, local.stored_doubt().context("the local store")?);
    Ok((state, local))
}

async fn record_start(local: &LocalStore) -> anyhow::Result<()> {
    let meta = local.meta();
    let event = AuditEvent::Started {
        store: meta.store,
        incarnation: meta.incarnation,
        boot: meta.boot,
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    local.record_event(event).await.context("the audit log cannot be written")
}

async fn until_shutdown(mut shutdown: watch::Receiver<bool>, task: BoxFuture<'static, ()>) {
    tokio::select! {
        _ = shutdown.wait_for(|is_due| *is_due) => {}
        () = task => {}
    }
}

/// Creates the directory for a trial's first journal. Any other missing directory may be a volume that is not mounted.
fn make_trial_journal_directory(config: &NodeConfig, local: &LocalStore) -> anyhow::Result<()> {
    if let Some(directory) = &config.node.journal
        && Storage::of(config).is_waived()
        && local.mark(Mark::JournalBytes)? == 0
        && !directory.exists()
    {
        durable::create_directory(directory)?;
    }
    Ok(())
}
