//! The orders of open generations, imports and dealings. The state keeps them with their approvals, so that a node can
//! verify them itself before it stores a share, even if it got the state from a snapshot.

use warifu_protocol::{CeremonyId, KeyToDeal, Order, OrderCommand};

use crate::registry::old_rules::Rule;
use crate::registry::reader::{Registry as _, encode, key, read, table};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// The role of an order in its ceremony.
#[derive(Clone, Copy)]
pub(in crate::registry) enum Kept {
    Opening = 0,
    /// The officers' order that lets a dealer open it alone.
    Mandate = 1,
}

impl Kept {
    fn key(self, id: CeremonyId) -> Vec<u8> {
        key(table::CEREMONY_ORDER, &[id.as_ref(), &[self as u8]])
    }

    pub(in crate::registry) fn read<S: StateStore>(
        self,
        state: &S,
        id: CeremonyId,
    ) -> Result<Option<Order>, StateStoreError> {
        read(state, &self.key(id))
    }

    pub(in crate::registry) fn write<S: StateStore>(
        self,
        state: &mut Overlay<'_, S>,
        id: CeremonyId,
        order: &Order,
    ) -> Result<(), StateStoreError> {
        if Rule::CeremonyOrders.holds(state)? {
            state.put(self.key(id), encode(order));
        }
        Ok(())
    }
}

pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, id: CeremonyId) -> Result<(), StateStoreError> {
    if Rule::CeremonyOrders.holds(state)? {
        state.delete(Kept::Opening.key(id));
        state.delete(Kept::Mandate.key(id));
    }
    Ok(())
}

/// Whether officers of the current roster have ordered this ceremony, with a command that `is_meant` accepts.
pub(crate) fn is_ordered<S: StateStore>(
    state: &S,
    id: CeremonyId,
    is_meant: impl FnOnce(&OrderCommand) -> bool,
) -> Result<bool, StateStoreError> {
    let cluster = state.cluster()?;
    let kept = |kept: Kept| {
        let order = kept.read(state, id)?;
        Ok::<_, StateStoreError>(order.filter(|order| order.body.cluster == cluster.cluster))
    };
    let is_approved = |mut order: Order| {
        cluster.retain_valid(&mut order);
        cluster.is_complete(&order)
    };
    let order =
        kept(Kept::Opening)?.filter(|order| CeremonyId::from(order.body.id) == id && is_meant(&order.body.command));
    let Some(order) = order else { return Ok(false) };
    let OrderCommand::DealNewKeys { order: digest, keys } = &order.body.command else { return Ok(is_approved(order)) };
    let Some(mandate) = kept(Kept::Mandate)?.filter(|mandate| mandate.body.digest() == *digest) else {
        return Ok(false);
    };
    let OrderCommand::NewRsaKeys { enrolments, bits, dealer } = &mandate.body.command else { return Ok(false) };
    let is_allowed = |key: &KeyToDeal| key.bits == *bits && enrolments.contains(&key.enrolment);
    Ok(keys.iter().all(is_allowed)
        && order.approvals.iter().map(|approval| &approval.officer).eq([dealer])
        && cluster.check_approvals(&order, order.body.command.class()).is_ok()
        && is_approved(mandate))
}
