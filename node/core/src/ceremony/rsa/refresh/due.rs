//! The search for RSA keys that are due for a refresh.

use std::collections::VecDeque;

use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::{Command, CredentialId, Epoch, NodeId, RsaRefresh, RsaRefreshMessage, UnixMillis};

use crate::ceremony::walk::{Walk, Wanted};
use crate::identity::NodeIdentity;
use crate::registry::{
    CredentialRecord, RefreshRules, Registry as _, RsaRefreshBatch, RsaRefreshReads as _, RsaRefreshStep, StateStore,
    StateStoreError,
};

/// Each void attempt halves the next batch, at most this often: a slow link or machine may be why it was void.
const HALVINGS_MAX: u32 = 3;

/// Every node counts the keys that are due, and the leader starts attempts. Losing it loses only the current pass.
#[derive(Debug)]
pub struct DueRsaRefreshes {
    identity: NodeIdentity,
    walk: Walk,
    /// Keys that were found and did not fit the last attempt, ascending.
    found: VecDeque<CredentialId>,
}

/// The progress of the refresh of RSA keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RsaRefreshProgress {
    /// Keys that are due or in the open attempt. It is 0 only when that is known.
    pub due: u64,
    /// Attempts in a row that were void.
    pub failures: u32,
    /// The sites that hold it up, each with the cause as metrics name it.
    pub waits_for: Vec<(NodeId, &'static str)>,
}

impl DueRsaRefreshes {
    /// Starts with a count.
    #[must_use]
    pub const fn new(identity: NodeIdentity) -> Self {
        Self { identity, walk: Walk::new(), found: VecDeque::new() }
    }

    /// Whether the next look only counts.
    #[must_use]
    pub fn counts(&self) -> bool {
        self.walk.counts() && self.found.is_empty()
    }

    /// Returns true once after a look that the next may follow at once.
    pub fn take_goes_on(&mut self) -> bool {
        self.walk.take_goes_on()
    }

    /// Looks at one page, and gives the command that starts an attempt with up to `limit` keys. Without a limit it only
    /// counts.
    ///
    /// # Errors
    /// When the store fails.
    pub fn next<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        limit: Option<usize>,
    ) -> Result<Option<Command>, StateStoreError> {
        let rules = RefreshRules::read(state)?.for_scans();
        if rules.is_idle_for_rsa() {
            self.walk.idle();
            return Ok(None);
        }
        if self.walk.follow(&rules) {
            self.found.clear();
        }
        let batch = if limit.is_some() {
            // The start is judged by its entry's time, which lags behind the leader's clock.
            RsaRefreshBatch::new(state, now.minus(ENTRY_LAG_MILLIS))?.ok()
        } else {
            self.found.clear();
            None
        };
        let may_look = self.walk.counts() || limit.is_none() || batch.is_some();
        if self.found.is_empty() && may_look && !self.walk.rests(now) {
            let is = |id, record: &CredentialRecord| Ok(rules.rsa_cause(state, id, record)?.is_some());
            let wanted = Wanted { is, share_nodes_min: usize::from(state.cluster()?.threshold.0), limit };
            self.found = self.walk.look(now, state, &wanted, &state.store_numbers()?)?.into();
        }
        let (Some(batch), Some(limit)) = (batch, limit) else { return Ok(None) };
        let failures = state.rsa_refresh_failures()?.map_or(0, |failures| failures.count);
        let credentials = self.fill(batch, state, (limit >> failures.min(HALVINGS_MAX)).max(1))?;
        if credentials.is_empty() {
            return Ok(None);
        }
        self.walk.begun(credentials.len() as u64);
        let epoch = Epoch(state.dealing_epoch()?.0 + 1);
        let start = RsaRefresh { epoch, message: RsaRefreshMessage::Start { credentials } };
        Ok(Some(Command::RsaRefresh(self.identity.sign(start))))
    }

    /// Takes as many of the keys that were found as fit one attempt.
    fn fill<S: StateStore>(
        &mut self,
        mut batch: RsaRefreshBatch,
        state: &S,
        limit: usize,
    ) -> Result<Vec<CredentialId>, StateStoreError> {
        let mut taken = 0;
        while let Some(id) = self.found.front().filter(|_| taken < limit) {
            match batch.add(state, *id)? {
                Ok(()) => taken += 1,
                Err(_) if taken > 0 => break,
                // It does not even fit an empty batch, so it has changed since it was found.
                Err(_) => {}
            }
            self.found.pop_front();
        }
        Ok(batch.credentials())
    }

    /// Returns the progress of the refresh, from the last count and this state.
    ///
    /// # Errors
    /// When the store fails.
    pub fn progress<S: StateStore>(&self, now: UnixMillis, state: &S) -> Result<RsaRefreshProgress, StateStoreError> {
        let open = state.rsa_refresh()?;
        let due = self.walk.found().max(open.as_ref().map_or(0, |open| open.keys.len() as u64));
        if due == 0 {
            return Ok(RsaRefreshProgress::default());
        }
        let failures = state.rsa_refresh_failures()?;
        let not_started = state.nodes_not_started()?;
        let (sites, cause) = match (open, &failures) {
            (Some(open), _) if open.step == RsaRefreshStep::Switch && now >= open.deadline => {
                (open.awaited, "no-receipt")
            }
            (None, _) if !not_started.is_empty() => (not_started, "not-started"),
            (_, Some(failures)) => (failures.named.clone(), failures.cause.as_str()),
            (_, None) => (Vec::new(), ""),
        };
        let waits_for = sites.into_iter().map(|site| (site, cause)).collect();
        Ok(RsaRefreshProgress { due, failures: failures.map_or(0, |failures| failures.count), waits_for })
    }
}
