//! The registry of a recovered node.

use std::sync::Arc;

use warifu_core::recovery::RecoveryPlan;
use warifu_core::registry::{self, Carried, Changes, Registry as _, StateStoreError, state_root};
use warifu_protocol::{RosterChain, Sha256};

use super::store::WriteView;
use super::{APPLIED, MARKS, POSITION, StateDatabase, corrupt, mark};
use crate::disk::store::StoreError;
use crate::replicated::members::roster_nodes;
use crate::replicated::raft::AppliedState;

impl StateDatabase {
    /// Turns the registry of the plan's point into the recovered one, in one transaction. Returns its root and
    /// the carried orders.
    pub(crate) fn recover(
        &self,
        plan: Arc<RecoveryPlan>,
        chain: RosterChain,
    ) -> Result<(Sha256, Vec<Carried>), StoreError> {
        let write = |view: &mut WriteView<'_>, changes: &Changes| {
            view.write(changes).map_err(|error| StateStoreError { reason: error.to_string() })
        };
        self.database.write_blocking(move |transaction| {
            let mut view = WriteView::open(transaction)?;
            let carried = registry::recover(&mut view, write, &plan, &chain)
                .map_err(|error| StoreError::declined(error.reason))?;
            let members = view.membership_plans().map_err(corrupt)?.current;
            let applied = AppliedState::beginning(plan.index(), &members.voters, roster_nodes(&members.nodes));
            let applied = applied.map_err(|error| StoreError::declined(error.to_string()))?;
            let position = postcard::to_vec(&applied).expect("a position serializes");
            let root = state_root::root(&view).map_err(corrupt)?;
            transaction.open_table(POSITION)?.insert(APPLIED, position.as_slice())?;
            transaction.delete_table(MARKS)?;
            transaction.open_table(MARKS)?.insert(plan.index(), mark(&position, root).as_bytes().as_slice())?;
            Ok((root, carried))
        })
    }
}
