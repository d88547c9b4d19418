//! The storage of inbox entries, with their indexes and each officer's use of the inbox.
//!
//! An entry's place is the revision at which it was added. Its stored state is `Waiting`, `Submitting`, `Dealing`,
//! `Done` or `Declined`, or `Expired` for a redraft without keys; reads derive the other states.

use serde::{Deserialize, Serialize};
use warifu_protocol::limits::{
    INBOX_BYTES_PER_OFFICER_MAX, INBOX_KEPT_BYTES_MAX, INBOX_KEPT_MILLIS, INBOX_KEPT_ORDERS_MAX,
    INBOX_ORDERS_PER_OFFICER_MAX,
};
use warifu_protocol::{InboxEntry, InboxState, Name, OfficerSignature, Order, OrderCertificates, Sha256, UnixMillis};

use crate::registry::old_rules::Rule;
use crate::registry::reader::{encode, key, place_in, placed, read, table};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Entries that one log entry removes; the rest waits for the next ones, so that none takes long to apply.
const CLEARED_PER_ENTRY: usize = 16;

/// The entries that one officer has posted, and the bytes of their orders.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Usage {
    pub(super) orders: u64,
    pub(super) bytes: u64,
}

/// Returns a number that grows with every change to the inbox.
///
/// # Errors
/// When the store fails.
pub fn inbox_revision<S: StateStore>(state: &S) -> Result<u64, StateStoreError> {
    Ok(read(state, &key(table::INBOX_REVISION, &[]))?.unwrap_or_default())
}

pub(super) fn at<S: StateStore>(state: &S, place: u64) -> Result<Option<InboxEntry>, StateStoreError> {
    read(state, &placed(table::INBOX, place))
}

pub(super) fn find<S: StateStore>(state: &S, digest: Sha256) -> Result<Option<(u64, InboxEntry)>, StateStoreError> {
    let Some(place) = read(state, &key(table::INBOX_PLACE, &[digest.as_ref()]))? else { return Ok(None) };
    Ok(at(state, place)?.map(|entry| (place, entry)))
}

/// Returns up to `limit` places of an index, starting at `from`.
pub(super) fn places<S: StateStore>(
    state: &S,
    index: u8,
    from: u64,
    limit: usize,
) -> Result<Vec<u64>, StateStoreError> {
    state.scan(&placed(index, from), &[index + 1], limit)?.iter().map(|(key, _)| place_in(key)).collect()
}

/// Returns the tables in which officers' entries are counted, each with its limit.
fn quotas<S: StateStore>(state: &S) -> Result<&'static [(u8, Usage)], StateStoreError> {
    const OPEN: Usage = Usage { orders: INBOX_ORDERS_PER_OFFICER_MAX, bytes: INBOX_BYTES_PER_OFFICER_MAX };
    const KEPT: Usage = Usage { orders: INBOX_KEPT_ORDERS_MAX, bytes: INBOX_KEPT_BYTES_MAX };
    Ok(if Rule::OpenOrdersCounted.holds(state)? {
        &[(table::INBOX_OPEN_USAGE, OPEN), (table::INBOX_USAGE, KEPT)]
    } else {
        &[(table::INBOX_USAGE, OPEN)]
    })
}

/// Returns the limit that an officer has exceeded, if any, and whether it counts only open orders.
pub(super) fn exceeded<S: StateStore>(state: &S, officer: &Name) -> Result<Option<(Usage, bool)>, StateStoreError> {
    for &(counter, limit) in quotas(state)? {
        let used = usage(state, counter, officer)?;
        if used.orders > limit.orders || used.bytes > limit.bytes {
            return Ok(Some((limit, counter == table::INBOX_OPEN_USAGE)));
        }
    }
    Ok(None)
}

/// Returns an officer's use of the limit that she is nearest to, in percent.
///
/// # Errors
/// When the store fails.
pub fn inbox_used_percent<S: StateStore>(state: &S, officer: &Name) -> Result<u64, StateStoreError> {
    quotas(state)?.iter().try_fold(0, |most: u64, &(counter, limit)| {
        let used = usage(state, counter, officer)?;
        Ok(most.max(used.orders / (limit.orders / 100)).max(used.bytes / (limit.bytes / 100)))
    })
}

fn usage<S: StateStore>(state: &S, counter: u8, officer: &Name) -> Result<Usage, StateStoreError> {
    Ok(read(state, &usage_key(counter, officer))?.unwrap_or_default())
}

