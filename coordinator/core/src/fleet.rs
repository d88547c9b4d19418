//! The nodes' health and commitments, and the choice of signers.

use std::collections::{BTreeMap, BTreeSet};

use rand_core::RngCore;
use warifu_protocol::{NodeId, Threshold};

use crate::burst::Burst;
use crate::commitments::{Commitments, Pool};
use crate::health::Health;
use crate::limits::{
    HEDGE_MILLIS_MAX, HEDGE_MILLIS_MIN, SHARED_SET_DOCUMENTS_MAX, SHARED_SET_RSA_DOCUMENTS_MAX, SPARE_COMMITMENTS,
};
use crate::{GroupKey, MonotonicMillis};

/// The coordinator's knowledge of its nodes.
///
/// - From the network: [`Fleet::add_commitments`], [`Fleet::call_started`], [`Fleet::call_answered`],
///   [`Fleet::call_failed`], [`Fleet::status_answered`].
/// - From [`Effect::Note`](crate::Effect::Note): [`Fleet::note`].
/// - To do: [`Fleet::commitments_wanted`], [`Fleet::more_items_until`].
/// - To look at: [`Fleet::view`].
#[derive(Debug)]
pub struct Fleet {
    nodes: BTreeMap<NodeId, Member>,
    spare: usize,
    burst: Burst,
}

#[derive(Debug, Default)]
struct Member {
    health: Health,
    pool: Pool,
    /// The time of its last response.
    heard: MonotonicMillis,
}

/// Something that was learned about a node from an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeNote {
    /// It cannot sign for this long.
    Unready {
        /// In milliseconds.
        millis: u64,
    },
    /// It does not know the nonces that it committed to: it was restarted, or they have expired.
    CommitmentsGone,
    /// It is overdue.
    Slow,
    /// It returned an invalid signature share or invalid commitments.
    Culprit,
    /// Its partial signature may have been invalid, and it refused to prove it or did not do so in time.
    Unproved,
}

/// Fewer nodes than the threshold can be asked now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("only {available} nodes are available, but a signature needs {needed}")]
pub struct TooFewSigners {
    /// Number of available nodes.
    pub available: usize,
    pub needed: usize,
}

/// The observable state of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeView {
    /// True if its last request got a response.
    pub answering: bool,
    /// True if it may be chosen now for a suite without commitments.
    pub may_sign: bool,
    /// True if it may be chosen now for any suite.
    pub usable: bool,
    /// True if it is excluded for an invalid share or a missing proof.
    pub excluded: bool,
    /// Unused commitments.
    pub commitments: usize,
    /// Its latency in microseconds, once measured.
    pub latency_micros: Option<u64>,
}

/// A signer set, each with its commitments, and when an answer of it is overdue.
pub(crate) struct Chosen {
    /// Without commitments for a suite that has none.
    pub(crate) signers: BTreeMap<NodeId, Option<Commitments>>,
    pub(crate) overdue_millis: u64,
}

impl Fleet {
    /// Nodes of which nothing is known yet.
    #[must_use]
    pub fn new(nodes: impl IntoIterator<Item = NodeId>) -> Self {
        Self::with_spare(nodes, SPARE_COMMITMENTS)
    }

    /// The same with `spare` commitments kept of each node without any demand, 1 to
    /// [`POOL_MAX`](crate::limits::POOL_MAX). With few of them the first requests after an idle time wait for more.
    #[must_use]
    pub fn with_spare(nodes: impl IntoIterator<Item = NodeId>, spare: usize) -> Self {
        let nodes = nodes.into_iter().map(|node| (node, Member::default())).collect();
        Self { nodes, spare, burst: Burst::default() }
    }

    /// Adopts a changed roster. The state of the remaining nodes is kept, and removed nodes are never chosen again.
    pub fn set_nodes(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        let mut before = std::mem::take(&mut self.nodes);
        self.nodes = nodes.into_iter().map(|node| (node, before.remove(&node).unwrap_or_default())).collect();
    }

