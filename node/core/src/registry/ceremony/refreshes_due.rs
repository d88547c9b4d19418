//! Automatic refreshes: the keys that the state marks as due, and the refreshes that nodes open for them without an
//! order.
//!
//! A key is due when a node that was ever given a share of its epoch has left the roster, or lost its store and has
//! been given its shares on another one (repairs go first); when `RefreshAll` was ordered after the epoch began; or
//! when the epoch is older than the policy's interval of refreshes. The leader reads through the credentials and
//! logs `RefreshStarted` for a batch, and every node checks that each key is due. At most two are open at once. *If
//! the leader crashes, the next one finds what is still due.* The identifier of a removed node is refused until no
//! epoch counts it any more.
//!
//! An RSA key is also due when a node has joined, or an order has named it. Its refresh gives every node of the roster
//! shares, so it does not wait for repairs.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::limits::DUE_REFRESHES_OPEN_MAX;
use warifu_protocol::wire::Applied;
use warifu_protocol::{CredentialId, NodeId, NodeSigned, ObjectVersion, RefreshStart, Refusal, UnixMillis};

use super::ed25519;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::nodes::check_signature;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{Registry, decode, encode, key, read, table};
use crate::registry::records::{CredentialRecord, StoreNumbers};
use crate::registry::refusals::too_large;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Why the shares of a key are to be refreshed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RefreshCause {
    /// A node that was given one is not in the roster any more.
    ShareNodeRemoved(NodeId),
    /// A node lost the store that its share was on and has one on another store again: the share on the lost disk must
    /// become useless.
    StoreReplaced(NodeId),
    /// An order said so of every key, or of every key of a node.
    Ordered,
    /// They are older than the policy allows.
    Age,
    /// A node of the roster is not a member of the RSA key.
    NodeJoined(NodeId),
    /// An order named the RSA key.
    Named,
}

/// The rules that decide whether a credential is due in the current state. They are read once for many credentials.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RefreshRules {
    stores: StoreNumbers,
    /// How often a node was removed or replaced.
    gone: usize,
    /// The roster, ascending, and whether it was ever changed.
    nodes: Vec<NodeId>,
    is_roster_revised: bool,
    /// Log index of the latest order that named an RSA key.
    named: Option<u64>,
    /// Log index of the latest order for every key, or for those of a node.
    ordered: BTreeMap<Option<NodeId>, u64>,
    /// Log index of the order that admitted each node on its present store.
    replaced: BTreeMap<NodeId, u64>,
    /// Nodes that are being given shares by a repair.
    in_repair: BTreeSet<NodeId>,
    /// Longest age, or 0.
    after_millis: u64,
    now: UnixMillis,
}

impl RefreshRules {
    /// Reads the rules from the state.
    ///
    /// # Errors
    /// When the store fails.
    pub fn read<S: StateStore + ?Sized>(state: &S) -> Result<Self, StateStoreError> {
        let cluster = state.cluster()?;
        let ordered = indices_by_node(state, table::REFRESH_ORDERED)?;
        let replaced = indices_by_node(state, table::STORE_REPLACED)?
            .into_iter()
            .filter_map(|(node, index)| Some((node?, index)))
            .collect();
        let in_repair = state.open_repairs()?.into_iter().map(|(_, repair)| repair.receiver).collect();
        Ok(Self {
            stores: StoreNumbers::of(&cluster),
            gone: cluster.retired.len(),
            nodes: cluster.node_ids(),
            is_roster_revised: cluster.roster_version > ObjectVersion(1),
            named: read(state, &key(table::RSA_REFRESH_ORDERED, &[]))?,
            ordered,
            replaced,
            in_repair,
            after_millis: if Rule::DefaultRefresh.holds(state)? {
                cluster.policy.refresh_interval_millis()
            } else {
                cluster.policy.refresh_after_millis
            },
            now: state.time()?,
        })
    }

    /// Rounds the time down to a hundredth of the longest age. Keys then become due in groups, at all nodes alike, and
    /// no scan is needed in between.
    #[must_use]
    pub fn for_scans(self) -> Self {
        let now = if self.after_millis == 0 { 0 } else { self.now.0 - self.now.0 % self.after_millis.div_ceil(100) };
        Self { now: UnixMillis(now), ..self }
    }

