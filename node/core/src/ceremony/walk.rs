//! A repeated, paged scan of all keys, by handle, for those that need work.

use warifu_protocol::{CredentialId, UnixMillis};

use crate::registry::{
    CredentialRecord, KeyReads as _, RefreshRules, Registry, StateStore, StateStoreError, StoreNumbers,
};

/// Credentials that one look reads: some milliseconds of work.
pub const PAGE: usize = 512;
/// Rest after a pass that found something: what was asked for is under way.
pub const REST_BUSY_MILLIS: u64 = 1_000;
/// Rest after a pass that found nothing. New work is noticed within this time.
pub const REST_IDLE_MILLIS: u64 = 10_000;

/// Rest for each page of a pass, so that scans take a few percent of a core however many credentials there are.
pub(super) const REST_PER_PAGE_MILLIS: u64 = 100;
/// In a scan for refreshes, passes of several pages that find nothing double their rest, up to this. They are a safeguard
/// only: [`Walk::follow`] notices whatever makes a key due, unless that key was being made at that moment.
const REST_MAX_MILLIS: u64 = 24 * 60 * 60 * 1000;

/// Whether a rest of at most `millis` goes on. A clock that was set back must not make it longer than it is.
pub(crate) fn rests(now: UnixMillis, until: UnixMillis, millis: u64) -> bool {
    now < until && now.plus(millis) >= until
}

/// The position of a scan. Losing it loses only the current pass.
#[derive(Debug)]
pub(super) struct Walk {
    after: Option<CredentialId>,
    /// Counted first, so that progress can be shown, then asked for.
    counts: bool,
    seen: u64,
    found: u64,
    /// Whether `found` was counted. Until then nobody may take it for nothing.
    is_known: bool,
    /// The end of the last pass, and the rest that it takes in any case.
    ended: (UnixMillis, u64),
    /// Passes of several pages in a row that found nothing.
    empty_passes: u32,
    /// Full pages that this pass has read.
    pages: u64,
    goes_on: bool,
    /// What made keys due at the last look, in a scan for refreshes.
    rules: Option<RefreshRules>,
}

/// The criteria by which a scan selects credentials.
pub(super) struct Wanted<F> {
    /// What is looked for.
    pub(super) is: F,
    /// Nodes that must hold a share of it.
    pub(super) share_nodes_min: usize,
    /// Credentials to give at most; `None` only counts them.
    pub(super) limit: Option<usize>,
}

impl Walk {
    pub(super) const fn new() -> Self {
        Self {
            after: None,
            counts: true,
            seen: 0,
            found: 0,
            is_known: false,
            ended: (UnixMillis(0), 0),
            empty_passes: 0,
            pages: 0,
            goes_on: false,
            rules: None,
        }
    }

    /// Returns the last count, less the credentials that were handled since. It is at least 1 while the count is
    /// unknown, so that a caller that waits for 0 keeps waiting.
    pub(super) const fn found(&self) -> u64 {
        if self.found == 0 && !self.is_known { 1 } else { self.found }
    }

    pub(super) const fn done(&mut self, count: u64) {
        self.found = self.found.saturating_sub(count);
    }

    /// Something was begun for so many. Whether it ends well shows when they are counted again.
    pub(super) const fn begun(&mut self, count: u64) {
        self.done(count);
        self.is_known = false;
    }

    /// Begins with a count, at once.
    pub(super) fn again(&mut self) {
        *self = Self { found: self.found, rules: self.rules.take(), ..Self::new() };
    }

    /// Whether the present pass only counts.
    pub(super) const fn counts(&self) -> bool {
        self.counts
    }

    /// Notes the rules that make keys due now. An order starts a new count, and any other change ends a long rest.
    /// Returns true if a new count starts.
    pub(super) fn follow(&mut self, rules: &RefreshRules) -> bool {
        let before = self.rules.replace(rules.clone());
        if before.as_ref().is_none_or(|before| rules.makes_others_due_than(before)) {
            self.again();
            return true;
        }
        if before.as_ref() != Some(rules) {
            self.empty_passes = 0;
        }
        false
    }

    /// Returns true once after a page that gave no work and was not the last: the next look may follow at once.
    pub(super) fn take_goes_on(&mut self) -> bool {
        std::mem::take(&mut self.goes_on)
    }

    pub(super) fn rests(&self, now: UnixMillis) -> bool {
        let (ended, least) = self.ended;
        let rest = least.saturating_mul(2_u64.saturating_pow(self.empty_passes)).min(REST_MAX_MILLIS);
        rests(now, ended.plus(rest), rest)
    }

    /// There is nothing to be found.
    pub(super) fn idle(&mut self) {
        *self = Self { is_known: true, ..Self::new() };
    }

    /// Looks at one page. Gives what is wanted: ascending, held by the same nodes, in no ceremony.
    pub(super) fn look<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        wanted: &Wanted<impl Fn(CredentialId, &CredentialRecord) -> Result<bool, StateStoreError>>,
        stores: &StoreNumbers,
    ) -> Result<Vec<CredentialId>, StateStoreError> {
        if wanted.limit.is_none() && !self.counts {
            // The scan was collecting a batch until now, so its count is partial and begins again.
            self.again();
        }
        let page = state.key_records(self.after, PAGE)?;
        let is_last = page.len() < PAGE;
        let mut batch = Vec::new();
        let mut share_nodes = Vec::new();
        for (id, record) in page {
            self.after = Some(id);
            if !(wanted.is)(id, &record)? {
                continue;
            }
            self.seen += 1;
            let Some(limit) = wanted.limit.filter(|_| !self.counts) else { continue };
            let held_by = stores.share_nodes(&record.share_nodes);
            let fits = batch.is_empty() || held_by == share_nodes;
            if !fits || held_by.len() < wanted.share_nodes_min || state.ceremony_of(id)?.is_some() {
                continue;
            }
            share_nodes = held_by;
            batch.push(id);
            if batch.len() >= limit {
                return Ok(batch);
            }
        }
        if is_last {
            self.end_pass(now, wanted.limit.is_some());
        } else {
            self.pages += 1;
            self.goes_on = batch.is_empty();
        }
        Ok(batch)
    }

    fn end_pass(&mut self, now: UnixMillis, asks: bool) {
        self.after = None;
        let any = self.seen > 0;
        if self.counts {
            (self.found, self.is_known) = (self.seen, true);
        }
        // What was counted is asked for at once.
        let rest = match (any && asks, self.counts) {
            (true, true) => 0,
            (true, false) => REST_BUSY_MILLIS.max(self.pages * REST_PER_PAGE_MILLIS),
            (false, _) => REST_IDLE_MILLIS.max(self.pages * REST_PER_PAGE_MILLIS),
        };
        let is_empty = self.rules.is_some() && self.counts && !any && self.pages > 0;
        self.empty_passes = if is_empty { self.empty_passes.saturating_add(1) } else { 0 };
        self.counts = !(self.counts && any && asks);
        (self.seen, self.pages, self.ended) = (0, 0, (now, rest));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repair_scan_pause_is_bounded_by_its_length() {
        for seen in [0, 1] {
            let mut walk = Walk::new();
            for _ in 0..8 {
                (walk.pages, walk.seen) = (1_000, seen);
                walk.end_pass(UnixMillis(0), true);
            }
            assert_eq!([99_999, 100_000].map(|now| walk.rests(UnixMillis(now))), [true, false]);
        }
    }
}
