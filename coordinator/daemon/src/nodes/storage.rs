//! Finds the sites whose storage is unsafe, for the status. Each site speaks only of itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use tokio::time::sleep;
use warifu_protocol::NodeId;
use warifu_protocol::health::StorageFault;
use warifu_protocol::wire::{OrderCall, OrderReply};

use super::fleet::Nodes;
use crate::limits::{STORAGE_FAULTS_EVERY, UPKEEP_CALL_DEADLINE};

/// Keeps each site's last answer, because a site that is down has mended nothing.
pub(super) async fn keep_storage_faults(nodes: Arc<Nodes>) {
    loop {
        sleep(STORAGE_FAULTS_EVERY).await;
        let sites = nodes.cluster().node_ids();
        let answers = join_all(sites.iter().map(|node| ask(&nodes, *node))).await;
        let mut known = nodes.storage_faults.lock();
        known.retain(|node, _| sites.contains(node));
        known.extend(sites.into_iter().zip(answers).filter_map(|(node, faults)| Some((node, faults?))));
    }
}

/// A node of the release before is not asked, because it would audit the call as malformed.
async fn ask(nodes: &Nodes, node: NodeId) -> Option<BTreeSet<StorageFault>> {
    if !nodes.speaks_newest(node) {
        return None;
    }
    let reply = nodes.ask(node, &OrderCall::StorageFaults, UPKEEP_CALL_DEADLINE).await;
    if let Ok(OrderReply::StorageFaults(faults)) = reply { Some(faults) } else { None }
}

impl Nodes {
    pub(super) fn storage_warnings(&self) -> Vec<String> {
        let known = self.storage_faults.lock();
        known.iter().flat_map(|(node, faults)| faults.iter().map(move |fault| format!("site {node} {fault}"))).collect()
    }
}
