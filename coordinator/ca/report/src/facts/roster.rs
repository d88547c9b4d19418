//! What the roster chain says about the sites' consent.

use serde::{Deserialize, Serialize};
use warifu_protocol::{
    Consent, NodeId, NodeSigned, Order, OrderCommand, OrderId, RosterChain, Sha256, Strictness, UnixMillis,
};

/// What the format `warifu-report-v3` adds, so that a strict cluster's roster follows from the genesis alone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StrictRoster {
    /// The part of the cluster's record that its JSON omits.
    pub strictness: Strictness,
    /// The sites' consents to the replacements of stores.
    pub consents: Vec<NodeSigned<Consent>>,
}

/// The cluster's history since its genesis, whatever the period.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RosterFacts {
    pub replacements: Vec<Replacement>,
    /// The preparer's roster pin, if every replacement after it has its consents.
    pub pin: Option<Sha256>,
    /// The time of the conversion to a strict cluster, if a log dates one.
    pub converted_at: Option<UnixMillis>,
}

/// An order that replaced a store, also in a recovery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Replacement {
    pub order: OrderId,
    pub node: NodeId,
    /// The sites that consented.
    pub consents: Vec<NodeId>,
}

impl StrictRoster {
    /// Returns `None` for a legacy cluster.
    #[must_use]
    pub fn of(chain: &RosterChain) -> Option<Self> {
        chain.cluster().strict.map(|strictness| Self { strictness, consents: chain.consents().to_vec() })
    }
}

impl RosterFacts {
    /// `times` has the time of each order.
    #[must_use]
    pub fn of(chain: &RosterChain, times: &[Option<UnixMillis>], pin: Option<Sha256>) -> Self {
        let replacements = chain.orders().iter().filter_map(|order| {
            let OrderCommand::ReplaceStore { node, .. } = &order.body.command else { return None };
            Some(Replacement { order: order.body.id, node: node.id, consents: consenting_sites(chain, order) })
        });
        let conversion = chain.orders().iter().zip(times).find(|(order, _)| order.body.command.conversion().is_some());
        Self { replacements: replacements.collect(), pin, converted_at: conversion.and_then(|(_, at)| *at) }
    }
}

/// Returns the sites that consented to an order of the chain. The consents to a replacement are beside its order.
pub(super) fn consenting_sites(chain: &RosterChain, order: &Order) -> Vec<NodeId> {
    let digest = order.body.digest();
    let beside = chain.consents().iter().filter(|consent| consent.body.order == digest);
    order.consents.iter().chain(beside).map(|consent| consent.node).collect()
}
