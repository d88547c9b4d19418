//! The handle of a store.

use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use redb::{CompactionMode, ReadTransaction, ReadableDatabase, StorageBackend, WriteTransaction};
use tokio::sync::{mpsc, oneshot, watch};
use warifu_archive::atomic_file::PRIVATE;

use super::acknowledged::{Acknowledged, last_commit};
use super::error::StoreError;
use super::verify::verify;
use super::write_watch::WriteWatch;
use super::writer::{self, Commits, JOBS_WAITING_MAX, Job, Latch, StoreHealth};
use crate::base::blocking;

/// Settings of one store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DatabaseOptions {
    /// Memory for cached pages, in bytes.
    pub cache_bytes: usize,
}

impl Default for DatabaseOptions {
    /// 64 MiB: the inner pages of a store with a million records.
    fn default() -> Self {
        Self { cache_bytes: 64 * 1024 * 1024 }
    }
}

/// One redb file. Reads run on the caller's thread from a consistent view; writes go to a thread of the store's own,
/// which commits everything that waits in one transaction with one fsync. Cheap to clone; the file is closed when the
/// last clone is dropped.
#[derive(Clone, Debug)]
pub struct Database {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    database: Arc<redb::Database>,
    jobs: Option<mpsc::Sender<Box<dyn Job>>>,
    latch: Arc<Latch>,
    watchers: watch::Sender<()>,
    watch: Arc<WriteWatch>,
    writer: Option<std::thread::JoinHandle<()>>,
}

impl Database {
    /// Opens the file, or makes an empty one. All of it is read and compared with its checksums first; a file that was
    /// not closed properly is repaired.
    ///
    /// # Errors
    /// [`StoreError::Damaged`], [`StoreError::Open`].
    pub fn open(path: &Path, options: DatabaseOptions) -> Result<Self, StoreError> {
        verify(path)?;
        let open = |error: redb::Error| StoreError::Open { path: path.to_owned(), source: Arc::new(error) };
        // redb would create it for everybody to read.
        let created = std::fs::File::options().append(true).create(true).mode(PRIVATE).open(path);
        created.map_err(|error| open(error.into()))?;
        let database = redb::Builder::new()
            .set_cache_size(options.cache_bytes)
            .create(path)
            .map_err(|error| open(error.into()))?;
        let acknowledged = Acknowledged::open(path).map_err(|error| open(error.into()))?;
        Self::with(database, Some(acknowledged))
    }

    /// A store on any medium, such as memory or one that fails on purpose.
    ///
    /// # Errors
    /// [`StoreError::Open`], with a path that says so.
    pub fn open_backend(backend: impl StorageBackend, options: DatabaseOptions) -> Result<Self, StoreError> {
        let open = |error: redb::Error| StoreError::Open { path: "(custom backend)".into(), source: Arc::new(error) };
        let database = redb::Builder::new()
            .set_cache_size(options.cache_bytes)
            .create_with_backend(backend)
            .map_err(|error| open(error.into()))?;
        Self::with(database, None)
    }

    fn with(database: redb::Database, acknowledged: Option<Acknowledged>) -> Result<Self, StoreError> {
        let (watchers, watch) = (watch::Sender::new(()), Arc::<WriteWatch>::default());
        let last = last_commit(&database.begin_read()?)?;
        let commits = Commits { last, acknowledged, watchers: watchers.clone(), watch: Arc::clone(&watch) };
        let database = Arc::new(database);
        let latch = Arc::new(Latch::new());
        let (jobs, mut queue) = mpsc::channel(JOBS_WAITING_MAX);
        let writer = {
            let (database, latch) = (Arc::clone(&database), Arc::clone(&latch));
            std::thread::Builder::new().name("store-writer".into()).spawn(move || {
                writer::run(&database, commits, &latch, &mut queue);
            })
        }
        .map_err(redb::Error::Io)?;
        Ok(Self { inner: Arc::new(Inner { database, jobs: Some(jobs), latch, watchers, watch, writer: Some(writer) }) })
    }

    /// Reads from a consistent view of everything committed, on the caller's thread: never one that runs async code,
    /// see [`crate::base::blocking`].
    ///
    /// # Errors
    /// What `f` returns, or [`StoreError::Engine`].
    pub fn read<T>(&self, f: impl FnOnce(&ReadTransaction) -> Result<T, StoreError>) -> Result<T, StoreError> {
        f(&self.begin_read()?)
    }

    /// A consistent view that can be kept while writing goes on, for a snapshot. It keeps the pages that it shows from
    /// being reused.
    ///
    /// # Errors
    /// [`StoreError::Engine`].
    pub fn begin_read(&self) -> Result<ReadTransaction, StoreError> {
        blocking::note_read();
        Ok(self.inner.database.begin_read()?)
    }

    /// Writes and waits until it is on disk.
    ///
    /// `f` runs on the writer's thread and must be quick. It may run more than once, each time from the state before
    /// it: if another job of the same commit declines, all others are run again without that one. A job that returns an
    /// error leaves nothing behind.
    ///
    /// # Errors
    /// What `f` returns; [`StoreError::Engine`] if the commit failed, for every job of it; [`StoreError::Latched`] ever
    /// after.
    pub async fn write<T, F>(&self, f: F) -> Result<T, StoreError>
    where
        T: Send + 'static,
        F: FnMut(&WriteTransaction) -> Result<T, StoreError> + Send + 'static,
    {
        let (answer, waiting) = oneshot::channel();
        self.submit(f, move |outcome| {
            // A caller that has gone away does not want it.
            let _ = answer.send(outcome);
        })
        .await?;
        waiting.await.unwrap_or(Err(StoreError::Closed))
    }

