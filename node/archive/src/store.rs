//! Reading the archive of one store.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use tlog_tiles::tlog::split_stored_hash_index;
use warifu_core::audit::NOTE_BYTES_MAX;
use warifu_protocol::canonical::sha256;
use warifu_protocol::cluster::ROSTER_FILE_BYTES_MAX;
use warifu_protocol::{ArchiveStatus, ConsentsFile, Genesis, Retention, RosterFile, Sha256};

use crate::difference::KnownChunks;
use crate::directory::{Archive, CONSENTS_FILE, GENESIS_FILE, RETENTION_FILE, ROSTER_FILE, StoreInfo, read_json};
use crate::error::ArchiveError;
use crate::files;
use crate::kept::{Kept, StoredRecord};
use crate::log::{AuditLog, LoggedEntry};
use crate::segment::{CHECKPOINT, Records, SEGMENT, Segment, number_in, numbered};

/// The segments, records and checkpoints of one store. Its methods fail with an [`ArchiveError`] that names the file if
/// one that they need is missing or damaged.
#[derive(Debug)]
pub struct StoreArchive {
    archive: Archive,
    directory: PathBuf,
    info: StoreInfo,
    /// The first position of each segment, listed at the first read. It is listed again when a position is not found.
    listing: Mutex<Option<Arc<[u64]>>>,
    /// The range of Raft indexes of each segment's records, as far as [`Self::records_between`] has read them.
    indexes: Mutex<BTreeMap<u64, Option<(u64, u64)>>>,
    /// The result of the last walk over all files, of which ten years leave some 260,000.
    totals: Mutex<Option<Totals>>,
    pub(crate) chunks: Mutex<KnownChunks>,
}

#[derive(Clone, Copy, Debug)]
struct Totals {
    /// The directory's modification time before the walk.
    modified: Option<SystemTime>,
    cosigned: u64,
    bytes: u64,
}

impl StoreArchive {
    pub(crate) fn new(archive: Archive, directory: PathBuf, info: StoreInfo) -> Self {
        Self {
            archive,
            directory,
            info,
            listing: Mutex::default(),
            indexes: Mutex::default(),
            totals: Mutex::default(),
            chunks: Mutex::default(),
        }
    }

    /// Returns the archive that this store is part of.
    #[must_use]
    pub const fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Returns the store's own directory.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the store's identity, as `store.json` claims it.
    #[must_use]
    pub const fn info(&self) -> &StoreInfo {
        &self.info
    }

    /// Reads the copy of the genesis. It is a trust anchor only if its cluster id is the expected one.
    pub fn genesis(&self) -> Result<Genesis, ArchiveError> {
        let path = self.directory.join(GENESIS_FILE);
        let text = files::read_text(&path, ROSTER_FILE_BYTES_MAX)?;
        Genesis::from_toml(&text).map_err(|error| ArchiveError::damaged(&path, error.to_string()))
    }

    /// Reads the orders that changed the cluster since the genesis, with the sites' consents. The caller must verify them.
    pub fn roster(&self) -> Result<RosterFile, ArchiveError> {
        let mut roster: RosterFile = read_json(&self.directory.join(ROSTER_FILE))?;
        if roster.consents.is_empty() {
            match read_json::<ConsentsFile>(&self.directory.join(CONSENTS_FILE)) {
                Err(error) if error.is_not_found() => {}
                beside => roster.consents = beside?.consents,
            }
        }
        Ok(roster)
    }

    /// Reads the retention record as the node last wrote it. It is not signed; the orders are among the records.
    pub fn retention(&self) -> Result<Retention, ArchiveError> {
        match read_json(&self.directory.join(RETENTION_FILE)) {
            Err(error) if error.is_not_found() => Ok(Retention::default()),
            retention => retention,
        }
    }

    /// Returns the size and the note of the latest cosigned checkpoint. The caller must verify it.
    pub fn latest_checkpoint(&self) -> Result<Option<(u64, String)>, ArchiveError> {
        self.checkpoint_sizes()?.pop().map(|size| Ok((size, self.note(size)?))).transpose()
    }

