//! Writing the archive of one store: closing segments, storing checkpoints, and deleting segments by order.
//!
//! A segment's key, its records file and the segment itself become durable in this order, and only then may the caller
//! drop its own copy of the entries. After a crash, the caller closes from the same position again: a complete segment
//! is checked and adopted, and anything less is overwritten.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::Serialize;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    Blob, Command, Genesis, LogEntry, Period, Retention, RosterChain, RosterFile, Sha256, UnixMillis,
};

use crate::difference::KnownChunks;
use crate::directory::{GENESIS_FILE, RETENTION_FILE, ROSTER_FILE, STORE_FILE};
use crate::error::ArchiveError;
use crate::files::{self, SHARED};
use crate::frontier::Frontier;
use crate::item_file::ItemWriter;
use crate::kept::{Kept, StoredRecord, has_card, period_of};
use crate::keys::{ArchiveKey, ArchiveKeys};
use crate::log::{AuditLog, LoggedEntry};
use crate::segment::{
    CHECKPOINT, RECORDS, RECORDS_MAGIC, RecordsSummary, SEGMENT, SEGMENT_MAGIC, SegmentHeader, numbered,
};
use crate::store::StoreArchive;

/// A segment ends early when its two files have this size together, as they may during a large upload of CRLs.
const SEGMENT_BYTES_MAX: u64 = 256 << 20;
/// The log version from which CRLs are stored as differences. Before it, a site may still go back to release 0.5.0.
const DIFFERENCES_SINCE: u16 = 6;
/// Entries that are read from the log at once.
const PAGE: usize = 1024;

impl StoreArchive {
    /// Writes what a reader needs without the cluster. It must be called before a checkpoint is stored or a key is
    /// destroyed, so that the roster knows the witnesses and the retention record explains the missing key.
    pub fn describe(&self, genesis: &Genesis, chain: &RosterChain, retention: &Retention) -> Result<(), ArchiveError> {
        self.create()?;
        files::write(&self.directory().join(GENESIS_FILE), SHARED, genesis.document().to_toml().as_bytes())?;
        self.write_json(ROSTER_FILE, &RosterFile::of(chain))?;
        self.write_retention(retention)
    }

    /// Replaces the copy of the retention record.
    pub fn write_retention(&self, retention: &Retention) -> Result<(), ArchiveError> {
        self.write_json(RETENTION_FILE, retention)
    }

    /// Durably writes one segment with entries of `log` from `first` on, and returns the position after its last entry.
    /// That is `end`, unless the segment grows too large or an earlier call has written it. `retention` must be at
    /// least as recent as these entries.
    ///
    /// # Errors
    /// When a file cannot be written, `log` is damaged, or a segment with other entries exists. No segment is added.
    pub fn close(&self, log: &dyn AuditLog, first: u64, end: u64, retention: &Retention) -> Result<u64, ArchiveError> {
        self.create()?;
        let path = numbered(self.directory(), first, SEGMENT);
        let closed =
            if path.exists() { self.adopt(log, first) } else { self.write_segment(log, first, end, retention) };
        self.forget_listing();
        closed
    }

    /// Stores a cosigned checkpoint. The segments must already reach its size.
    pub fn store_checkpoint(&self, size: u64, note: &str) -> Result<(), ArchiveError> {
        let path = numbered(self.directory(), size, CHECKPOINT);
        if !path.exists() {
            files::write(&path, SHARED, note.as_bytes())?;
            self.forget_totals();
        }
        Ok(())
    }

    /// Returns the end of the oldest segments that have nothing of a period after `through`; `None` if there are none.
    pub fn erasable(&self, through: Period) -> Result<Option<u64>, ArchiveError> {
        let mut end = None;
        for &first in self.list_segments()?.iter() {
            let segment = self.segment(first)?;
            if segment.header.period > through {
                break;
            }
            end = Some(segment.end());
        }
        Ok(end)
    }

    /// Deletes the segments before a position that [`Self::erasable`] returned, with their records and checkpoints.
    pub fn remove_before(&self, position: u64) -> Result<(), ArchiveError> {
        for size in self.checkpoint_sizes()?.into_iter().filter(|size| *size <= position) {
            files::remove(&numbered(self.directory(), size, CHECKPOINT))?;
        }
        for &first in self.list_segments()?.iter().filter(|first| **first < position) {
            // The segment goes last, so that a retry finds what a crash left.
            files::remove(&numbered(self.directory(), first, RECORDS))?;
            files::remove(&numbered(self.directory(), first, SEGMENT))?;
        }
        self.forget_listing();
        files::sync_parent(&self.directory().join(STORE_FILE))
    }

    fn create(&self) -> Result<(), ArchiveError> {
        files::create_directory(self.directory(), SHARED)?;
        self.write_json(STORE_FILE, self.info())
    }

    fn write_json(&self, name: &str, value: &impl Serialize) -> Result<(), ArchiveError> {
        let text = serde_json::to_string_pretty(value).expect("the archive's descriptions serialize to JSON") + "\n";
        files::write(&self.directory().join(name), SHARED, text.as_bytes())
    }

