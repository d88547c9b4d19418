//! The check of an archive: every file against its checksum, every entry against the Merkle tree, every record
//! against its entry, and the tree against the cosigned checkpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::PathBuf;

use serde::Serialize;
use warifu_core::audit::open_cosigned;
use warifu_protocol::printable::error_chain;
use warifu_protocol::{
    AuditEvent, ClusterRecord, Genesis, NodeId, Period, RosterChain, RosterFile, StoreId, UnixMillis,
};

use crate::directory::{Archive, ROSTER_FILE, StoreInfo};
use crate::error::ArchiveError;
use crate::frontier::Frontier;
use crate::kept::Kept;
use crate::log::AuditLog as _;
use crate::rotation::Rotation;
use crate::segment::{CHECKPOINT, SEGMENT, Segment, numbered};
use crate::store::StoreArchive;

/// Problems that are named one by one. Further ones are only counted.
const PROBLEMS_MAX: usize = 1000;

/// The result of a check.
#[derive(Clone, Debug, Default, Serialize)]
pub struct CheckReport {
    pub stores: Vec<StoreReport>,
    /// One sentence for each file that is damaged or missing, with its path.
    pub problems: Vec<String>,
    /// The number of further problems.
    pub problems_omitted: u64,
}

/// What the check found of one store.
#[derive(Clone, Debug, Serialize)]
pub struct StoreReport {
    #[serde(flatten)]
    pub info: StoreInfo,
    pub directory: PathBuf,
    /// The number of intact segments.
    pub segments: u64,
    /// The position of the first entry.
    pub first: u64,
    /// The position after the last entry of an intact segment.
    pub end: u64,
    /// The times of the first and the last entry. An offline check cannot tell whether later segments exist elsewhere.
    pub first_at: Option<UnixMillis>,
    pub last_at: Option<UnixMillis>,
    /// The size of the latest valid checkpoint. Entries from here to `end` rest on this node's word alone.
    pub cosigned: u64,
    /// The nodes that cosigned that checkpoint.
    pub witnesses: Vec<NodeId>,
    /// Records that match their entries.
    pub records: u64,
    /// Sealed records that were not opened for lack of their key.
    pub records_sealed: u64,
    /// Records that officers ordered to be erased.
    pub records_erased: u64,
    /// The store's roster, if it follows from the genesis.
    #[serde(skip)]
    pub roster: Option<RosterChain>,
}

/// The progress of a check, reported after each segment.
#[derive(Clone, Copy, Debug)]
pub struct CheckProgress {
    pub done: u64,
    pub total: u64,
}

/// Reads all of an archive and changes nothing. Without `genesis`, each store is checked against its own copy, and the
/// caller must compare the cluster id. If `progress` breaks, the report is incomplete and must be discarded.
///
/// # Errors
/// When the directory cannot be listed or is no archive. Damage is part of the report.
pub fn check(
    archive: &Archive,
    genesis: Option<&Genesis>,
    progress: &mut dyn FnMut(CheckProgress) -> ControlFlow<()>,
) -> Result<CheckReport, ArchiveError> {
    check_part(archive, genesis, &mut Rotation::default(), usize::MAX, UnixMillis::default(), progress)
}

