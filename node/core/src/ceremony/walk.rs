//! A repeated, paged scan of all credentials for those that need work.

use warifu_protocol::{CredentialId, UnixMillis};

use crate::registry::{CredentialRecord, Registry, StateStore, StateStoreError, StoreNumbers};

/// Credentials that one look reads: some milliseconds of work.
pub const PAGE: usize = 512;
/// Rest after a pass that found something: what was asked for is under way.
pub(super) const REST_BUSY_MILLIS: u64 = 1_000;
/// Rest after a pass that found nothing: what comes to be to do, shows no later than that.
pub(super) const REST_IDLE_MILLIS: u64 = 10_000;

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
    rest_until: UnixMillis,
}

/// The criteria by which a scan selects credentials.
pub(super) struct Wanted<F> {
    /// What is looked for.
    pub(super) is: F,
    /// Nodes that must hold a share of it.
    pub(super) holders_min: usize,
    /// Credentials to give at most; `None` only counts them.
    pub(super) limit: Option<usize>,
}

impl Walk {
    pub(super) const fn new() -> Self {
        Self { after: None, counts: true, seen: 0, found: 0, is_known: false, rest_until: UnixMillis(0) }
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
    pub(super) const fn again(&mut self) {
        *self = Self { found: self.found, ..Self::new() };
    }

    /// Whether the present pass only counts.
    pub(super) const fn counts(&self) -> bool {
        self.counts
    }

    /// Whether it is in the middle of a pass that only counts.
    pub(super) const fn is_counting(&self) -> bool {
        self.counts && self.after.is_some()
    }

    pub(super) fn rests(&self, now: UnixMillis) -> bool {
        rests(now, self.rest_until, REST_IDLE_MILLIS)
    }

    /// There is nothing to be found.
    pub(super) const fn idle(&mut self, now: UnixMillis) {
        *self = Self { is_known: true, rest_until: now.plus(REST_IDLE_MILLIS), ..Self::new() };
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
            // It asked before, and what it has counted since is a part.
            self.again();
        }
        let page = state.credentials(self.after, PAGE)?;
        let is_last = page.len() < PAGE;
        let mut batch = Vec::new();
        let mut holders = Vec::new();
        for (id, record) in page {
            self.after = Some(id);
            if !(wanted.is)(id, &record)? {
                continue;
            }
            self.seen += 1;
            let Some(limit) = wanted.limit.filter(|_| !self.counts) else { continue };
            let held_by = stores.share_nodes(&record.share_nodes);
            let fits = batch.is_empty() || held_by == holders;
            if !fits || held_by.len() < wanted.holders_min || state.ceremony_of(id)?.is_some() {
                continue;
            }
            holders = held_by;
            batch.push(id);
            if batch.len() >= limit {
                return Ok(batch);
            }
        }
        if is_last {
            self.end_pass(now, wanted.limit.is_some());
        }
        Ok(batch)
    }

    const fn end_pass(&mut self, now: UnixMillis, asks: bool) {
        self.after = None;
        let any = self.seen > 0;
        if self.counts {
            (self.found, self.is_known) = (self.seen, true);
        }
        // What was counted is asked for at once.
        let rest = match (any && asks, self.counts) {
            (true, true) => 0,
            (true, false) => REST_BUSY_MILLIS,
            (false, _) => REST_IDLE_MILLIS,
        };
        self.counts = !(self.counts && any && asks);
        self.seen = 0;
        self.rest_until = now.plus(rest);
    }
}
