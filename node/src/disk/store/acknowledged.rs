//! The number of acknowledged commits of a store, kept in a file beside it.
//!
//! A commit is one fsync. After a crash the engine takes the last commit that is whole, since one that was cut short
//! promised nothing. A commit that was promised and damaged afterwards looks the same to it, and would be gone without
//! a word: a vote, a used number. So each commit counts itself in the store, and once it is on disk its number is
//! written here, before anybody is told. A store that has fewer commits than this file says lost one.
//!
//! The number waits for no fsync of its own: that would double what a signature waits for the disk. The death of a
//! process takes nothing from it; a power cut takes the last second's at most while the store is busy.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use redb::{ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction};
use warifu_protocol::canonical::sha256;

use super::error::StoreError;

/// The number of the last commit, in the store itself.
const COMMITS: TableDefinition<'static, (), u64> = TableDefinition::new("commits");

/// Between two fsyncs of the file. Each takes the disk from the next commit for as long as a commit takes.
const SYNC_EVERY: Duration = Duration::from_secs(1);

/// A number and the beginning of its hash. Two places take turns, since a power cut may leave half of the one that was
/// being written.
const PLACE_BYTES: usize = 16;
const PLACES: u64 = 2;

/// The file beside a store.
#[derive(Debug)]
pub(super) struct Acknowledged {
    file: File,
    synced: Option<Instant>,
}

impl Acknowledged {
    /// Opens the file, or makes an empty one.
    pub(super) fn open(store: &Path) -> io::Result<Self> {
        let file = File::options().write(true).create(true).truncate(false).open(beside(store))?;
        Ok(Self { file, synced: None })
    }

    /// Notes that this commit is on disk. Its callers may be told afterwards.
    pub(super) fn note(&self, commit: u64) -> io::Result<()> {
        let mut place = [0; PLACE_BYTES];
        let (number, check) = place.split_at_mut(PLACE_BYTES / 2);
        number.copy_from_slice(&commit.to_le_bytes());
        check.copy_from_slice(&check_of(commit));
        self.file.write_all_at(&place, (commit % PLACES) * PLACE_BYTES as u64)
    }

    /// Has the last number outlast a power cut, unless that was done a moment ago. For when nobody waits.
    pub(super) fn sync_at_times(&mut self) -> io::Result<()> {
        if self.synced.is_none_or(|synced| synced.elapsed() >= SYNC_EVERY) {
            self.file.sync_data()?;
            self.synced = Some(Instant::now());
        }
        Ok(())
    }
}

/// The last commit of the store that anybody was told of; 0 if nothing says so.
pub(super) fn last_acknowledged(store: &Path) -> io::Result<u64> {
    let bytes = match std::fs::read(beside(store)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        Err(error) => return Err(error),
    };
    let numbers = bytes.as_chunks::<PLACE_BYTES>().0.iter().filter_map(|place| {
        let (number, check) = place.split_at(PLACE_BYTES / 2);
        let number = u64::from_le_bytes(number.try_into().expect("half a place is a number"));
        (check == check_of(number)).then_some(number)
    });
    Ok(numbers.max().unwrap_or(0))
}

/// The last commit that a store has; 0 in one that was written before commits were counted.
pub(super) fn last_commit(transaction: &ReadTransaction) -> Result<u64, redb::Error> {
    match transaction.open_table(COMMITS) {
        Ok(table) => Ok(table.get(())?.map_or(0, |commit| commit.value())),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(0),
        Err(error) => Err(error.into()),
    }
}

/// Has a commit count itself.
pub(super) fn count(transaction: &WriteTransaction, commit: u64) -> Result<(), StoreError> {
    transaction.open_table(COMMITS)?.insert((), commit)?;
    Ok(())
}

fn beside(store: &Path) -> PathBuf {
    let mut name = OsString::from(store);
    name.push(".acknowledged");
    PathBuf::from(name)
}

fn check_of(commit: u64) -> [u8; PLACE_BYTES / 2] {
    let hash = sha256(&commit.to_le_bytes());
    hash.first_chunk().copied().expect("a hash is longer")
}
