//! Compares this node's log and clock with those of its peers.
//!
//! Raft tells a follower neither: one that gets only heartbeats over a slow link has a leader and looks well.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use warifu_protocol::NodeId;
use warifu_protocol::health::{LAG_MILLIS_MAX, LagMeter, NodeHealth, attested_index, clock_offset_millis};
use warifu_protocol::transport::Role;
use warifu_protocol::versions::PROTOCOL_VERSION;
use warifu_protocol::wire::{OrderCall, OrderReply};

use super::context::NodeContext;
use crate::base::clock;

/// Pause between two comparisons, and the time for a peer to answer.
pub(crate) const INTERVAL: Duration = Duration::from_secs(2);
/// An entry that has been missing for less time may be on its way over a sound link.
const MISSING_MILLIS_MIN: u64 = 1_000;
/// Peers compare as often as this node does. One that answers this many comparisons without calling cannot call.
const ANSWERS_WITHOUT_CALL_MAX: u8 = 4;

/// The result of the comparisons.
#[derive(Debug, Default)]
pub struct PeerWatch {
    lag: Mutex<LagMeter>,
    /// Milliseconds by which the clocks of a majority are ahead of this one, if that is more than the policy allows.
    majority_offset: Mutex<Option<i64>>,
    /// Each peer's lag behind this node, and its last comparison if it responded.
    peers: Mutex<BTreeMap<NodeId, (LagMeter, Option<Comparison>)>>,
    /// The peers that did not respond to the last comparison, or were not confirmed; `None` before the first.
    away: Mutex<Option<Vec<NodeId>>>,
    /// The comparisons in a row that each peer has answered since it last called. A count stands while this machine does.
    answers_without_call: Mutex<BTreeMap<NodeId, u8>>,
}

/// A peer's log and clock, compared with this node's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Comparison {
    /// The time for which it has lacked an entry that this node has applied.
    pub lag_millis: u64,
    /// The offset by which its clock is ahead.
    pub clock_offset_millis: i64,
}

/// One peer's answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    pub(super) node: NodeId,
    applied: u64,
    is_confirmed: bool,
    clock_offset_millis: i64,
}

impl PeerWatch {
    /// Whether this node's clock differs from those of a majority.
    #[must_use]
    pub fn is_clock_wrong(&self) -> bool {
        self.majority_offset.lock().is_some()
    }

    /// Returns whether an honest peer has applied entries that are missing from a log which ends at `last_index`.
    /// A leader cannot make this true for a majority, because it needs one to commit an entry.
    pub(crate) fn lacks_entries(&self, last_index: u64, now_millis: u64) -> bool {
        self.lag.lock().missing_millis(last_index, now_millis) >= MISSING_MILLIS_MIN
    }

    /// Returns the last comparison with each peer; `None` for one that did not respond.
    #[must_use]
    pub fn comparisons(&self) -> Vec<(NodeId, Option<Comparison>)> {
        self.peers.lock().iter().map(|(node, (_, comparison))| (*node, *comparison)).collect()
    }

    /// Returns whether a peer answered the last comparison; `None` for a node that was not asked.
    pub(crate) fn has_answered(&self, node: NodeId) -> Option<bool> {
        self.peers.lock().get(&node).map(|(_, comparison)| comparison.is_some())
    }

    /// Returns the peers that cannot take part in a ceremony; `None` before the first comparison.
    pub(crate) fn away(&self) -> Option<Vec<NodeId>> {
        self.away.lock().clone()
    }

    /// Notes that a peer has called this node.
    pub(crate) fn note_call(&self, node: NodeId) {
        self.answers_without_call.lock().insert(node, 0);
    }

    /// Returns true if peers answer this node but cannot call it, and those that can form no majority with it. Raft lets
    /// such a node lead, because a leader makes the calls, but no proposal reaches it.
    pub(crate) fn is_unreachable(&self) -> bool {
        let nodes = self.peers.lock().len() + 1;
        let answers = self.answers_without_call.lock();
        let callers = answers.values().filter(|count| **count < ANSWERS_WITHOUT_CALL_MAX).count();
        callers < answers.len() && callers < nodes / 2
    }

