//! The faults of all pairs at an instant, and how many were injected.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use serde::Serialize;
use tokio::time::Instant;
use warifu_protocol::NodeId;

use super::bottleneck::Bottleneck;
use super::faults::Faults;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Party {
    Node(NodeId),
    /// A coordinator, by its place from 0.
    Coordinator(u8),
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "node {node}"),
            Self::Coordinator(place) => write!(f, "coordinator {}", place + 1),
        }
    }
}

/// The faults of every directed pair, changed while traffic goes on. All is clear at first.
#[derive(Debug, Default)]
pub struct LinkFaults {
    pairs: RwLock<BTreeMap<(Party, Party), PairFaults>>,
    /// The slow links of parties: for what each sends, and for what it receives.
    bottlenecks: Mutex<BTreeMap<Party, [Bottleneck; 2]>>,
    pub(super) counts: Mutex<Injected>,
    pub(super) sent_bytes: Mutex<BTreeMap<Party, u64>>,
}

/// Faults and since when they are on.
#[derive(Debug, Clone, Copy)]
struct PairFaults {
    faults: Faults,
    since: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Injected {
    pub passed: u64,
    /// Lost by chance.
    pub lost: u64,
    /// Lost because the pair was cut.
    pub cut: u64,
    pub doubled: u64,
    pub delayed: u64,
    /// Of those, held back longer than those after them.
    pub held: u64,
    /// Lost because too many waited.
    pub overflowed: u64,
}

impl LinkFaults {
    /// Puts these faults on what `from` sends to `to`, in place of those before.
    pub fn set(&self, from: Party, to: Party, faults: Faults) {
        self.pairs.write().insert((from, to), PairFaults { faults, since: Instant::now() });
    }

    pub fn set_both(&self, one: Party, other: Party, faults: Faults) {
        self.set(one, other, faults);
        self.set(other, one, faults);
    }

    /// Puts a party behind a link of this capacity in each direction, which all its connections share.
    pub fn throttle(&self, party: Party, bits_per_second: u32) {
        self.bottlenecks.lock().insert(party, [Bottleneck::new(bits_per_second); 2]);
    }

    /// How long a datagram takes through the slow links of its sender and receiver; `None` if a queue is full.
    pub(super) fn queue(&self, from: Party, to: Party, bytes: usize, now: Instant) -> Option<Duration> {
        let (mut bottlenecks, mut at) = (self.bottlenecks.lock(), now);
        for (direction, party) in [from, to].iter().enumerate() {
            if let Some(link) = bottlenecks.get_mut(party) {
                at = link[direction].pass(bytes, at)?;
            }
        }
        Some(at - now)
    }

    pub fn clear(&self) {
        self.bottlenecks.lock().clear();
        self.pairs.write().clear();
    }

    /// What is on for a pair, a flapping one judged for `now`.
    pub fn between(&self, from: Party, to: Party, now: Instant) -> Faults {
        let Some(front) = self.pairs.read().get(&(from, to)).copied() else { return Faults::CLEAR };
        Faults { cut: front.faults.is_cut_after(now.saturating_duration_since(front.since)), ..front.faults }
    }

    /// The bytes of all datagrams that a party has sent over links that were not cut.
    pub fn bytes_from(&self, party: Party) -> u64 {
        self.sent_bytes.lock().get(&party).copied().unwrap_or_default()
    }

    pub fn injected(&self) -> Injected {
        *self.counts.lock()
    }
}

impl Injected {
    pub const fn since(&self, before: &Self) -> Self {
        Self {
            passed: self.passed - before.passed,
            lost: self.lost - before.lost,
            cut: self.cut - before.cut,
            doubled: self.doubled - before.doubled,
            delayed: self.delayed - before.delayed,
            held: self.held - before.held,
            overflowed: self.overflowed - before.overflowed,
        }
    }

    pub const fn faults(&self) -> u64 {
        self.lost + self.cut + self.doubled + self.delayed + self.overflowed
    }
}
