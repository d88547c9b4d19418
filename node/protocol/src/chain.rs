//! The roster chain that an asker verifies, and the pin that fixes it.
//!
//! The order that replaces a store has no consents in it, so officers alone can sign a chain that names machines of
//! their own, and a coordinator can serve it. A **roster pin** is the hash of a chain that the asker got from the sites.
//! A chain must go through the pin, and every later replacement needs the consents of t sites, which travel beside it.
//!
//! Once a chain is [strict](crate::strict), it does not verify without those consents, so a strict genesis needs no pin.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_CONSENT_DEMAND, TAG_ROSTER_CHAIN, postcard_message, sha256};
use crate::{
    ClusterId, ClusterRecord, Consent, Genesis, NodeId, NodeSigned, NodeStatement, Order, OrderCommand, OrderId,
    Refusal, RosterChainError, Sha256, UnconsentedReplacement,
};

/// Returns the hash of the chain of these orders. Without orders it is the cluster's identifier.
#[must_use]
pub fn chain_hash(cluster: ClusterId, orders: &[Order]) -> Sha256 {
    orders.iter().fold(Sha256::new(*cluster.as_bytes()), |before, order| link(before, order.body.digest()))
}

fn link(before: Sha256, order: Sha256) -> Sha256 {
    Sha256::new(sha256(&postcard_message(TAG_ROSTER_CHAIN, &(before, order))))
}

/// Checks that a conversion names the chain before it, so that nobody can graft it onto another one.
pub(crate) fn check_converted_chain(genesis: &Genesis, orders: &[Order]) -> Result<(), RosterChainError> {
    let first = orders.iter().enumerate().find_map(|(place, order)| Some((place, order.body.command.conversion()?)));
    match first {
        Some((place, conversion)) if conversion.chain != chain_hash(genesis.cluster(), &orders[..place]) => {
            let refusal = Refusal::RosterRefused { reason: "the conversion names another roster chain".to_owned() };
            Err(RosterChainError { position: place as u64 + 1, order: orders[place].body.id, refusal })
        }
        Some(_) | None => Ok(()),
    }
}

/// The orders that changed a cluster, each verified under the roster before it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RosterChain {
    orders: Vec<Order>,
    /// The hash at each revision, from the genesis on.
    hashes: Vec<Sha256>,
    /// The valid consents to its replacements.
    consents: Vec<NodeSigned<Consent>>,
    unconsented: Vec<UnconsentedReplacement>,
    cluster: ClusterRecord,
}

/// A chain does not satisfy a roster pin.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PinError {
    #[error(
        "the roster does not go through the roster pin {pin}: it is older than the pin, or it is not the sites' roster"
    )]
    NotReached { pin: Sha256 },
    #[error(
        "order {order} replaces the store of node {node} after the roster pin, with the consent of {present} of {needed} sites"
    )]
    Unconsented { order: OrderId, node: NodeId, present: usize, needed: u8 },
}

impl RosterChain {
    /// The chain without orders.
    #[must_use]
    pub fn founded(genesis: &Genesis) -> Self {
        Self {
            orders: Vec::new(),
            hashes: vec![chain_hash(genesis.cluster(), &[])],
            consents: Vec::new(),
            unconsented: Vec::new(),
            cluster: ClusterRecord::founded(genesis),
        }
    }

