//! The history of the roster, the policy and the trust anchors.

use warifu_protocol::cluster::revisions;
use warifu_protocol::{ClusterRecord, Genesis, Order, RosterChain, RosterChainError};

/// The orders that changed the cluster, verified from the genesis.
pub(super) struct Revisions {
    pub(super) chain: RosterChain,
    /// The cluster as it was founded, and after each order.
    pub(super) records: Vec<ClusterRecord>,
}

impl Revisions {
    pub(super) fn of(genesis: &Genesis, chain: RosterChain) -> Result<Self, RosterChainError> {
        Ok(Self { records: revisions(genesis, chain.orders())?, chain })
    }

    pub(super) fn orders(&self) -> &[Order] {
        self.chain.orders()
    }

    pub(super) fn largest_skew_millis(&self) -> u64 {
        self.records.iter().map(|record| record.policy.clock_skew_millis_max).max().unwrap_or_default()
    }

    pub(super) const fn latest(&self) -> &ClusterRecord {
        self.chain.cluster()
    }
}