    /// Describes the files from their names, their sizes and two headers. Fields that only a node knows keep their
    /// defaults. The directory is walked only if it has changed.
    pub fn status(&self) -> Result<ArchiveStatus, ArchiveError> {
        let Totals { cosigned, bytes, .. } = self.totals()?;
        let (segments, positions) = (self.segments()?, self.positions()?);
        Ok(ArchiveStatus {
            retention: self.retention()?,
            first: positions.start,
            first_at: segments
                .first()
                .map(|first| self.segment(*first))
                .transpose()?
                .map(|oldest| oldest.header.times.0),
            entries: positions.end,
            archived: positions.end,
            cosigned,
            segments: segments.len() as u64,
            bytes,
            ..ArchiveStatus::default()
        })
    }

    /// Finds the records with the `limit` lowest Raft indexes in a range. Returns their positions by index.
    /// Recovered records are out of order, so the first call reads the header of every segment.
    pub fn records_between(
        &self,
        range: &RangeInclusive<u64>,
        limit: usize,
    ) -> Result<BTreeMap<u64, u64>, ArchiveError> {
        let mut found = BTreeMap::new();
        for &first in self.segments()?.iter() {
            let known = self.indexes.lock().get(&first).copied();
            let indexes = match known {
                Some(indexes) => indexes,
                None => self.segment(first)?.header.records.map(|summary| summary.indexes),
            };
            self.indexes.lock().insert(first, indexes);
            let last = found.keys().next_back().filter(|_| found.len() == limit).unwrap_or_else(|| range.end());
            if indexes.is_some_and(|(lowest, highest)| lowest <= *last && highest >= *range.start())
                && let Some(records) = self.segment(first)?.records()?
            {
                found.extend(records.table()?.into_iter().filter(|(index, _)| range.contains(index)));
                found = found.into_iter().take(limit).collect();
            }
        }
        Ok(found)
    }

    pub(crate) fn checkpoint_sizes(&self) -> Result<Vec<u64>, ArchiveError> {
        files::list(&self.directory, |name| number_in(name, CHECKPOINT))
    }

    pub(crate) fn note(&self, size: u64) -> Result<String, ArchiveError> {
        files::read_text(&numbered(&self.directory, size, CHECKPOINT), NOTE_BYTES_MAX)
    }

    pub(crate) fn segment(&self, first: u64) -> Result<Segment, ArchiveError> {
        Segment::open(&self.directory, self.info.store, first)
    }

    /// Lists the segments anew.
    pub(crate) fn list_segments(&self) -> Result<Arc<[u64]>, ArchiveError> {
        let mut listing = self.listing.lock();
        let segments: Arc<[u64]> = files::list(&self.directory, |name| number_in(name, SEGMENT))?.into();
        Ok(Arc::clone(listing.insert(segments)))
    }

    /// Discards the listing of the segments, so that the next read sees those that were added or deleted.
    pub fn forget_listing(&self) {
        *self.listing.lock() = None;
        self.forget_totals();
    }

    /// Follows a write, which the directory's modification time may be too coarse to show.
    pub(crate) fn forget_totals(&self) {
        *self.totals.lock() = None;
    }

    /// Reads, unseals and checks the record of an entry.
    pub(crate) fn open_record(&self, records: &Records, entry: &LoggedEntry) -> Result<Kept, ArchiveError> {
        let Some(stored) = records.record(entry.position)? else { return Ok(Kept::Absent) };
        let changed = || records.changed(entry.position);
        let (_, hash) = entry.decode()?.event.record().ok_or_else(changed)?;
        let bytes = match stored {
            StoredRecord::Plain(bytes) => bytes.0,
            StoredRecord::Difference(difference) => {
                let period = difference.period;
                match difference.restore(entry.position, |source| self.new_bytes(source)) {
                    Ok(bytes) => bytes.ok_or_else(changed)?,
                    // This segment outlasts the erasure of its month, because it has something of a later one.
                    Err(ArchiveError::Missing { .. }) if self.retention()?.log_erased_through >= Some(period) => {
                        return Ok(Kept::Erased { period });
                    }
                    Err(error) => return Err(error),
                }
            }
            StoredRecord::Erased(period) => return Ok(Kept::Erased { period }),
            StoredRecord::Sealed { key: name, sealed } => {
                match self.archive.keys().map(|keys| keys.read(name)).transpose()?.flatten() {
                    Some(key) => key.open(hash, sealed.as_slice()).ok_or_else(changed)?,
                    None if name.is_erased(&self.retention()?) => return Ok(Kept::Erased { period: name.period }),
                    None => return Ok(Kept::KeyMissing { period: name.period }),
                }
            }
        };
        if sha256(&bytes) == *hash.as_bytes() { Ok(Kept::Record(bytes)) } else { Err(changed()) }
    }