    /// Puts a node's commitments into its pool; `asked` is when the call that brought them was sent, and `wanted` what
    /// [`Fleet::commitments_wanted`] had said.
    pub fn add_commitments(&mut self, node: NodeId, asked: MonotonicMillis, wanted: usize, fresh: Vec<Commitments>) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.pool.arrived(wanted);
            member.pool.add(asked, fresh);
        }
    }

    /// Returns the number of commitments to request from this node now, 0 to `COMMITMENTS_PER_REPLY_MAX`. The caller
    /// must report every request with [`Fleet::add_commitments`], even if nothing arrived.
    pub fn commitments_wanted(&mut self, node: NodeId, now: MonotonicMillis) -> usize {
        match self.nodes.get_mut(&node) {
            Some(member) if !member.health.is_culprit(now) => member.pool.ask(self.spare, now),
            Some(_) | None => 0,
        }
    }

    /// As [`Self::commitments_wanted`], beside a call with so many items: a little more than they use, so that
    /// no document waits for a whole pool to be filled, and none beside a single one.
    pub fn commitments_beside(&mut self, node: NodeId, items: usize, now: MonotonicMillis) -> usize {
        match self.nodes.get_mut(&node) {
            Some(member) if !member.health.is_culprit(now) => {
                member.pool.ask_up_to(if items > 1 { items + items / 4 } else { 0 }, self.spare, now)
            }
            Some(_) | None => 0,
        }
    }

    /// Returns true if any pool is so low that [`Self::commitments_wanted`] may want more.
    #[must_use]
    pub fn has_low_pool(&self, now: MonotonicMillis) -> bool {
        self.nodes.values().any(|member| member.pool.is_low(self.spare, now))
    }

    /// Announces `signatures` imminent signatures of t nodes each. The pools are filled for them in advance, and they
    /// share their signers.
    pub fn announce(&mut self, signatures: usize, threshold: Threshold, now: MonotonicMillis) {
        let of_each = (signatures * usize::from(threshold.0)).div_ceil(self.nodes.len().max(1));
        for member in self.nodes.values_mut() {
            member.pool.announce(of_each, now);
        }
        self.burst.announce(signatures, now);
    }

    /// As [`Self::announce`], for signatures that take nothing from the pools.
    pub fn announce_without_nonces(&mut self, signatures: usize, now: MonotonicMillis) {
        self.burst.announce(signatures, now);
    }

    /// Until when further items for this node are about to come, so that its frame should wait for them.
    #[must_use]
    pub fn more_items_until(&self, node: NodeId, now: MonotonicMillis) -> Option<MonotonicMillis> {
        self.burst.shared(now).filter(|(nodes, _)| nodes.contains(&node)).map(|(_, until)| until)
    }

    /// A call for commitments is on its way that costs the node as much as so many items. Items themselves count from
    /// the moment that their signers are chosen, so that the next set is one that has less to do; each must be
    /// reported as answered, failed or dropped.
    pub fn call_started(&mut self, node: NodeId, items: u64) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.health.call_started(items);
        }
    }

    /// It was answered after `micros`.
    pub fn call_answered(&mut self, node: NodeId, items: u64, micros: u64, now: MonotonicMillis) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.heard = now;
            member.health.call_answered(items, micros);
        }
    }

    /// Records that the node responded to a status request after `micros`.
    pub fn status_answered(&mut self, node: NodeId, micros: u64) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.health.status_answered(micros);
        }
    }

    /// Records a request that got no valid response. A node that went down has lost its nonces, and requesting new ones
    /// shows when it is back.
    pub fn call_failed(&mut self, node: NodeId, items: u64, now: MonotonicMillis) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.health.call_failed(items, now);
            member.pool.clear();
        }
    }

    /// Items were dropped before they were sent.
    pub fn items_dropped(&mut self, node: NodeId, items: u64) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.health.call_over(items);
        }
    }

    /// Records that the node reports itself confirmed and healthy.
    pub fn ready(&mut self, node: NodeId) {
        if let Some(member) = self.nodes.get_mut(&node) {
            member.health.ready();
        }
    }

    /// Applies a note about a node.
    pub fn note(&mut self, node: NodeId, now: MonotonicMillis, note: NodeNote) {
        let Some(member) = self.nodes.get_mut(&node) else { return };
        match note {
            NodeNote::Unready { millis } => member.health.unready(now, millis),
            NodeNote::CommitmentsGone => member.pool.clear(),
            NodeNote::Slow => member.health.suspect(now),
            NodeNote::Culprit => {
                member.health.exclude(now);
                member.pool.clear();
            }
            NodeNote::Unproved => member.health.exclude_unproved(now),
        }
    }

    /// Returns the observable state of a node.
    #[must_use]
    pub fn view(&self, node: NodeId, now: MonotonicMillis) -> Option<NodeView> {
        self.nodes.get(&node).map(|member| NodeView {
            answering: member.health.is_answering(),
            may_sign: member.health.may_sign(now),
            usable: member.may_be_chosen(now),
            excluded: member.health.is_excluded(now),
            commitments: member.pool.available(now),
            latency_micros: member.health.latency_micros(),
        })
    }

    /// All nodes, the ones that answer soonest first: an order in which to ask for anything that any node can answer.
    #[must_use]
    pub fn by_health(&self, now: MonotonicMillis) -> Vec<NodeId> {
        let mut nodes: Vec<_> = self.nodes.keys().copied().collect();
        nodes.sort_by_key(|node| {
            self.nodes.get(node).map(|member| {
                let health = &member.health;
                (health.is_excluded(now), !health.is_answering(), health.is_suspected(now), health.expected_micros())
            })
        });
        nodes
    }

    /// Returns true if the node has responded after this instant.
    pub(crate) fn has_heard(&self, node: NodeId, after: MonotonicMillis) -> bool {
        self.nodes.get(&node).is_some_and(|member| member.heard > after)
    }

    /// After how long an answer is overdue, with all that the node has to do now.
    pub(crate) fn overdue_millis(&self, node: NodeId) -> u64 {
        self.nodes.get(&node).map_or(0, |member| member.health.overdue_micros() / 1_000)
    }

    /// Returns the nodes that are excluded for an invalid share or a missing proof.
    pub(crate) fn excluded(&self, now: MonotonicMillis) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().filter(move |(_, member)| member.health.is_excluded(now)).map(|(node, _)| *node)
    }

    /// Returns true if the node is in the roster.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.nodes.contains_key(&node)
    }

    /// Takes commitments of t share nodes out of their pools: those who are expected to answer soonest, with a little
    /// chance in it so that equals share the load. For its first set a document takes the signers of its [`Burst`]
    /// before others, unless they are suspected.
    ///
    /// Nodes that missed a proof come last, and only if they are needed. Otherwise one Byzantine node on a busy cluster
    /// could get honest ones excluded until fewer than t are left.
    pub(crate) fn choose(
        &mut self,
        key: &GroupKey,
        avoid: &BTreeSet<NodeId>,
        now: MonotonicMillis,
        rng: &mut impl RngCore,
    ) -> Result<Chosen, TooFewSigners> {
        let (needed, with_commitments) = (usize::from(key.threshold().0), key.suite().has_nonces());
        let may_share = avoid.is_empty();
        let shared = self.burst.shared(now).filter(|_| may_share).map(|(nodes, _)| nodes).unwrap_or_default();
        let mut candidates = Vec::with_capacity(key.share_nodes().len());
        for node in key.share_nodes().difference(avoid) {
            let Some(member) = self.nodes.get(node) else { continue };
            if member.health.may_sign_as_last_resort(now) && (!with_commitments || member.pool.has_any(now)) {
                let expected = member.health.expected_micros();
                // Up to a quarter, and half a millisecond so that idle nodes alternate too.
                let chance = u64::from(rng.next_u32()) % (expected / 4 + 500);
                let doubts = (member.health.unproved_until(now), member.health.is_suspected(now));
                let rank = (doubts, !shared.contains(node), expected.saturating_add(chance));
                candidates.push((rank, *node));
            }
        }
        candidates.sort_unstable();
        candidates.truncate(needed);
        if candidates.len() < needed {
            return Err(TooFewSigners { available: candidates.len(), needed });
        }
        let mut chosen = Chosen { signers: BTreeMap::new(), overdue_millis: HEDGE_MILLIS_MIN };
        for (_, node) in candidates {
            let member = self.nodes.get_mut(&node).expect("candidates are members");
            let overdue = (member.health.overdue_micros() / 1_000).clamp(HEDGE_MILLIS_MIN, HEDGE_MILLIS_MAX);
            chosen.overdue_millis = chosen.overdue_millis.max(overdue);
            member.health.call_started(1);
            let commitments =
                with_commitments.then(|| member.pool.take(now).expect("a candidate's pool has one that is alive"));
            chosen.signers.insert(node, commitments);
        }
        if may_share {
            // A set is not shared while one of its pools is low. The pools must empty evenly, or soon no t nodes have
            // commitments.
            let has_room =
                |node| self.nodes.get(node).is_some_and(|member| member.pool.available(now) > SPARE_COMMITMENTS);
            let most = if !with_commitments {
                SHARED_SET_RSA_DOCUMENTS_MAX
            } else if chosen.signers.keys().all(has_room) {
                SHARED_SET_DOCUMENTS_MAX
            } else {
                1
            };
            self.burst.join(chosen.signers.keys().copied().collect(), most, now);
            self.burst.came(now);
        }
        Ok(chosen)
    }
}

impl Member {
    fn may_be_chosen(&self, now: MonotonicMillis) -> bool {
        self.health.may_sign(now) && self.pool.has_any(now)
    }
}
