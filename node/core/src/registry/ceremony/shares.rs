//! A node's reports of the shares that it has lost or found, for keys of both suites.

use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::wire::Applied;
use warifu_protocol::{NodeId, NodeSigned, Refusal, SharesFound, SharesLost};

use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::nodes::{self, check_signature};
use crate::registry::other_keys;
use crate::registry::reader::Registry;
use crate::registry::records::NodeRecord;
use crate::registry::refusals::check_ascending;
use crate::registry::store::{Overlay, StateStore};

/// A node has these shares no more: they count as missing from now on, so that coordinators ask others and the node may
/// ask for repair. A false report only causes a needless repair.
pub(in crate::registry) fn lose<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<SharesLost>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (node, shares) = (message.node, &message.body.shares);
    check_ascending(shares, "shares", CEREMONY_CREDENTIALS_MAX)?;
    let record = record_after_report(state, node, message.body.number)?;
    let mut found = false;
    for (id, epoch) in shares {
        let Some(mut credential) = state.key_record(*id)? else { continue };
        let holdings = if credential.epoch == *epoch {
            &mut credential.share_nodes
        } else {
            match &mut credential.previous {
                Some(previous) if previous.epoch == *epoch => &mut previous.share_nodes,
                Some(_) | None => continue,
            }
        };
        let count = holdings.len();
        holdings.retain(|holding| holding.node != node);
        if holdings.len() < count {
            found = true;
            credentials::write_unversioned(state, *id, &credential)?;
            other_keys::destroy_if_lost(state, context, *id)?;
        }
    }
    if !found {
        return Err(Refusal::ShareNotHeld { node }.into());
    }
    nodes::write(state, node, &record);
    Ok(Applied::Done)
}

/// Counts these shares as present again, except those that a ceremony is changing. The report needs no proof: a false
/// report only gives invalid signature shares, which the coordinator detects.
pub(in crate::registry) fn find<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<SharesFound>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (node, shares) = (message.node, &message.body.shares);
    check_ascending(shares, "shares", CEREMONY_CREDENTIALS_MAX)?;
    let record = record_after_report(state, node, message.body.number)?;
    let stores = state.store_numbers()?;
    let holding = stores.holding(node).ok_or(Refusal::NodeUnknown { node })?;
    let mut found = false;
    for (id, epoch) in shares {
        let Some(mut credential) = state.key_record(*id)?.filter(|credential| credential.epoch == *epoch) else {
            continue;
        };
        if !credential.may_hold_share(node) || !state.may_find_share(*id, &credential, node, &stores)? {
            continue;
        }
        credential.add_share(holding);
        credentials::write_unversioned(state, *id, &credential)?;
        found = true;
    }
    if !found {
        return Err(Refusal::SharesNotWanted { node }.into());
    }
    nodes::write(state, node, &record);
    Ok(Applied::Done)
}

/// Returns the node's record after this share report takes effect. Replaying an old report into the log changes
/// nothing.
fn record_after_report<S: StateStore>(
    state: &Overlay<'_, S>,
    node: NodeId,
    number: u64,
) -> Result<NodeRecord, ApplyAbort> {
    let record = Registry::node(state, node)?.ok_or(Refusal::NodeUnknown { node })?;
    let expected = record.next_share_report_seq();
    if number != expected {
        return Err(Refusal::SharesWordNumber { node, found: number, expected }.into());
    }
    Ok(NodeRecord { share_report_seq: expected, ..record })
}