    fn adopt(&self, log: &dyn AuditLog, first: u64) -> Result<u64, ArchiveError> {
        let path = numbered(self.directory(), first, SEGMENT);
        let tree = self.segment(first)?.verify(|_, _| Ok(()))?;
        if tree.size() > log.positions()?.end || tree.root() != log.root(tree.size())? {
            return Err(ArchiveError::Conflict { path });
        }
        files::sync_parent(&path)?;
        Ok(tree.size())
    }

    fn write_segment(
        &self,
        log: &dyn AuditLog,
        first: u64,
        end: u64,
        retention: &Retention,
    ) -> Result<u64, ArchiveError> {
        let start = Frontier::of(log, first)?;
        // A failure drops what is known, because it would include chunks that were never stored.
        let chunks = std::mem::take(&mut *self.chunks.lock());
        let mut writer = SegmentWriter {
            entries: ItemWriter::create(&numbered(self.directory(), first, SEGMENT), SEGMENT_MAGIC)?,
            records: ItemWriter::create(&numbered(self.directory(), first, RECORDS), RECORDS_MAGIC)?,
            tree: start.clone(),
            table: Vec::new(),
            times: None,
            period: Period::of(UnixMillis(0)),
            sealer: Sealer { directory: self.archive().keys(), retention, keys: BTreeMap::new() },
            chunks,
        };
        while writer.has_room(end) {
            let page = log.read(writer.tree.size(), PAGE)?;
            if page.is_empty() {
                break;
            }
            for entry in &page {
                if writer.has_room(end) {
                    writer.push(log, entry)?;
                }
            }
        }
        let SegmentWriter { entries, mut records, tree, table, times, period, chunks, .. } = writer;
        let Some(times) = times.filter(|_| tree.size() > first) else { return Ok(first) };
        if tree.root() != log.root(tree.size())? {
            let reason = format!("entries {first} to {} do not match the Merkle tree", tree.size() - 1);
            return Err(ArchiveError::Store { reason });
        }
        let store = self.info().store;
        let summary = match table.iter().min().zip(table.iter().max()) {
            Some((lowest, highest)) => {
                records.push(&postcard::to_vec(&table).expect("numbers serialize to postcard"))?;
                Some(RecordsSummary { checksum: records.finish(&(store, first))?, indexes: (lowest.0, highest.0) })
            }
            None => None,
        };
        entries.finish(&SegmentHeader { store, start, times, period, records: summary })?;
        *self.chunks.lock() = chunks;
        Ok(tree.size())
    }
}

struct SegmentWriter<'a> {
    entries: ItemWriter,
    records: ItemWriter,
    tree: Frontier,
    /// The Raft index and the position of each record.
    table: Vec<(u64, u64)>,
    times: Option<(UnixMillis, UnixMillis)>,
    period: Period,
    sealer: Sealer<'a>,
    chunks: KnownChunks,
}

impl SegmentWriter<'_> {
    const fn has_room(&self, end: u64) -> bool {
        self.tree.size() < end && self.entries.bytes() + self.records.bytes() < SEGMENT_BYTES_MAX
    }

    fn push(&mut self, log: &dyn AuditLog, logged: &LoggedEntry) -> Result<(), ArchiveError> {
        let mut item: Vec<u8> = self.tree.push(&logged.bytes).iter().flat_map(|hash| *hash.as_bytes()).collect();
        item.extend(&logged.bytes);
        self.entries.push(&item)?;
        let entry = logged.decode()?;
        self.times = Some((self.times.map_or(entry.at, |(first, _)| first), entry.at));
        self.period = self.period.max(Period::of(entry.at));
        let Some((index, hash)) = entry.event.record() else { return self.records.push(&[]) };
        let Kept::Record(bytes) = log.kept(logged.position)? else { return self.records.push(&[]) };
        let record = LogEntry::decode(&bytes).ok().filter(|_| sha256(&bytes) == *hash.as_bytes()).ok_or_else(|| {
            ArchiveError::Store { reason: format!("the record of entry {} is damaged", logged.position) }
        })?;
        let period = period_of(&record);
        self.period = self.period.max(period);
        let stored = if has_card(&record.command) {
            self.sealer.seal(period, index, hash, bytes)?
        } else if matches!(record.command, Command::CrlChunk { .. }) && record.version >= DIFFERENCES_SINCE {
            StoredRecord::Difference(self.chunks.difference(logged.position, period, &bytes))
        } else {
            StoredRecord::Plain(Blob(bytes))
        };
        self.table.push((index, logged.position));
        self.records.push(&postcard::to_vec(&stored).expect("records serialize to postcard"))
    }
}

struct Sealer<'a> {
    directory: Option<&'a ArchiveKeys>,
    retention: &'a Retention,
    keys: BTreeMap<Period, ArchiveKey>,
}

impl Sealer<'_> {
    fn seal(
        &mut self,
        period: Period,
        index: u64,
        hash: Sha256,
        record: Vec<u8>,
    ) -> Result<StoredRecord, ArchiveError> {
        if self.retention.is_erased(period, index) {
            return Ok(StoredRecord::Erased(period));
        }
        let key = match self.keys.entry(period) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                place.insert(self.directory.ok_or(ArchiveError::NoKeys)?.for_sealing(period, self.retention)?)
            }
        };
        Ok(StoredRecord::Sealed { key: key.name, sealed: Blob(key.seal(hash, record)) })
    }
}
