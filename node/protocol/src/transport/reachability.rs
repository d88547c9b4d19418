//! Logs a peer once when it becomes unreachable, and once when it is back.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;

use super::client::CallError;
use crate::NodeId;

/// The reachability of each peer, from connection attempts in any role.
#[derive(Default)]
pub(super) struct Reachability(Mutex<HashMap<NodeId, State>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Reached(Instant),
    Unreachable,
}

impl Reachability {
    /// Notes that a connection was made.
    pub(super) fn reached(&self, node: NodeId, address: &str) {
        let mut peers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if peers.insert(node, State::Reached(Instant::now())) == Some(State::Unreachable) {
            tracing::info!(peer = %node, address, "a peer is reachable again");
        }
    }

    /// Notes that the attempt begun at `started` has failed. Returns whether an outage begins with it.
    pub(super) fn failed(&self, node: NodeId, address: &str, started: Instant, error: &CallError) -> bool {
        let mut peers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match peers.get(&node) {
            Some(State::Unreachable) => false,
            // The peer came back while this attempt was waiting for its timeout.
            Some(State::Reached(at)) if *at > started => false,
            Some(State::Reached(_)) | None => {
                peers.insert(node, State::Unreachable);
                tracing::warn!(peer = %node, address, %error, "a peer is unreachable: check that it runs and that UDP reaches this address");
                true
            }
        }
    }

    pub(super) fn is_unreachable(&self, node: NodeId) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&node) == Some(&State::Unreachable)
    }

    /// Forgets a peer that has left the roster.
    pub(super) fn forget(&self, node: NodeId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&node);
    }
}
