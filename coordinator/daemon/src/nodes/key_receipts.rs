//! Collects the nodes' receipts for a former or cancelled key. The asker verifies them.

use futures::future::join_all;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{OrderCall, OrderReply, Read, View};
use warifu_protocol::{KeyDestructionReceipt, NodeId, NodeSigned};

use super::fleet::Nodes;
use crate::limits::READ_CALL_DEADLINE;

impl Nodes {
    pub(crate) async fn key_receipts(&self, key: KeyHandle) -> Vec<NodeSigned<KeyDestructionReceipt>> {
        let call = &OrderCall::Read(Read::KeyReceipt(key));
        let ask = |node: NodeId| async move {
            match self.ask(node, call, READ_CALL_DEADLINE).await {
                Ok(OrderReply::View(Some(View::KeyReceipt(signed)))) if signed.node == node => Some(*signed),
                Ok(_) | Err(_) => None,
            }
        };
        join_all(self.cluster().node_ids().into_iter().map(ask)).await.into_iter().flatten().collect()
    }
}
