//! Finds the sites whose storage is unsafe, for the status. Each site speaks only of itself.

use std::sync::Arc;

use futures::future::join_all;
use tokio::time::sleep;
use warifu_protocol::wire::OrderCall;

use super::fleet::Nodes;
use crate::limits::STORAGE_FAULTS_EVERY;

/// Keeps each site's last answer, because a site that is down has mended nothing.
pub(super) async fn keep_storage_faults(nodes: Arc<Nodes>) {
    loop {
        sleep(STORAGE_FAULTS_EVERY).await;
        let sites = nodes.cluster().node_ids();
        let answers = join_all(sites.iter().map(|node| nodes.ask_if_newest(*node, OrderCall::StorageFaults))).await;
        let mut known = nodes.storage_faults.lock();
        known.retain(|node, _| sites.contains(node));
        known.extend(sites.into_iter().zip(answers).filter_map(|(node, faults)| Some((node, faults?))));
    }
}

impl Nodes {
    pub(super) fn storage_warnings(&self) -> Vec<String> {
        let known = self.storage_faults.lock();
        known.iter().flat_map(|(node, faults)| faults.iter().map(move |fault| format!("site {node} {fault}"))).collect()
    }
}