    /// Returns the bytes of CRLs that the record at this position was the first to have, and none for another record.
    fn new_bytes(&self, position: u64) -> Result<Vec<u8>, ArchiveError> {
        let Some(records) = self.segment_with(position)?.records()? else { return Ok(Vec::new()) };
        Ok(match records.record(position)? {
            Some(StoredRecord::Difference(difference)) => difference.new.0,
            _ => Vec::new(),
        })
    }

    fn totals(&self) -> Result<Totals, ArchiveError> {
        let mut known = self.totals.lock();
        let modified = self.directory.metadata().and_then(|metadata| metadata.modified()).ok();
        if let Some(totals) = *known
            && modified.is_some()
            && totals.modified == modified
        {
            return Ok(totals);
        }
        self.list_segments()?;
        let sizes = files::list(&self.directory, |name| Some(self.directory.join(name).metadata().ok()?.len()))?;
        let cosigned = self.checkpoint_sizes()?.pop().unwrap_or(0);
        Ok(*known.insert(Totals { modified, cosigned, bytes: sizes.iter().sum() }))
    }

    fn segments(&self) -> Result<Arc<[u64]>, ArchiveError> {
        let listing = self.listing.lock().clone();
        listing.map_or_else(|| self.list_segments(), Ok)
    }

    /// Opens the segment that has a position, if the listing has one.
    fn find(&self, segments: &[u64], position: u64) -> Result<Option<Segment>, ArchiveError> {
        let Some(first) = segments[..segments.partition_point(|first| *first <= position)].last() else {
            return Ok(None);
        };
        match self.segment(*first) {
            Err(error) if error.is_not_found() => Ok(None),
            segment => Ok(Some(segment?).filter(|segment| position < segment.end())),
        }
    }

    fn segment_with(&self, position: u64) -> Result<Segment, ArchiveError> {
        if let Some(segment) = self.find(&self.segments()?, position)? {
            return Ok(segment);
        }
        self.find(&self.list_segments()?, position)?
            .ok_or_else(|| ArchiveError::Missing { path: self.directory.clone(), position })
    }

    fn hash(&self, index: u64) -> Result<Sha256, ArchiveError> {
        let (level, number) = split_stored_hash_index(index);
        // A hash is stored with the last entry of its subtree.
        let position = ((number + 1) << level) - 1;
        // A proof for a later entry finds it in the next segment's frontier too, so it needs no erased or lost segment.
        let segments = self.segments()?;
        if let Some(next) = segments.get(segments.partition_point(|first| *first <= position))
            && let Some(hash) = self.segment(*next).ok().and_then(|next| next.header.start.hash(index))
        {
            return Ok(hash);
        }
        let (_, hashes) = self.segment_with(position)?.entry(position)?;
        Ok(hashes[usize::from(level)])
    }
}

impl AuditLog for StoreArchive {
    fn positions(&self) -> Result<Range<u64>, ArchiveError> {
        let segments = self.segments()?;
        let (Some(&first), Some(&last)) = (segments.first(), segments.last()) else { return Ok(0..0) };
        // Without an order, a log that begins later has lost a segment, and reading there must fail.
        let start = if first > 0 && self.retention()?.log_erased_through.is_some() { first } else { 0 };
        Ok(start..self.segment(last)?.end())
    }

    fn read(&self, from: u64, limit: usize) -> Result<Vec<LoggedEntry>, ArchiveError> {
        let segment = match self.segment_with(from) {
            Err(ArchiveError::Missing { .. }) if from >= self.positions()?.end => return Ok(Vec::new()),
            segment => segment?,
        };
        (from..segment.end()).take(limit).map(|position| Ok(segment.entry(position)?.0)).collect()
    }

    fn hashes(&self, indexes: &[u64]) -> Result<Vec<Sha256>, ArchiveError> {
        indexes.iter().map(|index| self.hash(*index)).collect()
    }

    fn kept(&self, position: u64) -> Result<Kept, ArchiveError> {
        let segment = self.segment_with(position)?;
        let Some(records) = segment.records()? else { return Ok(Kept::Absent) };
        self.open_record(&records, &segment.entry(position)?.0)
    }
}
