//! One segment and its records file.
//!
//! A segment has an item for each audit entry: the entry's hash, the hash of each subtree that it completes, and the
//! entry. The records file has an item for each audit entry too, which is empty if there is no record. Its last item
//! lists the Raft index and the position of each record.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_protocol::{Period, Sha256, StoreId, UnixMillis};

use crate::error::ArchiveError;
use crate::frontier::{Frontier, leaf_hash};
use crate::item_file::{ItemReader, Magic};
use crate::kept::StoredRecord;
use crate::log::LoggedEntry;

pub(crate) const SEGMENT: &str = "segment";
pub(crate) const RECORDS: &str = "records";
pub(crate) const CHECKPOINT: &str = "checkpoint";
pub(crate) const SEGMENT_MAGIC: &Magic = b"warifu-segment1\n";
pub(crate) const RECORDS_MAGIC: &Magic = b"warifu-records1\n";

/// Returns the path of a file that is named by a position or size. The names sort as the numbers do.
pub(crate) fn numbered(directory: &Path, number: u64, extension: &str) -> PathBuf {
    directory.join(format!("{number:012}.{extension}"))
}

/// Returns the number in the name of such a file.
pub(crate) fn number_in(name: &str, extension: &str) -> Option<u64> {
    let digits = name.strip_suffix(extension)?.strip_suffix('.')?;
    digits.parse().ok().filter(|number| format!("{number:012}") == digits)
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SegmentHeader {
    pub(crate) store: StoreId,
    /// The tree before the first entry.
    pub(crate) start: Frontier,
    /// The times of the first and the last entry.
    pub(crate) times: (UnixMillis, UnixMillis),
    /// The latest period of any entry or record.
    pub(crate) period: Period,
    pub(crate) records: Option<RecordsSummary>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct RecordsSummary {
    /// The checksum of the records file.
    pub(crate) checksum: Sha256,
    /// The lowest and the highest Raft index in it.
    pub(crate) indexes: (u64, u64),
}

pub(crate) struct Segment {
    pub(crate) header: SegmentHeader,
    pub(crate) items: ItemReader,
    path: PathBuf,
}

impl Segment {
    pub(crate) fn open(directory: &Path, store: StoreId, first: u64) -> Result<Self, ArchiveError> {
        let path = numbered(directory, first, SEGMENT);
        let (items, header) = ItemReader::open::<SegmentHeader>(&path, SEGMENT_MAGIC)?;
        if header.store != store || header.start.size() != first {
            let (store, first) = (header.store, header.start.size());
            return Err(items.damaged(format!("it is the segment of store {store} that begins with entry {first}")));
        }
        if !header.start.is_well_formed() || items.count() == 0 {
            return Err(items.damaged("its header is malformed"));
        }
        Ok(Self { header, items, path })
    }

    pub(crate) const fn first(&self) -> u64 {
        self.header.start.size()
    }

    /// Returns the position after the last entry.
    pub(crate) const fn end(&self) -> u64 {
        self.first() + self.items.count()
    }

    /// Reads an entry and the hashes that are stored with it, and checks the entry against the first of these.
    pub(crate) fn entry(&self, position: u64) -> Result<(LoggedEntry, Vec<Sha256>), ArchiveError> {
        let changed = || self.items.damaged(format!("audit entry {position} does not match its hash"));
        let item = self.items.item(position - self.first())?;
        let hashes_len = Sha256::LEN * (1 + position.trailing_ones() as usize);
        let (hashes, bytes) = item.split_at_checked(hashes_len).ok_or_else(changed)?;
        let hashes: Vec<Sha256> = hashes.as_chunks().0.iter().copied().map(Sha256::new).collect();
        if hashes.first() != Some(&leaf_hash(bytes)) {
            return Err(changed());
        }
        Ok((LoggedEntry { position, bytes: bytes.to_vec() }, hashes))
    }

    /// Opens the records file, if the segment has one.
    pub(crate) fn records(&self) -> Result<Option<Records>, ArchiveError> {
        if self.header.records.is_none() {
            return Ok(None);
        }
        let (items, owner) = ItemReader::open::<(StoreId, u64)>(&self.path.with_extension(RECORDS), RECORDS_MAGIC)?;
        if owner != (self.header.store, self.first()) || items.count() != self.items.count() + 1 {
            return Err(items.damaged("it belongs to another segment"));
        }
        Ok(Some(Records { items, first: self.first() }))
    }

    /// Reads both files completely and recomputes the tree. Calls `visit` for each entry; returns the final frontier.
    pub(crate) fn verify(
        &self,
        mut visit: impl FnMut(&LoggedEntry, Option<&Records>) -> Result<(), ArchiveError>,
    ) -> Result<Frontier, ArchiveError> {
        self.items.verify()?;
        let records = self.records()?;
        if let (Some(records), Some(summary)) = (&records, self.header.records)
            && records.items.verify()? != summary.checksum
        {
            return Err(records.items.damaged("it does not have the checksum that its segment names"));
        }
        let mut frontier = self.header.start.clone();
        for position in self.first()..self.end() {
            let (entry, hashes) = self.entry(position)?;
            if frontier.push(&entry.bytes) != hashes {
                return Err(self.items.damaged(format!("audit entry {position} does not match the Merkle tree")));
            }
            visit(&entry, records.as_ref())?;
        }
        Ok(frontier)
    }
}

pub(crate) struct Records {
    pub(crate) items: ItemReader,
    first: u64,
}

impl Records {
    pub(crate) fn record(&self, position: u64) -> Result<Option<StoredRecord>, ArchiveError> {
        let item = self.items.item(position - self.first)?;
        if item.is_empty() {
            return Ok(None);
        }
        postcard::from_bytes(&item).map(Some).map_err(|_| self.changed(position))
    }

    /// Returns the Raft index and the position of each record.
    pub(crate) fn table(&self) -> Result<Vec<(u64, u64)>, ArchiveError> {
        let item = self.items.item(self.items.count() - 1)?;
        postcard::from_bytes(&item).map_err(|_| self.items.damaged("its list of records cannot be decoded"))
    }

    pub(crate) fn changed(&self, position: u64) -> ArchiveError {
        self.items.damaged(format!("the record of audit entry {position} is not the one that the entry names"))
    }
}
