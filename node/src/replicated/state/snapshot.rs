//! Snapshots: the registry's pairs in key order, read from one consistent view while entries continue to be applied.
//! They contain no secret and no hash tree; the receiver computes the tree from the pairs.

use std::io::{BufReader, BufWriter, Read, Write};
use std::path::Path;

use redb::ReadableTable as _;
use warifu_core::registry::{self, Overlay, Pairs, Registry as _, StateStore as _, state_root, table};
use warifu_core::site::SnapshotSummary;
use warifu_protocol::NodeId;
use warifu_protocol::canonical::Hasher;
use warifu_protocol::limits::LOG_ENTRY_BYTES_MAX;

use super::store::{REGISTRY, StateView, WriteView};
use super::{APPLIED, MARKS, OUTCOMES, POSITION, StateDatabase, corrupt, mark};
use crate::disk::store::StoreError;

/// First bytes of a snapshot, with its version.
const MAGIC: &[u8; 16] = b"warifu-snapsh-1\n";
/// Bytes that go to a snapshot's file, or come from it, by one system call.
const BUFFER_BYTES: usize = 256 * 1024;
/// Pairs read, sent and installed at once: bounds memory.
const PAGE: usize = 2048;
/// Bytes after which no further pair is installed at once: as many as a page of usual pairs has. Whoever sends a
/// snapshot chooses how large its pairs are.
const PAGE_BYTES: usize = 1 << 20;
/// Largest key; a longer one means damage. The longest real ones are made of two ids and a time, or of a name. The hash
/// tree names every key again.
const KEY_BYTES_MAX: usize = 1 << 10;
/// Largest value; a longer one means damage. The largest real one is an order, which fits into a log entry.
const VALUE_BYTES_MAX: usize = 1 << 20;
const _: () = assert!(LOG_ENTRY_BYTES_MAX <= VALUE_BYTES_MAX);

/// The tables that [`SnapshotSummary`] is read from. All others are only hashed.
const EXAMINED: [u8; 6] = [
    table::CONSENT_DEMAND,
    table::ROSTER_CONSENTS,
    table::CLUSTER,
    table::LOG_VERSION,
    table::MEMBERSHIP_PLAN,
    table::ROSTER_ORDER,
];
/// Memory for cached pages while a snapshot is examined: all that an honest one has in [`EXAMINED`].
const SCRATCH_CACHE_BYTES: usize = 32 * 1024 * 1024;
/// Memory for entries of the tree's buckets, which are written in sorted runs. As they come, each would fall on another
/// page of a table that is larger than the cache.
const RUN_BYTES: usize = 48 * 1024 * 1024;

/// Orders that changed the cluster while a node was away, of which it reads so many out of a snapshot: their sender may
/// be lying, and each may be as large as a value. A node that has missed more is replaced on a new store.
const CHANGES_MAX: usize = 64;

