//! Nonce commitments that nodes provide in advance.

use std::collections::{BTreeSet, VecDeque};

use warifu_protocol::limits::{COMMITMENTS_PER_REPLY_MAX, NONCE_LIFE_MILLIS};
use warifu_protocol::wire::{FreshCommitments, SignerCommitments};
use warifu_protocol::{Blob, NodeId, NonceId};
use warifu_threshold::ed25519;

use crate::MonotonicMillis;
use crate::limits::{COMMITMENT_MARGIN_MILLIS, COMMITMENT_RENEW_MILLIS, DEMAND_WINDOW_MILLIS, POOL_MAX};

/// One node's commitments to one nonce pair, as it sent them: those who sign with it check that they are points of the
/// right group. Not `Clone`: they go into one signing package.
#[derive(Debug, PartialEq, Eq)]
pub struct Commitments {
    nonce: NonceId,
    bytes: Blob,
}

/// Bytes that are not valid commitments. The node that sent them is at fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the commitments for nonce {nonce} cannot be read")]
pub struct CommitmentsMalformed {
    /// The nonce pair that they were sent for.
    pub nonce: NonceId,
}

impl Commitments {
    /// Parses the commitments that a node sent.
    ///
    /// # Errors
    /// Fails if the bytes do not have the form of commitments.
    pub fn parse(fresh: FreshCommitments) -> Result<Self, CommitmentsMalformed> {
        if ed25519::Commitments::have_form(fresh.commitments.as_slice()) {
            Ok(Self { nonce: fresh.nonce, bytes: fresh.commitments })
        } else {
            Err(CommitmentsMalformed { nonce: fresh.nonce })
        }
    }

    pub(crate) fn of(self, node: NodeId) -> SignerCommitments {
        SignerCommitments { node, nonce: self.nonce, commitments: self.bytes }
    }
}

/// One node's unused commitments. Each leaves once, by value.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    /// The oldest first.
    unused: VecDeque<Entry>,
    /// Their nonces.
    nonces: BTreeSet<NonceId>,
    /// Asked for and not yet here.
    expected: usize,
    demand: Demand,
}

#[derive(Debug)]
struct Entry {
    commitments: Commitments,
    received: MonotonicMillis,
}

impl Pool {
    pub(crate) fn available(&self, now: MonotonicMillis) -> usize {
        self.unused.len() - self.unused.partition_point(|entry| !entry.is_alive(now))
    }

    pub(crate) fn has_any(&self, now: MonotonicMillis) -> bool {
        self.unused.back().is_some_and(|entry| entry.is_alive(now))
    }

    /// Takes the oldest commitments that have not expired.
    pub(crate) fn take(&mut self, now: MonotonicMillis) -> Option<Commitments> {
        self.drop_expired(now);
        self.demand.count(now);
        self.drop_first().map(|entry| entry.commitments)
    }

    fn drop_first(&mut self) -> Option<Entry> {
        let first = self.unused.pop_front()?;
        self.nonces.remove(&first.commitments.nonce);
        Some(first)
    }

    /// `asked` is when the call that brought them was sent, which is before the nonces were made.
    pub(crate) fn add(&mut self, asked: MonotonicMillis, fresh: Vec<Commitments>) {
        let room = POOL_MAX.saturating_sub(self.unused.len());
        let mut place = self.unused.partition_point(|entry| entry.received <= asked);
        for commitments in fresh.into_iter().take(room) {
            // A node signs with a nonce once, so a repeated one would spoil the second set that used it.
            if self.nonces.insert(commitments.nonce) {
                self.unused.insert(place, Entry { commitments, received: asked });
                place += 1;
            }
        }
    }

    /// Announces that `count` commitments will be taken soon.
    pub(crate) fn announce(&mut self, count: usize, now: MonotonicMillis) {
        self.demand.announce(count, now);
    }

    pub(crate) fn clear(&mut self) {
        self.unused.clear();
        self.nonces.clear();
    }

