//! The numbers of a session, and its requests that have no definite response.

use serde::{Deserialize, Serialize};
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::{DocumentId, DocumentKind, Request, SignedRequest, UnixMillis};

/// The part of a session's file that changes with each request. The nodes sign a repeated request as they did before, so
/// a document keeps its request for as long as they accept that.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Numbers {
    /// The number that no request has used yet; 1 at first.
    pub next_seq: u32,
    /// The greatest difference between a signing time and the nodes' clocks, by the policy. A file without this field
    /// repeats no request.
    #[serde(default)]
    pub clock_skew_millis_max: u64,
    /// Requests that were sent, or were about to be, and got no definite response. The oldest is first.
    #[serde(default)]
    pub pending: Vec<SignedRequest>,
}

impl Numbers {
    #[must_use]
    pub const fn new(clock_skew_millis_max: u64) -> Self {
        Self { next_seq: 1, clock_skew_millis_max, pending: Vec::new() }
    }

    /// Returns the pending requests under an id, the newest first.
    pub fn pending_under(&self, kind: DocumentKind, id: &DocumentId) -> impl Iterator<Item = &SignedRequest> {
        self.pending.iter().rev().filter(move |one| one.request.kind == kind && one.request.document_id == *id)
    }

    /// Returns true if the policy still accepts the request's signing time.
    #[must_use]
    pub fn can_repeat(&self, request: &Request, now: UnixMillis) -> bool {
        request.signing_time.distance(now) <= self.clock_skew_millis_max
    }

    /// Spends a request's number, and makes it pending in place of an earlier request for the same document.
    pub fn add(&mut self, signed: SignedRequest) {
        let Request { seq, kind, document_id, digest, .. } = &signed.request;
        self.next_seq = self.next_seq.max(seq.saturating_add(1));
        self.pending.retain(|SignedRequest { request: one, .. }| {
            one.seq != *seq && (&one.kind, &one.document_id, &one.digest) != (kind, document_id, digest)
        });
        if self.pending.len() >= PENDING_MAX {
            self.pending.remove(0);
        }
        self.pending.push(signed);
    }

    pub fn forget(&mut self, seq: u32) {
        self.pending.retain(|pending| pending.request.seq != seq);
    }
}

/// Returns the signing time of a request that is made now. It is in whole seconds.
#[must_use]
pub const fn signing_time(now: UnixMillis) -> UnixMillis {
    UnixMillis(now.0 - now.0 % 1000)
}

/// Most pending requests that are remembered; beyond that, the oldest is dropped. It allows three full batches at once
/// and fits well within the size limit of a session's file.
pub const PENDING_MAX: usize = 3 * SIGN_BATCH_MAX;
