//! Orders that change the cluster record: policy, pinned CAs, roster, and the store of a lost site.
//!
//! When a store is replaced, the order names the node, its new keys and the new store. The old keys are retired for
//! ever, the node's record begins anew with the next store number, and the node leaves the voters. Raft calls
//! nobody whose key differs from the one in the membership, so the empty log is never taken for the old one. The
//! node itself grants no vote before its applied state names it a voter on its store.

use warifu_protocol::wire::Applied;
use warifu_protocol::{AnchorEntry, ClusterRecord, CredentialId, NodeId, Order, OrderCommand, Refusal};

use super::ceremony::{ed25519, ending, refreshes_due, rsa};
use super::context::{ApplyAbort, Context, verdict_of};
use super::key_reads::KeyReads as _;
use super::old_rules::{self, StampRule};
use super::reader::{Registry, encode, key, table};
use super::records::{CredentialRecord, Holding, NodeRecord, StoreNumbers};
use super::store::{Overlay, StateStore, StateStoreError};
use super::{nodes, other_keys, plan, replacements, strict};
use warifu_pki::{TrustAnchor, check_status_sources};
use warifu_protocol::printable::error_chain;

/// Credentials that are looked at in one read: bounds memory, since there may be hundreds of thousands.
const PAGE: usize = 1000;

/// Changes the cluster record. Whoever approved and consented was checked before.
pub(super) fn revise<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
) -> Result<Applied, ApplyAbort> {
    let revised = context.cluster.revised(&order.body)?;
    match &order.body.command {
        OrderCommand::UpdateAnchors { anchors } => check_anchors(context, anchors)?,
        OrderCommand::SetStatusSources { sources } => check_status_sources(&revised.anchors, sources)
            .map_err(|error| Refusal::AnchorsRefused { reason: error_chain(&error) })?,
        OrderCommand::MakeStrict(conversion) => {
            strict::check_conversion(state, conversion)??;
            check_anchors(context, &conversion.applicant_cas)?;
            super::backups::note_conversion(state, context.index);
        }
        OrderCommand::UpdateRoster { .. } => {
            plan::follow(state, &revised, order.body.digest(), None)??;
            if context.stamp.has(StampRule::RsaRefresh) {
                check_rsa_fits(state, &revised)??;
            }
            for gone in context.cluster.node_ids().into_iter().filter(|id| revised.node(*id).is_none()) {
                other_keys::destroy_all_lost(state, &Context { cluster: &revised, ..*context })?;
                check_shares(state, &revised, gone)?;
                leave(state, &Context { cluster: &revised, ..*context }, gone)?;
                state.delete(key(table::NODE, &[&[gone.get()]]));
                old_rules::forget(state, gone);
            }
            for back in revised
                .node_ids()
                .into_iter()
                .filter(|id| context.cluster.node(*id).is_none() && revised.store_number(*id) > 0)
            {
                check_refreshed(state, back)?;
            }
        }
        OrderCommand::ReplaceStore { node, store } => {
            if Registry::node(state, node.id)?.is_some_and(|record| record.store == *store) {
                let reason =
                    format!("store {store} is the lost store; create a new one with `warifu-node init --replace`");
                return Err(Refusal::RosterRefused { reason }.into());
            }
            plan::follow(state, &revised, order.body.digest(), Some(node.id))??;
            other_keys::destroy_all_lost(state, &Context { cluster: &revised, ..*context })?;
            check_shares(state, &revised, node.id)?;
            leave(state, &Context { cluster: &revised, ..*context }, node.id)?;
            // It comes last, so that sites are asked for consent only to an order that nothing else refuses.
            replacements::admit(state, context, order.body.digest(), revised.revision())?;
            nodes::write(state, node.id, &NodeRecord::admitted(*store, revised.store_number(node.id), context.index));
            refreshes_due::store_replaced(state, context, node.id);
        }
        _ => {}
    }
    if revised.key_rules() != context.cluster.key_rules() {
        let is_forbidden = |opening: Order| revised.check_key_rules(&opening.body.command).is_err();
        // A ceremony that was ordered under the earlier rules must not bring in a key that is now forbidden.
        ending::end_open(state, |opening| opening.is_some_and(is_forbidden))?;
    }
    rsa::generation::cluster_revised(state, context, &revised)?;
    // The order is kept with its signatures, so that anybody can verify the roster from the genesis.
    state.put(key(table::ROSTER_ORDER, &[&revised.revision().to_be_bytes()]), encode(order));
    state.absorb(strict::cluster_records(&revised));
    old_rules::settle(state)?;
    Ok(Applied::Done)
}

