//! A leader hands over when a store stalls, when it doubts its clock, when its peers cannot call it, and when it is
//! drained. That needs no disk of its own.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};
use warifu_core::site::gate::Drain;
use warifu_protocol::NodeId;
use warifu_protocol::health::{Cause, NodeHealth};

use crate::base::clock;
use crate::replicated::context::NodeContext;
use crate::replicated::peer_watch::ask_health;
use crate::services::order::OrderService;

/// The pause between two looks.
const TICK: Duration = Duration::from_secs(1);
/// Once one peer could lead, the others are waited for this long.
const GRACE: Duration = Duration::from_millis(50);
/// The time for the successor's election.
const ELECTION_DEADLINE: Duration = Duration::from_secs(2);

pub(crate) async fn run(orders: Arc<OrderService>) {
    loop {
        tokio::time::sleep(TICK).await;
        if let Some(reason) = why_unfit(&orders) {
            hand_over(&orders, reason).await;
        }
    }
}

fn why_unfit(orders: &OrderService) -> Option<&'static str> {
    if orders.disks.cost_leadership() {
        Some("a store has stalled")
    } else if clock::doubt().is_some() {
        Some("it doubts its clock")
    } else if orders.peer_watch.is_unreachable() {
        Some("the other nodes cannot call it")
    } else {
        (orders.context.gate.drain() == Drain::Done).then_some("it is drained")
    }
}

/// Hands over if this node leads. Returns false if it still does, because an election among unfit nodes helps nobody.
pub(crate) async fn hand_over(orders: &OrderService, reason: &'static str) -> bool {
    if !orders.raft.status().is_leader {
        return true;
    }
    let Some(successor) = orders.raft.best_successor(&fit_peers(&orders.context).await) else { return false };
    tracing::warn!(to = %successor, reason, "this node is transferring leadership");
    orders.raft.transfer_leadership(successor);
    orders.raft.wait_for_other_leader(ELECTION_DEADLINE).await
}

async fn fit_peers(context: &NodeContext) -> Vec<NodeId> {
    let ask = |node| async move { ask_health(context, node).await.filter(can_lead).map(|_| node) };
    let mut asked: FuturesUnordered<_> = context.peer_ids().into_iter().map(ask).collect();
    let (mut fit, mut until) = (Vec::new(), Instant::now() + ELECTION_DEADLINE);
    while let Ok(Some(answer)) = timeout_at(until, asked.next()).await {
        if let Some(node) = answer {
            fit.push(node);
            until = until.min(Instant::now() + GRACE);
        }
    }
    fit
}

fn can_lead(health: &NodeHealth) -> bool {
    health.status.confirmed && health.reasons.iter().all(|reason| reason.cause == Cause::Other)
}