/// Why a snapshot cannot be installed.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// It cannot be read to its end.
    #[error("the snapshot cannot be read")]
    Io(#[from] std::io::Error),
    /// It is not a snapshot of this version, or was changed on its way.
    #[error("the snapshot is malformed: {reason}")]
    Malformed {
        /// The defect.
        reason: &'static str,
    },
    /// This node's store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A consistent view of the registry, kept while applying goes on.
pub struct FrozenState {
    view: StateView,
    position: Vec<u8>,
}

impl FrozenState {
    pub(crate) const fn view(&self) -> &StateView {
        &self.view
    }

    /// Consensus's position in this view.
    #[must_use]
    pub fn position(&self) -> &[u8] {
        &self.position
    }

    /// Writes the snapshot. Blocks.
    ///
    /// # Errors
    /// When reading or writing fails.
    pub fn write_to(&self, file: impl Write) -> Result<(), SnapshotError> {
        let mut out = PairWriter::new(file)?;
        let mut from = vec![table::HASHED_FROM];
        loop {
            let page = self.view.scan(&from, &[u8::MAX], PAGE).map_err(corrupt)?;
            let Some((last, _)) = page.last() else { break };
            from = [last.as_slice(), &[0]].concat();
            page.iter().try_for_each(|(key, value)| out.pair(key, value))?;
        }
        Ok(out.finish()?)
    }
}

impl StateDatabase {
    /// Freezes a view for a snapshot.
    ///
    /// # Errors
    /// When the store fails.
    pub fn freeze(&self) -> Result<FrozenState, StoreError> {
        let transaction = self.database.begin_read()?;
        let position =
            transaction.open_table(POSITION)?.get(APPLIED)?.map(|bytes| bytes.value().to_vec()).unwrap_or_default();
        Ok(FrozenState { view: StateView::of(&transaction)?, position })
    }

    /// Summarizes a snapshot's content, using the temporary file `scratch`, which is created and removed; the registry
    /// is not touched. Blocks. Orders are read from the revision `after` on. The cluster must be this one, with the
    /// same t and f, which never change, and neither its revision nor the log version may be below the applied ones.
    ///
    /// # Errors
    /// When the snapshot is malformed or of another cluster, or a store fails.
    pub fn examine_snapshot(
        &self,
        content: impl Read,
        scratch: &Path,
        after: u64,
    ) -> Result<SnapshotSummary, SnapshotError> {
        let cleared = || match std::fs::remove_file(scratch) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        };
        cleared()?;
        let engine = |error: redb::Error| SnapshotError::Store(error.into());
        let examined = {
            let database = redb::Builder::new()
                .set_cache_size(SCRATCH_CACHE_BYTES)
                .create(scratch)
                .map_err(|error| engine(error.into()))?;
            let transaction = database.begin_write().map_err(|error| engine(error.into()))?;
            let view = WriteView::open(&transaction)?;
            load_examined(&view, PairReader::new(content)?)?;
            self.check_cluster(&view)?;
            let consents = registry::roster_consents(&view, after, CHANGES_MAX).map_err(corrupt)?;
            let examined = SnapshotSummary {
                root: state_root::root(&view).map_err(corrupt)?,
                cluster: view.cluster().map_err(corrupt)?,
                plans: view.membership_plans().map_err(corrupt)?,
                orders: view.roster_orders(after, CHANGES_MAX).map_err(corrupt)?,
                consents: consents
                    .into_iter()
                    .flat_map(|(_, of_one)| of_one.into_iter().take(NodeId::MAX.into()))
                    .collect(),
            };
            drop(view);
            // Never committed: only this was wanted.
            transaction.abort().map_err(|error| engine(error.into()))?;
            examined
        };
        cleared()?;
        Ok(examined)
    }

    fn check_cluster(&self, view: &WriteView<'_>) -> Result<(), SnapshotError> {
        let body = self.genesis.body();
        match view.get(&registry::key(table::CLUSTER, &[])).map_err(corrupt)? {
            Some(_) => {}
            None => return Err(SnapshotError::Malformed { reason: "it names no cluster" }),
        }
        let found = view.cluster().map_err(corrupt)?;
        let ours =
            found.cluster == self.genesis.cluster() && found.threshold == body.threshold && found.liars == body.liars;
        if !ours {
            return Err(SnapshotError::Malformed { reason: "it belongs to another cluster" });
        }
        // Applied state is this node's memory of both, so that nobody can bring back retired keys, or ceremonies in the
        // form of an older version.
        let applied = self.view()?;
        if found.revision() < applied.cluster().map_err(corrupt)?.revision()
            || registry::log_version(view).map_err(corrupt)? < registry::log_version(&applied).map_err(corrupt)?
        {
            return Err(SnapshotError::Malformed {
                reason: "it has an older roster or log version than this node has applied",
            });
        }
        if registry::consent_rule(&applied).map_err(corrupt)?.holds
            && !registry::consent_rule(view).map_err(corrupt)?.holds
        {
            return Err(SnapshotError::Malformed { reason: "it lacks the rule that replacements need consent" });
        }
        Ok(())
    }

    /// Replaces the registry by a snapshot's, in one transaction. Blocks. The cluster must be this one. Whether the
    /// content is true is for the caller to have found out.
    ///
    /// # Errors
    /// When the snapshot is malformed or the store fails; then the registry is as before.
    pub fn install_snapshot<R: Read>(
        &self,
        open: impl Fn() -> std::io::Result<R> + Send + 'static,
        index: u64,
        position: Vec<u8>,
    ) -> Result<(), SnapshotError> {
        let this = self.clone();
        let result = self.database.write_blocking(move |transaction| {
            transaction.delete_table(REGISTRY)?;
            let view = WriteView::open(transaction)?;
            let loaded = open()
                .map_err(SnapshotError::from)
                .and_then(PairReader::new)
                .and_then(|reader| load(&view, reader, RUN_BYTES));
            loaded.and_then(|()| this.check_cluster(&view)).map_err(|error| match error {
                SnapshotError::Store(error) => error,
                SnapshotError::Io(_) | SnapshotError::Malformed { .. } => StoreError::declined(error.to_string()),
            })?;
            let root = state_root::root(&view).map_err(corrupt)?;
            transaction.open_table(POSITION)?.insert(APPLIED, position.as_slice())?;
            // What was known of earlier positions was another history's, as far as this node can tell.
            transaction.delete_table(MARKS)?;
            transaction.delete_table(OUTCOMES)?;
            transaction.open_table(OUTCOMES)?;
            transaction.open_table(MARKS)?.insert(index, mark(&position, root).as_bytes().as_slice())?;
            Ok(())
        });
        result?;
        self.directory.reset();
        if self.census.lock().take().is_some() {
            self.begin_census()?;
        }
        Ok(())
    }
}