/// As [`check`], but reads only the segments that are new or were damaged, the next `old_segments` of the others, and
/// the neighbours of these. The report counts only what was read. If `progress` breaks, discard `rotation` too.
///
/// # Errors
/// As [`check`].
pub fn check_part(
    archive: &Archive,
    genesis: Option<&Genesis>,
    rotation: &mut Rotation,
    mut old_segments: usize,
    now: UnixMillis,
    progress: &mut dyn FnMut(CheckProgress) -> ControlFlow<()>,
) -> Result<CheckReport, ArchiveError> {
    let mut checker = Checker { erased: rotation.erased.clone(), ..Checker::default() };
    let mut listed = Vec::new();
    for store in archive.open_each()? {
        // Checkpoints are listed first, because a running node writes each after its segments.
        let files = store.and_then(|store| Ok((store.checkpoint_sizes()?, store.list_segments()?, store)));
        listed.extend(checker.note(files));
    }
    let total = listed.iter().map(|(_, segments, _)| segments.len() as u64).sum();
    let mut done = 0;
    for (checkpoints, segments, store) in &listed {
        let mut found = StoreReport::new(store, segments.first().copied().unwrap_or(0));
        let roster = checker.note(roster_of(store, genesis));
        checker.note(store.retention());
        let mut previous = None;
        let turn = rotation.stores.entry(store.directory().to_owned()).or_default();
        let chosen = turn.choose(segments, &mut old_segments);
        for (index, &first) in segments.iter().enumerate() {
            done += 1;
            if !chosen[index] {
                previous = None;
                continue;
            }
            let faults = checker.faults;
            previous = checker.check_segment(store, first, previous.as_ref(), &mut found);
            if checker.faults > faults {
                turn.note_damage(segments, index);
            }
            if progress(CheckProgress { done, total }).is_break() {
                return Ok(checker.report);
            }
        }
        if let Some(&size) = checkpoints.last()
            && size > found.end
            && (previous.is_some() || segments.is_empty())
        {
            checker.missing(store, found.end, size);
        }
        if let Some(cluster) = roster.as_ref().map(RosterChain::cluster) {
            let end = found.end;
            for &size in checkpoints.iter().filter(|size| **size <= end) {
                // A checkpoint has its turn with the segment in which it ends.
                let index = segments.partition_point(|first| *first < size).saturating_sub(1);
                if chosen.get(index) != Some(&false)
                    && checker.note(check_checkpoint(store, cluster, size, &mut found)).is_none()
                {
                    turn.note_damage(segments, index);
                }
            }
        }
        checker.report.stores.push(StoreReport { roster, ..found });
    }
    // The entry that explains why a log begins later may be in the log of a later store.
    let stores = Vec::from_iter(listed.iter().map(|(_, _, store)| store.directory().to_owned()));
    let knows_erasures = stores.iter().all(|store| rotation.stores[store].is_known);
    for (_, segments, store) in &listed {
        let erased = checker.erased.get(&store.info().store).copied().unwrap_or(0);
        if let Some(&first) = segments.first().filter(|first| knows_erasures && **first > erased) {
            checker.missing(store, erased, first);
            rotation.stores.entry(store.directory().to_owned()).or_default().note_damage(segments, 0);
        }
    }
    if archive.keys().is_some() {
        for period in std::mem::take(&mut checker.keys_missing) {
            checker.name(format!("an archive key of {period} is missing; restore it from the backup of the keys"));
        }
    }
    rotation.erased = checker.erased;
    rotation.finish(&stores, checker.report.problems.is_empty(), now);
    Ok(checker.report)
}

#[derive(Default)]
struct Checker {
    report: CheckReport,
    /// For each store, the position before which a log records that the segments were deleted by order.
    erased: BTreeMap<StoreId, u64>,
    keys_missing: BTreeSet<Period>,
    /// Counts problems and missing keys each time that they are met.
    faults: u64,
}

impl Checker {
    fn name(&mut self, problem: String) {
        self.faults += 1;
        if self.report.problems.contains(&problem) {
            return;
        }
        if self.report.problems.len() < PROBLEMS_MAX {
            self.report.problems.push(problem);
        } else {
            self.report.problems_omitted += 1;
        }
    }

    fn note<T>(&mut self, outcome: Result<T, ArchiveError>) -> Option<T> {
        outcome.map_err(|error| self.name(error_chain(&error))).ok()
    }

    fn missing(&mut self, store: &StoreArchive, from: u64, end: u64) {
        let path = numbered(store.directory(), from, SEGMENT);
        let last = end - 1;
        self.name(format!(
            "{} is missing: no segment has entries {from} to {last}; restore it from a backup",
            path.display()
        ));
    }

