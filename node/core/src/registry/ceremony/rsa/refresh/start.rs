//! The start of an attempt: the choice of its keys and dealers.

use warifu_protocol::{ClusterRecord, CredentialId, Epoch, NodeId, Refusal, UnixMillis};
use warifu_threshold::Suite;
use warifu_threshold::rsa::refresh::{WEIGHT_MAX, weight};
use warifu_threshold::rsa::{Members, SiteSet};

use super::reads::RsaRefreshReads as _;
use crate::identity::site_set;
use crate::registry::ceremony::ed25519::refresh::check_named;
use crate::registry::ceremony::refreshes_due::RefreshRules;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::key_reads::KeyReads as _;
use crate::registry::reader::{Registry, encode, key, table};
use crate::registry::records::{CredentialRecord, RsaRefreshRecord, RsaRefreshStep, StoreNumbers};
use crate::registry::refusals::too_large;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// The keys of an attempt that is about to start. The registry judges a start by it, and the leader fills one.
#[derive(Debug)]
pub struct RsaRefreshBatch {
    rules: RefreshRules,
    stores: StoreNumbers,
    members: Members,
    /// The sites that hold every key so far.
    share_nodes: SiteSet,
    weight: u32,
    keys: Vec<(CredentialId, Epoch)>,
}

impl RsaRefreshBatch {
    /// An empty batch, or the reason why no attempt may start at `now`.
    ///
    /// # Errors
    /// When the store fails.
    pub fn new<S: StateStore>(state: &S, now: UnixMillis) -> Result<Result<Self, Refusal>, StateStoreError> {
        if state.rsa_refresh()?.is_some() {
            return Ok(Err(too_large("the number of open refreshes of RSA keys", 1)));
        }
        if let Some(failures) = state.rsa_refresh_failures()?.filter(|failures| now < failures.paused_until) {
            return Ok(Err(Refusal::CeremonyNotOverdue { deadline: failures.paused_until }));
        }
        if let Some(node) = state.nodes_not_started()?.first() {
            return Ok(Err(Refusal::NodeUnknown { node: *node }));
        }
        let cluster = state.cluster()?;
        let (rules, stores) = (RefreshRules::read(state)?, StoreNumbers::of(&cluster));
        let batch = |members: Members| Self {
            rules,
            stores,
            members,
            share_nodes: members.sites(),
            weight: 0,
            keys: Vec::new(),
        };
        Ok(members(&cluster).map(batch))
    }

    /// Adds a key, or says why it does not fit and leaves the batch as it was.
    ///
    /// # Errors
    /// When the store fails.
    pub fn add<S: StateStore>(&mut self, state: &S, id: CredentialId) -> Result<Result<(), Refusal>, StateStoreError> {
        let Some(record) = state.key_record(id)? else { return Ok(Err(Refusal::CredentialUnknown { credential: id })) };
        let (Some(Suite::Rsa(size)), Some(_)) = (record.suite(), self.rules.rsa_cause(state, id, &record)?) else {
            return Ok(Err(Refusal::RefreshNotDue { credential: id }));
        };
        let share_nodes = self.share_nodes.and(site_set(&self.stores.share_nodes(&record.share_nodes)));
        let needed = self.members.threshold();
        if share_nodes.len() < usize::from(needed) {
            return Ok(Err(Refusal::HoldersTooFew { needed: needed.into() }));
        }
        // A key that was found wrong fills an attempt, so that it holds no other key back.
        let is_alone = state.get(&key(table::RSA_REFRESH_ALONE, &[id.as_ref()]))?.is_some();
        let weight = self.weight + if is_alone { WEIGHT_MAX } else { weight(size, self.members) };
        if weight > WEIGHT_MAX && !self.keys.is_empty() {
            return Ok(Err(too_large("the weight of the keys in one refresh", WEIGHT_MAX as usize)));
        }
        (self.share_nodes, self.weight) = (share_nodes, weight);
        self.keys.push((id, record.epoch));
        Ok(Ok(()))
    }

    /// The credentials that were added, in that order.
    #[must_use]
    pub fn credentials(&self) -> Vec<CredentialId> {
        self.keys.iter().map(|(id, _)| *id).collect()
    }
}

/// Opens an attempt. Any site may ask for one, because every node checks that its keys are due.
pub(super) fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    epoch: Epoch,
    credentials: &[CredentialId],
) -> Result<RsaRefreshRecord, ApplyAbort> {
    check_named(credentials)?;
    // Each attempt takes a new epoch, so no dealer deals twice for one, and a replayed start is refused.
    if epoch.0.checked_sub(1) != Some(state.dealing_epoch()?.0) {
        return Err(Refusal::CeremonyStep.into());
    }
    let mut batch = RsaRefreshBatch::new(state, context.now)??;
    for id in credentials {
        batch.add(state, *id)??;
    }
    let sets = batch.share_nodes.subsets(usize::from(batch.members.threshold()));
    // Each failure moves on to the next set of dealers, so a faulty dealer cannot block every attempt.
    let turn = state.rsa_refresh_failures()?.map_or(0, |failures| failures.count as usize) % sets.len();
    let dealers = sets.get(turn).into_iter().flat_map(|set| set.iter()).filter_map(NodeId::new).collect();
    state.put(key(table::DEALING_EPOCH, &[]), encode(&epoch));
    Ok(RsaRefreshRecord {
        epoch,
        started: context.index,
        keys: batch.keys,
        members: context.cluster.node_ids(),
        dealers,
        is_last_turn: turn + 1 == sets.len(),
        step: RsaRefreshStep::Keys,
        awaited: context.cluster.node_ids(),
        deadline: context.step_deadline(),
    })
}

/// Makes a key due because officers ordered its refresh.
pub(in crate::registry) fn order<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
    record: &CredentialRecord,
) -> Result<(), Refusal> {
    let needed = context.cluster.threshold.0;
    if StoreNumbers::of(context.cluster).share_nodes(&record.share_nodes).len() < usize::from(needed) {
        return Err(Refusal::HoldersTooFew { needed: needed.into() });
    }
    members(context.cluster)?;
    state.put(key(table::RSA_REFRESH_ORDERED, &[id.as_ref()]), encode(&context.index));
    state.put(key(table::RSA_REFRESH_ORDERED, &[]), encode(&context.index));
    Ok(())
}

/// The roster as the members of an RSA key. Not every roster can be that.
pub(in crate::registry) fn members(cluster: &ClusterRecord) -> Result<Members, Refusal> {
    Members::new(cluster.threshold.0, site_set(&cluster.node_ids()))
        .map_err(|error| Refusal::RosterRefused { reason: error.to_string() })
}