    /// Follows orders from the genesis, as [`crate::verify_roster_chain`] does. Consents that are invalid, or that belong
    /// to no replacement in the chain, do not count.
    ///
    /// # Errors
    /// [`RosterChainError`] with the first order that does not follow. In a strict cluster, a replacement with fewer
    /// than t consents is such an order.
    pub fn verify(
        genesis: &Genesis,
        orders: Vec<Order>,
        consents: &[NodeSigned<Consent>],
    ) -> Result<Self, RosterChainError> {
        check_converted_chain(genesis, &orders)?;
        let mut by_order = BTreeMap::<Sha256, Vec<_>>::new();
        consents.iter().for_each(|consent| by_order.entry(consent.body.order).or_default().push(consent));
        let mut chain = Self::founded(genesis);
        for (order, revision) in orders.iter().zip(1..) {
            let (id, digest) = (order.body.id, order.body.digest());
            let invalid = |refusal| RosterChainError { position: revision, order: id, refusal };
            let next = chain.cluster.follow(order).map_err(invalid)?;
            if let OrderCommand::ReplaceStore { node, .. } = &order.body.command {
                // Consents count under the roster before the order, so the new store cannot consent to its own
                // admission.
                let valid = chain.cluster.valid_consents(digest, by_order.remove(&digest).unwrap_or_default());
                let present = valid.len() as u8;
                let needed = chain.cluster.threshold.0;
                if present < needed {
                    if chain.cluster.is_strict() {
                        return Err(invalid(Refusal::ConsentsMissing { needed, present }));
                    }
                    chain.unconsented.push(UnconsentedReplacement {
                        revision,
                        order: id,
                        node: node.id,
                        address: node.address.clone(),
                        consents: present,
                    });
                }
                chain.consents.extend(valid);
            }
            chain.hashes.push(link(chain.hash(), digest));
            chain.cluster = next;
        }
        Ok(Self { orders, ..chain })
    }

    /// The cluster that the chain leads to.
    #[must_use]
    pub const fn cluster(&self) -> &ClusterRecord {
        &self.cluster
    }

    #[must_use]
    pub fn orders(&self) -> &[Order] {
        &self.orders
    }

    /// The valid consents to its replacements.
    #[must_use]
    pub fn consents(&self) -> &[NodeSigned<Consent>] {
        &self.consents
    }

    /// The replacements that fewer than t sites consented to, oldest first.
    #[must_use]
    pub fn unconsented(&self) -> &[UnconsentedReplacement] {
        &self.unconsented
    }

    /// The hash of the whole chain.
    #[must_use]
    pub fn hash(&self) -> Sha256 {
        self.hashes[self.hashes.len() - 1]
    }

    /// Returns true if the chain with this hash is this one, or a beginning of it.
    #[must_use]
    pub fn goes_through(&self, hash: Sha256) -> bool {
        self.hashes.contains(&hash)
    }

    /// Checks that the chain goes through a pin, and that t sites consented to every replacement after it.
    pub fn check_pin(&self, pin: Sha256) -> Result<(), PinError> {
        let pinned = self.hashes.iter().position(|hash| *hash == pin).ok_or(PinError::NotReached { pin })?;
        match self.unconsented.last() {
            Some(last) if last.revision > pinned as u64 => Err(PinError::Unconsented {
                order: last.order,
                node: last.node,
                present: last.consents.into(),
                needed: self.cluster.threshold.0,
            }),
            Some(_) | None => Ok(()),
        }
    }
}

impl ClusterRecord {
    /// Returns those consents to the order with this digest that nodes of the roster have signed, one for each node.
    pub fn valid_consents<'a>(
        &self,
        order: Sha256,
        consents: impl IntoIterator<Item = &'a NodeSigned<Consent>>,
    ) -> Vec<NodeSigned<Consent>> {
        let mut counted = BTreeSet::new();
        let is_valid = |consent: &&NodeSigned<Consent>| {
            consent.body.order == order
                && self.node(consent.node).is_some_and(|node| consent.verify(self.cluster, &node.identity).is_ok())
                // This comes last, so that a forged consent does not displace the node's valid one.
                && counted.insert(consent.node)
        };
        consents.into_iter().filter(is_valid).cloned().collect()
    }
}

/// The sites' consents, which earlier releases stored beside a legacy cluster's roster file (JSON). It is only read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConsentsFile {
    pub consents: Vec<NodeSigned<Consent>>,
}

impl ConsentsFile {
    /// Returns the path of the consents that belong to a roster file: `roster.consents.json` for `roster.json`.
    #[must_use]
    pub fn beside(roster: &Path) -> PathBuf {
        roster.with_extension("consents.json")
    }
}

/// A site's demand for the consent rule. Only stored logs have it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConsentDemand {}

impl NodeStatement for ConsentDemand {
    const TAG: &'static str = TAG_CONSENT_DEMAND;
}

/// The rule that replacing a store needs the consent of t sites.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct ConsentRule {
    /// False only in a legacy cluster whose log is below version 6, until t sites have demanded it.
    pub holds: bool,
    /// The nodes of the roster that demanded it on their present store, ascending. Demands end when it holds.
    pub demanded_by: Vec<NodeId>,
}
