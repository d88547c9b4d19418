//! The rule that replacing a store needs the consent of t sites, and those consents.
//!
//! Each site puts its consent into the log before the order is submitted. In the stored log of a legacy cluster, the rule
//! holds only once t sites have demanded it.

use warifu_protocol::wire::Applied;
use warifu_protocol::{
    ClusterRecord, Consent, ConsentDemand, ConsentRule, NodeId, NodeSigned, Order, PublicKey, Refusal, Sha256,
};

use super::context::{ApplyAbort, Context};
use super::inbox;
use super::nodes::check_signature;
use super::old_rules::Rule;
use super::reader::{Registry as _, decode, encode, key, read, table};
use super::store::{Overlay, StateStore, StateStoreError};

/// Consents that the state keeps of one site, which is more than a cluster has stores. A further one replaces the oldest.
const CONSENTS_KEPT: usize = 16;

type Consents = Vec<NodeSigned<Consent>>;

/// Returns the rule as it stands.
///
/// # Errors
/// When the store fails.
pub fn consent_rule<S: StateStore>(state: &S) -> Result<ConsentRule, StateStoreError> {
    let mut demanded_by = Vec::new();
    let cluster = state.cluster()?;
    for node in &cluster.nodes {
        let identity: Option<PublicKey> = read(state, &key(table::CONSENT_DEMAND, &[&[node.id.get()]]))?;
        // A demand counts only under the key that made it, so a replaced store does not inherit it.
        demanded_by.extend((identity == Some(node.identity)).then_some(node.id));
    }
    demanded_by.sort_unstable();
    let holds = Rule::ConsentAlways.holds(state)? || state.get(&key(table::CONSENT_DEMAND, &[]))?.is_some();
    Ok(ConsentRule { holds, demanded_by })
}

/// Returns the valid consents that sites of the roster have logged for the order with this digest.
///
/// # Errors
/// When the store fails.
pub fn replacement_consents<S: StateStore>(
    state: &S,
    cluster: &ClusterRecord,
    order: Sha256,
) -> Result<Consents, StateStoreError> {
    let mut all = Vec::new();
    for node in cluster.node_ids() {
        all.extend(given_by(state, node)?);
    }
    Ok(cluster.valid_consents(order, &all))
}

/// The consents that the log has for an order that replaces a store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoggedConsents {
    pub sites: Vec<NodeId>,
    /// The number that it still needs, which is 0 while the rule does not hold.
    pub missing: u8,
}

/// Returns the consents to an order, or `None` if it replaces no store or the log is too old to take them.
///
/// # Errors
/// When the store fails.
pub fn logged_consents<S: StateStore>(state: &S, order: &Order) -> Result<Option<LoggedConsents>, StateStoreError> {
    if !order.body.command.replaces_store() || !Rule::LoggedConsents.holds(state)? {
        return Ok(None);
    }
    let cluster = state.cluster()?;
    let sites = Vec::from_iter(replacement_consents(state, &cluster, order.body.digest())?.iter().map(|one| one.node));
    let needed = if consent_rule(state)?.holds { cluster.threshold.0 } else { 0 };
    Ok(Some(LoggedConsents { missing: needed.saturating_sub(sites.len() as u8), sites }))
}

/// Returns the consents of at most `limit` applied replacements after a revision, each with the revision that it led to.
///
/// # Errors
/// When the store fails.
pub fn roster_consents<S: StateStore>(
    state: &S,
    after: u64,
    limit: usize,
) -> Result<Vec<(u64, Consents)>, StateStoreError> {
    let from = key(table::ROSTER_CONSENTS, &[&after.saturating_add(1).to_be_bytes()]);
    state.scan(&from, &[table::ROSTER_CONSENTS + 1], limit)?.iter().map(|(_, value)| decode(value)).collect()
}

/// Returns the consents of all applied replacements.
///
/// # Errors
/// When the store fails.
pub fn applied_consents<S: StateStore>(state: &S) -> Result<Consents, StateStoreError> {
    Ok(roster_consents(state, 0, usize::MAX)?.into_iter().flat_map(|(_, consents)| consents).collect())
}

/// Records a site's demand. One that changes nothing is refused as a replay, which keeps it out of the log.
pub(super) fn demand<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<ConsentDemand>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, signed)?;
    let (rule, node) = (consent_rule(state)?, signed.node);
    if rule.holds || rule.demanded_by.contains(&node) {
        return Err(Refusal::OrderReplayed.into());
    }
    let identity = context.cluster.node(node).ok_or(Refusal::NodeUnknown { node })?.identity;
    state.put(key(table::CONSENT_DEMAND, &[&[node.get()]]), encode(&identity));
    if rule.demanded_by.len() + 1 >= usize::from(context.cluster.threshold.0) {
        state.put(key(table::CONSENT_DEMAND, &[]), encode(&context.index));
    }
    Ok(Applied::Done)
}

/// Records a site's consent to a replacement.
pub(super) fn consent<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<Consent>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, signed)?;
    let mut given = given_by(state, signed.node)?;
    if given.contains(signed) {
        return Err(Refusal::OrderReplayed.into());
    }
    given.insert(0, signed.clone());
    given.truncate(CONSENTS_KEPT);
    state.put(key(table::CONSENT_GIVEN, &[&[signed.node.get()]]), encode(&given));
    inbox::note_consented(state, context.now, signed)?;
    Ok(Applied::Done)
}

/// Checks the consents to a replacement that leads to `revision`, and keeps them for askers with a roster pin.
pub(super) fn admit<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: Sha256,
    revision: u64,
) -> Result<(), ApplyAbort> {
    let (consents, needed) = (replacement_consents(state, context.cluster, order)?, context.cluster.threshold.0);
    if consents.len() < usize::from(needed) && consent_rule(state)?.holds {
        return Err(Refusal::ConsentsMissing { needed, present: consents.len() as u8 }.into());
    }
    if !consents.is_empty() {
        state.put(key(table::ROSTER_CONSENTS, &[&revision.to_be_bytes()]), encode(&(revision, consents)));
    }
    Ok(())
}

fn given_by<S: StateStore>(state: &S, node: NodeId) -> Result<Consents, StateStoreError> {
    Ok(read(state, &key(table::CONSENT_GIVEN, &[&[node.get()]]))?.unwrap_or_default())
}
