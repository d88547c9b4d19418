//! Reads of the inbox. They derive each entry's state from the registry and the log's time, so all nodes agree.

use std::collections::BTreeSet;

use warifu_protocol::facts::OrderProgress;
use warifu_protocol::limits::{DUE_REFRESHES_OPEN_MAX, INBOX_COMMAND_ORDERS_MAX, LOG_ENTRY_BYTES_MAX};
use warifu_protocol::{
    ClusterRecord, Command, InboxEntry, InboxPage, InboxQuery, InboxSelection, InboxState, LogEntry, Order,
    OrderCommand, Refusal, Sha256, UnixMillis,
};

use super::{entries, new_keys, rivals};
use crate::registry::apply::{ApplyError, apply};
use crate::registry::old_rules::log_version;
use crate::registry::reader::{Registry as _, encode, table};
use crate::registry::records::CeremonyKind;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Entries that one page looks at.
const PAGE_ENTRIES_MAX: usize = 256;
/// A page ends once it has this many bytes, so that it fits a frame with one more entry.
const PAGE_BYTES: usize = LOG_ENTRY_BYTES_MAX;
/// Complete orders that one page tries out, which takes some milliseconds each.
const PAGE_TRIALS_MAX: usize = 32;
/// Open ceremonies that are searched for a key generation.
const CEREMONIES_SEARCHED: usize = DUE_REFRESHES_OPEN_MAX + 8;

/// Reads one page of the inbox.
///
/// # Errors
/// When the store fails.
pub fn inbox_page<S: StateStore>(state: &S, query: &InboxQuery) -> Result<InboxPage, StateStoreError> {
    let (cluster, now) = (state.cluster()?, state.time()?);
    let mut page = InboxPage { revision: entries::inbox_revision(state)?, entries: Vec::new(), next: None };
    let positions = match &query.select {
        InboxSelection::Open => entries::places(state, table::INBOX_OPEN, query.from, PAGE_ENTRIES_MAX + 1)?,
        InboxSelection::All => entries::places(state, table::INBOX, query.from, PAGE_ENTRIES_MAX + 1)?,
        InboxSelection::Orders(orders) => (query.from..orders.len().min(INBOX_COMMAND_ORDERS_MAX) as u64).collect(),
    };
    let (mut bytes, mut trials) = (0, 0);
    for (seen, position) in positions.into_iter().enumerate() {
        if seen == PAGE_ENTRIES_MAX || bytes >= PAGE_BYTES || trials == PAGE_TRIALS_MAX {
            page.next = Some(position);
            break;
        }
        let stored = match &query.select {
            InboxSelection::Open | InboxSelection::All => entries::at(state, position)?,
            InboxSelection::Orders(orders) => match orders.get(position as usize) {
                Some(digest) => entries::find(state, *digest)?.map(|(_, entry)| entry),
                None => None,
            },
        };
        let Some(stored) = stored else { continue };
        trials += usize::from(stored.state == InboxState::Submitting);
        let entry = current(state, &cluster, now, stored)?;
        if entry.state.is_open() || query.select != InboxSelection::Open {
            bytes += encode(&entry).len();
            page.entries.push(entry);
        }
    }
    Ok(page)
}

/// Returns what the inbox has recorded of the order with this digest.
///
/// # Errors
/// When the store fails.
pub fn inbox_progress<S: StateStore>(state: &S, digest: Sha256) -> Result<OrderProgress, StateStoreError> {
    let progress = |(_, entry): (u64, InboxEntry)| OrderProgress {
        is_applied: matches!(entry.state, InboxState::Done { .. } | InboxState::Dealing { .. }),
        is_in_inbox: true,
        is_declined: matches!(entry.state, InboxState::Declined { .. }),
        approved_by: entry.approved_by,
        consented_by: Vec::new(),
    };
    Ok(entries::find(state, digest)?.map(progress).unwrap_or_default())
}