    /// Whether no Ed25519 key can be due.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.gone == 0 && self.replaced.is_empty() && self.ordered.is_empty() && self.after_millis == 0
    }

    /// Whether no RSA key can be due.
    #[must_use]
    pub fn is_idle_for_rsa(&self) -> bool {
        self.is_idle() && !self.is_roster_revised && self.named.is_none()
    }

    /// Whether an order since `before` may have made other keys due. Time does, too, but nobody waits for that.
    #[must_use]
    pub fn makes_others_due_than(&self, before: &Self) -> bool {
        let of =
            |rules: &Self| (rules.stores.clone(), rules.ordered.clone(), rules.replaced.clone(), rules.after_millis);
        of(self) != of(before) || self.named != before.named
    }

    /// Whether a credential will be due as soon as a node that lost its store has a share of it again.
    #[must_use]
    pub fn waits_for_repair(&self, record: &CredentialRecord) -> bool {
        let made = &record.epoch_made;
        let was_lost = |(node, index): (&NodeId, &u64)| made.index < *index && made.given.contains(node);
        record.needs_shares() && record.is_ed25519() && self.replaced.iter().any(was_lost)
    }

    /// Why an Ed25519 key is due, if it is.
    #[must_use]
    pub fn cause(&self, record: &CredentialRecord) -> Option<RefreshCause> {
        // Repairs go first, because a missing share endangers a key more than a stale one does.
        let holds_again = |node| self.stores.holds(&record.share_nodes, node) && !self.in_repair.contains(&node);
        let cause = || self.exposure(record, holds_again).or_else(|| self.age(record));
        (record.needs_shares() && record.is_ed25519()).then(cause).flatten()
    }

    /// Why an RSA key is due, if it is.
    ///
    /// # Errors
    /// When the store fails.
    pub fn rsa_cause<S: StateStore>(
        &self,
        state: &S,
        id: CredentialId,
        record: &CredentialRecord,
    ) -> Result<Option<RefreshCause>, StateStoreError> {
        if !record.needs_shares() || !record.is_rsa() {
            return Ok(None);
        }
        let joined = self.nodes.iter().find(|node| !record.epoch_made.given.contains(node));
        let cause = self.exposure(record, |_| true).or_else(|| joined.copied().map(RefreshCause::NodeJoined));
        let cause = cause.or_else(|| self.age(record));
        if cause.is_some() || self.named.is_none() {
            return Ok(cause);
        }
        Ok(state.get(&key(table::RSA_REFRESH_ORDERED, &[id.as_ref()]))?.map(|_| RefreshCause::Named))
    }

    /// A number that rises with each removal, replaced store and order for all keys: the events after which old shares
    /// must be gone for good.
    #[must_use]
    pub fn exposures(&self) -> u64 {
        self.gone as u64 + self.ordered.values().max().unwrap_or(&0)
    }

    /// Whether a key in use still has shares from before such an event, or has two epochs.
    #[must_use]
    pub fn has_exposed_shares(&self, record: &CredentialRecord) -> bool {
        record.needs_shares() && (record.previous.is_some() || self.exposure(record, |_| true).is_some())
    }

    /// Why shares of the current epoch may be in the wrong hands. A replaced store counts if `counts` says so.
    fn exposure(&self, record: &CredentialRecord, counts: impl Fn(NodeId) -> bool) -> Option<RefreshCause> {
        let made = &record.epoch_made;
        if let Some(gone) = made.given.iter().find(|node| self.stores.holding(**node).is_none()) {
            return Some(RefreshCause::ShareNodeRemoved(*gone));
        }
        let replaced = self
            .replaced
            .iter()
            .find(|(node, index)| made.index < **index && made.given.contains(node) && counts(**node));
        if let Some((node, _)) = replaced {
            return Some(RefreshCause::StoreReplaced(*node));
        }
        let is_meant = |of: &Option<NodeId>| of.is_none_or(|node| made.given.contains(&node));
        self.ordered.iter().any(|(of, index)| made.index < *index && is_meant(of)).then_some(RefreshCause::Ordered)
    }

    fn age(&self, record: &CredentialRecord) -> Option<RefreshCause> {
        let is_old = self.after_millis > 0 && record.epoch_made.at.plus(self.after_millis) <= self.now;
        is_old.then_some(RefreshCause::Age)
    }
}

/// Opens a refresh that a node asks for. It needs no order, because every node checks that the credentials are due.
pub(in crate::registry) fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<RefreshStart>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (node, body) = (message.node, &message.body);
    if !Registry::node(state, node)?.is_some_and(|record| record.has_started()) {
        return Err(Refusal::NodeUnknown { node }.into());
    }
    let ceremony = ed25519::generation::id_of_entry(context);
    // An order may have been given this id.
    if state.ceremony(ceremony)?.is_some() {
        return Err(Refusal::CeremonyDuplicate { node }.into());
    }
    if due_refreshes_open(state)? >= DUE_REFRESHES_OPEN_MAX {
        return Err(too_large("the number of open automatic refreshes", DUE_REFRESHES_OPEN_MAX).into());
    }
    let rules = RefreshRules::read(state)?;
    ed25519::refresh::open(state, context, (ceremony, Some(node)), &body.credentials, |credential, record| {
        if rules.cause(record).is_some() { Ok(()) } else { Err(Refusal::RefreshNotDue { credential }) }
    })
}

/// Makes every key due that a node had on a store that it lost, as soon as it has a share of it again.
pub(in crate::registry) fn store_replaced<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    node: NodeId,
) {
    state.put(key(table::STORE_REPLACED, &[&[node.get()]]), encode(&context.index));
}

/// Makes every key due that was last given shares before this order, or every key of a node.
pub(in crate::registry) fn order_all<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    held_by: Option<NodeId>,
) -> Result<Applied, ApplyAbort> {
    if let Some(node) = held_by.filter(|node| context.cluster.node(*node).is_none()) {
        return Err(Refusal::NodeUnknown { node }.into());
    }
    let of: &[u8] = &held_by.map(NodeId::get).into_iter().collect::<Vec<_>>();
    state.put(key(table::REFRESH_ORDERED, &[of]), encode(&context.index));
    Ok(Applied::Done)
}

/// Log indices by the node that a key names, or by none.
fn indices_by_node<S: StateStore + ?Sized>(
    state: &S,
    table: u8,
) -> Result<BTreeMap<Option<NodeId>, u64>, StateStoreError> {
    let found = state.scan(&[table], &[table + 1], usize::from(NodeId::MAX) + 1)?;
    found.into_iter().map(|(key, value)| Ok((key.get(1).copied().and_then(NodeId::new), decode(&value)?))).collect()
}

/// Counts the open refreshes that no order named.
///
/// # Errors
/// When the store fails.
pub fn due_refreshes_open<S: StateStore>(state: &S) -> Result<usize, StateStoreError> {
    Ok(state.open_ceremonies(usize::MAX)?.iter().filter(|(_, record)| record.opened_by.is_some()).count())
}
