//! Reads the queue of RSA keys, for the status.

use warifu_protocol::generation::GenerationStatus;
use warifu_protocol::wire::{OrderCall, OrderReply, Read, View};

use super::Nodes;
use crate::limits::READ_CALL_DEADLINE;

/// Nodes that are asked one after the other. More would delay the status during an outage.
const ASKED_MAX: usize = 2;

impl Nodes {
    /// Asks the leader first, because the queue waits for the nodes that the leader does not reach.
    pub(crate) async fn generation(&self) -> Option<GenerationStatus> {
        for node in self.proposal_order().into_iter().take(ASKED_MAX) {
            let reply = self.ask(node, &OrderCall::Read(Read::Generation), READ_CALL_DEADLINE).await;
            if let Ok(OrderReply::View(Some(View::Generation(status)))) = reply {
                return Some(status);
            }
        }
        None
    }
}
