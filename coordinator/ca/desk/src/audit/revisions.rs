//! The history of the roster, the policy and the trust anchors.

use warifu_core::recovery::accepted_future;
use warifu_protocol::cluster::revisions;
use warifu_protocol::{ClusterRecord, Genesis, Order, RosterChain, RosterChainError};

use super::coverage::Retirement;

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

    /// Returns what the orders say of each retired store.
    pub(super) fn retirements(&self) -> Vec<Retirement> {
        let mut all = Vec::new();
        for (order, after) in self.orders().iter().zip(&self.records[1..]) {
            all.resize(after.retired.len(), Retirement { by: order.body.not_after, future: None });
        }
        for (place, before) in self.records.iter().enumerate() {
            if let Some(future) = accepted_future(self.orders(), place) {
                let of_recovery = all.iter_mut().skip(before.retired.len()).take(before.nodes.len());
                of_recovery.for_each(|one| one.future = Some(future));
            }
        }
        all
    }

    pub(super) fn largest_skew_millis(&self) -> u64 {
        self.records.iter().map(|record| record.policy.clock_skew_millis_max).max().unwrap_or_default()
    }

    pub(super) const fn latest(&self) -> &ClusterRecord {
        self.chain.cluster()
    }
}
