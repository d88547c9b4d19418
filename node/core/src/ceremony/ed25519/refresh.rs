//! The search for Ed25519 keys that are due for an automatic refresh: a paged scan of the credentials.

use warifu_protocol::limits::DUE_REFRESHES_OPEN_MAX;
use warifu_protocol::{Command, RefreshStart, UnixMillis};

use crate::ceremony::walk::{Walk, Wanted};
use crate::identity::NodeIdentity;
use crate::registry::{RefreshRules, Registry, StateStore, StateStoreError, due_refreshes_open};

/// The position of this node's search for keys that are due. Every node counts them; only the leader opens refreshes.
/// Losing it loses only the current pass: the state records what is due, so the next leader continues.
#[derive(Debug)]
pub struct DueRefreshes {
    identity: NodeIdentity,
    walk: Walk,
}

impl DueRefreshes {
    /// Starts with a count.
    #[must_use]
    pub const fn new(identity: NodeIdentity) -> Self {
        Self { identity, walk: Walk::new() }
    }

    /// Keys that were due when they were last counted, less those whose refresh this node has opened since, with those
    /// that will be once a site has its share again. 0 means that none is left: until that is known it is at least 1.
    #[must_use]
    pub const fn due(&self) -> u64 {
        self.walk.found()
    }

    /// Whether the next look only counts.
    #[must_use]
    pub const fn counts(&self) -> bool {
        self.walk.counts()
    }

    /// Returns true once after a look that the next may follow at once.
    pub fn take_goes_on(&mut self) -> bool {
        self.walk.take_goes_on()
    }

    /// Notes that no key can be due.
    pub fn idle(&mut self) {
        self.walk.idle();
    }

    /// Looks at one page, and gives the command that opens a refresh of up to `limit` keys; without a limit keys are
    /// counted only.
    ///
    /// Nothing while as many refreshes without an order are open as may be, and at rest, which ends when an order makes
    /// others due.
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
        if rules.is_idle() {
            self.idle();
            return Ok(None);
        }
        self.walk.follow(&rules);
        if self.walk.rests(now) {
            return Ok(None);
        }
        if !self.walk.counts() && limit.is_some() && due_refreshes_open(state)? >= DUE_REFRESHES_OPEN_MAX {
            return Ok(None);
        }
        let share_nodes_min = usize::from(state.cluster()?.threshold.0) + 1;
        let counts = self.walk.counts() || limit.is_none();
        let is = |_, record: &_| Ok(rules.cause(record).is_some() || (counts && rules.waits_for_repair(record)));
        let wanted = Wanted { is, share_nodes_min, limit };
        let credentials = self.walk.look(now, state, &wanted, &state.store_numbers()?)?;
        if credentials.is_empty() {
            return Ok(None);
        }
        self.walk.begun(credentials.len() as u64);
        Ok(Some(Command::RefreshStarted(self.identity.sign(RefreshStart { credentials }))))
    }
}
