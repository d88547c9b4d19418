//! Caches the counts of RSA keys by number of share holders, for the status.

use std::sync::Arc;

use tokio::time::sleep;
use warifu_protocol::wire::Read;

use super::fleet::Nodes;
use crate::limits::RSA_KEYS_EVERY;

pub(super) async fn keep_rsa_keys(nodes: Arc<Nodes>) {
    loop {
        // Nodes that count at this moment may disagree.
        if let Ok(Some(keys)) = nodes.read(Read::RsaKeys).await {
            *nodes.rsa_keys.lock() = Some(keys);
        }
        sleep(RSA_KEYS_EVERY).await;
    }
}
