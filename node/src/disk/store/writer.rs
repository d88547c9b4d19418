//! The writer thread: many jobs, one commit.

use std::sync::{Arc, Mutex, PoisonError};

use redb::{Database, Durability, WriteTransaction};
use tokio::sync::{mpsc, watch};
use warifu_protocol::printable::error_chain;

use super::acknowledged::{Acknowledged, count};
use super::error::StoreError;
use super::write_watch::{WriteWatch, Writing};

/// Jobs that may wait for the writer. A full queue makes callers wait, which is the back-pressure of a slow disk.
pub const JOBS_WAITING_MAX: usize = 1024;

/// Jobs in one commit. More would lengthen the wait of the first without saving a noticeable part of an fsync each.
pub const JOBS_PER_COMMIT_MAX: usize = 512;

/// Whether a store still takes writes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StoreHealth {
    /// It does.
    Sound,
    /// A commit failed, and for good: only a restart on a sound disk helps.
    Failed {
        /// What failed.
        reason: String,
    },
}

/// One job and the caller that waits for it.
pub(super) trait Job: Send {
    /// Writes into the transaction. Called again, in a new transaction, if another job of the batch declined.
    fn run(&mut self, transaction: &WriteTransaction) -> Result<(), StoreError>;

    /// Answers the caller: with what the last run gave, or with the error that kept it from being committed.
    fn finish(self: Box<Self>, outcome: Result<(), StoreError>);

    /// False for a job that only tries the disk. Its commit wakes no reader.
    fn changes_data(&self) -> bool {
        true
    }
}

/// Shared with readers of the health.
#[derive(Debug)]
pub(super) struct Latch(Mutex<StoreHealth>);

impl Latch {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(StoreHealth::Sound))
    }

    pub(super) fn health(&self) -> StoreHealth {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn fail(&self, error: &StoreError) {
        let mut health = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *health == StoreHealth::Sound {
            let reason = error_chain(error);
            tracing::error!(reason, "the store failed and rejects further writes");
            *health = StoreHealth::Failed { reason };
        }
    }
}

/// The commit counter.
#[derive(Debug)]
pub(super) struct Commits {
    /// The number of the last one.
    pub(super) last: u64,
    /// Where their numbers go; a store that is no file has none.
    pub(super) acknowledged: Option<Acknowledged>,
    /// Is told of each, once readers can see it.
    pub(super) watchers: watch::Sender<()>,
    pub(super) watch: Arc<WriteWatch>,
}

/// Takes jobs until every sender is gone.
pub(super) fn run(
    database: &Database,
    mut commits: Commits,
    latch: &Arc<Latch>,
    queue: &mut mpsc::Receiver<Box<dyn Job>>,
) {
    while let Some(first) = queue.blocking_recv() {
        let mut batch = vec![first];
        while batch.len() < JOBS_PER_COMMIT_MAX
            && let Ok(next) = queue.try_recv()
        {
            batch.push(next);
        }
        if let StoreHealth::Failed { reason } = latch.health() {
            for job in batch {
                job.finish(Err(StoreError::Latched { reason: reason.clone() }));
            }
            continue;
        }
        commit(database, &mut commits, latch, batch);
    }
}

/// Commits what does not decline: all of it, or nothing.
fn commit(database: &Database, commits: &mut Commits, latch: &Latch, mut batch: Vec<Box<dyn Job>>) {
    let watch = Arc::clone(&commits.watch);
    while !batch.is_empty() {
        match attempt(database, commits, &mut batch, &watch) {
            Ok(_writing) => {
                if batch.iter().any(|job| job.changes_data()) {
                    commits.watchers.send_replace(());
                }
                for job in batch {
                    job.finish(Ok(()));
                }
                if let Some(Err(error)) = commits.acknowledged.as_mut().map(Acknowledged::sync_at_times) {
                    latch.fail(&redb::Error::Io(error).into());
                }
                return;
            }
            // The transaction was given up with what the others wrote into it, so they run again without it.
            Err(Failed { job: Some(index), error }) if !error.is_engine_failure() => {
                batch.remove(index).finish(Err(error))
            }
            Err(Failed { error, .. }) => {
                latch.fail(&error);
                for job in batch {
                    job.finish(Err(error.clone()));
                }
                return;
            }
        }
    }
}

struct Failed {
    /// The job that failed, unless it was the transaction itself.
    job: Option<usize>,
    error: StoreError,
}

/// Only the commit is watched, because a job may compute for a long time on a sound disk.
fn attempt<'a>(
    database: &Database,
    commits: &mut Commits,
    batch: &mut [Box<dyn Job>],
    watch: &'a WriteWatch,
) -> Result<Writing<'a>, Failed> {
    let engine = |error: StoreError| Failed { job: None, error };
    let mut transaction = database.begin_write().map_err(|error| engine(error.into()))?;
    transaction.set_durability(Durability::Immediate).map_err(|error| engine(error.into()))?;
    for (index, job) in batch.iter_mut().enumerate() {
        if let Err(error) = job.run(&transaction) {
            // If giving up fails too the disk is bad, and the next transaction says so.
            let _ = transaction.abort();
            return Err(Failed { job: Some(index), error });
        }
    }
    let number = commits.last + 1;
    count(&transaction, number).map_err(engine)?;
    let writing = watch.begin();
    transaction.commit().map_err(|error| engine(error.into()))?;
    commits.last = number;
    if let Some(acknowledged) = &commits.acknowledged {
        acknowledged.note(number).map_err(|error| engine(redb::Error::Io(error).into()))?;
    }
    Ok(writing)
}