/// Fills an empty registry.
fn load<R: Read>(view: &WriteView<'_>, mut reader: PairReader<R>, run_bytes: usize) -> Result<(), SnapshotError> {
    let (mut loader, mut run, mut bytes) = (state_root::Loader::default(), Vec::new(), 0);
    while !reader.ended {
        for (key, value) in reader.page()? {
            let entry = loader.take(&key, &value).map_err(corrupt)?;
            bytes += size_of_val(&entry) + entry.0.capacity();
            run.push(entry);
            view.put(&key, &value)?;
        }
        if bytes >= run_bytes || reader.ended {
            run.sort_unstable();
            // redb gives a page of its own to each key that is inserted just before a large value, such as the cluster record.
            if let Some((last, value_hash)) = run.pop() {
                view.put(&last, &value_hash)?;
            }
            run.drain(..).try_for_each(|(entry, value_hash)| view.put(&entry, &value_hash))?;
            bytes = 0;
        }
    }
    finish(view, loader)
}

/// Fills an empty registry with [`EXAMINED`] and the root of everything.
fn load_examined<R: Read>(view: &WriteView<'_>, mut reader: PairReader<R>) -> Result<(), SnapshotError> {
    let mut loader = state_root::Loader::default();
    while !reader.ended {
        for (key, value) in reader.page()? {
            loader.take(&key, &value).map_err(corrupt)?;
            if key.first().is_some_and(|table| EXAMINED.contains(table)) {
                view.put(&key, &value)?;
            }
        }
    }
    finish(view, loader)
}

fn finish(view: &WriteView<'_>, loader: state_root::Loader) -> Result<(), SnapshotError> {
    let mut overlay = Overlay::new(view);
    loader.finish(&mut overlay).map_err(corrupt)?;
    Ok(view.write(&overlay.into_changes())?)
}

/// Writes the content of a snapshot. Every step fails when the file does.
pub struct PairWriter<W: Write> {
    inner: BufWriter<W>,
    hasher: Hasher,
}

impl<W: Write> PairWriter<W> {
    pub fn new(file: W) -> std::io::Result<Self> {
        let mut writer = Self { inner: BufWriter::with_capacity(BUFFER_BYTES, file), hasher: Hasher::default() };
        writer.write(MAGIC)?;
        Ok(writer)
    }

    /// Adds the pair with the next higher key.
    pub fn pair(&mut self, key: &[u8], value: &[u8]) -> std::io::Result<()> {
        self.field(key)?;
        self.field(value)
    }

    /// Ends it with an empty key and the hash of all before.
    pub fn finish(mut self) -> std::io::Result<()> {
        self.field(&[])?;
        self.inner.write_all(&self.hasher.finish())?;
        self.inner.flush()
    }

    fn field(&mut self, field: &[u8]) -> std::io::Result<()> {
        self.write(&(field.len() as u32).to_be_bytes())?;
        self.write(field)
    }

    fn write(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.hasher.update(bytes);
        self.inner.write_all(bytes)
    }
}

struct PairReader<R> {
    inner: BufReader<R>,
    hasher: Hasher,
    ended: bool,
    last: Vec<u8>,
}

impl<R: Read> PairReader<R> {
    fn new(file: R) -> Result<Self, SnapshotError> {
        let inner = BufReader::with_capacity(BUFFER_BYTES, file);
        let mut reader = Self { inner, hasher: Hasher::default(), ended: false, last: Vec::new() };
        let mut magic = [0; MAGIC.len()];
        reader.read(&mut magic)?;
        if magic == *MAGIC {
            Ok(reader)
        } else {
            Err(SnapshotError::Malformed { reason: "it does not start with this version's snapshot header" })
        }
    }

