//! The cluster's records of its nodes, by which an old or foreign store is recognised.

use warifu_protocol::limits::EARLIER_BOOTS_MAX;
use warifu_protocol::wire::Applied;
use warifu_protocol::{Checkpoint, NodeId, NodeSigned, NodeStarted, NodeStatement, Refusal};

use super::context::{ApplyAbort, Context};
use super::old_rules;
use super::plan;
use super::reader::{Registry, encode, key, table};
use super::records::NodeRecord;
use super::refusals::too_large;
use super::store::{Overlay, StateStore};

/// Checks a node's signature under its roster key.
pub(super) fn check_signature<T: NodeStatement>(context: &Context<'_>, signed: &NodeSigned<T>) -> Result<(), Refusal> {
    let entry = context.cluster.node(signed.node).ok_or(Refusal::NodeUnknown { node: signed.node })?;
    if signed.verify(context.cluster.cluster, &entry.identity).is_err() {
        return Err(Refusal::SignatureInvalid { signer: format!("node {}", signed.node) });
    }
    Ok(())
}

pub(super) fn started<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<NodeStarted>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, signed)?;
    let (node, body) = (signed.node, &signed.body);
    old_rules::started(state, node, body.log_version)?;
    let mut record = match Registry::node(state, node)? {
        None => NodeRecord::admitted(body.store, context.cluster.store_number(node), context.index),
        Some(record) if record.store != body.store => return Err(Refusal::NodeStoreChanged { node }.into()),
        // A node proposes its start until it has applied it.
        Some(record) if record.has_started() && (record.boot, record.incarnation) == (body.boot, body.incarnation) => {
            return Err(Refusal::OrderReplayed.into());
        }
        // A store that does not know its own last start is an earlier copy, and has forgotten its receipts and spent
        // numbers.
        Some(record) if record.has_started() && !body.earlier.contains(&record.boot) => {
            return Err(Refusal::NodeRolledBack { node }.into());
        }
        Some(record) => record,
    };
    if body.earlier.len() > EARLIER_BOOTS_MAX {
        return Err(too_large("the number of earlier boots", EARLIER_BOOTS_MAX).into());
    }
    // A copy that was made after the last start knows that start, but it may have shorter logs than the cluster
    // remembers.
    let older = body.incarnation <= record.incarnation
        || body.audit_size < record.audit_size
        || body.raft_index < record.raft_index;
    if older {
        return Err(Refusal::NodeRolledBack { node }.into());
    }
    record.incarnation = body.incarnation;
    record.boot = body.boot;
    record.started_at = context.index;
    record.raft_index = body.raft_index;
    if body.audit_size > record.audit_size {
        // The root that is known is that of a smaller log.
        record.audit_root = None;
    }
    record.audit_size = body.audit_size;
    write(state, node, &record);
    plan::settle(state)?;
    Ok(Applied::Done)
}

pub(super) fn checkpoint<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<Checkpoint>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, signed)?;
    let (node, body) = (signed.node, &signed.body);
    let mut record = Registry::node(state, node)?.ok_or(Refusal::NodeUnknown { node })?;
    let same_size_other_root =
        body.size == record.audit_size && record.audit_root.is_some_and(|root| root != body.root);
    if body.size < record.audit_size || same_size_other_root {
        return Err(Refusal::NodeRolledBack { node }.into());
    }
    record.audit_size = body.size;
    record.audit_root = Some(body.root);
    write(state, node, &record);
    Ok(Applied::Done)
}

pub(super) fn write<S: StateStore>(state: &mut Overlay<'_, S>, node: NodeId, record: &NodeRecord) {
    state.put(key(table::NODE, &[&[node.get()]]), encode(record));
}