    /// Returns the number to request so that `spare` remain without any demand. They count as expected until
    /// [`Pool::arrived`].
    pub(crate) fn ask(&mut self, spare: usize, now: MonotonicMillis) -> usize {
        let most = if self.is_low(spare, now) { COMMITMENTS_PER_REPLY_MAX } else { 0 };
        self.ask_up_to(most, spare, now)
    }

    /// As [`Self::ask`], in a call that is made anyway.
    pub(crate) fn ask_up_to(&mut self, most: usize, spare: usize, now: MonotonicMillis) -> usize {
        self.drop_expired(now);
        let wanted = self.lacks(spare, now).min(most).min(COMMITMENTS_PER_REPLY_MAX);
        self.expected += wanted;
        wanted
    }

    /// Returns true if a separate request for commitments is worth its cost. The pool must be half empty, because
    /// demand looks highest just after a stall, when nodes have no time to spare.
    pub(crate) fn is_low(&self, spare: usize, now: MonotonicMillis) -> bool {
        self.lacks(spare, now) * 2 >= self.target(spare, now)
    }

    fn lacks(&self, spare: usize, now: MonotonicMillis) -> usize {
        let old = self.unused.partition_point(|entry| now.since(entry.received) >= COMMITMENT_RENEW_MILLIS);
        self.target(spare, now).saturating_sub(self.unused.len() - old + self.expected)
    }

    fn target(&self, spare: usize, now: MonotonicMillis) -> usize {
        (2 * self.demand.per_window(now)).max(spare).min(POOL_MAX)
    }

    pub(crate) fn arrived(&mut self, asked_for: usize) {
        self.expected = self.expected.saturating_sub(asked_for);
    }

    fn drop_expired(&mut self, now: MonotonicMillis) {
        while self.unused.front().is_some_and(|entry| !entry.is_alive(now)) {
            self.drop_first();
        }
    }
}

impl Entry {
    const fn is_alive(&self, now: MonotonicMillis) -> bool {
        now.since(self.received) < NONCE_LIFE_MILLIS - COMMITMENT_MARGIN_MILLIS
    }
}

/// The numbers of commitments taken in the current and the previous time window.
#[derive(Debug, Default)]
struct Demand {
    window: u64,
    current: usize,
    previous: usize,
}

impl Demand {
    fn count(&mut self, now: MonotonicMillis) {
        self.advance(now);
        self.current += 1;
    }

    fn announce(&mut self, count: usize, now: MonotonicMillis) {
        self.advance(now);
        // The commitments are counted again when they are taken, so adding half yields twice the demand.
        self.current = self.current.saturating_add(count.div_ceil(2));
    }

    fn per_window(&self, now: MonotonicMillis) -> usize {
        match (now.0 / DEMAND_WINDOW_MILLIS).saturating_sub(self.window) {
            0 => self.current.max(self.previous),
            1 => self.current,
            _ => 0,
        }
    }

    fn advance(&mut self, now: MonotonicMillis) {
        let window = now.0 / DEMAND_WINDOW_MILLIS;
        match window.saturating_sub(self.window) {
            0 => return,
            1 => self.previous = self.current,
            _ => self.previous = 0,
        }
        self.current = 0;
        self.window = window;
    }
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;
    use warifu_threshold::ed25519::NonceHedge;

    use super::*;
    use crate::limits::SPARE_COMMITMENTS;

    fn must_make(count: u8, first: u8) -> Vec<Commitments> {
        let mut rng = rand_chacha::ChaCha20Rng::from_seed([first; 32]);
        let hedge = NonceHedge::new(&mut rng);
        (0..count)
            .map(|number| {
                let bytes = hedge.draw(&mut rng).encoded_commitments().into();
                let nonce = NonceId::new([first.wrapping_add(number); 16]);
                Commitments::parse(FreshCommitments { nonce, commitments: bytes }).expect("well-formed")
            })
            .collect()
    }