    /// The next pairs; none at the end, whose hash has been checked then.
    fn page(&mut self) -> Result<Pairs, SnapshotError> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        while !self.ended && page.len() < PAGE && bytes < PAGE_BYTES {
            let key = self.field(KEY_BYTES_MAX)?;
            if key.is_empty() {
                self.check_end()?;
                break;
            }
            if key <= self.last {
                return Err(SnapshotError::Malformed { reason: "its keys are not ascending" });
            }
            self.last.clone_from(&key);
            let value = self.field(VALUE_BYTES_MAX)?;
            bytes += key.len() + value.len();
            page.push((key, value));
        }
        Ok(page)
    }

    fn field(&mut self, bytes_max: usize) -> Result<Vec<u8>, SnapshotError> {
        let mut length = [0; 4];
        self.read(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > bytes_max {
            return Err(SnapshotError::Malformed { reason: "it has a field that is too long" });
        }
        let mut field = vec![0; length];
        self.read(&mut field)?;
        Ok(field)
    }

    fn check_end(&mut self) -> Result<(), SnapshotError> {
        self.ended = true;
        let mut digest = [0; 32];
        self.inner.read_exact(&mut digest)?;
        if digest != self.hasher.clone().finish() {
            return Err(SnapshotError::Malformed { reason: "its hash does not match its content" });
        }
        if self.inner.read(&mut [0])? == 0 {
            Ok(())
        } else {
            Err(SnapshotError::Malformed { reason: "it has trailing data" })
        }
    }

    fn read(&mut self, buffer: &mut [u8]) -> Result<(), SnapshotError> {
        self.inner.read_exact(buffer)?;
        self.hasher.update(&*buffer);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(pairs: &[(Vec<u8>, Vec<u8>)]) -> PairReader<std::io::Cursor<Vec<u8>>> {
        let mut content = Vec::new();
        let mut out = PairWriter::new(&mut content).expect("memory");
        pairs.iter().try_for_each(|(key, value)| out.pair(key, value)).and_then(|()| out.finish()).expect("memory");
        PairReader::new(std::io::Cursor::new(content)).expect("it begins as it must")
    }

    #[test]
    fn snapshot_reproduces_store_for_any_run_size() -> anyhow::Result<()> {
        // So many that buckets have several.
        let pairs = Vec::from_iter(
            (0..=2 * PAGE).map(|id| (registry::key(table::FACILITY, &[&id.to_be_bytes()]), id.to_le_bytes().to_vec())),
        );
        let changes: registry::Changes = pairs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        let empty = registry::MemoryStore::default();
        let mut applied = Overlay::new(&empty);
        applied.absorb(changes.clone());
        let root = state_root::update(&mut applied, &changes)?;
        let database = redb::Builder::new().create_with_backend(redb::backends::InMemoryBackend::new())?;
        for run_bytes in [1, RUN_BYTES] {
            let transaction = database.begin_write()?;
            let view = WriteView::open(&transaction)?;
            load(&view, reader(&pairs), run_bytes)?;
            assert!(
                view.scan(&[], &[u8::MAX], usize::MAX)? == applied.scan(&[], &[u8::MAX], usize::MAX)?,
                "{run_bytes}"
            );
        }
        let transaction = database.begin_write()?;
        let view = WriteView::open(&transaction)?;
        load_examined(&view, reader(&pairs))?;
        assert_eq!(state_root::root(&view)?, root);
        assert_eq!(view.scan(&[table::HASHED_FROM], &[u8::MAX], 1)?, [], "only hashed");
        Ok(())
    }

    #[test]
    fn a_snapshot_of_large_fields_is_examined_in_bounded_memory() {
        let pairs: Vec<_> = (0..8).map(|id| (vec![table::CRL_CHUNK, id], vec![id; VALUE_BYTES_MAX])).collect();
        let mut reading = reader(&pairs);
        for pair in &pairs {
            assert_eq!(reading.page().expect("a page"), std::slice::from_ref(pair));
        }
        let key = |bytes| vec![table::CRL_CHUNK; bytes];
        assert_eq!(
            reader(&[(key(KEY_BYTES_MAX), Vec::new())]).field(KEY_BYTES_MAX).expect("the longest"),
            key(KEY_BYTES_MAX)
        );
        for (key, value) in [(key(KEY_BYTES_MAX + 1), Vec::new()), (key(1), vec![0; VALUE_BYTES_MAX + 1])] {
            let error = reader(&[(key, value)]).page().expect_err("larger than any real one");
            assert!(matches!(error, SnapshotError::Malformed { reason: "it has a field that is too long" }), "{error}");
        }
    }

    #[test]
    fn an_installed_snapshot_fills_its_pages() -> anyhow::Result<()> {
        let mut pairs = vec![(registry::key(table::CLUSTER, &[]), vec![1; 20_000])];
        pairs.extend((0..PAGE).map(|id| (registry::key(table::FACILITY, &[&id.to_be_bytes()]), vec![2; 100])));
        let database = redb::Builder::new().create_with_backend(redb::backends::InMemoryBackend::new())?;
        let transaction = database.begin_write()?;
        load(&WriteView::open(&transaction)?, reader(&pairs), RUN_BYTES)?;
        let stats = transaction.stats()?;
        assert!(stats.leaf_pages() * (stats.page_size() as u64) < 3 * stats.stored_bytes(), "{stats:?}");
        Ok(())
    }
}
