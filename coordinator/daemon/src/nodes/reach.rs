//! Measures which nodes this coordinator reaches, and probes each along the path of a signature.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use tokio::time::sleep;
use warifu_coordinator_core::MonotonicMillis;
use warifu_coordinator_core::readiness::{is_reached, why_cut_off};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{OrderCall, OrderReply, SignCall, SignReply};
use warifu_protocol::{Name, NodeId};

use super::fleet::{Nodes, encode};
use crate::limits::{PROBE_EVERY, SERVING_CALL_DEADLINE, SIGN_CALL_DEADLINE, UPKEEP_EVERY_SILENT};

/// What the calls to one node have shown.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Contact {
    /// The time of its last response of any kind.
    pub(super) heard: Option<MonotonicMillis>,
    /// The time of its last signature share.
    pub(super) signed: Option<MonotonicMillis>,
    /// True if its last probe failed, and it has given no share since that began.
    pub(super) fails_probes: bool,
}

pub(super) async fn keep_probing(nodes: Arc<Nodes>, node: NodeId) {
    loop {
        let began = nodes.clock.now();
        let has_passed = nodes.probe(node).await;
        let fails = {
            let mut contacts = nodes.contacts.lock();
            let contact = contacts.entry(node).or_default();
            contact.fails_probes = has_passed == Some(false) && contact.signed < Some(began);
            contact.fails_probes
        };
        sleep(if fails || has_passed.is_none() { UPKEEP_EVERY_SILENT } else { PROBE_EVERY }).await;
    }
}

impl Nodes {
    /// Returns `None` for a node of the release before, which would audit the call as malformed, or one not yet reached.
    async fn probe(&self, node: NodeId) -> Option<bool> {
        if !self.speaks_newest(node) {
            return None;
        }
        let is_serving = !self.is_leaving.load(Ordering::SeqCst) && self.why_cut_off().is_none();
        let reply = self.exchange(node, Role::Sign, encode(&SignCall::Probe { is_serving }), SIGN_CALL_DEADLINE).await;
        Some(reply.is_ok_and(|reply: SignReply| reply.answers.is_empty()))
    }

    pub(crate) fn fails_probes(&self, node: NodeId) -> bool {
        self.contacts.lock().get(&node).is_some_and(|contact| contact.fails_probes)
    }

    /// Counts the nodes that respond.
    pub(crate) fn reached(&self) -> usize {
        let (now, probes, contacts) = (self.clock.now(), self.probes.lock(), self.contacts.lock());
        let heard = |node| contacts.get(&node).and_then(|contact| contact.heard);
        self.cluster().node_ids().into_iter().filter(|node| is_reached(probes.get(node), heard(*node), now)).count()
    }

    /// Says so if this coordinator reaches too few nodes for a signature.
    pub(crate) fn why_cut_off(&self) -> Option<String> {
        why_cut_off(self.reached(), &self.cluster())
    }

    /// Tells the nodes at once whether this coordinator is about to stop serving.
    pub(crate) async fn announce_leaving(&self, is_leaving: bool) {
        self.is_leaving.store(is_leaving, Ordering::SeqCst);
        join_all(self.cluster().node_ids().into_iter().map(|node| self.probe(node))).await;
    }

    /// Returns the other coordinators that enough nodes for a signature and a login see serving.
    pub(crate) async fn others_serving(&self) -> Vec<Name> {
        let nodes = self.cluster().node_ids();
        let needed = usize::from(self.facts.threshold.0).max(nodes.len() / 2 + 1);
        let asked = nodes.into_iter().filter(|node| self.speaks_newest(*node));
        let replies =
            join_all(asked.map(|node| self.ask(node, &OrderCall::ServingCoordinators, SERVING_CALL_DEADLINE)));
        let mut witnesses = BTreeMap::<Name, usize>::new();
        for reply in replies.await {
            let Ok(OrderReply::ServingCoordinators(names)) = reply else { continue };
            for entry in self.cluster().coordinators.iter().filter(|entry| names.contains(&entry.id)) {
                *witnesses.entry(entry.id.clone()).or_default() += 1;
            }
        }
        witnesses.retain(|name, count| *name != self.facts.coordinator && *count >= needed);
        witnesses.into_keys().collect()
    }
}