    /// Checks a segment and its link to the previous one. Returns the tree after it, if it is intact.
    fn check_segment(
        &mut self,
        store: &StoreArchive,
        first: u64,
        previous: Option<&Frontier>,
        found: &mut StoreReport,
    ) -> Option<Frontier> {
        let segment = self.note(store.segment(first))?;
        match previous {
            Some(previous) if previous.size() < first => self.missing(store, previous.size(), first),
            Some(previous) if *previous != segment.header.start => {
                self.name(error_chain(&segment.items.damaged("it does not continue the segment before it")));
            }
            _ => {}
        }
        let verified = self.read_segment(store, &segment, found);
        let tree = self.note(verified)?;
        (found.segments, found.end, found.last_at) = (found.segments + 1, tree.size(), Some(segment.header.times.1));
        found.first_at.get_or_insert(segment.header.times.0);
        Some(tree)
    }

    fn read_segment(
        &mut self,
        store: &StoreArchive,
        segment: &Segment,
        found: &mut StoreReport,
    ) -> Result<Frontier, ArchiveError> {
        segment.verify(|entry, records| {
            if let Ok(AuditEvent::SegmentsRemoved { store, before }) = entry.decode().map(|entry| entry.event) {
                let erased = self.erased.entry(store).or_default();
                *erased = before.max(*erased);
            }
            match records.map_or(Ok(Kept::Absent), |records| store.open_record(records, entry))? {
                Kept::Record(_) => found.records += 1,
                Kept::Erased { .. } => found.records_erased += 1,
                Kept::KeyMissing { period } => {
                    found.records_sealed += 1;
                    self.keys_missing.insert(period);
                    self.faults += 1;
                }
                Kept::Absent => {}
            }
            Ok(())
        })
    }
}

impl StoreReport {
    fn new(store: &StoreArchive, first: u64) -> Self {
        Self {
            info: *store.info(),
            directory: store.directory().to_owned(),
            segments: 0,
            first,
            end: first,
            first_at: None,
            last_at: None,
            cosigned: 0,
            witnesses: Vec::new(),
            records: 0,
            records_sealed: 0,
            records_erased: 0,
            roster: None,
        }
    }
}

/// Follows the store's roster from the genesis.
fn roster_of(store: &StoreArchive, trusted: Option<&Genesis>) -> Result<RosterChain, ArchiveError> {
    let genesis = store.genesis()?;
    let expected = trusted.unwrap_or(&genesis).cluster();
    if let Some(found) = [genesis.cluster(), store.info().cluster].into_iter().find(|found| *found != expected) {
        return Err(ArchiveError::OtherCluster { path: store.directory().to_owned(), found, expected });
    }
    let RosterFile { orders, consents } = store.roster()?;
    RosterChain::verify(&genesis, orders, &consents)
        .map_err(|error| ArchiveError::damaged(&store.directory().join(ROSTER_FILE), error.to_string()))
}

fn check_checkpoint(
    store: &StoreArchive,
    cluster: &ClusterRecord,
    size: u64,
    found: &mut StoreReport,
) -> Result<(), ArchiveError> {
    let path = numbered(store.directory(), size, CHECKPOINT);
    let opened = open_cosigned(&store.note(size)?, cluster)
        .map_err(|error| ArchiveError::damaged(&path, error_chain(&error)))?;
    if (opened.log.node, opened.log.store, opened.checkpoint.size) != (found.info.node, found.info.number, size) {
        return Err(ArchiveError::damaged(&path, "it is the checkpoint of another log or size"));
    }
    match store.root(size) {
        Ok(root) if root == opened.checkpoint.root => {
            found.cosigned = size;
            found.witnesses = opened.witnesses.iter().map(|(witness, _)| witness.node).collect();
            Ok(())
        }
        Ok(_) => Err(ArchiveError::Rewritten { path }),
        // The check of the segments names these.
        Err(ArchiveError::Missing { .. } | ArchiveError::Damaged { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
