//! The stores of sites without their daemons: what the measured processes do with them, and what other sites are given.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use rand::Rng as _;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use tokio::runtime::Runtime;
use tokio::task::block_in_place;
use warifu_core::registry::{Registry as _, StateStore as _, table};
use warifu_core::signer::ShareRecord;
use warifu_core::site::AuditWrite;
use warifu_measure::{Latencies, Memory, Spread};
use warifu_node::clock;
use warifu_node::cluster::current::{CurrentCluster, OwnKeys};
use warifu_node::config::StoreSection;
use warifu_node::gate::Gate;
use warifu_node::holds::Holds;
use warifu_node::kek::FileKek;
use warifu_node::local::LocalStore;
use warifu_node::metrics::NodeMetrics;
use warifu_node::raft::{AppliedEntry, AppliedPayload, ReplicatedState as _, StateSnapshot as _};
use warifu_node::replicated::NodeState;
use warifu_node::state::StateDatabase;
use warifu_node::store::DatabaseOptions;
use warifu_protocol::wire::{NotYet, Verdict};
use warifu_protocol::{AuditEntry, AuditEvent, Blob, Epoch, Genesis, NodeId};
use warifu_testkit::node;
use warifu_threshold::ed25519::identifier;

use super::copies;
use super::dealt::DealtKeys;
use super::generator::{CEREMONY, Feed, credential_id};
use super::report::{HolderReport, Reads, Service, StoreSizes};

/// Entries in one transaction: as many as the node's own adapter takes, when so many wait.
const ENTRIES_PER_APPLY: usize = 256;
/// How much rarer the whole work for a signature is done than reads are.
const READS_PER_WRITE: u64 = 10;
/// Seed of the ids that are read: any, but the same each time.
const READ_SEED: u64 = 7;

/// Shares that a site is given in one transaction.
const SHARES_PER_WRITE: usize = 16_384;

/// Below the directory of a site.
const KEK: &str = "keys/kek";
const STATE: &str = "data/state.redb";
const LOCAL: &str = "data/local.redb";
const SNAPSHOT: &str = "snapshot";
const POSITION: &str = "snapshot-position";
const INSTALLED: &str = "installed.redb";

/// Stores of one node, opened as its daemon opens them.
struct Holder {
    directory: PathBuf,
    database: StateDatabase,
    local: Arc<LocalStore>,
    node: NodeState,
    keys: DealtKeys,
    runtime: Runtime,
    /// Entries that were applied here.
    entries: u64,
}

/// Applies the first ceremony, and copies its credentials until there are `end`.
pub(super) fn fill(directory: &Path, ceremony: Vec<Feed>, end: u64) -> anyhow::Result<()> {
    let mut holder = Holder::open(directory, STATE)?;
    let pairs =
        |holder: &Holder| anyhow::Ok(holder.database.view()?.scan(&[table::HASHED_FROM], &[u8::MAX], usize::MAX)?);
    let before = pairs(&holder)?;
    ceremony.into_iter().try_for_each(|feed| holder.take(feed))?;
    let file = holder.directory.join(SNAPSHOT);
    copies::write_snapshot([&before, &pairs(&holder)?], end, File::create(&file)?)?;
    let applied = holder.node.applied()?;
    let index = applied.position.context("the node has never run")?.index;
    holder.database.install_snapshot(move || File::open(&file), index, holder.database.position()?)?;
    holder.runtime.block_on(deal(&holder.local, &holder.keys, CEREMONY..end))
}

/// Applies what is fed, reads, and writes a snapshot.
pub(super) fn load(
    directory: &Path,
    credentials: u64,
    reads: u64,
    feeds: impl IntoIterator<Item = Feed>,
) -> anyhow::Result<HolderReport> {
    let mut holder = Holder::open(directory, STATE)?;
    let (empty, start) = (Memory::own()?, Instant::now());
    let mut applying = Duration::ZERO;
    for feed in feeds {
        let since = Instant::now();
        holder.take(feed)?;
        applying += since.elapsed();
    }
    let (loading, loaded) = (start.elapsed(), Memory::own()?);
    holder.check(credentials)?;
    let read = holder.read(credentials, reads)?;
    let mut left = reads.div_ceil(READS_PER_WRITE);
    let alone = holder.serve(credentials, || left.checked_sub(1).inspect(|less| left = *less).is_some())?;
    let is_written = AtomicBool::new(false);
    let (snapshot, beside_snapshot) = std::thread::scope(|scope| {
        let serving = scope.spawn(|| holder.serve(credentials, || !is_written.load(Ordering::Relaxed)));
        let snapshot = holder.snapshot();
        is_written.store(true, Ordering::Relaxed);
        anyhow::Ok((snapshot?, serving.join().ok().context("the serving thread panicked")??))
    })?;
    Ok(HolderReport {
        empty: Some(empty),
        settled: loaded,
        end: Memory::own()?,
        seconds: loading.as_secs_f64(),
        busy_seconds: applying.as_secs_f64(),
        snapshot_seconds: Some(snapshot.as_secs_f64()),
        entries: holder.entries,
        root: holder.database.root()?,
        certificate_bytes: 0,
        reads: Some(read),
        service: Some(Service { alone, beside_snapshot }),
        sizes: StoreSizes {
            state_bytes: size(&holder.directory.join(STATE))?,
            local_bytes: size(&holder.directory.join(LOCAL))?,
            snapshot_bytes: size(&holder.directory.join(SNAPSHOT))?,
        },
    })
}

