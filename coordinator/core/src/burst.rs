//! Signer sets that are shared by the documents of one request.
//!
//! A frame costs its node one durable write, however many items it has. If the documents of a request were spread over
//! all nodes, they would produce many small frames; with shared signers they produce t.

use std::collections::VecDeque;

use warifu_protocol::NodeId;

use crate::MonotonicMillis;
use crate::limits::{ANNOUNCED_MILLIS, SHARED_SET_MILLIS};

/// Documents that were announced and have no signers yet, and the signer set that the next of them joins.
#[derive(Debug, Default)]
pub(crate) struct Burst {
    /// The number of documents of each request, oldest first, with the time until which they are expected. A refused
    /// document never asks for signers.
    coming: VecDeque<(usize, MonotonicMillis)>,
    shared: Option<SharedSet>,
}

#[derive(Debug)]
struct SharedSet {
    nodes: Vec<NodeId>,
    documents: usize,
    until: MonotonicMillis,
}

impl Burst {
    pub(crate) fn announce(&mut self, documents: usize, now: MonotonicMillis) {
        self.forget_late(now);
        self.coming.push_back((documents, now.plus(ANNOUNCED_MILLIS)));
    }

    /// The nodes that the next document joins, and until when; none if it is free to go anywhere.
    pub(crate) fn shared(&self, now: MonotonicMillis) -> Option<(&[NodeId], MonotonicMillis)> {
        let shared = self.shared.as_ref().filter(|shared| now < shared.until)?;
        Some((&shared.nodes, shared.until))
    }

    /// A document has got these signers, in the order of their numbers. Others may join it until the set has
    /// `most` documents.
    pub(crate) fn join(&mut self, nodes: Vec<NodeId>, most: usize, now: MonotonicMillis) {
        let joined = self.shared.take().filter(|shared| now < shared.until && shared.nodes == nodes);
        let mut shared =
            joined.unwrap_or_else(|| SharedSet { nodes, documents: 0, until: now.plus(SHARED_SET_MILLIS) });
        shared.documents += 1;
        self.shared = (shared.documents < most).then_some(shared);
    }

    /// One document less is expected; after the last, nothing is left to wait for.
    pub(crate) fn came(&mut self, now: MonotonicMillis) {
        self.forget_late(now);
        self.coming.pop_front_if(|(left, _)| {
            *left = left.saturating_sub(1);
            *left == 0
        });
        self.shared.take_if(|_| self.coming.is_empty());
    }

    fn forget_late(&mut self, now: MonotonicMillis) {
        while self.coming.pop_front_if(|(_, until)| now >= *until).is_some() {}
    }
}