    #[test]
    fn commitments_are_used_once_oldest_first() {
        let mut pool = Pool::default();
        pool.add(MonotonicMillis(0), must_make(3, 1));
        // A node that sends a nonce again cannot make it be used twice.
        pool.add(MonotonicMillis(1), must_make(3, 1));
        let taken: Vec<_> = std::iter::from_fn(|| pool.take(MonotonicMillis(2))).map(|one| one.nonce).collect();
        assert_eq!(taken, [1, 2, 3].map(|byte| NonceId::new([byte; 16])));
    }

    #[test]
    fn a_commitment_is_not_used_near_the_end_of_its_nonce() {
        let mut pool = Pool::default();
        pool.add(MonotonicMillis(0), must_make(1, 1));
        let last = NONCE_LIFE_MILLIS - COMMITMENT_MARGIN_MILLIS - 1;
        assert!(pool.has_any(MonotonicMillis(last)));
        assert!(!pool.has_any(MonotonicMillis(last + 1)));
        assert_eq!(pool.take(MonotonicMillis(last + 1)), None);
    }

    #[test]
    fn pool_size_follows_demand() {
        let mut pool = Pool::default();
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(0)), SPARE_COMMITMENTS);
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(0)), 0, "what is expected is not asked for twice");
        pool.arrived(SPARE_COMMITMENTS);
        for _ in 0..100 {
            pool.take(MonotonicMillis(10));
        }
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(20)), 200);
        pool.arrived(200);
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(5 * DEMAND_WINDOW_MILLIS)), SPARE_COMMITMENTS);
    }

    #[test]
    fn small_top_up_rides_on_existing_call() {
        let (mut pool, now) = (Pool::default(), MonotonicMillis(0));
        pool.add(now, must_make(13, 1));
        assert_eq!((pool.is_low(16, now), pool.ask(16, now)), (false, 0));
        assert_eq!([(); 3].map(|()| pool.ask_up_to(2, 16, now)), [2, 1, 0]);
    }

    #[test]
    fn an_announced_batch_finds_a_full_pool() {
        let mut pool = Pool::default();
        pool.announce(100, MonotonicMillis(0));
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(0)), 100);
    }

    #[test]
    fn an_idle_pool_is_renewed_before_it_expires() {
        let mut pool = Pool::default();
        let asked = pool.ask(SPARE_COMMITMENTS, MonotonicMillis(0));
        pool.arrived(asked);
        pool.add(MonotonicMillis(0), must_make(u8::try_from(asked).expect("small"), 1));
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(COMMITMENT_RENEW_MILLIS - 1)), 0);
        assert_eq!(pool.ask(SPARE_COMMITMENTS, MonotonicMillis(COMMITMENT_RENEW_MILLIS)), SPARE_COMMITMENTS);
    }

    #[test]
    fn malformed_commitments_are_refused() {
        let good = must_make(1, 1).remove(0).bytes.0;
        for bytes in [
            vec![],
            vec![0; 69],
            vec![0xff; 69],
            vec![1; 4096],
            good.iter().skip(1).copied().collect(),
            [good, vec![0]].concat(),
        ] {
            let nonce = NonceId::new([7; 16]);
            let refused = Commitments::parse(FreshCommitments { nonce, commitments: bytes.into() });
            assert_eq!(refused, Err(CommitmentsMalformed { nonce }));
        }
    }

    #[test]
    fn a_flood_of_commitments_is_cut_at_the_bound() {
        let mut pool = Pool::default();
        let named = |number: u128| Commitments { nonce: NonceId::new(number.to_be_bytes()), bytes: Blob::default() };
        pool.add(MonotonicMillis(0), (0..).map(named).take(POOL_MAX).collect());
        pool.add(MonotonicMillis(0), must_make(2, 200));
        assert_eq!(pool.unused.len(), POOL_MAX);
    }
}
