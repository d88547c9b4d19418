//! The entries that the sites post themselves, for queued keys that need a new approval.

use warifu_protocol::{InboxEntry, InboxState, Order, Sha256, UnixMillis, batch_of};

use super::entries;
use crate::registry::reader::Registry as _;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Returns true if the sites have posted the order with this digest.
///
/// # Errors
/// When the store fails.
pub fn is_redrafted<S: StateStore>(state: &S, digest: Sha256) -> Result<bool, StateStoreError> {
    Ok(entries::find(state, digest)?.is_some_and(|(_, entry)| is_redraft(&entry)))
}

pub(super) fn is_redraft(entry: &InboxEntry) -> bool {
    entry.posted_by.is_none() && entry.order.as_ref().is_some_and(|order| order.body.command.generated_bits().is_some())
}

/// Posts the orders, and returns their batch.
pub(in crate::registry) fn post_redrafts<S: StateStore>(
    state: &mut Overlay<'_, S>,
    orders: &[Order],
    now: UnixMillis,
) -> Result<Sha256, StateStoreError> {
    let digests = Vec::from_iter(orders.iter().map(|order| order.body.digest()));
    let batch = batch_of(&digests);
    for (order, digest) in orders.iter().zip(digests) {
        // An officer may have foreseen the order and posted it.
        if let Some((place, _)) = entries::find(&*state, digest)? {
            entries::remove(state, place)?;
        }
        entries::write(state, None, entries::new_entry(order, batch, None, now), now)?;
    }
    Ok(batch)
}

/// Removes an order that a newer one replaces, unless it was applied.
pub(in crate::registry) fn remove_redraft<S: StateStore>(
    state: &mut Overlay<'_, S>,
    digest: Sha256,
) -> Result<(), StateStoreError> {
    let open = entries::find(&*state, digest)?.filter(|(_, entry)| entry.state.is_open());
    open.map_or(Ok(()), |(place, _)| entries::remove(state, place))
}

/// Ends an order that has no key left. It stays in the inbox, because officers check that its batch is whole.
pub(in crate::registry) fn end_redraft<S: StateStore>(
    state: &mut Overlay<'_, S>,
    digest: Sha256,
) -> Result<(), StateStoreError> {
    let Some((place, entry)) = entries::find(&*state, digest)? else { return Ok(()) };
    let now = state.time()?;
    entries::write(state, Some(place), InboxEntry { state: InboxState::Expired, ..entry }, now)
}
