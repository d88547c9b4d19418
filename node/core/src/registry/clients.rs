//! The clients that orders admit. Nodes only record them; the coordinators and the registrar enforce them.

use serde::{Deserialize, Serialize};
use warifu_protocol::clients::{ClientAction, ClientChange, ClientChanges, ORDER_FACILITIES_MAX, OrderedRole};
use warifu_protocol::wire::Applied;
use warifu_protocol::{Name, ObjectVersion, Refusal};

use super::context::ApplyAbort;
use super::reader::{Registry as _, encode, key, placed, read, table};
use super::recovery::has_tombstone;
use super::refusals::check_count;
use super::store::{Overlay, StateStore, StateStoreError};

/// A page of changes ends once it has this many bytes, so that it fits a frame with one more change.
const PAGE_BYTES: usize = 128 * 1024;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct ClientRecord {
    /// Each restriction raises it, so that an earlier order cannot undo that restriction.
    pub(super) version: ObjectVersion,
    /// Absent once the client is removed.
    role: Option<OrderedRole>,
}

pub(super) fn record<S: StateStore + ?Sized>(state: &S, client: &Name) -> Result<ClientRecord, StateStoreError> {
    Ok(read(state, &record_key(client))?.unwrap_or_default())
}

pub(super) fn change<S: StateStore>(state: &mut Overlay<'_, S>, change: &ClientChange) -> Result<Applied, ApplyAbort> {
    let ClientChange { client, action } = change;
    let mut record = record(&*state, client)?;
    match action {
        ClientAction::Admit { role, key: tls_key, facilities } => {
            if record.role.is_some() || has_tombstone(&*state, table::CLIENT, client.as_str().as_bytes())? {
                return Err(Refusal::ClientExists { client: client.clone() }.into());
            }
            // Under a new name, an order that was held back could admit a key again that has leaked since.
            let owner = key(table::CLIENT_KEY, &[tls_key.as_ref()]);
            if let Some(other) = read::<_, Name>(&*state, &owner)?.filter(|other| other != client) {
                return Err(Refusal::ClientKeyUsed { client: other }.into());
            }
            state.put(owner, encode(client));
            record.role = Some(*role);
            if !facilities.is_empty() {
                check_facilities(&*state, change, &record)?;
            }
        }
        ClientAction::AddFacilities { .. } | ClientAction::WithdrawFacilities { .. } => {
            check_facilities(&*state, change, &record)?;
        }
        ClientAction::Remove { role } => {
            // The order's role has decided who must approve it.
            if record.role.take() != Some(*role) {
                return Err(Refusal::ClientUnknown { client: client.clone() }.into());
            }
        }
    }
    record.version.0 += u64::from(action.restricts());
    state.put(record_key(client), encode(&record));
    let place = change_count(&*state)?;
    state.put(placed(table::CLIENT_CHANGE, place), encode(change));
    state.put(vec![table::CLIENT_CHANGES], encode(&(place + 1)));
    Ok(Applied::Done)
}

/// A withdrawal may name any facility, because a recovery applies it although it may have lost some of them.
fn check_facilities(
    state: &impl StateStore,
    ClientChange { client, action }: &ClientChange,
    record: &ClientRecord,
) -> Result<(), ApplyAbort> {
    if !record.role.is_some_and(OrderedRole::has_facilities) {
        return Err(Refusal::ClientUnknown { client: client.clone() }.into());
    }
    check_count(action.facilities(), "facilities in one order", ORDER_FACILITIES_MAX)?;
    for facility in action.facilities().iter().filter(|_| !action.restricts()) {
        if state.facility(facility)?.is_none() {
            return Err(Refusal::FacilityUnknown { facility: facility.clone() }.into());
        }
    }
    Ok(())
}

/// Returns a page of the changes that follow the first `from`.
pub(crate) fn client_changes(state: &impl StateStore, from: u64) -> Result<ClientChanges, StateStoreError> {
    let (mut changes, mut bytes) = (Vec::new(), 0);
    let mut places = from..change_count(state)?;
    while bytes < PAGE_BYTES
        && let Some(place) = places.next()
    {
        let change: ClientChange = read(state, &placed(table::CLIENT_CHANGE, place))?
            .ok_or_else(|| StateStoreError { reason: format!("change {place} of the clients is missing") })?;
        bytes += encode(&change).len();
        changes.push(change);
    }
    Ok(ClientChanges { recovered_at: read(state, &[table::RECOVERED])?, changes, has_more: !places.is_empty() })
}

fn change_count(state: &impl StateStore) -> Result<u64, StateStoreError> {
    Ok(read(state, &[table::CLIENT_CHANGES])?.unwrap_or_default())
}

fn record_key(client: &Name) -> Vec<u8> {
    key(table::CLIENT, &[client.as_str().as_bytes()])
}