    /// Asks every peer. If the clocks of a majority differ from this one, returns its member with the longest log.
    pub(crate) async fn compare(&self, context: &NodeContext, applied: u64) -> Option<NodeId> {
        let (cluster, others, asked_millis) = (context.current.cluster(), context.peer_ids(), clock::boot_millis().0);
        let answers = join_all(others.iter().map(|node| ask(context, *node))).await;
        let peers: Vec<Peer> = answers.into_iter().flatten().collect();
        self.note(&others, asked_millis, applied, &peers);
        if let Some(index) = attested_index(peers.iter().map(|peer| peer.applied), cluster.liars) {
            self.lag.lock().expect(index, clock::boot_millis().0);
        }
        let majority = differing_majority(&peers, cluster.nodes.len(), cluster.policy.clock_skew_millis_max);
        *self.majority_offset.lock() = majority.map(|peer| peer.clock_offset_millis);
        majority.map(|peer| peer.node)
    }

    /// Notes the answers of the nodes that were `asked` at `asked_millis`, when this node had `applied` this index.
    fn note(&self, asked: &[NodeId], asked_millis: u64, applied: u64, answers: &[Peer]) {
        let is_away = |node: &NodeId| !answers.iter().any(|peer| peer.node == *node && peer.is_confirmed);
        *self.away.lock() = Some(asked.iter().copied().filter(is_away).collect());
        {
            let mut counts = self.answers_without_call.lock();
            let next = |node| (node, counts.get(&node).map_or(1, |count| count.saturating_add(1)));
            *counts = answers.iter().map(|peer| next(peer.node)).collect();
        }
        let mut peers = self.peers.lock();
        peers.retain(|node, _| asked.contains(node));
        for node in asked {
            let (lag, comparison) = peers.entry(*node).or_default();
            lag.expect(applied, asked_millis);
            *comparison = answers.iter().find(|peer| peer.node == *node).map(|peer| Comparison {
                lag_millis: lag.lag_millis(peer.applied, asked_millis),
                clock_offset_millis: peer.clock_offset_millis,
            });
        }
    }

    /// The reasons why a node that has applied this index is not ready.
    #[must_use]
    pub fn reasons(&self, applied: u64) -> Vec<String> {
        let lag = self.lag.lock().lag_millis(applied, clock::boot_millis().0);
        let lag = (lag >= LAG_MILLIS_MAX).then(|| {
            format!(
                "this node lags {} s behind the log and does not know new sessions; check its network link, disk and clock",
                lag / 1000
            )
        });
        let clock = self.majority_offset.lock().filter(|_| clock::doubt().is_none()).map(|offset| {
            let (seconds, side) = (offset.unsigned_abs() / 1000, if offset > 0 { "behind" } else { "ahead of" });
            format!("this machine's clock is {seconds} s {side} the clocks of most other nodes; check the time sources")
        });
        let unreachable = self.is_unreachable().then(|| {
            "the other nodes answer this node but cannot call it; check its address, and UDP to and from its port: see runbooks/no-leader.md"
                .to_owned()
        });
        lag.into_iter().chain(clock).chain(unreachable).collect()
    }
}

/// Returns false for a node of the release before, which would audit a newer call as malformed or denied.
pub(super) fn speaks_newest(context: &NodeContext, node: NodeId) -> bool {
    context.peers.version_of(node).is_some_and(|version| version >= PROTOCOL_VERSION)
}

pub(super) async fn call(context: &NodeContext, node: NodeId, call: &OrderCall) -> Option<OrderReply> {
    let request = postcard::to_vec(call).ok()?;
    postcard::from_bytes(&context.peers.call(node, Role::Order, &request, INTERVAL).await.ok()?).ok()
}

/// Asks a peer for its typed reasons. A node of the release before gives only its status, with reasons of no known cause.
pub(crate) async fn ask_health(context: &NodeContext, node: NodeId) -> Option<NodeHealth> {
    let question = if speaks_newest(context, node) { OrderCall::Health } else { OrderCall::Status };
    match call(context, node, &question).await? {
        OrderReply::Health(health) => Some(*health),
        OrderReply::Status(status) => {
            Some(NodeHealth { status: *status, reasons: Vec::new(), keys: None, refresh: None })
        }
        _ => None,
    }
}

pub(super) async fn ask(context: &NodeContext, node: NodeId) -> Option<Peer> {
    let sent = clock::wall();
    let OrderReply::Status(status) = call(context, node, &OrderCall::Status).await? else { return None };
    let clock_offset_millis = clock_offset_millis(status.now, sent, clock::wall());
    Some(Peer { node, applied: status.applied, is_confirmed: status.confirmed, clock_offset_millis })
}

