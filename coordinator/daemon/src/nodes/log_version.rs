//! Finds the nodes that keep the log from the newest version, for the status.

use std::cmp::Reverse;
use std::sync::Arc;

use futures::future::join_all;
use tokio::time::sleep;
use warifu_protocol::health::LogVersion;
use warifu_protocol::versions::LOG_ENTRY_VERSION_SERVED;
use warifu_protocol::wire::OrderCall;
use warifu_protocol::{NodeId, Threshold};

use super::fleet::Nodes;
use crate::limits::LOG_VERSION_EVERY;

/// Asks until the log waits for nobody, which it then does for good.
pub(super) async fn keep_log_version(nodes: Arc<Nodes>) {
    loop {
        sleep(LOG_VERSION_EVERY).await;
        let ask = |node| nodes.ask_if_newest::<LogVersion>(node, OrderCall::LogVersion);
        let answers = join_all(nodes.cluster().node_ids().into_iter().map(ask)).await;
        let Some(log) = attested(answers.into_iter().flatten().collect(), nodes.facts.liars) else { continue };
        *nodes.log_warning.lock() = warning(&log, nodes.facts.threshold);
        if log.waits_for.is_empty() {
            return;
        }
    }
}

/// Takes the most advanced answer after as many as may be lies.
fn attested(mut answers: Vec<LogVersion>, liars: u8) -> Option<LogVersion> {
    answers.sort_by_key(|log| (log.waits_for.len(), Reverse(log.in_use)));
    answers.into_iter().nth(liars.into())
}

fn warning(LogVersion { in_use, waits_for }: &LogVersion, Threshold(threshold): Threshold) -> Option<String> {
    let needed = if *in_use < LOG_ENTRY_VERSION_SERVED { threshold.to_string() } else { "all".to_owned() };
    let nodes = Vec::from_iter(waits_for.iter().take(NodeId::MAX.into()).map(ToString::to_string)).join(", ");
    (!waits_for.is_empty()).then(|| {
        format!(
            "the log stays at version {in_use} until {needed} nodes have started the new program, and has no such \
             start yet of node(s) {nodes}: follow runbooks/upgrade.md"
        )
    })
}

#[cfg(test)]
mod tests {
    use warifu_testkit::node;

    use super::*;

    #[test]
    fn the_warning_names_the_awaited_nodes_whatever_a_liar_or_a_new_store_says() {
        let log =
            |in_use, awaited: &[u8]| LogVersion { in_use, waits_for: awaited.iter().copied().map(node).collect() };
        let said = |answers| warning(&attested(answers, 1)?, Threshold(3));
        let held = said(vec![log(6, &[]), log(1, &[1, 2, 3, 4, 5]), log(5, &[4, 5])]).expect("a warning");
        assert!(held.contains("version 5 until all nodes") && held.contains("node(s) 4, 5:"), "{held}");
        assert!(said(vec![log(4, &[3, 4, 5]); 2]).is_some_and(|text| text.contains("until 3 nodes")));
        assert_eq!(said(vec![log(6, &[]), log(5, &[2]), log(6, &[])]), None);
    }
}