pub(super) fn new_entry(
    order: &Order,
    batch: Sha256,
    posted_by: Option<OfficerSignature>,
    now: UnixMillis,
) -> InboxEntry {
    InboxEntry {
        digest: order.body.digest(),
        id: order.body.id,
        kind: order.body.command.kind().to_owned(),
        credential: order.body.command.credential(),
        not_after: order.body.not_after,
        batch,
        posted_by,
        posted_at: now,
        changed_at: now,
        order: Some(order.clone()),
        approved_by: Vec::new(),
        objections: Vec::new(),
        state: InboxState::Waiting,
    }
}

/// Stores an entry at its place, or as a new one.
pub(super) fn write<S: StateStore>(
    state: &mut Overlay<'_, S>,
    place: Option<u64>,
    mut entry: InboxEntry,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let revision = inbox_revision(state)? + 1;
    state.put(key(table::INBOX_REVISION, &[]), encode(&revision));
    let place = place.unwrap_or(revision);
    remove(state, place)?;
    entry.changed_at = now;
    if let Some(order) = &entry.order {
        entry.approved_by = order.approvals.iter().map(|approval| approval.officer.clone()).collect();
        let has_card = matches!(order.body.command.spec().certificates, OrderCertificates::Card { .. });
        if has_card && !entry.state.is_open() {
            entry.order = None;
        }
    }
    if entry.state.is_open() {
        state.put(placed(table::INBOX_OPEN, place), Vec::new());
    }
    if entry.state == InboxState::Submitting {
        state.put(placed(table::INBOX_COMPLETE, place), Vec::new());
    }
    state.put(key(table::INBOX_PLACE, &[entry.digest.as_ref()]), encode(&place));
    state.put(expiry_key(&entry, place), Vec::new());
    state.put(placed(table::INBOX, place), encode(&entry));
    count(state, &entry, u64::saturating_add)
}

/// Removes entries whose orders expired more than [`INBOX_KEPT_MILLIS`] ago. Expired orders cannot be posted again.
pub(in crate::registry) fn clear_ended<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let to = key(table::INBOX_EXPIRY, &[&now.0.saturating_sub(INBOX_KEPT_MILLIS).to_be_bytes()]);
    for (expiry, _) in state.scan(&[table::INBOX_EXPIRY], &to, CLEARED_PER_ENTRY)? {
        remove(state, place_in(&expiry)?)?;
    }
    Ok(())
}

pub(super) fn remove<S: StateStore>(state: &mut Overlay<'_, S>, place: u64) -> Result<(), StateStoreError> {
    let Some(entry) = at(state, place)? else { return Ok(()) };
    for index in [table::INBOX, table::INBOX_OPEN, table::INBOX_COMPLETE] {
        state.delete(placed(index, place));
    }
    state.delete(key(table::INBOX_PLACE, &[entry.digest.as_ref()]));
    state.delete(expiry_key(&entry, place));
    count(state, &entry, u64::saturating_sub)
}

/// Adds an entry to its poster's usage, or subtracts it.
fn count<S: StateStore>(
    state: &mut Overlay<'_, S>,
    entry: &InboxEntry,
    change: fn(u64, u64) -> u64,
) -> Result<(), StateStoreError> {
    let Some(poster) = &entry.posted_by else { return Ok(()) };
    let size = entry.order.as_ref().map_or(0, |order| encode(&order.body).len() as u64);
    // An order that was open before its counter existed is subtracted too, so the count is low until it next reaches 0.
    for &(counter, _) in quotas(state)? {
        if counter == table::INBOX_OPEN_USAGE && !entry.state.is_open() {
            continue;
        }
        let before = usage(state, counter, &poster.officer)?;
        let after = Usage { orders: change(before.orders, 1), bytes: change(before.bytes, size) };
        if after == Usage::default() {
            state.delete(usage_key(counter, &poster.officer));
        } else {
            state.put(usage_key(counter, &poster.officer), encode(&after));
        }
    }
    Ok(())
}

fn expiry_key(entry: &InboxEntry, place: u64) -> Vec<u8> {
    key(table::INBOX_EXPIRY, &[&entry.not_after.0.to_be_bytes(), &place.to_be_bytes()])
}

fn usage_key(counter: u8, officer: &Name) -> Vec<u8> {
    key(counter, &[officer.as_str().as_bytes()])
}
