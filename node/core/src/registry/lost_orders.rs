//! The orders that a recovery loses: those after its point, and those whose work was unfinished at the point.

use std::collections::BTreeMap;

use warifu_protocol::{CeremonyId, CredentialChange, CredentialId, InboxQuery, InboxSelection, InboxState};

use super::ceremony::orders::Kept;
use super::{
    CredentialRecord, GenerationReads as _, Overlay, QueuedOrder, Registry as _, StateStore, StateStoreError, decode,
    inbox_page, orders, table,
};
use crate::recovery::{LostOrder, RecoveryPlan};

/// Keeps the later orders from being applied again.
pub(super) fn lose_later<S: StateStore>(
    state: &mut Overlay<'_, S>,
    plan: &RecoveryPlan,
) -> Result<(), StateStoreError> {
    let mut expiries = BTreeMap::new();
    for one in &plan.lost {
        expiries.entry(one.digest).and_modify(|known| *known = one.not_after.max(*known)).or_insert(one.not_after);
    }
    let record = if plan.follows_version_4 { orders::remember } else { orders::lose };
    for (digest, not_after) in expiries {
        // A single site's claim must neither undo an applied order, nor shorten the memory of a lost one.
        if !state.order_applied(digest)? && !orders::is_order_lost(state, digest)? {
            record(state, digest, not_after);
        }
    }
    Ok(())
}

/// Keeps the orders from being applied again that a log in the future has forgotten, because it took them for expired.
pub(super) fn recall_earlier<S: StateStore>(
    state: &mut Overlay<'_, S>,
    plan: &RecoveryPlan,
) -> Result<(), StateStoreError> {
    for (digest, not_after, is_agreed) in plan.earlier_orders() {
        if !state.order_applied(digest)? && !orders::is_order_lost(state, digest)? {
            // A single site's claim must not have an order called applied.
            let record = if is_agreed { orders::remember } else { orders::lose };
            record(state, digest, not_after);
        }
    }
    Ok(())
}

/// Marks the orders whose keys are still being generated or dealt. A lasting queue keeps its own.
pub(super) fn lose_unfinished<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let mut ceremonies = Vec::from_iter(state.open_ceremonies(usize::MAX)?.into_iter().map(|(id, _)| id));
    ceremonies.extend(state.open_imports(usize::MAX)?.into_iter().map(|(id, _)| id));
    ceremonies.extend(state.open_dealings(usize::MAX)?.into_iter().map(|(id, _)| CeremonyId::from(id)));
    let mut unfinished = Vec::new();
    for id in ceremonies {
        unfinished.extend(Kept::Opening.read(&*state, id)?);
    }
    if !state.is_queue_lasting()? {
        for (_, bytes) in state.scan(&[table::GENERATION_QUEUE], &[table::GENERATION_QUEUE + 1], usize::MAX)? {
            unfinished.push(decode::<QueuedOrder>(&bytes)?.order);
        }
    }
    let mut next = Some(0);
    while let Some(from) = next {
        let page = inbox_page(&*state, &InboxQuery { select: InboxSelection::Open, from })?;
        let undealt = page.entries.into_iter().filter(|entry| matches!(entry.state, InboxState::Dealing { .. }));
        unfinished.extend(undealt.filter_map(|entry| entry.order));
        next = page.next;
    }
    for order in unfinished {
        orders::lose(state, order.body.digest(), order.body.not_after);
    }
    Ok(())
}

/// Marks the orders of a credential's pending cards. Only the journals have their digests, by log index.
pub(super) fn lose_pending<S: StateStore>(
    state: &mut Overlay<'_, S>,
    journalled: &BTreeMap<u64, &LostOrder>,
    id: CredentialId,
    record: &CredentialRecord,
) -> Result<(), StateStoreError> {
    for pending in &record.pending {
        let change =
            CredentialChange::CardPending { card: pending.authenticator.card, effective_at: pending.effective_at };
        let event = state.history(id)?.into_iter().rfind(|event| event.change == change);
        if let Some(order) = event.and_then(|event| journalled.get(&event.index)) {
            orders::lose(state, order.digest, order.not_after);
        }
    }
    Ok(())
}