/// Opens stores that are there, and reads.
pub(super) fn reopen(directory: &Path, credentials: u64, reads: u64) -> anyhow::Result<HolderReport> {
    let start = Instant::now();
    let holder = Holder::open(directory, STATE)?;
    let (opening, opened) = (start.elapsed(), Memory::own()?);
    holder.check(credentials)?;
    let reads = holder.read(credentials, reads)?;
    holder.report(opening, opened, Some(reads))
}

/// Installs the snapshot into an empty registry.
pub(super) fn install(directory: &Path) -> anyhow::Result<HolderReport> {
    let holder = Holder::open(directory, INSTALLED)?;
    let source = holder.directory.join(SNAPSHOT);
    let applied = postcard::from_bytes(&std::fs::read(holder.directory.join(POSITION))?)?;
    let start = Instant::now();
    let file = File::open(&source).with_context(|| format!("cannot open {}", source.display()))?;
    holder.runtime.block_on(holder.node.install(applied, Box::new(BufReader::new(file))))?;
    let report = holder.report(start.elapsed(), Memory::own()?, None)?;
    [SNAPSHOT, INSTALLED].iter().try_for_each(|file| std::fs::remove_file(holder.directory.join(file)))?;
    Ok(report)
}

/// Gives another site the measured one's registry, as if it had applied the same log.
pub(crate) fn copy_registry(directory: &Path, to: NodeId) -> anyhow::Result<()> {
    let copy = site(directory, to).join(STATE);
    std::fs::copy(site(directory, node(1)).join(STATE), &copy).context("cannot copy the registry")?;
    // It counts the commits of the store that was there.
    std::fs::remove_file(copy.with_added_extension("acknowledged"))?;
    Ok(File::open(copy)?.sync_all()?)
}

/// Gives another site its shares.
pub(super) async fn deal_to(directory: &Path, node: NodeId, credentials: u64) -> anyhow::Result<()> {
    let (local, keys) = (block_in_place(|| open_local(directory, node))?, DealtKeys::deal(identifier(node))?);
    deal(&local, &keys, 0..credentials).await
}

async fn deal(local: &LocalStore, keys: &DealtKeys, numbers: Range<u64>) -> anyhow::Result<()> {
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_by_cached_key(|number| credential_id(*number));
    for some in numbers.chunks(SHARES_PER_WRITE) {
        let share = |number: &u64| ShareRecord::new(credential_id(*number), Epoch(1), &keys.of(*number).share);
        local.store_shares(&Vec::from_iter(some.iter().map(share))).await?;
    }
    Ok(())
}

pub(crate) fn open_local(directory: &Path, node: NodeId) -> anyhow::Result<LocalStore> {
    let (own, options) =
        (site(directory, node), DatabaseOptions { cache_bytes: StoreSection::default().local_cache_bytes });
    let kek = Arc::new(FileKek::open(&own.join(KEK)).context("the key-encryption key")?);
    Ok(LocalStore::open(&own.join(LOCAL), options, kek, node, genesis(directory)?.cluster())?)
}

impl Holder {
    fn open(directory: &Path, state: &str) -> anyhow::Result<Self> {
        let (node, genesis) = (node(1), Arc::new(genesis(directory)?));
        let (local, directory) = (Arc::new(open_local(directory, node)?), site(directory, node));
        let entry = genesis.node(node).context("node 1 is not in the genesis")?;
        let own = OwnKeys { node, tls_spki: entry.tls_spki, identity: entry.identity, store: local.meta().store };
        let database = StateDatabase::open(&directory.join(state), state_options(), genesis)?;
        let gate = Arc::new(Gate::new(local.meta().boot));
        let current = CurrentCluster::open(&database.view()?, None, own, true, BTreeMap::new(), Arc::clone(&gate))?;
        let applied = NodeState::new(
            node,
            database.clone(),
            Arc::clone(&local),
            gate,
            Arc::new(Holds::new(Vec::new(), 0, clock::boot_millis())),
            NodeMetrics::register(),
            Arc::new(current),
            directory.clone(),
        );
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
        let keys = DealtKeys::deal(identifier(node))?;
        Ok(Self { directory, database, local, node: applied, keys, runtime, entries: 0 })
    }

    fn take(&mut self, feed: Feed) -> anyhow::Result<()> {
        match feed {
            Feed::Entries(entries) => self.apply(entries),
            Feed::Shares { start, end } => self.runtime.block_on(deal(&self.local, &self.keys, start..end)),
        }
    }

