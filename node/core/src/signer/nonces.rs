//! Nonces: generated in advance, kept in memory only, and used once.

use std::collections::BTreeMap;
use std::fmt;

use rand_core::CryptoRngCore;
use warifu_protocol::limits::{COMMITMENTS_PER_REPLY_MAX, NONCE_LIFE_MILLIS, NONCE_POOL_MAX};
use warifu_protocol::wire::FreshCommitments;
use warifu_protocol::{Blob, Name, NonceId};
use warifu_threshold::ed25519::{NonceHedge, Nonces};

/// The drift between two clocks, from one reading to the next, that counts as a jump. It is more than any slewing
/// causes in a second, and less than a paused, restored or cloned machine shows.
pub const CLOCK_JUMP_MILLIS: u64 = 2_000;

/// Milliseconds of a clock that never goes back while the process lives. It has no relation to wall-clock time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct MonotonicMillis(pub u64);

impl MonotonicMillis {
    #[must_use]
    pub const fn plus(self, millis: u64) -> Self {
        Self(self.0.saturating_add(millis))
    }
}

/// One nonce pair that no signature share has been made with.
///
/// # Security
/// A pair that is used for two messages gives the key share away (RFC 9591 section 7.3). The type can be neither copied
/// nor serialized, and whatever makes a signature share takes it by value; dropping it wipes it.
pub struct UnusedNonces {
    id: NonceId,
    nonces: Nonces,
    commitments: Vec<u8>,
    /// The time at which the pair entered a pool. Until then it is `u64::MAX`, which makes the pair unusable.
    made: MonotonicMillis,
}

/// Generates nonce pairs. A clone can do so without holding the lock of the pools.
///
/// # Security
/// RFC 9591 section 4.1 derives each nonce from 32 random bytes and the signing share, so that a weak random source
/// alone does not make nonces predictable. A pool serves all credentials, so a scalar drawn at process start replaces
/// the share. That gives no protection if the random source was already weak at the start.
#[derive(Clone)]
pub struct NonceMaker {
    hedge: NonceHedge,
}

/// The unused nonces of a node, in one pool for each coordinator, so that no coordinator can name or exhaust another's.
///
/// A pool holds at most [`NONCE_POOL_MAX`] pairs; at the bound the oldest is dropped. Names come from the roster, which
/// bounds the number of pools. Nothing here is ever written to a disk: a node that restarts has no nonce of before.
pub struct NoncePools {
    maker: NonceMaker,
    pools: BTreeMap<Name, Pool>,
}

#[derive(Default)]
struct Pool {
    /// Grows by one with each pair, so that the first in `pairs` is the oldest.
    next: u64,
    pairs: BTreeMap<u64, UnusedNonces>,
    by_id: BTreeMap<NonceId, u64>,
}

impl NonceMaker {
    /// Draws the scalar that takes the signing share's place.
    #[must_use]
    pub fn new(rng: &mut impl CryptoRngCore) -> Self {
        Self { hedge: NonceHedge::new(rng) }
    }

    /// Makes `count` pairs, at most [`COMMITMENTS_PER_REPLY_MAX`].
    #[must_use]
    pub fn make(&self, count: usize, rng: &mut impl CryptoRngCore) -> Vec<UnusedNonces> {
        (0..count.min(COMMITMENTS_PER_REPLY_MAX))
            .map(|_| {
                let mut id = [0; NonceId::LEN];
                rng.fill_bytes(&mut id);
                let nonces = self.hedge.draw(rng);
                let commitments = nonces.encoded_commitments();
                UnusedNonces { id: NonceId::new(id), nonces, commitments, made: MonotonicMillis(u64::MAX) }
            })
            .collect()
    }
}

impl NoncePools {
    /// Starts with empty pools.
    #[must_use]
    pub fn new(rng: &mut impl CryptoRngCore) -> Self {
        Self { maker: NonceMaker::new(rng), pools: BTreeMap::new() }
    }

    /// A maker of pairs for [`Self::admit`].
    #[must_use]
    pub fn maker(&self) -> NonceMaker {
        self.maker.clone()
    }

