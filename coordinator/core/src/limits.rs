//! Bounds of the coordinator's core. Those that the whole cluster shares are in `warifu_protocol::limits`.

use warifu_protocol::limits::{COMMITMENTS_PER_REPLY_MAX, NONCE_LIFE_MILLIS, NONCE_POOL_MAX};

/// Time for one document, from its start to its signature or failure. A person waits for it at a terminal.
pub const SIGNING_DEADLINE_MILLIS: u64 = 5_000;
/// Signer sets that are tried for one document, hedges included; each costs a nonce at t nodes. Enough to meet every
/// node of the largest cluster that may be down at once, since a set that failed tells which ones to avoid. Sets that a
/// node put off do not count: that node is asked ever later, until the deadline.
pub const ATTEMPTS_MAX: u32 = 8;
/// Sets that are started for one document because an earlier one is slow; more would add load to what is slow already.
pub const HEDGES_MAX: u32 = 2;
/// A set is not called slow before this: below it the hedge costs more than the wait.
pub const HEDGE_MILLIS_MIN: u64 = 40;
/// The latest time at which a set counts as slow, even while responses are expected to be late. If a node dies then,
/// every document that asked it waits this long, and a clinic should not wait a whole second.
pub const HEDGE_MILLIS_MAX: u64 = 800;
/// Longest wait for signers that are responding to other requests, before another set is started. It is below
/// [`HEDGE_MILLIS_MAX`] by enough that the whole wait stays under a second.
pub const BUSY_MILLIS_MAX: u64 = 600;
/// Interval between checks whether those signers have responded to other requests.
pub const BUSY_LOOK_MILLIS: u64 = 40;
/// Time for the signers of an invalid RSA signature to prove their partial signatures. A signer that does not is
/// excluded for [`UNPROVED_MILLIS`].
pub const PROOF_MILLIS: u64 = 1_000;
/// Pause before signers are looked for again when there were too few.
pub const SIGNERS_RETRY_MILLIS: u64 = 20;

/// Documents of a call that share one signer set: their arithmetic takes ten times as long as the write that they
/// share. Larger calls spread over all nodes.
pub const SHARED_SET_DOCUMENTS_MAX: usize = 32;
/// The same for RSA, whose arithmetic takes longer. A node gives no sign of life until it has done a whole frame.
/// It is a multiple of the lanes of every processor, so that a full frame leaves none of them empty.
pub const SHARED_SET_RSA_DOCUMENTS_MAX: usize = 16;
/// Longest time for which the first of them waits for the others. It counts towards [`HEDGE_MILLIS_MIN`] and is well
/// below it.
pub const SHARED_SET_MILLIS: u64 = 10;
/// Time within which the documents of a request are expected to ask for signers.
pub const ANNOUNCED_MILLIS: u64 = 100;

/// Part of a nonce's life that is not used, for the way to the node and its queue.
pub const COMMITMENT_MARGIN_MILLIS: u64 = 3_000;
/// Commitments kept of a node without any demand: the first requests after an idle time find them.
pub const SPARE_COMMITMENTS: usize = 16;
/// Commitments kept of one node at most; beyond it a reply's rest is dropped.
pub const POOL_MAX: usize = 2_048;
/// Time over which demand is measured. The pool is filled for the demand of twice as much time, which is
/// many round trips. When load sets in, nodes make all of these at once, and documents wait meanwhile.
pub const DEMAND_WINDOW_MILLIS: u64 = 250;
/// Part of the pool's life after which an idle pool is renewed.
pub const COMMITMENT_RENEW_MILLIS: u64 = 22_000;

/// Pause after a node's first failed call; doubled for each further one.
pub const BACKOFF_MILLIS_MIN: u64 = 100;
/// Longest pause: a returning node is in use again soon after.
pub const BACKOFF_MILLIS_MAX: u64 = 2_000;
/// A node that said that it cannot sign (not confirmed, clock, audit log) is left alone for this long.
pub const UNREADY_MILLIS: u64 = 1_000;
/// A node that made a hedge necessary is taken only when there is no other for this long, or until it answers.
pub const SUSPECT_MILLIS: u64 = 2_000;
/// Time for which a node is excluded after an invalid signature share. An operator must investigate it. A repaired node
/// is used again without a restart of the coordinator.
pub const EXCLUSION_MILLIS: u64 = 10 * 60 * 1_000;
/// Time for which a node is excluded after it failed to prove its RSA partial signature, doubled each further time up
/// to [`EXCLUSION_MILLIS`]. The node may be slow, or Byzantine and silent, so it is still asked when too few others are
/// left.
pub const UNPROVED_MILLIS: u64 = 10_000;
/// Time after which a credential is read again while some nodes lack its shares. A repaired node is then used for
/// signing again, so that others may fail.
pub const LACKING_VIEW_LIFE_MILLIS: u64 = 3_000;
/// The same while a document waits because it finds too few signers by that view.
pub const LACKING_VIEW_LIFE_MILLIS_MIN: u64 = 250;
/// Expected time for each item in a node's queue, in microseconds: checks, rendering and arithmetic on a slow machine.
pub const ITEM_MICROS: u64 = 3_000;
/// Longest latency that enters the estimate, in microseconds; longer ones are failures of their own kind.
pub const LATENCY_MICROS_MAX: u64 = 5_000_000;

const _: () = assert!(COMMITMENT_RENEW_MILLIS + COMMITMENT_MARGIN_MILLIS < NONCE_LIFE_MILLIS);
const _: () = assert!(SPARE_COMMITMENTS < POOL_MAX && POOL_MAX <= NONCE_POOL_MAX);
const _: () = assert!(SPARE_COMMITMENTS <= COMMITMENTS_PER_REPLY_MAX);
const _: () = assert!(HEDGE_MILLIS_MIN < HEDGE_MILLIS_MAX && HEDGE_MILLIS_MAX < SIGNING_DEADLINE_MILLIS);
const _: () = assert!(2 * SHARED_SET_MILLIS < HEDGE_MILLIS_MIN);
const _: () = assert!(BACKOFF_MILLIS_MAX < SIGNING_DEADLINE_MILLIS);
