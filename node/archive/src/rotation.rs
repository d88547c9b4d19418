//! The choice of the segments that a partial check reads: new ones, those with known damage, and the next old ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use warifu_protocol::{StoreId, UnixMillis};

/// What one partial check hands to the next. A round is the series of checks in which every segment has its turn.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Rotation {
    /// The key is the directory, because two directories can have copies of one store.
    pub(crate) stores: BTreeMap<PathBuf, Turn>,
    /// For each store, the position before which a log records that the segments were deleted by order.
    pub(crate) erased: BTreeMap<StoreId, u64>,
    round_began: Option<UnixMillis>,
    all_read_since: Option<UnixMillis>,
}

/// The progress in one store. A segment is named by its first position.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Turn {
    /// The last segment at the previous check. Later ones are new.
    newest: Option<u64>,
    /// The position at which the round continues, or [`END`].
    next: u64,
    /// True once every segment has been read.
    pub(crate) is_known: bool,
    /// Ranges of positions, and not segments, because they must include the files that come back from a backup.
    damaged: BTreeSet<(u64, u64)>,
}

/// A position after every segment.
const END: u64 = u64::MAX;

impl Rotation {
    /// Returns the start of the last complete round. Every file has been read since then.
    #[must_use]
    pub const fn all_read_since(&self) -> Option<UnixMillis> {
        self.all_read_since
    }

    /// Ends a check of these stores that began at `began`.
    pub(crate) fn finish(&mut self, listed: &[PathBuf], is_intact: bool, began: UnixMillis) {
        // One problem can hide another, so nothing is forgotten while any is left.
        if is_intact {
            self.stores.retain(|store, _| listed.contains(store));
            self.stores.values_mut().for_each(|turn| turn.damaged.clear());
        }
        self.round_began.get_or_insert(began);
        if listed.iter().all(|store| self.stores[store].next == END) {
            self.all_read_since = self.round_began.take();
            self.stores.values_mut().for_each(|turn| turn.next = 0);
        }
    }
}

impl Turn {
    /// Returns for each segment whether to read it, and deducts the old ones from `budget`.
    pub(crate) fn choose(&mut self, segments: &[u64], budget: &mut usize) -> Vec<bool> {
        let before = |position: u64| segments.partition_point(|first| *first < position);
        let mut chosen = vec![false; segments.len()];
        // A run includes the segment before it, so that no link between two segments is left out.
        let mut add = |from: usize, end: usize| {
            chosen.iter_mut().take(end).skip(from.saturating_sub(1)).for_each(|one| *one = true)
        };
        add(before(self.newest.map_or(END, |newest| newest.saturating_add(1))), segments.len());
        for &(from, to) in &self.damaged {
            add(before(from), before(to) + 1);
        }
        let from = before(self.next);
        let count = (segments.len() - from).min(*budget);
        add(from, from + count);
        *budget -= count;
        self.next = segments.get(from + count).copied().unwrap_or(END);
        self.newest = Some(segments.last().copied().unwrap_or(0));
        self.is_known |= self.next == END;
        chosen
    }

    /// Has later checks read the segment at this index again, with its neighbours and whatever is missing between them.
    pub(crate) fn note_damage(&mut self, segments: &[u64], index: usize) {
        let from = index.checked_sub(1).map_or(0, |previous| segments[previous] + 1);
        self.damaged.insert((from, segments.get(index).map_or(0, |first| first.saturating_add(1))));
    }
}