/// Returns the first order at or after the place `from` that the nodes would apply now, with its place.
///
/// It skips the places in `blocked`, and adds those of the blocked and outdated orders that it passes.
///
/// # Errors
/// When the store fails.
pub fn next_to_submit<S: StateStore>(
    state: &S,
    mut from: u64,
    now: UnixMillis,
    blocked: &mut BTreeSet<u64>,
) -> Result<Option<(u64, Order)>, StateStoreError> {
    let (cluster, now) = (state.cluster()?, now.max(state.time()?));
    while let Some(&place) = entries::places(state, table::INBOX_COMPLETE, from, 1)?.first() {
        from = place + 1;
        if blocked.contains(&place) {
            continue;
        }
        let Some(stored) = entries::at(state, place)? else { continue };
        let entry = current(state, &cluster, now, stored)?;
        if matches!(entry.state, InboxState::Blocked { .. } | InboxState::Outdated { .. }) {
            blocked.insert(place);
        }
        if let (InboxState::Submitting, Some(order)) = (entry.state, entry.order)
            && !must_queue(state, &order)?
        {
            return Ok(Some((place, order)));
        }
    }
    Ok(None)
}

/// Key generations run one at a time, because those that queue behind each other run out of time.
fn must_queue<S: StateStore>(state: &S, order: &Order) -> Result<bool, StateStoreError> {
    Ok(matches!(order.body.command, OrderCommand::Enrol { .. })
        && state.open_ceremonies(CEREMONIES_SEARCHED)?.iter().any(|(_, open)| open.kind == CeremonyKind::Generate))
}

/// Brings a stored entry up to date.
fn current<S: StateStore>(
    state: &S,
    cluster: &ClusterRecord,
    now: UnixMillis,
    mut entry: InboxEntry,
) -> Result<InboxEntry, StateStoreError> {
    let is_flagged_complete = entry.state == InboxState::Submitting;
    let is_collecting = is_flagged_complete || entry.state == InboxState::Waiting;
    if let Some(progress) = new_keys::progress(state, &entry)? {
        entry.state = progress;
    }
    if entry.state.is_open() && entry.not_after < now {
        entry.state = InboxState::Expired;
    } else if entry.state.is_open()
        && let Some(Err(forbidden)) = entry.order.as_ref().map(|order| cluster.check_key_rules(&order.body.command))
    {
        entry.state = InboxState::Blocked { reason: forbidden.to_string() };
    } else if let Some(order) = entry.order.as_mut().filter(|_| is_collecting) {
        cluster.retain_valid(order);
        entry.approved_by = order.approvals.iter().map(|approval| approval.officer.clone()).collect();
        let body = &order.body;
        let (written, current) = match body.dealing_roster() {
            Some(roster) => (roster, cluster.roster_version),
            None => (body.object_version, state.version_for(&body.command)?),
        };
        // An order for a later version follows one that has not been applied yet.
        entry.state = if written < current && !body.command.is_stopping() {
            InboxState::Outdated { written, current }
        } else if let Some(credential) = rivals::served_by_rival(state, &body.command, entry.posted_at)? {
            let current = state.credential(credential)?.map_or(current, |record| record.version);
            InboxState::Outdated { written: body.object_version, current }
        } else if !is_flagged_complete || !cluster.is_complete(order) {
            InboxState::Waiting
        } else if body.command.needs_files() {
            InboxState::NeedsFiles
        } else {
            try_out(state, now, order)?
        };
    }
    Ok(entry)
}

/// Tries an order out that has all its signatures.
fn try_out<S: StateStore>(state: &S, now: UnixMillis, order: &Order) -> Result<InboxState, StateStoreError> {
    let bytes = match LogEntry::for_log(now, Command::Order(order.clone()), log_version(state)?).encode() {
        Ok(bytes) => bytes,
        Err(error) => return Ok(InboxState::Blocked { reason: error.to_string() }),
    };
    match apply(&mut Overlay::new(state), u64::MAX, &bytes) {
        Ok(outcome) => Ok(match outcome.verdict.outcome {
            Ok(_) => InboxState::Submitting,
            // The consents to the replacement of a store are not in the order.
            Err(Refusal::ConsentsMissing { .. }) => InboxState::Waiting,
            Err(refusal) => InboxState::Blocked { reason: refusal.to_string() },
        }),
        Err(ApplyError::Outdated(outdated)) => Ok(InboxState::Blocked { reason: outdated.to_string() }),
        Err(ApplyError::Store(error)) => Err(error),
    }
}

/// Returns the order at a place, unless the inbox has dropped its content.
pub(in crate::registry) fn order_at<S: StateStore>(state: &S, place: u64) -> Result<Option<Order>, StateStoreError> {
    Ok(entries::at(state, place)?.and_then(|entry| entry.order))
}