    fn apply(&mut self, entries: Vec<Blob>) -> anyhow::Result<()> {
        let mut entries = entries.into_iter();
        let mut position = self.node.applied()?.position.context("the node has never run")?;
        loop {
            let batch: Vec<AppliedEntry> = entries
                .by_ref()
                .take(ENTRIES_PER_APPLY)
                .map(|entry| {
                    self.entries += 1;
                    position.index += 1;
                    AppliedEntry { position, payload: AppliedPayload::Command(entry.0) }
                })
                .collect();
            if batch.is_empty() {
                return Ok(());
            }
            for response in self.runtime.block_on(self.node.apply(batch))? {
                let verdict: Verdict = postcard::from_bytes(&response).context("a verdict")?;
                if let Err(refusal) = verdict.outcome {
                    bail!("entry {} was refused: {refusal}", verdict.index);
                }
            }
        }
    }

    /// That everything is there, so that no figure is of an empty store.
    fn check(&self, credentials: u64) -> anyhow::Result<()> {
        let shares = self.local.share_count()?;
        ensure!(shares == credentials + 1, "{shares} shares are stored, not {credentials} and the physician's");
        let view = self.database.view()?;
        for number in [0, credentials / 2, credentials - 1] {
            let record =
                view.credential(credential_id(number))?.with_context(|| format!("credential {number} is missing"))?;
            ensure!(record.certificate.is_some(), "credential {number} has no certificate");
        }
        Ok(())
    }

    fn read(&self, credentials: u64, count: u64) -> anyhow::Result<Reads> {
        let mut rng = ChaCha20Rng::seed_from_u64(READ_SEED);
        let (mut credential, mut share) = (Latencies::default(), Latencies::default());
        for _ in 0..count {
            let id = credential_id(rng.gen_range(0..credentials));
            let since = Instant::now();
            let record = self.database.view()?.credential(id)?;
            credential.record(since.elapsed());
            ensure!(record.is_some_and(|record| record.key.is_some()), "credential {id} has no key");
            let since = Instant::now();
            let opened = self.local.share(id, Epoch(1))?;
            share.record(since.elapsed());
            ensure!(opened.is_some(), "credential {id} has no share");
        }
        Ok(Reads { credential: credential.spread(), share: share.spread() })
    }

    /// Does what a signature needs of a site's stores, for random credentials: its record, its share, and an entry in the
    /// audit log that is on the disk.
    fn serve(&self, credentials: u64, mut goes_on: impl FnMut() -> bool) -> anyhow::Result<Spread> {
        let (mut rng, mut latencies) = (ChaCha20Rng::seed_from_u64(READ_SEED), Latencies::default());
        while goes_on() {
            let credential = credential_id(rng.gen_range(0..credentials));
            let event = AuditEvent::ShareNotYet {
                request: None,
                credential: Some(credential),
                nonce: None,
                reason: NotYet::Busy,
                coordinator: "coordinator".parse()?,
            };
            let since = Instant::now();
            ensure!(self.database.view()?.credential(credential)?.is_some(), "credential {credential} is missing");
            let written = self.local.record(vec![AuditWrite::plain(AuditEntry::new(clock::now(), event))]);
            self.runtime.block_on(written)?;
            ensure!(self.local.share(credential, Epoch(1))?.is_some(), "credential {credential} has no share");
            latencies.record(since.elapsed());
        }
        Ok(latencies.spread())
    }

    fn snapshot(&self) -> anyhow::Result<Duration> {
        std::fs::write(self.directory.join(POSITION), self.database.position()?)?;
        let start = Instant::now();
        let mut file = File::create(self.directory.join(SNAPSHOT))?;
        self.node.snapshot()?.write_to(&mut file)?;
        file.flush()?;
        file.sync_all()?;
        Ok(start.elapsed())
    }

    fn report(&self, time: Duration, settled: Memory, reads: Option<Reads>) -> anyhow::Result<HolderReport> {
        Ok(HolderReport {
            empty: None,
            settled,
            end: Memory::own()?,
            seconds: time.as_secs_f64(),
            busy_seconds: time.as_secs_f64(),
            snapshot_seconds: None,
            entries: 0,
            root: self.database.root()?,
            certificate_bytes: 0,
            reads,
            service: None,
            sizes: StoreSizes::default(),
        })
    }
}

fn state_options() -> DatabaseOptions {
    DatabaseOptions { cache_bytes: StoreSection::default().state_cache_bytes }
}

pub(super) fn site(directory: &Path, node: NodeId) -> PathBuf {
    directory.join(format!("node-{node}"))
}

pub(super) fn genesis(directory: &Path) -> anyhow::Result<Genesis> {
    let path = directory.join("genesis.toml");
    let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(Genesis::from_toml(&text)?)
}

fn size(path: &Path) -> anyhow::Result<u64> {
    Ok(std::fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?.len())
}
