//! Counts the stops that each absent or lagging node has not confirmed, for the status and the desk's work list.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use tokio::time::sleep;
use warifu_protocol::wire::OrderCall;

use super::fleet::Nodes;
use crate::limits::STATUS_EVERY;

/// Asks the other nodes while one is behind. A node that has not answered since this coordinator started may lack every
/// stop.
pub(super) async fn keep_missed_stops(nodes: Arc<Nodes>) {
    let mut applied = BTreeMap::new();
    loop {
        sleep(STATUS_EVERY).await;
        let (mut current, mut behind) = (Vec::new(), Vec::new());
        for (node, probe) in nodes.probes.lock().iter() {
            applied.extend(probe.status().map(|status| (*node, status.applied)));
            let is_current = probe.report().is_some_and(|report| report.lag_millis == 0);
            if is_current { &mut current } else { &mut behind }.push(*node);
        }
        nodes.missed_stops.lock().retain(|node, _| behind.contains(node));
        for node in behind {
            let after = applied.get(&node).copied().unwrap_or(0);
            let ask = |other| nodes.ask_if_newest::<u64>(other, OrderCall::StopsAfter(after));
            let counts = join_all(current.iter().copied().map(ask)).await;
            // A lie can then add a row to the work list, but hide none.
            let most = counts.into_iter().flatten().max();
            nodes.missed_stops.lock().extend(most.map(|count| (node, count)));
        }
    }
}
