//! An audit log together with its index.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::registry::StateStore;
use warifu_protocol::audit_query::{Cursor, Filter, Gap, LogCounts, LogId, LogState, Page, Record, Records, Row};
use warifu_protocol::printable::error_chain;
use warifu_protocol::{AuditEntry, AuditEvent, Blob, Checkpoint, Sha256, UnixMillis};

use super::hash_cache::HashCache;
use crate::index::{Index, IndexError, Subjects};
use crate::{AuditLog, Kept};

/// Entries at the start of a log among which one with the site's own time is looked for.
const REPLAYED_MAX: usize = 1_000;
/// The size of a row apart from its entry, proof and record, rounded up.
const ROW_BYTES: usize = 400;
/// Unreadable ranges that one answer lists; further ones are merged into the last.
const HOLES_MAX: usize = 16;
/// Entries of one transaction while a query waits.
const CATCH_UP_BATCH: u64 = 4_096;

/// A log at the size that it had when a query arrived.
#[derive(Clone, Copy)]
pub struct LogView<'a> {
    pub(super) log: &'a IndexedLog,
    pub(super) size: u64,
}

/// A log that can be searched. All methods block.
pub struct IndexedLog {
    id: LogId,
    log: Arc<dyn AuditLog>,
    /// False for a copy, which ends where it was taken.
    pub(super) is_live: bool,
    /// The index's file, with the extension `sqlite`; `None` for a temporary one.
    path: Option<PathBuf>,
    /// Opened at its first use, so that a node's start does not wait for it.
    index: Mutex<Option<Index>>,
}

impl IndexedLog {
    /// Pairs a node's own log with the index in `path`. Nothing is read yet.
    #[must_use]
    pub fn live(id: LogId, log: Arc<dyn AuditLog>, path: PathBuf) -> Self {
        Self { id, log, is_live: true, path: Some(path), index: Mutex::new(None) }
    }

    /// Pairs a copy of a log with the index in `path`, or with a temporary one.
    #[must_use]
    pub fn copy(id: LogId, log: Arc<dyn AuditLog>, path: Option<PathBuf>) -> Self {
        Self { id, log, is_live: false, path, index: Mutex::new(None) }
    }

    /// Returns the log's identity.
    #[must_use]
    pub const fn id(&self) -> LogId {
        self.id
    }

    /// Returns the log.
    #[must_use]
    pub fn log(&self) -> &dyn AuditLog {
        self.log.as_ref()
    }

    /// Returns the position up to which the log is indexed.
    ///
    /// # Errors
    /// When the index fails.
    pub fn indexed(&self) -> Result<u64, IndexError> {
        self.with_index(|index| Ok(index.reach()?.end))
    }

    /// Indexes up to `limit` further entries, and returns whether that was all. `state` supplies the holders and
    /// sessions whose records the log lacks; it may be empty.
    ///
    /// # Errors
    /// When the index or the state fails. Unreadable entries are no error; answers report them as gaps.
    pub fn extend_index(&self, state: &dyn StateStore, limit: u64) -> Result<bool, IndexError> {
        self.with_index(|index| index.extend(self.log(), state, limit))
    }

