//! Follows the cluster's changes: every order that made one is verified from the one before, back to the genesis.

use std::sync::Arc;

use parking_lot::RwLock;
use tokio::time::{Instant, sleep};
use warifu_api::limits::ROSTER_ORDERS_MAX;
use warifu_protocol::limits::{ROSTER_CONSENTS_PER_REPLY_MAX, ROSTER_ORDERS_PER_REPLY_MAX};
use warifu_protocol::wire::Read;
use warifu_protocol::{Consent, Genesis, NodeSigned, Order, RosterChain};

use super::fleet::Nodes;
use crate::limits::{MISSING_CONSENTS_EVERY, ROSTER_EVERY};

/// The roster chain that this coordinator has verified. Platforms read it here, so their number costs the nodes nothing.
pub(crate) struct Roster {
    genesis: Genesis,
    chain: RwLock<Arc<RosterChain>>,
}

impl Roster {
    pub(crate) fn new(genesis: Genesis, chain: RosterChain) -> Self {
        Self { genesis, chain: RwLock::new(Arc::new(chain)) }
    }

    pub(crate) fn chain(&self) -> Arc<RosterChain> {
        Arc::clone(&self.chain.read())
    }

    /// Returns the page of orders that a node would.
    pub(crate) fn orders_after(&self, after: u64) -> Vec<Order> {
        let skipped = usize::try_from(after).unwrap_or(usize::MAX);
        self.chain().orders().iter().skip(skipped).take(ROSTER_ORDERS_PER_REPLY_MAX).cloned().collect()
    }

    /// Returns a page of the consents to replacements, by revision.
    pub(crate) fn consents_after(&self, after: u64) -> Vec<(u64, Vec<NodeSigned<Consent>>)> {
        let chain = self.chain();
        let consents_to = |(revision, order): (u64, &Order)| {
            let digest = order.body.digest();
            (revision, chain.consents().iter().filter(|consent| consent.body.order == digest).cloned().collect())
        };
        let is_wanted = |(revision, order): &(u64, &Order)| *revision > after && order.body.command.replaces_store();
        (1..).zip(chain.orders()).filter(is_wanted).take(ROSTER_CONSENTS_PER_REPLY_MAX).map(consents_to).collect()
    }

    /// Asks f+1 nodes for orders that are not known here yet, and takes them over if they follow.
    pub(crate) async fn keep(self: Arc<Self>, nodes: Arc<Nodes>) {
        let mut consents_due = Instant::now();
        loop {
            sleep(ROSTER_EVERY).await;
            let known = self.chain();
            let new = read_orders(&nodes, known.orders().len()).await;
            let lacks_consents = !known.unconsented().is_empty() && consents_due <= Instant::now();
            if new.is_empty() && !lacks_consents {
                continue;
            }
            let mut consents = known.consents().to_vec();
            if lacks_consents || new.iter().any(|order| order.body.command.replaces_store()) {
                consents.extend(read_consents(&nodes).await);
            }
            if lacks_consents {
                consents_due = Instant::now() + MISSING_CONSENTS_EVERY;
            }
            match RosterChain::verify(&self.genesis, [known.orders(), &new].concat(), &consents) {
                Ok(chain) => {
                    if !new.is_empty() {
                        let cluster = chain.cluster().clone();
                        tracing::info!(revision = cluster.revision(), nodes = ?cluster.node_ids(), "an order changed the cluster");
                        nodes.follow(cluster);
                    }
                    *self.chain.write() = Arc::new(chain);
                }
                Err(error) => tracing::error!(
                    %error,
                    "the nodes agree on orders that do not verify against this coordinator's roster; the orders are ignored"
                ),
            }
        }
    }
}

/// Reads as many of the orders after the `known` ones as the nodes give now.
async fn read_orders(nodes: &Arc<Nodes>, known: usize) -> Vec<Order> {
    let mut orders = Vec::new();
    while orders.len() < ROSTER_ORDERS_MAX {
        let read = Read::RosterOrders { after: (known + orders.len()) as u64 };
        match nodes.read::<Vec<Order>>(read).await {
            Ok(Some(page)) if !page.is_empty() => orders.extend(page),
            _ => break,
        }
    }
    orders
}

/// Reads as many consents as the nodes give now.
async fn read_consents(nodes: &Arc<Nodes>) -> Vec<NodeSigned<Consent>> {
    let mut consents = Vec::new();
    let mut after = 0;
    for _ in 0..ROSTER_ORDERS_MAX.div_ceil(ROSTER_CONSENTS_PER_REPLY_MAX) {
        let Ok(Some(page)) = nodes.read::<Vec<(u64, Vec<_>)>>(Read::RosterConsents { after }).await else { break };
        let next = page.get(ROSTER_CONSENTS_PER_REPLY_MAX - 1).map(|(revision, _)| *revision);
        consents.extend(page.into_iter().flat_map(|(_, consents)| consents));
        let Some(next) = next else { break };
        after = next;
    }
    consents
}
