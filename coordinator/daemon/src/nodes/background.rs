//! Keeps each node's pool of commitments filled.

use std::sync::Arc;

use tokio::time::{Instant, timeout};
use warifu_protocol::NodeId;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{SignCall, SignReply};

use super::batches::{keep_commitments, refill};
use super::call::CallFailure;
use super::fleet::{Nodes, encode};
use crate::clock::micros_since;
use crate::limits::{UPKEEP_CALL_DEADLINE, UPKEEP_EVERY, UPKEEP_EVERY_SILENT};

/// A signature share costs a node about as much as this many commitments.
const COMMITMENTS_PER_ITEM: usize = 8;

pub(super) async fn keep_pool(nodes: Arc<Nodes>, node: NodeId) {
    loop {
        let asked = nodes.clock.now();
        let started = Instant::now();
        let wanted = nodes.fleet.lock().commitments_wanted(node, asked);
        let mut pause = UPKEEP_EVERY;
        if wanted > 0 {
            let items = (wanted / COMMITMENTS_PER_ITEM + 1) as u64;
            nodes.fleet.lock().call_started(node, items);
            let call = encode(&SignCall::Commitments { count: refill(wanted) });
            let reply: Result<SignReply, CallFailure> =
                nodes.exchange(node, Role::Sign, call, UPKEEP_CALL_DEADLINE).await;
            match reply {
                Ok(reply) => {
                    nodes.fleet.lock().call_answered(node, items, micros_since(started), nodes.clock.now());
                    if reply.commitments.is_empty() {
                        pause = UPKEEP_EVERY_SILENT;
                    }
                    keep_commitments(&nodes, node, asked, wanted, reply.commitments);
                }
                Err(failure) => {
                    tracing::debug!(%node, %failure, "a request for nonce commitments failed");
                    let mut fleet = nodes.fleet.lock();
                    fleet.call_failed(node, items, nodes.clock.now());
                    fleet.add_commitments(node, asked, wanted, Vec::new());
                    pause = UPKEEP_EVERY_SILENT;
                }
            }
        }
        if pause == UPKEEP_EVERY {
            // Woken early when pools are drawn from.
            let _ = timeout(pause, nodes.pools_used.notified()).await;
        } else {
            tokio::time::sleep(pause).await;
        }
    }
}
