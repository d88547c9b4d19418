//! Admission: before a node joins Raft, it compares its store with the other nodes' records of it. An erased, foreign
//! or outdated store must not even vote, nor must the second of two copies that start at the same time.

use std::collections::BTreeSet;

use warifu_protocol::wire::CeremonyReply;
use warifu_protocol::{BootId, ClusterRecord, NodeId, Refusal, StoreId};

use super::pending_starts::PENDING_START_MILLIS;

/// The placeholder for the latest start of a store that an order admitted and that has not started yet.
const NEVER_STARTED: BootId = BootId::new([0; BootId::LEN]);

/// Why a store may not join.
#[derive(Debug, thiserror::Error)]
pub enum AdmissionError {
    /// The cluster knows another store of this node.
    #[error(
        "nodes {said:?} know this node by a different store: this store is new or belongs to another node. Do not run it; officers must admit and repair the node by order"
    )]
    OtherStore {
        /// The nodes that reported it.
        said: Vec<NodeId>,
    },
    /// The cluster knows a later start of this store.
    #[error(
        "nodes {said:?} know of a later start of this store: it is older than the cluster remembers, so it is a restored copy. Do not run it; officers must repair the node by order"
    )]
    Outdated {
        /// The nodes that reported it.
        said: Vec<NodeId>,
    },
    /// A copy of this store asked first.
    #[error(
        "nodes {said:?} have just seen another start of this store: a copy of it is starting elsewhere. Find the copy and stop it; the original store can be started {} s after that",
        PENDING_START_MILLIS / 1_000
    )]
    StartedTwice {
        /// The nodes that reported it.
        said: Vec<NodeId>,
    },
}

/// The other nodes' responses about a store. f+1 of them must agree before it is refused, since f may be Byzantine.
#[derive(Debug)]
pub struct Admission {
    needed: usize,
    silent: BTreeSet<NodeId>,
    other_store: Vec<NodeId>,
    outdated: Vec<NodeId>,
    started_twice: Vec<NodeId>,
    shut_out_by: Vec<NodeId>,
}

impl Admission {
    /// Begins the admission of `node`, with no responses yet.
    #[must_use]
    pub fn new(node: NodeId, cluster: &ClusterRecord) -> Self {
        let mut silent: BTreeSet<_> = cluster.node_ids().into_iter().collect();
        silent.remove(&node);
        let [other_store, outdated, started_twice, shut_out_by] = Default::default();
        Self { needed: usize::from(cluster.liars) + 1, silent, other_store, outdated, started_twice, shut_out_by }
    }

    /// Returns the nodes that have not been asked, or have not responded yet.
    #[must_use]
    pub const fn silent(&self) -> &BTreeSet<NodeId> {
        &self.silent
    }

    /// Records a peer's reply, which is `None` after a timeout. `store` and `boots` come from this node's own disk.
    pub fn hear(&mut self, from: NodeId, reply: Option<&CeremonyReply>, store: StoreId, boots: &[BootId]) {
        // Each peer counts once, or one Byzantine node could make up the f + 1 objections alone.
        if !self.silent.remove(&from) {
            return;
        }
        if let Some(CeremonyReply::Remembered(Some(remembered))) = reply {
            if remembered.store != store {
                self.other_store.push(from);
            } else if remembered.boot != NEVER_STARTED && !boots.contains(&remembered.boot) {
                self.outdated.push(from);
            }
        } else if let Some(CeremonyReply::Refused(Refusal::NodeRolledBack { .. })) = reply {
            self.started_twice.push(from);
        }
    }

    /// Records that a peer refused this node's connection.
    pub fn shut_out(&mut self, by: NodeId) {
        self.shut_out_by.push(by);
    }

    /// Fails if f + 1 peers object to the store. Otherwise returns the peers that refused the connection, if they are
    /// at least f + 1. That is not an error, because a peer also refuses until it has applied the order that adds this
    /// node.
    pub fn verdict(mut self) -> Result<Vec<NodeId>, AdmissionError> {
        if self.other_store.len() >= self.needed {
            return Err(AdmissionError::OtherStore { said: self.other_store });
        }
        if self.outdated.len() >= self.needed {
            return Err(AdmissionError::Outdated { said: self.outdated });
        }
        // A competing start counts whether a peer has already applied it or has only seen its request for admission.
        self.started_twice.append(&mut self.outdated);
        if self.started_twice.len() >= self.needed {
            return Err(AdmissionError::StartedTwice { said: self.started_twice });
        }
        self.shut_out_by.sort_unstable();
        Ok(if self.shut_out_by.len() >= self.needed { self.shut_out_by } else { Vec::new() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirmation::tests::{BOOT, cluster};
    use warifu_protocol::wire::Remembered;
    use warifu_testkit::node;

    const STORE: StoreId = StoreId::new([5; 16]);

    /// Returns the verdict for node 1 of five, with f = 1.
    fn verdict(replies: &[(u8, &CeremonyReply)]) -> Result<Vec<NodeId>, AdmissionError> {
        let mut admission = Admission::new(node(1), &cluster());
        replies.iter().for_each(|(from, reply)| admission.hear(node(*from), Some(reply), STORE, &[BOOT]));
        admission.verdict()
    }

    #[test]
    fn store_is_refused_when_peers_report_another_start() {
        let remembered = |boot| CeremonyReply::Remembered(Some(Remembered { store: STORE, boot }));
        let (own, logged) = (&remembered(BOOT), &remembered(BootId::new([8; 16])));
        let heard = &CeremonyReply::Refused(Refusal::NodeRolledBack { node: node(1) });
        assert!(verdict(&[(2, heard), (2, heard), (3, own), (4, own)]).is_ok(), "one may lie, also twice");
        for second in [heard, logged] {
            let found = verdict(&[(2, heard), (3, second), (4, own), (5, own)]);
            assert!(
                matches!(&found, Err(AdmissionError::StartedTwice { said }) if *said == [2, 3].map(node)),
                "{found:?}"
            );
        }
        assert!(matches!(verdict(&[(2, logged), (3, logged), (4, heard)]), Err(AdmissionError::Outdated { .. })));
    }
}
