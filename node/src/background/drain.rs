//! Taking a node out of service so that no request notices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use futures::future::join_all;
use warifu_core::site::gate::Drain;
use warifu_protocol::NodeId;
use warifu_protocol::health::{Cause, KeyGroup, NodeHealth};

use super::step_down::hand_over;
use crate::replicated::peer_watch::ask_health;
use crate::services::order::OrderService;

/// The time for the calls in hand. A longer one is repeated at another node.
const FINISH_DEADLINE: Duration = Duration::from_secs(2);

/// Drains the node, unless signing or logins would stop without it.
pub(crate) async fn drain(orders: &Arc<OrderService>) -> anyhow::Result<()> {
    let (context, own) = (&orders.context, orders.ask_health().await);
    // The cluster loses nothing with a node that neither signs nor applies the log.
    if context.gate.drain() != Drain::Done && own.reason(Cause::LocalStoreFailed).is_none() {
        context.gate.set_drain(Drain::Asked);
        let peers = context.peer_ids();
        let answers = join_all(peers.iter().map(|node| ask_health(context, *node))).await;
        let peers = BTreeMap::from_iter(peers.into_iter().zip(answers.into_iter().map(why_unable)));
        let threshold = context.current.cluster().threshold.0.into();
        if let Err(error) = check(&peers, threshold, own.keys.as_deref()) {
            context.gate.set_drain(Drain::Off);
            return Err(error.context("this node is not drained, and keeps serving"));
        }
    }
    context.gate.set_drain(Drain::Done);
    tracing::info!("this node is drained");
    ensure!(finish(orders, "it is drained").await, "this node takes no work, but still leads: repeat the command");
    Ok(())
}

/// Moves the leadership and finishes the calls in hand. The gate must be closed. Returns false if the node still leads.
pub(crate) async fn finish(orders: &OrderService, reason: &'static str) -> bool {
    let has_handed_over = hand_over(orders, reason).await;
    let _ = tokio::time::timeout(FINISH_DEADLINE, orders.calls_in_hand.closed()).await;
    has_handed_over
}

/// Only a peer that is ready counts, which one that is being drained is not.
fn why_unable(answer: Option<NodeHealth>) -> Option<String> {
    let Some(health) = answer else { return Some("does not respond".to_owned()) };
    health.status.reasons.first().map(|reason| format!("reports: {reason}"))
}

/// `peers` has the reason why each other node cannot be counted on, if there is one.
fn check(peers: &BTreeMap<NodeId, Option<String>>, threshold: usize, keys: Option<&[KeyGroup]>) -> anyhow::Result<()> {
    let ready = Vec::from_iter(peers.iter().filter(|(_, why)| why.is_none()).map(|(node, _)| *node));
    let unable: String =
        peers.iter().filter_map(|(node, why)| Some(format!("; node {node} {}", why.as_ref()?))).collect();
    let (count, majority) = (ready.len(), peers.len().div_ceil(2) + 1);
    ensure!(
        count >= threshold,
        "signing would stop: {count} other node(s) are ready, and it needs {threshold}{unable}"
    );
    ensure!(count >= majority, "logins would stop: {count} other node(s) are ready, and they need {majority}{unable}");
    let Some(keys) = keys else { bail!("the node is still counting its keys: repeat the command in a moment") };
    let lacks_signers =
        |group: &&KeyGroup| group.holders.iter().filter(|node| ready.contains(node)).count() < threshold;
    let stopped: u64 = keys.iter().filter(lacks_signers).map(|group| group.keys).sum();
    ensure!(stopped == 0, "{stopped} key(s) could not sign, because too few ready nodes have their shares{unable}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use warifu_protocol::health::KeyAlgorithm;
    use warifu_testkit::node;

    use super::*;

    #[test]
    fn a_drain_is_refused_if_signing_logins_or_some_keys_would_stop() {
        let refusal = |nodes: u8, down: &[u8], threshold, share_nodes: &[u8]| {
            let peers = (2..=nodes).map(|number| (node(number), down.contains(&number).then(|| "is down".to_owned())));
            let holders = share_nodes.iter().copied().map(node).collect();
            let keys = [KeyGroup { algorithm: KeyAlgorithm::Rsa, holders, keys: 7 }];
            check(&peers.collect(), threshold, Some(&keys)).err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert_eq!(refusal(5, &[5], 3, &[1, 2, 3, 4, 5]), "");
        assert_eq!(refusal(3, &[], 2, &[1, 2, 3]), "");
        assert!(refusal(5, &[5], 4, &[1, 2, 3, 4, 5]).starts_with("signing would stop"));
        assert!(refusal(4, &[4], 2, &[1, 2, 3, 4]).starts_with("logins would stop"));
        let some = refusal(5, &[5], 3, &[1, 2, 3, 5]);
        assert!(some.starts_with("7 key(s) could not sign") && some.ends_with("node 5 is down"), "{some}");
    }
}
