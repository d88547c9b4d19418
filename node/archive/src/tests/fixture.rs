//! A log in memory with the entries of a real registry, and a directory to archive it in.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tlog_tiles::tlog::{self, Hash, HashReader};
use warifu_core::audit;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AuditEntry, AuditEvent, LogEntry, Retention, RetentionRule, RosterChain, Sha256, StoreId, UnixMillis,
};
use warifu_testkit::{Holder, World, node};

use crate::segment::numbered;
use crate::{Archive, ArchiveError, AuditLog, Kept, LoggedEntry, StoreArchive, StoreInfo, is_to_be_kept};

#[derive(Clone, Default)]
pub(crate) struct MemoryLog {
    pub(super) entries: Vec<Vec<u8>>,
    hashes: Vec<Sha256>,
    pub(super) records: BTreeMap<u64, Vec<u8>>,
}

impl MemoryLog {
    pub(crate) fn size(&self) -> u64 {
        self.entries.len() as u64
    }

    pub(crate) fn push(&mut self, at: UnixMillis, event: AuditEvent) {
        let bytes = AuditEntry::new(at, event).encode();
        let hashes = audit::append(self.size(), &bytes, &*self).unwrap();
        self.hashes.extend(hashes.into_iter().map(|(_, hash)| hash));
        self.entries.push(bytes);
    }

    /// Logs an applied entry, and returns its position.
    pub(crate) fn apply(&mut self, index: u64, bytes: &[u8]) -> u64 {
        let (entry, position) = (LogEntry::decode(bytes).unwrap(), self.size());
        if is_to_be_kept(&entry.command, RetentionRule::default()) {
            self.records.insert(position, bytes.to_vec());
        }
        let (kind, hash) = (entry.command.kind().to_owned(), Sha256::new(sha256(bytes)));
        self.push(entry.at, AuditEvent::EntryApplied { index, entry: hash, kind, refusal: None });
        position
    }
}

impl HashReader for MemoryLog {
    fn read_hashes(&self, indexes: &[u64]) -> Result<Vec<Hash>, tlog::Error> {
        Ok(self.hashes(indexes).unwrap().iter().map(|hash| Hash(*hash.as_bytes())).collect())
    }
}

impl AuditLog for MemoryLog {
    fn positions(&self) -> Result<Range<u64>, ArchiveError> {
        Ok(0..self.size())
    }

    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError> {
        let entries = (0..).zip(&self.entries).skip(usize::try_from(from).unwrap()).take(limit);
        Ok(entries.map(|(position, bytes)| LoggedEntry { position, bytes: bytes.clone() }).collect())
    }

    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError> {
        Ok(indexes.iter().map(|index| self.hashes[usize::try_from(*index).unwrap()]).collect())
    }

    fn kept(&self, position: u64) -> Result<Kept, ArchiveError> {
        Ok(self.records.get(&position).cloned().map_or(Kept::Absent, Kept::Record))
    }
}

pub(super) struct Site {
    pub(super) world: World,
    pub(super) holder: Holder,
    pub(super) log: MemoryLog,
    /// The position of the holder's login, which is the last entry.
    pub(super) login: u64,
    pub(super) store: StoreArchive,
    pub(super) directory: TempDir,
}

impl Site {
    /// A node that has applied the enrolment of two holders and one login, and has archived nothing.
    pub(super) fn new() -> Self {
        let (mut world, [holder, _]) = World::ready();
        world.must_open(holder.credential, &holder.card);
        let mut log = MemoryLog::default();
        let login = (1..).zip(&world.entries).map(|(index, entry)| log.apply(index, entry)).max().unwrap();
        let directory = tempfile::tempdir().unwrap();
        let info = StoreInfo { cluster: world.cluster(), node: node(1), store: StoreId::new([7; 16]), number: 0 };
        let store = archive_in(directory.path()).store(info);
        store.describe(&world.genesis, &RosterChain::founded(&world.genesis), &Retention::default()).unwrap();
        Self { world, holder, log, login, store, directory }
    }

    /// Archives the rest of the log in segments of this size.
    pub(super) fn close(&self, entries: u64, retention: &Retention) {
        let mut first = self.store.positions().unwrap().end;
        while first < self.log.size() {
            first = self.store.close(&self.log, first, self.log.size().min(first + entries), retention).unwrap();
        }
    }

    /// Opens the archive as a reader of a copy does.
    pub(super) fn copy(&self) -> StoreArchive {
        archive_in(self.directory.path()).stores().unwrap().pop().unwrap()
    }

    pub(super) fn file(&self, number: u64, extension: &str) -> PathBuf {
        numbered(self.store.directory(), number, extension)
    }

    pub(super) fn key_files(&self) -> Vec<PathBuf> {
        files_in(&self.directory.path().join("keys"))
    }
}

fn archive_in(directory: &Path) -> Archive {
    Archive::new(&directory.join("archive"), Some(&directory.join("keys")))
}

pub(super) fn files_in(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::from_iter(std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()));
    files.sort();
    files
}
