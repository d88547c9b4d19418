//! Orders that wait for a new approval, because officers approved them for other nodes.
//!
//! The sites redraft each order for the present roster and put it into the inbox, again whenever it expires or is
//! outdated. Meanwhile its keys keep their records and their place.

use warifu_protocol::generation::WaitingKeys;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{ClusterRecord, Order, OrderBody, OrderCommand, OrderId, UnixMillis};

use super::reads::{damaged, orders_in, place_key, redrafts};
use crate::origin::can_generate;
use crate::registry::inbox;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::reader::{Registry as _, encode, placed, read, table};
use crate::registry::records::{QueuedOrder, Redrafts};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Replaces the waiting orders in the inbox. A roster that cannot generate gets none, since they could never be applied.
pub(in crate::registry) fn redraft<S: StateStore>(
    state: &mut Overlay<'_, S>,
    cluster: &ClusterRecord,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let not_after = now.plus(cluster.policy.order_millis_max);
    let mut orders = Vec::new();
    let mut count = 0;
    for (place, QueuedOrder { order, left }) in orders_in(&*state, table::GENERATION_WAITING)? {
        inbox::remove_redraft(state, order.body.digest())?;
        let random: [u8; 8] = *order.body.id.as_bytes().last_chunk().expect("an identifier has 16 bytes");
        let mut body = OrderBody { id: OrderId::of_dealing(cluster.roster_version, random), not_after, ..order.body };
        if let OrderCommand::GenerateRsaKeys { enrolments, .. } = &mut body.command {
            enrolments.retain(|one| left.contains(&one.credential));
        }
        if let OrderCommand::GenerateNextKeys { keys, .. } = &mut body.command {
            keys.retain(|one| left.contains(&one.key));
        }
        count += left.len() as u32;
        let waiting = QueuedOrder { order: Order { body, approvals: Vec::new(), consents: Vec::new() }, left };
        state.put(placed(table::GENERATION_WAITING, place), encode(&waiting));
        orders.push(waiting.order);
    }
    if orders.is_empty() {
        return Ok(());
    }
    let is_useful = can_generate(cluster.threshold.0, &cluster.node_ids());
    let batch = is_useful.then(|| inbox::post_redrafts(state, &orders, now)).transpose()?;
    state.put(vec![table::GENERATION_REDRAFTS], encode(&Redrafts { keys: WaitingKeys { count, batch }, not_after }));
    Ok(())
}

/// Redrafts the waiting orders if they have expired.
pub(in crate::registry) fn redraft_expired<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    if redrafts(&*state)?.is_some_and(|all| all.keys.batch.is_some() && all.not_after < now) {
        let cluster = state.cluster()?;
        redraft(state, &cluster, now)?;
    }
    Ok(())
}

/// Ends the wait of this very order, if it waits. Returns its place and the keys that are still wanted.
pub(super) fn take<S: StateStore>(
    state: &mut Overlay<'_, S>,
    body: &OrderBody,
) -> Result<Option<(u64, Vec<KeyHandle>)>, StateStoreError> {
    for handle in body.generated_keys() {
        let Some(record) = state.key_record(handle)? else { continue };
        let Some(place) = read(&*state, &place_key(record.enrolled_by))? else { continue };
        let entry = placed(table::GENERATION_WAITING, place);
        let waiting: Option<QueuedOrder> = read(&*state, &entry)?;
        if let Some(QueuedOrder { left, .. }) = waiting.filter(|waiting| waiting.order.body == *body) {
            state.delete(entry);
            subtract(state, left.len() as u32)?;
            return Ok(Some((place, left)));
        }
    }
    Ok(None)
}

/// Notes that a waiting order has lost a key. The order keeps its text, so that the approvals of its batch stay valid.
pub(super) fn note_withdrawn<S: StateStore>(
    state: &mut Overlay<'_, S>,
    waiting: &QueuedOrder,
) -> Result<(), StateStoreError> {
    if waiting.left.is_empty() {
        inbox::end_redraft(state, waiting.order.body.digest())?;
    }
    subtract(state, 1)
}

fn subtract<S: StateStore>(state: &mut Overlay<'_, S>, keys: u32) -> Result<(), StateStoreError> {
    let mut all = redrafts(&*state)?.ok_or_else(|| damaged("its waiting keys are not counted"))?;
    all.keys.count = all.keys.count.saturating_sub(keys);
    if all.keys.count == 0 {
        state.delete(vec![table::GENERATION_REDRAFTS]);
    } else {
        state.put(vec![table::GENERATION_REDRAFTS], encode(&all));
    }
    Ok(())
}
