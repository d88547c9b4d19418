//! Reads the queue of RSA keys, for the status.

use warifu_api::GenerationAnswer;
use warifu_protocol::NodeId;
use warifu_protocol::wire::{OrderCall, OrderReply, Read, View};

use super::Nodes;
use crate::limits::READ_CALL_DEADLINE;

/// Nodes that are asked one after the other. More would delay the status during an outage.
const ASKED_MAX: usize = 2;

impl Nodes {
    /// Asks the leader first, because the queue waits for the nodes that the leader does not reach.
    pub(crate) async fn generation(&self) -> GenerationAnswer {
        for node in self.proposal_order().into_iter().take(ASKED_MAX) {
            let reply = self.ask(node, &OrderCall::Read(Read::Generation), READ_CALL_DEADLINE).await;
            if let Ok(OrderReply::View(Some(View::Generation(status)))) = reply {
                // Nobody knows when an absent node returns, or whether a fault is over.
                let seconds_left = if status.is_running() { self.queue_seconds(node).await } else { None };
                return GenerationAnswer { status: Some(status), seconds_left };
            }
        }
        GenerationAnswer::default()
    }

    async fn queue_seconds(&self, node: NodeId) -> Option<u64> {
        match self.ask_if_newest::<Option<View>>(node, OrderCall::Read(Read::QueueSeconds)).await?? {
            View::QueueSeconds(seconds) => Some(seconds),
            _ => None,
        }
    }
}