    /// Makes and admits `count` pairs, at most [`COMMITMENTS_PER_REPLY_MAX`]: [`NonceMaker::make`] and [`Self::admit`]
    /// in one.
    pub fn make(
        &mut self,
        now: MonotonicMillis,
        coordinator: &Name,
        count: usize,
        rng: &mut impl CryptoRngCore,
    ) -> Vec<FreshCommitments> {
        let pairs = self.maker.make(count, rng);
        self.admit(now, coordinator, pairs)
    }

    /// Adds pairs to a coordinator's pool, and returns their commitments in order. Each pair expires
    /// [`NONCE_LIFE_MILLIS`] after `now`.
    pub fn admit(
        &mut self,
        now: MonotonicMillis,
        coordinator: &Name,
        pairs: Vec<UnusedNonces>,
    ) -> Vec<FreshCommitments> {
        let pool = self.pools.entry(coordinator.clone()).or_default();
        pool.drop_expired(now);
        let fresh = pairs.iter().map(UnusedNonces::fresh).collect();
        for pair in pairs {
            pool.push(now, pair);
        }
        fresh
    }

    /// Removes a pair from the pool of `coordinator`, so that no pair is returned twice or to another coordinator.
    ///
    /// Returns `None` if the pair is unknown or older than [`NONCE_LIFE_MILLIS`]. An expired pair is removed too.
    pub fn take(&mut self, now: MonotonicMillis, coordinator: &Name, nonce: NonceId) -> Option<UnusedNonces> {
        let pool = self.pools.get_mut(coordinator)?;
        // The pair leaves the pool before anything else is checked, so no later failure can make it usable again.
        let place = pool.by_id.remove(&nonce)?;
        pool.pairs.remove(&place).filter(|pair| pair.is_alive(now))
    }

    /// Wipes expired pairs. Call it about once a second, so that the pairs of an idle coordinator do not stay in
    /// memory.
    pub fn drop_expired(&mut self, now: MonotonicMillis) {
        self.pools.values_mut().for_each(|pool| pool.drop_expired(now));
        self.pools.retain(|_, pool| !pool.pairs.is_empty());
    }

    /// Wipes all pairs: on a sign that memory or clocks were set back, and at shutdown.
    pub fn drop_all(&mut self) {
        self.pools.clear();
    }

    /// Unused pairs in all pools, for the metrics.
    #[must_use]
    pub fn len(&self) -> usize {
        self.pools.values().map(|pool| pool.pairs.len()).sum()
    }

    /// Whether there is no unused pair.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pools.values().all(|pool| pool.pairs.is_empty())
    }
}

impl Pool {
    fn push(&mut self, now: MonotonicMillis, mut pair: UnusedNonces) {
        pair.made = now;
        if self.pairs.len() >= NONCE_POOL_MAX {
            self.drop_oldest();
        }
        let place = self.next;
        self.next += 1;
        self.by_id.insert(pair.id, place);
        self.pairs.insert(place, pair);
    }

    fn drop_expired(&mut self, now: MonotonicMillis) {
        while self.pairs.first_key_value().is_some_and(|(_, pair)| !pair.is_alive(now)) {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        if let Some((_, pair)) = self.pairs.pop_first() {
            self.by_id.remove(&pair.id);
        }
    }
}

impl UnusedNonces {
    #[must_use]
    pub const fn id(&self) -> NonceId {
        self.id
    }

    /// The serialized commitments that the coordinator was told.
    #[must_use]
    pub fn commitments(&self) -> &[u8] {
        &self.commitments
    }

    /// The pair itself, still unused.
    pub(super) const fn nonces(&self) -> &Nonces {
        &self.nonces
    }

    /// Returns whether the pair is still valid. A creation time after `now` means that the clock was set back, and
    /// counts as expired.
    pub(super) fn is_alive(&self, now: MonotonicMillis) -> bool {
        now.0.checked_sub(self.made.0).is_some_and(|age| age <= NONCE_LIFE_MILLIS)
    }

    /// Consumes the pair for signing.
    pub(super) fn into_nonces(self) -> Nonces {
        self.nonces
    }

    fn fresh(&self) -> FreshCommitments {
        FreshCommitments { nonce: self.id, commitments: Blob(self.commitments.clone()) }
    }
}

impl fmt::Debug for UnusedNonces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UnusedNonces({}, <redacted>)", self.id)
    }
}

impl fmt::Debug for NonceMaker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NonceMaker(<redacted>)")
    }
}

