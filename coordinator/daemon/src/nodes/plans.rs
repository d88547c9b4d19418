//! Relays finished recovery plans. Desks and nodes verify them, so one node's copy is enough.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};
use warifu_api::{FactsFailure, PlanShown};
use warifu_protocol::finished_plan::PLANS_MAX;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{FinishedPlan, PlanProof};

use super::fleet::{Nodes, encode};
use crate::limits::{READ_GRACE, READ_TRANSFER_DEADLINE};

/// The time for a node's answer. A slower node is reported as failed, and still judges the plan.
const CALL_DEADLINE: Duration = Duration::from_secs(3);
/// The room in a frame for the call around a plan.
const CALL_BYTES: usize = 64;
/// The largest proof, with fifteen consents. A larger one is dropped, so that one node cannot swell the answer.
const PROOF_BYTES_MAX: usize = 2_048;

impl Nodes {
    /// Returns the different proofs of the nodes. It waits for a majority, since sites may be absent after a recovery.
    pub(crate) async fn plan_proofs(&self) -> Vec<PlanProof> {
        let nodes = self.cluster().node_ids();
        let majority = nodes.len() / 2 + 1;
        let call = OrderCall::Plans;
        let mut asked: FuturesUnordered<_> =
            nodes.into_iter().map(|node| self.ask(node, &call, CALL_DEADLINE)).collect();
        let mut proofs = BTreeMap::new();
        let mut answered = 0;
        let mut until = Instant::now() + READ_TRANSFER_DEADLINE;
        while let Ok(Some(reply)) = timeout_at(until, asked.next()).await {
            let Ok(OrderReply::Plans(of_node)) = reply else { continue };
            proofs.extend(within_limits(of_node));
            answered += 1;
            if answered == majority {
                until = Instant::now() + READ_GRACE;
            }
        }
        proofs.into_values().collect()
    }

    /// Shows a plan to every node. Returns `None` if it does not fit into a frame.
    pub(crate) async fn show_plan(&self, plan: FinishedPlan) -> Option<PlanShown> {
        let call = &call_within(plan, Role::Order.frame_max())?;
        let ask = |node| async move { (node, self.ask_for::<Result<(), String>>(node, call, CALL_DEADLINE).await) };
        let mut shown = PlanShown::default();
        for (node, reply) in join_all(self.cluster().node_ids().into_iter().map(ask)).await {
            match reply.flatten() {
                Ok(()) => shown.stopped.push(node),
                Err(reason) => shown.failures.push(FactsFailure { node, reason }),
            }
        }
        Some(shown)
    }
}

/// Returns the proofs of one node that are relayed, each with its encoding.
fn within_limits(proofs: Vec<PlanProof>) -> impl Iterator<Item = (Vec<u8>, PlanProof)> {
    let encoded = proofs.into_iter().take(PLANS_MAX).map(|proof| (encode(&proof), proof));
    encoded.filter(|(bytes, _)| bytes.len() <= PROOF_BYTES_MAX)
}

/// Leaves out as few of the oldest orders as it must, because a node that was away may lack later ones.
fn call_within(mut plan: FinishedPlan, frame_max: usize) -> Option<OrderCall> {
    let mut size = encode(&plan).len() + CALL_BYTES;
    let mut skipped = 0;
    while size > frame_max {
        size -= encode(plan.orders.get(skipped)?).len();
        skipped += 1;
    }
    plan.orders.drain(..skipped);
    Some(OrderCall::ShowPlan { skipped: skipped as u64, plan: Box::new(plan) })
}

#[cfg(test)]
mod tests {
    use warifu_testkit::{Recovery, World};

    use super::*;

    #[test]
    fn one_node_cannot_swell_the_relayed_proofs() {
        let proof = Recovery::first(&World::founded()).finished.proof;
        let with_consents = |count| PlanProof { consents: vec![proof.consents[0].clone(); count], ..proof.clone() };
        assert_eq!(within_limits(vec![with_consents(15); PLANS_MAX + 1]).count(), PLANS_MAX);
        assert_eq!(within_limits(vec![with_consents(30)]).count(), 0);
    }

    #[test]
    fn a_plan_that_exceeds_a_frame_goes_without_its_oldest_orders() {
        let world = World::founded();
        let plan = Recovery::first(&world).finished;
        let size = encode(&plan).len();
        for (frame_max, skipped) in [(2 * size, 0_u8), (size, 1)] {
            let rest = FinishedPlan { orders: plan.orders[usize::from(skipped)..].to_vec(), ..plan.clone() };
            let expected = OrderCall::ShowPlan { skipped: skipped.into(), plan: Box::new(rest) };
            assert_eq!(call_within(plan.clone(), frame_max), Some(expected));
        }
        assert_eq!(call_within(plan, 100), None);
    }
}
