//! The measurements and their goals.

use std::fmt;

use serde::Serialize;

use crate::command::Outcome;
use crate::fixture::THRESHOLD;

/// The node's costs at both sizes of its log.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub small: Measured,
    pub large: Measured,
    /// After a lost disk: from the return of the large archive until a search of it is complete.
    pub restored_seconds: f64,
}

/// The node's costs at one size. Times and memory are medians.
#[derive(Debug, Clone, Serialize)]
pub struct Measured {
    pub entries: u64,
    /// From the start of the killed node until it may sign.
    pub ready_seconds: f64,
    /// The most that the node had resident from its start until it had answered the searches.
    pub peak_bytes: f64,
    /// A search for one holder's day through the coordinator, with all proofs verified.
    pub search_millis: f64,
    /// The same search in a copy of the archive, whose index is kept.
    pub copy_seconds: f64,
    /// The most that the tool had resident while it exported all signatures.
    pub export_bytes: f64,
    /// The rate at which the running node indexed the added entries.
    pub indexed_per_second: f64,
    pub bytes: DiskBytes,
    pub logins: u64,
}

/// The sizes of the node's files.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct DiskBytes {
    pub segments: u64,
    pub records: u64,
    pub index: u64,
    pub local_store: u64,
}

impl Report {
    /// Returns each ratio of the large log to the small one, with its name and its goal.
    fn ratios(&self) -> [(&'static str, f64, f64); 5] {
        let (small, large) = (&self.small, &self.large);
        [
            ("start to ready", large.ready_seconds / small.ready_seconds, 1.3),
            ("memory", large.peak_bytes / small.peak_bytes, 1.3),
            ("one holder's day", large.search_millis / small.search_millis, 2.0),
            ("that day in a copy", large.copy_seconds / small.copy_seconds, 2.0),
            ("memory of an export", large.export_bytes / small.export_bytes, 1.3),
        ]
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.ratios().iter().all(|(_, ratio, goal)| ratio <= goal)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for measured in [&self.small, &self.large] {
            writeln!(f, "{measured}")?;
        }
        for (name, ratio, goal) in self.ratios() {
            writeln!(
                f,
                "{name}: {ratio:.2} times (goal: at most {goal}){}",
                if ratio <= goal { "" } else { " MISSED" }
            )?;
        }
        writeln!(f, "after a lost disk, the old archive is searched again in {:.1} s", self.restored_seconds)?;
        let (Measured { entries, logins, .. }, DiskBytes { segments, records, index, .. }) =
            (&self.large, self.large.bytes);
        let (segments, index) = (segments / entries, index / entries);
        writeln!(
            f,
            "a signature: {segments} B of segments and {index} B of index at each signer, {} B at {THRESHOLD} signers",
            (segments + index) * u64::from(THRESHOLD)
        )?;
        write!(f, "a login: two such entries and {} B of records at every node", records / logins)
    }
}

impl fmt::Display for Measured {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entries, ready_seconds, peak_bytes, search_millis, indexed_per_second, bytes, .. } = self;
        write!(
            f,
            "{entries} entries: ready after {ready_seconds:.2} s, {:.1} MB of memory, one holder's day in \
             {search_millis:.1} ms, {indexed_per_second:.0} entries indexed per second, local store {:.1} MB; \
             that day in a copy in {:.2} s, an export in {:.1} MB",
            peak_bytes / 1e6,
            bytes.local_store as f64 / 1e6,
            self.copy_seconds,
            self.export_bytes / 1e6
        )
    }
}