impl fmt::Debug for NoncePools {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NoncePools({} pairs, <redacted>)", self.len())
    }
}

/// Fails to compile if [`UnusedNonces`] implements `Clone` or `Serialize`, because the call to `holds` becomes
/// ambiguous.
const _: fn() = || {
    trait Absent<Marker> {
        fn holds() {}
    }
    struct Copied;
    struct Serialized;
    impl<T: ?Sized> Absent<()> for T {}
    impl<T: Clone> Absent<Copied> for T {}
    impl<T: ?Sized + serde::Serialize> Absent<Serialized> for T {}
    <UnusedNonces as Absent<_>>::holds();
};

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;
    use warifu_testkit::name;

    const T0: MonotonicMillis = MonotonicMillis(1_000);

    #[test]
    fn pair_is_issued_once_to_its_coordinator() {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let mut pools = NoncePools::new(&mut rng);
        let made = pools.make(T0, &name("c1"), 2, &mut rng);
        assert_eq!(made.len(), 2);
        assert_ne!(made[0].nonce, made[1].nonce);
        assert!(pools.take(T0, &name("c2"), made[0].nonce).is_none());
        let pair = pools.take(T0, &name("c1"), made[0].nonce).expect("an unused pair");
        assert_eq!(pair.commitments(), made[0].commitments.as_slice());
        assert!(pools.take(T0, &name("c1"), made[0].nonce).is_none());
        assert!(pools.take(T0, &name("c1"), made[1].nonce).is_some());
    }

    #[test]
    fn a_pair_lives_thirty_seconds() {
        let mut rng = ChaCha20Rng::seed_from_u64(2);
        let mut pools = NoncePools::new(&mut rng);
        let made = pools.make(T0, &name("c1"), 3, &mut rng);
        assert!(pools.take(T0.plus(NONCE_LIFE_MILLIS), &name("c1"), made[0].nonce).is_some());
        assert!(pools.take(T0.plus(NONCE_LIFE_MILLIS + 1), &name("c1"), made[1].nonce).is_none());
        assert!(pools.take(T0, &name("c1"), made[1].nonce).is_none(), "an expired pair came back");
        assert!(pools.take(MonotonicMillis(T0.0 - 1), &name("c1"), made[2].nonce).is_none(), "the clock went back");
    }

    #[test]
    fn expired_pairs_are_wiped_without_being_asked_for() {
        let mut rng = ChaCha20Rng::seed_from_u64(3);
        let mut pools = NoncePools::new(&mut rng);
        pools.make(T0, &name("c1"), 4, &mut rng);
        pools.make(T0.plus(10), &name("c2"), 1, &mut rng);
        pools.drop_expired(T0.plus(NONCE_LIFE_MILLIS + 1));
        assert_eq!(pools.len(), 1);
        pools.drop_all();
        assert!(pools.is_empty());
    }

    #[test]
    fn a_full_pool_drops_its_oldest_pair() {
        let mut rng = ChaCha20Rng::seed_from_u64(4);
        let mut pools = NoncePools::new(&mut rng);
        let first = pools.make(T0, &name("c1"), COMMITMENTS_PER_REPLY_MAX + 1, &mut rng);
        assert_eq!(first.len(), COMMITMENTS_PER_REPLY_MAX, "one reply is bounded");
        while pools.len() < NONCE_POOL_MAX {
            pools.make(T0, &name("c1"), COMMITMENTS_PER_REPLY_MAX, &mut rng);
        }
        let last = pools.make(T0, &name("c1"), 1, &mut rng);
        assert_eq!(pools.len(), NONCE_POOL_MAX);
        assert!(pools.take(T0, &name("c1"), first[0].nonce).is_none());
        assert!(pools.take(T0, &name("c1"), first[1].nonce).is_some());
        assert!(pools.take(T0, &name("c1"), last[0].nonce).is_some());
    }

    #[test]
    fn pairs_do_not_print_themselves() {
        let mut rng = ChaCha20Rng::seed_from_u64(5);
        let maker = NonceMaker::new(&mut rng);
        let pairs = maker.make(1, &mut rng);
        assert!(format!("{:?} {maker:?}", pairs[0]).matches("<redacted>").count() == 2);
    }
}
