//! The search for shares that this node lacks: a repeated, paged scan of the credentials.

use warifu_protocol::limits::REPAIRS_OPEN_MAX;
use warifu_protocol::{CredentialId, NodeId, UnixMillis};

use crate::ceremony::walk::{Walk, Wanted};
use crate::registry::{CredentialRecord, Registry, StateStore, StateStoreError};

/// The position of this node's search for credentials of which it lacks its share. Losing it loses no more than the
/// current pass.
#[derive(Debug)]
pub struct Backlog {
    node: NodeId,
    walk: Walk,
}

impl Backlog {
    /// Starts with a count.
    #[must_use]
    pub const fn new(node: NodeId) -> Self {
        Self { node, walk: Walk::new() }
    }

    /// Shares that were missing when they were last counted, less those that were repaired since; at least 1 before the
    /// first count.
    #[must_use]
    pub const fn missing(&self) -> u64 {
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

    /// Notes that no share is missing.
    pub fn idle(&mut self) {
        self.walk.idle();
    }

    /// Notes that shares were repaired.
    pub const fn repaired(&mut self, count: u64) {
        self.walk.done(count);
    }

    /// Looks at one page. Gives up to `limit` credentials to ask the repair of: ascending, held by the same nodes, in
    /// no ceremony.
    ///
    /// Nothing while as many repairs of this node are open as may be, and at rest.
    ///
    /// # Errors
    /// When the store fails.
    pub fn next<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        limit: usize,
    ) -> Result<Vec<CredentialId>, StateStoreError> {
        if self.walk.rests(now) {
            return Ok(Vec::new());
        }
        let open = state.open_repairs()?;
        if !self.walk.counts()
            && open.iter().filter(|(_, record)| record.receiver == self.node).count() >= REPAIRS_OPEN_MAX
        {
            return Ok(Vec::new());
        }
        let stores = state.store_numbers()?;
        let threshold = state.cluster()?.threshold;
        let may_be_given = |record: &CredentialRecord| !record.waits_for_refresh(self.node, &stores, threshold);
        let wanted = Wanted {
            is: |_, record: &CredentialRecord| {
                Ok(record.is_ed25519() && record.is_share_missing(self.node, &stores) && may_be_given(record))
            },
            share_nodes_min: usize::from(threshold.0),
            limit: Some(limit),
        };
        self.walk.look(now, state, &wanted, &stores)
    }
}