    /// Queues a write and returns as soon as there is room; `done` is called on the writer's thread with the outcome
    /// and must be quick. Jobs of one caller are carried out in the order of these calls. See [`Database::write`].
    ///
    /// # Errors
    /// [`StoreError::Closed`]; `done` is not called then.
    pub async fn submit<T, F, D>(&self, f: F, done: D) -> Result<(), StoreError>
    where
        T: Send + 'static,
        F: FnMut(&WriteTransaction) -> Result<T, StoreError> + Send + 'static,
        D: FnOnce(Result<T, StoreError>) + Send + 'static,
    {
        self.jobs().send(Box::new(Closure { f, done, value: None })).await.map_err(|_| StoreError::Closed)
    }

    /// [`Database::write`] from a thread that may block.
    ///
    /// # Errors
    /// As [`Database::write`].
    ///
    /// # Panics
    /// On a thread of an async runtime.
    pub fn write_blocking<T, F>(&self, f: F) -> Result<T, StoreError>
    where
        T: Send + 'static,
        F: FnMut(&WriteTransaction) -> Result<T, StoreError> + Send + 'static,
    {
        self.write_while(f, || ()).0
    }

    /// [`Database::write_blocking`], doing something else until it is on disk. Says how long that took.
    ///
    /// # Panics
    /// On a thread of an async runtime.
    pub fn write_while<T, F, M>(&self, f: F, meanwhile: impl FnOnce() -> M) -> (Result<T, StoreError>, Duration, M)
    where
        T: Send + 'static,
        F: FnMut(&WriteTransaction) -> Result<T, StoreError> + Send + 'static,
    {
        let (since, (answer, waiting)) = (Instant::now(), oneshot::channel());
        let done = move |outcome| {
            // A caller that has gone away does not want it.
            let _ = answer.send((outcome, since.elapsed()));
        };
        let sent = self.jobs().blocking_send(Box::new(Closure { f, done, value: None }));
        let made = meanwhile();
        let written = sent.ok().and_then(|()| waiting.blocking_recv().ok());
        let (outcome, took) = written.unwrap_or_else(|| (Err(StoreError::Closed), since.elapsed()));
        (outcome, took, made)
    }

    /// Whether the store takes writes. A failure stays until the process ends.
    #[must_use]
    pub fn health(&self) -> StoreHealth {
        self.inner.latch.health()
    }

    /// Returns how long the disk has kept the writer waiting.
    pub(crate) fn write_wait(&self) -> Duration {
        self.inner.watch.waited()
    }

    /// Waits in the writer's queue for a commit that changes no data. Blocks.
    pub(crate) fn probe(&self) -> Result<(), StoreError> {
        let (answer, waiting) = oneshot::channel();
        self.jobs().blocking_send(Box::new(Probe(answer))).map_err(|_| StoreError::Closed)?;
        waiting.blocking_recv().unwrap_or(Err(StoreError::Closed))
    }

    /// Returns a receiver that changes with each later commit.
    #[must_use]
    pub fn commits(&self) -> watch::Receiver<()> {
        self.inner.watchers.subscribe()
    }

    fn jobs(&self) -> &mpsc::Sender<Box<dyn Job>> {
        self.inner.jobs.as_ref().expect("taken only while dropping")
    }
}

/// Shrinks the file of a store that is not open. It works in transactions, so a crash loses nothing.
///
/// # Errors
/// [`StoreError::Open`].
pub fn compact(path: &Path, options: DatabaseOptions) -> Result<(), StoreError> {
    let failed = |error: redb::Error| StoreError::Open { path: path.to_owned(), source: Arc::new(error) };
    let mut database =
        redb::Builder::new().set_cache_size(options.cache_bytes).open(path).map_err(|error| failed(error.into()))?;
    database.compact(CompactionMode::Balanced).map(drop).map_err(|error| failed(error.into()))
}

impl Drop for Inner {
    fn drop(&mut self) {
        drop(self.jobs.take());
        if let Some(writer) = self.writer.take()
            && writer.thread().id() != std::thread::current().id()
            && writer.join().is_err()
        {
            tracing::error!("the store's writer had panicked");
        }
    }
}

struct Probe(oneshot::Sender<Result<(), StoreError>>);

impl Job for Probe {
    fn run(&mut self, _: &WriteTransaction) -> Result<(), StoreError> {
        Ok(())
    }

    fn finish(self: Box<Self>, outcome: Result<(), StoreError>) {
        // A caller that has gone away does not want it.
        let _ = self.0.send(outcome);
    }

    fn changes_data(&self) -> bool {
        false
    }
}

struct Closure<T, F, D> {
    f: F,
    done: D,
    value: Option<T>,
}

impl<T, F, D> Job for Closure<T, F, D>
where
    T: Send,
    F: FnMut(&WriteTransaction) -> Result<T, StoreError> + Send,
    D: FnOnce(Result<T, StoreError>) + Send,
{
    fn run(&mut self, transaction: &WriteTransaction) -> Result<(), StoreError> {
        self.value = None;
        self.value = Some((self.f)(transaction)?);
        Ok(())
    }

    fn finish(self: Box<Self>, outcome: Result<(), StoreError>) {
        let Self { f, done, value } = *self;
        // It may own a handle of the store, which would keep the file locked after its caller has dropped the last one.
        drop(f);
        done(outcome.and_then(|()| value.ok_or(StoreError::Closed)));
    }
}