fn check_anchors(context: &Context<'_>, anchors: &[AnchorEntry]) -> Result<(), Refusal> {
    for anchor in anchors {
        TrustAnchor::from_entry_in(context.profile(), anchor)
            .map_err(|error| Refusal::AnchorsRefused { reason: error.to_string() })?;
    }
    Ok(())
}

/// Takes a node that leaves the roster or loses its store out of all open work. `context` has the cluster without it.
fn leave<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>, gone: NodeId) -> Result<(), ApplyAbort> {
    super::backups::leave(state, gone)?;
    ed25519::generation::leave(state, context, gone)?;
    rsa::refresh::leave(state, gone)?;
    ed25519::repair::leave(state, context, gone)
}

/// Refuses to take a node's shares away from a credential that could not sign, nor be repaired, without them.
fn check_shares<S: StateStore>(
    state: &Overlay<'_, S>,
    revised: &ClusterRecord,
    leaving: NodeId,
) -> Result<(), ApplyAbort> {
    let stores = StoreNumbers::of(revised);
    let check = |credential, holdings: &[Holding]| {
        if !holdings.iter().any(|holding| holding.node == leaving) {
            return Ok(());
        }
        stores.check_left(credential, holdings, revised.threshold.0, |node| node != leaving)
    };
    // A scan of the nation's keys stops the log for seconds, so it is made only to name the credential of a refusal.
    let anybody = CredentialId::new([0; _]);
    if state.known_holdings().is_some_and(|all| all.iter().all(|holdings| check(anybody, holdings).is_ok())) {
        return Ok(());
    }
    each_in_use(state, |credential, record| check(credential, &record.share_nodes))
}

/// Refuses a new site if RSA keys could not be refreshed for the roster with it, while there are such keys or a dealing is
/// open. A removal never takes a roster out of the limits, and may bring it back.
///
/// # Errors
/// When the store fails.
pub fn check_rsa_fits<S: StateStore>(
    state: &S,
    revised: &ClusterRecord,
) -> Result<Result<(), Refusal>, StateStoreError> {
    let Some(refusal) = rsa_misfit(&state.cluster()?, revised) else { return Ok(Ok(())) };
    if !state.open_dealings(1)?.is_empty() {
        return Ok(Err(refusal));
    }
    verdict_of(each_in_use(state, |_, record| if record.is_rsa() { Err(refusal.clone()) } else { Ok(()) }))
}

/// The refusal that a change of the roster gets in a cluster that has RSA keys, if any.
#[must_use]
pub fn rsa_misfit(cluster: &ClusterRecord, revised: &ClusterRecord) -> Option<Refusal> {
    let grows = revised.nodes.iter().any(|node| cluster.node(node.id).is_none());
    rsa::refresh::members(revised).err().filter(|_| grows)
}

/// Refuses to let the identifier of a removed node come back while shares that the removed one was given still count:
/// they would be taken for those of the new one, and never be refreshed.
fn check_refreshed<S: StateStore>(state: &Overlay<'_, S>, node: NodeId) -> Result<(), ApplyAbort> {
    each_in_use(state, |credential, record| {
        if record.epoch_made.given.contains(&node) { Err(Refusal::RefreshPending { node, credential }) } else { Ok(()) }
    })
}

/// Looks at every key that has shares.
fn each_in_use<S: StateStore>(
    state: &S,
    check: impl Fn(CredentialId, &CredentialRecord) -> Result<(), Refusal>,
) -> Result<(), ApplyAbort> {
    let mut after: Option<CredentialId> = None;
    loop {
        let page = state.key_records(after, PAGE)?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        after = Some(*last);
        for (handle, record) in page.iter().filter(|(_, record)| record.needs_shares()) {
            // The owner is read only for a refusal, which names the credential.
            if check(*handle, record).is_err() {
                check(state.owner_of_key(*handle)?, record)?;
            }
        }
    }
}