/// If the clocks of a majority of all `nodes` agree with each other and not with this one: the member of that majority
/// with the longest log.
fn differing_majority(peers: &[Peer], nodes: usize, skew_millis: u64) -> Option<Peer> {
    let differing = || peers.iter().filter(|peer| peer.clock_offset_millis.unsigned_abs() > skew_millis);
    let is_in_majority = |peer: &&Peer| {
        let agrees = |other: &&Peer| other.clock_offset_millis.abs_diff(peer.clock_offset_millis) <= skew_millis;
        differing().filter(agrees).count() > nodes / 2
    };
    differing().filter(is_in_majority).max_by_key(|peer| peer.applied).copied()
}

#[cfg(test)]
mod tests {
    use warifu_testkit::node;

    use super::*;

    #[test]
    fn node_is_unreachable_if_too_few_live_peers_call() {
        let after = |comparisons, answering: &[u8], calling: &[u8]| {
            let peer =
                |number: &u8| Peer { is_confirmed: true, node: node(*number), applied: 0, clock_offset_millis: 0 };
            let watch = PeerWatch::default();
            for _ in 0..comparisons {
                calling.iter().for_each(|number| watch.note_call(node(*number)));
                watch.note(&[2, 3, 4, 5].map(node), 0, 0, &Vec::from_iter(answering.iter().map(peer)));
            }
            watch.is_unreachable()
        };
        assert!(after(4, &[2, 3, 4, 5], &[]) && after(4, &[2, 3, 4, 5], &[2]));
        assert!(!after(3, &[2, 3, 4, 5], &[]), "their calls may be late");
        assert!(!after(300, &[2, 3, 4, 5], &[2, 3]), "a majority reaches it");
        assert!(!after(300, &[2], &[2]) && !after(300, &[], &[]), "the others are down");
    }

    #[test]
    fn peer_lag_counts_from_first_missing_entry() {
        let (watch, both) = (PeerWatch::default(), [node(2), node(3)]);
        let second = |applied| [Peer { is_confirmed: true, node: node(2), applied, clock_offset_millis: -40 }];
        let lags = |lag_millis| (node(2), Some(Comparison { lag_millis, clock_offset_millis: -40 }));
        watch.note(&both, 1_000, 10, &second(9));
        assert_eq!(watch.comparisons(), [lags(0), (node(3), None)]);
        watch.note(&both, 3_000, 11, &[]);
        assert_eq!(watch.comparisons(), [(node(2), None), (node(3), None)]);
        for (applied, lag_millis) in [(9, 4_000), (10, 2_000), (11, 0)] {
            watch.note(&[node(2)], 5_000, 11, &second(applied));
            assert_eq!(watch.comparisons(), [lags(lag_millis)]);
        }
    }

    #[test]
    fn a_log_lacks_an_entry_from_a_second_after_peers_have_applied_it() {
        let watch = PeerWatch::default();
        watch.lag.lock().expect(10, 5_000);
        for (last_index, now_millis, expected) in [(9, 5_999, false), (10, 6_000, false), (9, 6_000, true)] {
            assert_eq!(watch.lacks_entries(last_index, now_millis), expected, "{last_index} at {now_millis}");
        }
    }

    #[test]
    fn a_clock_is_wrong_only_against_a_majority_that_agrees() {
        let table: [(&[i64], Option<u8>); 6] = [
            (&[0, 0, 0, 0], None),
            (&[0, 0, 120, 120], None),
            (&[120, 120], None),
            (&[120, -120, 600, 7_200], None),
            (&[30, 30, 30, 30], None),
            (&[-7_200, -7_201, -7_200, 600], Some(3)),
        ];
        for (seconds, successor) in table {
            let peer = |(number, seconds): (u8, &i64)| Peer {
                is_confirmed: true,
                node: node(number),
                applied: number.into(),
                clock_offset_millis: seconds * 1000,
            };
            let peers: Vec<Peer> = (1..).zip(seconds).map(peer).collect();
            assert_eq!(differing_majority(&peers, 5, 30_000).map(|peer| peer.node.get()), successor, "{seconds:?}");
        }
    }
}
