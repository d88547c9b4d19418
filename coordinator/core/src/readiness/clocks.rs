//! Finds the nodes whose clocks make them refuse terminals with the right time.
//!
//! The nodes' majority is no reference, since it may share one bad time source. The coordinator's clock is, unless no
//! node agrees with it and the terminal of the last signed document sided with the nodes.

use std::collections::BTreeMap;

use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::{RSA_REQUEST_AGE_MILLIS_MAX, RSA_REQUEST_AHEAD_MILLIS_MAX};
use warifu_protocol::{NodeId, UnixMillis};

use super::probe::Probe;

/// All offsets are milliseconds ahead of this coordinator's clock.
#[derive(Debug)]
pub struct Clocks {
    offsets: BTreeMap<NodeId, i64>,
    /// The offset of the time that is taken to be right.
    reference: i64,
    skew_millis: u64,
}

impl Clocks {
    /// `terminal` is the offset of the signing time of the last document that was signed.
    pub fn of(probes: &BTreeMap<NodeId, Probe>, terminal: i64, skew_millis: u64) -> Self {
        let offset = |(node, probe): (&NodeId, &Probe)| Some((*node, probe.report()?.clock_offset_millis));
        let offsets: BTreeMap<NodeId, i64> = probes.iter().filter_map(offset).collect();
        let mut sorted: Vec<i64> = offsets.values().copied().collect();
        sorted.sort_unstable();
        let median = sorted.get(sorted.len() / 2).copied().unwrap_or(0);
        let mut clocks = Self { offsets, reference: 0, skew_millis };
        let is_alone = clocks.offsets.keys().all(|node| clocks.why_wrong(*node, Some(KeyAlgorithm::Rsa)).is_some());
        if is_alone && terminal.abs_diff(median) < terminal.unsigned_abs() {
            clocks.reference = median;
        }
        clocks
    }

    /// The right time when this coordinator's clock reads `now`.
    pub const fn time(&self, now: UnixMillis) -> UnixMillis {
        UnixMillis(now.0.saturating_add_signed(self.reference))
    }

    /// Describes the node's clock offset if it makes the node refuse documents of this algorithm, or logins if no
    /// algorithm is given.
    pub fn why_wrong(&self, node: NodeId, algorithm: Option<KeyAlgorithm>) -> Option<String> {
        let ahead = self.offsets.get(&node)?.saturating_sub(self.reference);
        let limit = match algorithm {
            Some(KeyAlgorithm::Rsa) if ahead > 0 => self.skew_millis.min(RSA_REQUEST_AGE_MILLIS_MAX),
            Some(KeyAlgorithm::Rsa) => self.skew_millis.min(RSA_REQUEST_AHEAD_MILLIS_MAX),
            Some(KeyAlgorithm::Ed25519) | None => self.skew_millis,
        };
        (ahead.unsigned_abs() > limit).then(|| {
            let side = if ahead > 0 { "ahead of" } else { "behind" };
            let reference = if self.reference == 0 { "this coordinator's" } else { "the other nodes'" };
            format!("has a clock {} s {side} {reference}", ahead.unsigned_abs().div_ceil(1000))
        })
    }
}