    /// Indexes the entries that the log has now, while `has_time` allows, and returns the log at that size. A failure
    /// is not returned: answers report the entries that are left as a gap.
    pub fn catch_up(&self, state: &dyn StateStore, mut has_time: impl FnMut() -> bool) -> LogView<'_> {
        let size = self.log.positions().map_or(u64::MAX, |positions| positions.end);
        // The second round is for an index that the first has deleted as damaged.
        for _ in 0..2 {
            let mut work = || -> Result<(), IndexError> {
                while !self.extend_index(state, CATCH_UP_BATCH)? && self.indexed()? < size && has_time() {}
                Ok(())
            };
            if work().is_ok() {
                break;
            }
        }
        LogView { log: self, size }
    }

    /// Returns a page of the first `size` entries, and takes its bytes from `budget`.
    pub(super) fn page(
        &self,
        size: u64,
        filter: &Filter,
        records: Records,
        limit: usize,
        after: Cursor,
        budget: &mut usize,
    ) -> Page {
        let page = self.with_index(|index| {
            let mut state = self.state(index, size, filter.from, filter.to)?;
            state.gaps.extend(index.attribution_gaps(filter)?);
            let first = self.log.positions()?.start;
            let (places, mut next) = index.find(filter, after, limit)?;
            let (mut rows, tree) = (Vec::new(), HashCache::new(self.log()));
            for place in places.into_iter().filter(|place| (first..size).contains(&place.position)) {
                if *budget == 0 {
                    next = Some(place);
                    break;
                }
                let proof = tree.inclusion_proof(size, place.position).map_err(IndexError::from);
                match proof.and_then(|proof| self.row(index, filter, records, place.position, proof)) {
                    Ok(row) => {
                        *budget = budget.saturating_sub(size_of_row(&row));
                        rows.push(row);
                    }
                    Err(IndexError::Log(error)) => {
                        add_hole(&mut state.gaps, place.position, place.position + 1, error_chain(&error));
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(Page { state, rows, next, unknown: index.unknown(filter)? })
        });
        page.unwrap_or_else(|error| Page {
            state: self.failed(&error),
            rows: Vec::new(),
            next: None,
            unknown: Vec::new(),
        })
    }

    pub(super) fn counts(&self, size: u64, from: UnixMillis, to: UnixMillis, bucket_millis: u64) -> LogCounts {
        let counts = self.with_index(|index| {
            let state = self.state(index, size, Some(from), Some(to))?;
            Ok(LogCounts { state, counts: index.counts(from..to, bucket_millis)? })
        });
        counts.unwrap_or_else(|error| LogCounts { state: self.failed(&error), counts: Vec::new() })
    }

    /// Describes the first `size` entries, with the gaps that concern the times from `from` to `to`.
    fn state(
        &self,
        index: &Index,
        size: u64,
        from: Option<UnixMillis>,
        to: Option<UnixMillis>,
    ) -> Result<LogState, IndexError> {
        let (positions, indexed, span) = (self.log.positions()?, index.reach()?.end, index.span()?);
        let mut gaps = Vec::new();
        if indexed < size {
            gaps.push(Gap::Behind { indexed, size });
        }
        if indexed > positions.end {
            add_hole(&mut gaps, positions.end, indexed, "the log has lost its end".to_owned());
        }
        if !self.is_live && positions.is_empty() {
            add_hole(&mut gaps, 0, 1, "the copy has no segment".to_owned());
        }
        if positions.start > 0 && from.is_none_or(|from| self.begins_after(from)) {
            gaps.push(Gap::Ended { before: positions.start });
        }
        if let Some((_, last)) = span.filter(|(_, last)| !self.is_live && to.is_none_or(|to| to > *last)) {
            gaps.push(Gap::CopyEnds { at: last });
        }
        for (hole, reason) in index.holes()? {
            add_hole(&mut gaps, hole.start, hole.end, reason);
        }
        let checkpoint = Checkpoint { size, root: self.log.root(size)? };
        // A new store replays commands that are older than itself.
        let begun_at = self.log.entry(positions.start).and_then(|entry| entry.decode()).ok().map(|entry| entry.at);
        Ok(LogState { log: self.id, checkpoint, first_at: begun_at, gaps })
    }

    /// Returns false only if the kept entries reach back to this time. A replayed command is older than its entry,
    /// so it does not count.
    pub(super) fn begins_after(&self, time: UnixMillis) -> bool {
        let entries = self.log.positions().unwrap_or_default().take(REPLAYED_MAX);
        let mut entries = entries.map_while(|position| self.log.entry(position).ok()?.decode().ok());
        let is_replayed = |event: &AuditEvent| {
            matches!(event, AuditEvent::EntryApplied { .. } | AuditEvent::RecordRecovered { .. } | AuditEvent::Login(_))
        };
        entries.find(|entry| !is_replayed(&entry.event)).is_none_or(|first| first.at > time)
    }

    fn failed(&self, error: &IndexError) -> LogState {
        let size = self.log.positions().map_or(0, |positions| positions.end);
        let gaps = vec![Gap::Unreadable { from: 0, to: size, reason: error_chain(error) }];
        LogState { log: self.id, checkpoint: Checkpoint { size: 0, root: Sha256::new([0; 32]) }, first_at: None, gaps }
    }

    fn row(
        &self,
        index: &Index,
        filter: &Filter,
        records: Records,
        position: u64,
        proof: Vec<Sha256>,
    ) -> Result<Row, IndexError> {
        let logged = self.log.entry(position)?;
        let AuditEntry { at, event, .. } = logged.decode()?;
        let is_wanted = records == Records::Include && event.record().is_some();
        Ok(Row {
            position,
            proof,
            labels: index.labels(Subjects::of(self.log(), position, &event), at, filter)?,
            record: if is_wanted { self.record(position) } else { Record::NotAsked },
            entry: Blob(logged.bytes),
        })
    }

    fn record(&self, position: u64) -> Record {
        let reason = match self.log.kept(position) {
            Ok(Kept::Record(bytes)) => return Record::Kept(Blob(bytes)),
            Ok(Kept::Absent) => "it was not kept".to_owned(),
            Ok(Kept::Erased { period }) => format!("it was erased with the archive key of {period}"),
            Ok(Kept::KeyMissing { period }) => format!("the archive key of {period} is missing"),
            Err(error) => error_chain(&error),
        };
        Record::Missing { reason }
    }

    /// Runs `work` on the open index. A damaged index is deleted, so that the next use starts to rebuild it.
    pub(super) fn with_index<T>(&self, work: impl FnOnce(&Index) -> Result<T, IndexError>) -> Result<T, IndexError> {
        let mut open = self.index.lock();
        let result = match open.take().map_or_else(|| Index::open(self.path.as_deref()), Ok) {
            Ok(index) => work(open.insert(index)),
            Err(error) => Err(error),
        };
        if result.as_ref().is_err_and(IndexError::is_damage) {
            *open = None;
            self.path.as_deref().map(Index::delete).transpose()?;
        }
        result
    }
}

fn add_hole(gaps: &mut Vec<Gap>, from: u64, to: u64, reason: String) {
    let is_full = gaps.len() >= HOLES_MAX;
    match gaps.last_mut() {
        Some(Gap::Unreadable { from: first, to: end, reason: known }) if is_full || *known == reason => {
            (*first, *end) = (from.min(*first), to.max(*end));
        }
        Some(_) | None => gaps.push(Gap::Unreadable { from, to, reason }),
    }
}

fn size_of_row(row: &Row) -> usize {
    let record = if let Record::Kept(bytes) = &row.record { bytes.len() } else { 0 };
    ROW_BYTES + row.entry.len() + row.proof.len() * Sha256::LEN + record
}
