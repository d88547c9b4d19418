//! Refresh: the members, who may change, get new shares of the same keys.
//!
//! The idea is from Rabin's proactive RSA: t nodes, the dealers, each deal the exponent with which they would sign. One
//! attempt serves many keys, and all new members take part. The crate's `README.md` specifies it under "Refresh".
//!
//! 1. The log opens an [`Attempt`] with a new epoch.
//! 2. Each dealer draws its seeds ([`Dealing::new`]), and logs their hashes ([`Dealing::hashes`]).
//! 3. Each dealer seals the seeds to their nodes ([`Dealing::seeds_for`]). Each member checks the seeds of every
//!    dealer, its own included ([`Seeds::take`]).
//! 4. Each dealer erases its seeds, and logs the remainder of its exponent with new images ([`Dealing::into_pieces`]).
//! 5. Every node derives each key's new state ([`Candidate::new`]). Each member checks the product of the images and
//!    derives its shares ([`Seeds::shares`]). It stores them, checks them with [`Seeds::read_back`], drops its
//!    [`Seeds`], and logs the [`Attempt::outcome`].
//! 6. The last of these confirmations switches to the new epoch.
//!
//! The caller deals only for an attempt that is open in the replicated state, and drops [`Dealing`] and [`Seeds`] when
//! that attempt ends. Neither can be stored, so a node that restarts must abort.

use std::collections::{BTreeMap, BTreeSet};

use crypto_bigint::{BoxedUint, Resize as _};
use rand_core::CryptoRngCore;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::decode::{DecodeError, Reader};
use super::group::Element;
use super::number::{Secret, append, hash, integer};
use super::order::KeyOrder;
use super::packet::{Packet, dealt_share};
use super::public_key::{KeyId, PublicKey};
use super::shares::{Ready, Shares, SharesError};
use super::sign::SignError;
use super::sites::{Members, SignersError, SiteSet};
use super::size::KeySize;
use super::state::KeyState;

/// The largest total [`weight`] of an attempt with several keys. It equals 64 keys of 2048 bits at 3 of 5, and bounds
/// the duration of a step and the size of a log entry.
pub const WEIGHT_MAX: u32 = 384;

/// Returns a member's cost of refreshing one key: its number of shares, times the cube of the key's length over 2048
/// bits, rounded up.
#[must_use]
pub fn weight(size: KeySize, members: Members) -> u32 {
    let held = members.sites().first().map_or(0, |site| members.share_sets_of(site).len());
    (held as u32 * (size.bits() / 1024).pow(3)).div_ceil(8)
}

/// Why a site cannot go on with an attempt.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RefreshError {
    /// The site is not among the new members.
    #[error("node {0} is not a member in this refresh")]
    NoMember(u8),
    /// The site is not among the dealers.
    #[error("node {0} is not a dealer in this refresh")]
    NoDealer(u8),
    /// The key is listed twice, its epoch is not older than the attempt, or the dealers are not t of its members.
    #[error("the key {0} cannot be part of this refresh")]
    UnfitKey(KeyId),
    /// Values of two attempts, sites or keys were mixed: a fault of the caller.
    #[error("these values belong to another refresh, node or key")]
    Mismatch,
    /// The seeds or pieces of these dealers have not arrived.
    #[error("the refresh is still waiting for the dealers {0}")]
    Awaited(SiteSet),
    /// This dealer's own shares of a key are missing or damaged.
    #[error("this node cannot deal the key {key}")]
    OldShares {
        /// Which key.
        key: KeyId,
        /// What is wrong with its shares.
        source: SignError,
    },
    /// The seeds of this dealer are not those whose hashes it logged.
    #[error("the seeds from node {0} do not match the hashes that it logged; investigate that node")]
    WrongSeeds(u8),
    /// This dealer logged an image that does not match the share derived from the seeds.
    #[error("node {0} logged an invalid commitment to a new share; investigate that node")]
    WrongImage(u8),
    /// Width or product fails for this key. Every site can check that, and one of the dealers is at fault.
    #[error("the new shares do not add up to the key {0}; investigate the dealers")]
    WrongKey(KeyId),
    /// The record that was read back from disk differs from the new shares.
    #[error("the new shares were not stored correctly; check this node's disk")]
    Stored(#[source] SharesError),
}

/// One attempt at a refresh: the new epoch, the new members, and the t of them that deal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Attempt {
    epoch: u32,
    members: Members,
    dealers: SiteSet,
}

impl Attempt {
    /// Describes an attempt. No earlier import or attempt may have used `epoch`.
    ///
    /// # Errors
    /// The dealers are not t of the members.
    pub fn new(epoch: u32, members: Members, dealers: SiteSet) -> Result<Self, SignersError> {
        members.check_signers(dealers)?;
        Ok(Self { epoch, members, dealers })
    }

    /// The epoch of the new shares.
    #[must_use]
    pub const fn epoch(self) -> u32 {
        self.epoch
    }

    /// Returns the members that receive new shares.
    #[must_use]
    pub const fn members(self) -> Members {
        self.members
    }

    /// Returns the dealers.
    #[must_use]
    pub const fn dealers(self) -> SiteSet {
        self.dealers
    }

    /// Returns the value that every member confirms: a hash of the new states of all keys, in the order of the attempt.
    #[must_use]
    pub fn outcome<'a>(self, states: impl IntoIterator<Item = &'a KeyState>) -> [u8; 32] {
        let mut keys = Vec::new();
        for state in states {
            keys.extend(state.key().id().0);
            state.append_sharing(&mut keys);
        }
        hash("confirm", &[&self.epoch.to_be_bytes(), &self.members.sites().encode(), &keys])
    }

    fn check_dealer(self, site: u8) -> Result<(), RefreshError> {
        if self.dealers.contains(site) { Ok(()) } else { Err(RefreshError::NoDealer(site)) }
    }

    fn check_key(self, old: &KeyState) -> Result<(), RefreshError> {
        let fits = old.epoch() < self.epoch && old.members().check_signers(self.dealers).is_ok();
        if fits { Ok(()) } else { Err(RefreshError::UnfitKey(old.key().id())) }
    }

    /// Returns the dealers that are not in `present`.
    fn missing(self, present: impl Iterator<Item = u8>) -> SiteSet {
        self.dealers.without(present.fold(SiteSet::EMPTY, SiteSet::with))
    }

    fn seed_hash(self, dealer: u8, set: SiteSet, seed: &[u8; 32]) -> [u8; 32] {
        hash("seed", &[&self.epoch.to_be_bytes(), &u16::from(dealer).to_be_bytes(), &set.encode(), seed])
    }
}

/// A dealer's commitment to its seeds: a hash for each new share, in the order of their sets. It is public.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SeedHashes(Vec<[u8; 32]>);

impl SeedHashes {
    /// The hashes one after the other.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.0.concat()
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// The input does not have exactly one hash for each set of the attempt.
    pub fn decode(attempt: Attempt, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("the hashes of a dealer's seeds", bytes);
        let hashes = attempt.members.share_sets().iter().map(|_| reader.array()).collect::<Result<_, _>>()?;
        reader.end()?;
        Ok(Self(hashes))
    }
}

/// One dealer's secrets until it logs its pieces: a seed for each new share, also for those that it will not hold.
///
/// # Security
/// With the log, these seeds give the dealer's old exponent. They are wiped when this is dropped or turned into pieces,
/// and cannot be printed, copied or stored.
pub struct Dealing {
    attempt: Attempt,
    dealer: u8,
    /// In the order of all sets.
    seeds: Packet,
    /// Each key with its remainder. Remainders are computed once, together with the seeds: two remainders of one key
    /// under the same seeds would show the difference of two exponents.
    keys: Vec<(PublicKey, BoxedUint)>,
}

impl ZeroizeOnDrop for Dealing {}

impl Dealing {
    /// Draws the seeds of `dealer`. `keys` has the current state and the dealer's shares of each key, in the order of
    /// the attempt. Nothing is exponentiated.
    ///
    /// # Errors
    /// The site is not a dealer, a key does not fit the attempt, or the site lacks shares of it.
    pub fn new<'a>(
        attempt: Attempt,
        dealer: u8,
        keys: impl IntoIterator<Item = (&'a KeyState, &'a Shares)>,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Self, RefreshError> {
        attempt.check_dealer(dealer)?;
        // The seeds also depend on the secret exponents, so a predictable random source does not reveal them.
        let mut master = Zeroizing::new([0_u8; 32]);
        rng.fill_bytes(&mut *master);
        let (mut exponents, mut seen) = (Vec::new(), BTreeSet::new());
        for (state, shares) in keys {
            let (key, id) = (state.key(), state.key().id());
            attempt.check_key(state)?;
            if !seen.insert(id) {
                return Err(RefreshError::UnfitKey(id));
            }
            if shares.site() != dealer {
                return Err(RefreshError::Mismatch);
            }
            let exponent = shares.check_record(state).map_err(SignError::from);
            let exponent = exponent.and_then(|()| shares.sum(state, attempt.dealers));
            let exponent = exponent.map_err(|source| RefreshError::OldShares { key: id, source })?;
            let mut bytes = Zeroizing::new(Vec::with_capacity(key.size().share_bytes()));
            append(&mut bytes, &exponent, key.size().share_bytes());
            *master = hash("hedge", &[&*master, &bytes]);
            exponents.push((key, exponent));
        }

        let (sets, members) = (attempt.members.share_sets(), attempt.members.sites().encode());
        let draw = |set: &SiteSet| hash("draw", &[&*master, &attempt.epoch.to_be_bytes(), &members, &set.encode()]);
        let seeds = Packet { seeds: sets.iter().map(draw).collect() };
        let keys = exponents.into_iter().map(|(key, mut rest)| {
            rest.wrapping_add_assign(offset(key.size()));
            for (set, seed) in sets.iter().zip(&seeds.seeds) {
                rest.wrapping_sub_assign(&*dealt_share(key, *set, seed));
            }
            (key.clone(), BoxedUint::clone(&rest))
        });
        Ok(Self { attempt, dealer, keys: keys.collect(), seeds })
    }

    /// Returns the hashes that the dealer logs before it sends any seed.
    #[must_use]
    pub fn hashes(&self) -> SeedHashes {
        let seeds = self.attempt.members.share_sets().into_iter().zip(&self.seeds.seeds);
        SeedHashes(seeds.map(|(set, seed)| self.attempt.seed_hash(self.dealer, set, seed)).collect())
    }

    /// The seeds of the shares that `member` will hold, and no others. Seal them to that member's one-time key.
    ///
    /// # Errors
    /// The site is not a member.
    pub fn seeds_for(&self, member: u8) -> Result<Packet, RefreshError> {
        if !self.attempt.members.sites().contains(member) {
            return Err(RefreshError::NoMember(member));
        }
        // A reallocation would leave seeds in freed memory.
        let mut packet = Packet { seeds: Vec::with_capacity(self.seeds.seeds.len()) };
        let seeds = self.attempt.members.share_sets().into_iter().zip(&self.seeds.seeds);
        packet.seeds.extend(seeds.filter(|(set, _)| set.contains(member)).map(|(_, seed)| *seed));
        Ok(packet)
    }

    /// Wipes the dealer's seeds, and returns the piece to log for each key, in the order of the attempt. `received` has
    /// the seeds that the dealer accepted as a member. Seal the seeds for all members first.
    ///
    /// # Errors
    /// `received` is incomplete, or of another site or attempt. The seeds are wiped all the same.
    pub fn into_pieces(self, received: &Seeds) -> Result<Vec<Piece>, RefreshError> {
        self.into_piece_makers(received)?.into_iter().map(|make| make()).collect()
    }

    /// As [`Self::into_pieces`], but leaves each key's arithmetic to the caller, who may spread it over several cores.
    ///
    /// # Errors
    /// `received` is of another site or attempt.
    pub fn into_piece_makers(
        self,
        received: &Seeds,
    ) -> Result<Vec<impl FnOnce() -> Result<Piece, RefreshError> + Send>, RefreshError> {
        let Self { attempt, dealer, seeds, keys } = self;
        drop(seeds);
        if (received.attempt, received.site) != (attempt, dealer) {
            return Err(RefreshError::Mismatch);
        }
        let maker = |(key, remainder): (PublicKey, BoxedUint)| {
            move || {
                let sets = attempt.members.share_sets_used_by(dealer, attempt.dealers);
                let shares = received.sums(&key)?;
                let images = sets.iter().map(|set| (*set, key.group().power(key.base(), &shares[set]))).collect();
                Ok(Piece { attempt, dealer, key, remainder, images })
            }
        };
        Ok(keys.into_iter().map(maker).collect())
    }
}

/// 2^X, which keeps a remainder positive.
fn offset(size: KeySize) -> BoxedUint {
    BoxedUint::one().resize_unchecked(size.bits()).wrapping_shl_vartime(size.share_bits())
}

/// One dealer's public log entry for one key: the remainder of its exponent after the shares that it dealt, and the
/// images of the new shares that it would sign with.
#[derive(Clone, PartialEq, Eq)]
pub struct Piece {
    attempt: Attempt,
    dealer: u8,
    key: PublicKey,
    remainder: BoxedUint,
    images: Vec<(SiteSet, Element)>,
}

impl Piece {
    /// The remainder, in one byte more than a share has, and the images in the order of their sets.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        append(&mut out, &self.remainder, self.key.size().share_bytes() + 1);
        out.extend(self.images.iter().flat_map(|(_, image)| image.encode()));
        out
    }

    /// Reads what [`Self::encode`] wrote at `dealer`.
    ///
    /// # Errors
    /// The encoding is malformed, or `dealer` is not a dealer of the attempt.
    pub fn decode(attempt: Attempt, dealer: u8, key: &PublicKey, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("a dealer's piece of an RSA key", bytes);
        attempt.check_dealer(dealer).map_err(|_| reader.range("the dealer"))?;
        let remainder = integer(reader.bytes(key.size().share_bytes() + 1)?, key.bits());
        let mut images = Vec::new();
        for set in attempt.members.share_sets_used_by(dealer, attempt.dealers) {
            let image = key.group().decode(reader.bytes(key.size().bytes())?);
            images.push((set, image.ok_or_else(|| reader.range("a share commitment"))?));
        }
        reader.end()?;
        Ok(Self { attempt, dealer, key: key.clone(), remainder, images })
    }
}

impl std::fmt::Debug for Piece {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Piece").field("dealer", &self.dealer).field("key", &self.key).finish_non_exhaustive()
    }
}

/// The new epoch of one key, as the pieces of all dealers describe it. It is public, and counts only once every member
/// has confirmed it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Candidate {
    attempt: Attempt,
    order: KeyOrder,
    state: KeyState,
}

impl Candidate {
    /// Puts the pieces together, one of each dealer in any order, and checks the width. Nothing is exponentiated.
    ///
    /// # Errors
    /// [`RefreshError::WrongKey`] if the width is wrong; others if the arguments do not belong together.
    pub fn new<'a>(
        attempt: Attempt,
        old: &KeyState,
        pieces: impl IntoIterator<Item = &'a Piece>,
    ) -> Result<Self, RefreshError> {
        attempt.check_key(old)?;
        let key = old.key();
        let (mut delta, mut images, mut dealers) = (old.delta().clone(), BTreeMap::new(), BTreeSet::new());
        for piece in pieces {
            if piece.attempt != attempt || piece.key != *key || !dealers.insert(piece.dealer) {
                return Err(RefreshError::Mismatch);
            }
            // Delta is about as long as N and a remainder about half as long, so the sum does not wrap.
            delta.wrapping_add_assign(&piece.remainder);
            delta.wrapping_sub_assign(offset(key.size()));
            images.extend(piece.images.iter().cloned());
        }
        let missing = attempt.missing(dealers.into_iter());
        if !missing.is_empty() {
            return Err(RefreshError::Awaited(missing));
        }
        let order = KeyOrder { key: key.clone(), members: attempt.members, delta, images: Vec::from_iter(images) };
        let state = order.state(attempt.epoch).map_err(|_| RefreshError::WrongKey(key.id()))?;
        Ok(Self { attempt, order, state })
    }

    /// Returns the key's public state if the attempt succeeds.
    #[must_use]
    pub const fn state(&self) -> &KeyState {
        &self.state
    }

    /// Checks that the new shares make up the key, with one exponentiation.
    ///
    /// # Errors
    /// [`RefreshError::WrongKey`].
    pub fn check(&self) -> Result<(), RefreshError> {
        if self.order.has_product() { Ok(()) } else { Err(RefreshError::WrongKey(self.order.key.id())) }
    }
}

/// The seeds that one member has taken from the dealers. Its new shares of every key follow from them.
///
/// # Security
/// They are wiped when this is dropped, and cannot be printed, copied, stored or taken out again.
pub struct Seeds {
    attempt: Attempt,
    site: u8,
    packets: BTreeMap<u8, Packet>,
}

impl ZeroizeOnDrop for Seeds {}

impl Seeds {
    /// Creates a member's empty collection of seeds.
    ///
    /// # Errors
    /// The site is not a member.
    pub fn new(attempt: Attempt, site: u8) -> Result<Self, RefreshError> {
        if !attempt.members.sites().contains(site) {
            return Err(RefreshError::NoMember(site));
        }
        Ok(Self { attempt, site, packets: BTreeMap::new() })
    }

    /// Takes the seeds that `dealer` sent, if they match the hashes that it logged. Taking them twice changes nothing.
    ///
    /// # Errors
    /// The seeds do not match the hashes, or `dealer` is not a dealer of the attempt.
    pub fn take(&mut self, dealer: u8, hashes: &SeedHashes, packet: Packet) -> Result<(), RefreshError> {
        self.attempt.check_dealer(dealer)?;
        let sets = self.attempt.members.share_sets();
        if hashes.0.len() != sets.len() {
            return Err(RefreshError::Mismatch);
        }
        let own: Vec<_> = sets.into_iter().zip(&hashes.0).filter(|(set, _)| set.contains(self.site)).collect();
        let matches =
            |((set, logged), seed): (&(SiteSet, &[u8; 32]), _)| self.attempt.seed_hash(dealer, *set, seed) == **logged;
        // The logged hashes keep a dealer from giving the members of one set different seeds.
        if own.len() != packet.seeds.len() || !own.iter().zip(&packet.seeds).all(matches) {
            return Err(RefreshError::WrongSeeds(dealer));
        }
        self.packets.entry(dealer).or_insert(packet);
        Ok(())
    }

    /// The dealers whose seeds have not been taken yet.
    #[must_use]
    pub fn missing(&self) -> SiteSet {
        self.attempt.missing(self.packets.keys().copied())
    }

    /// Runs [`Candidate::check`], and returns the member's new shares of that key. Store them beside the old ones.
    /// [`Self::read_back`] then checks them against their marks.
    ///
    /// # Errors
    /// The check fails, seeds are missing, or the candidate is of another attempt.
    pub fn shares(&self, candidate: &Candidate) -> Result<Shares, RefreshError> {
        let shares = self.unchecked_shares(candidate)?;
        candidate.check()?;
        Ok(shares)
    }

    /// Checks the record that was read back from disk against the new marks. The member confirms only after this has
    /// succeeded for every key.
    ///
    /// # Errors
    /// [`RefreshError::WrongImage`] if a dealer is at fault, [`RefreshError::Stored`] if the disk is.
    pub fn read_back(&self, candidate: &Candidate, stored: &[u8]) -> Result<Ready, RefreshError> {
        let mut expected = self.unchecked_shares(candidate)?;
        match Shares::read_back(stored, &candidate.state) {
            Ok((_, ready)) if ready.site() == self.site => Ok(ready),
            Ok(_) => Err(RefreshError::Mismatch),
            Err(error) => {
                // The shares in memory tell the two causes apart: if they miss their marks too, a dealer has logged a
                // false image.
                let unfit = expected.check(&candidate.state).map_err(RefreshError::Stored)?;
                let dealer = unfit.first().and_then(|set| set.and(self.attempt.dealers).first());
                Err(dealer.map_or(RefreshError::Stored(error), RefreshError::WrongImage))
            }
        }
    }

    fn unchecked_shares(&self, candidate: &Candidate) -> Result<Shares, RefreshError> {
        if candidate.attempt != self.attempt {
            return Err(RefreshError::Mismatch);
        }
        let key = candidate.state.key();
        Ok(Shares {
            key: key.id(),
            epoch: self.attempt.epoch,
            site: self.site,
            size: key.size(),
            shares: self.sums(key)?,
        })
    }

    /// For each set that the member is in, the sum of what all dealers dealt to it.
    fn sums(&self, key: &PublicKey) -> Result<BTreeMap<SiteSet, Secret>, RefreshError> {
        if !self.missing().is_empty() {
            return Err(RefreshError::Awaited(self.missing()));
        }
        let sum = |(place, set): (usize, SiteSet)| {
            let mut sum = Zeroizing::new(BoxedUint::zero_with_precision(key.bits()));
            for packet in self.packets.values() {
                sum.wrapping_add_assign(&*dealt_share(key, set, &packet.seeds[place]));
            }
            (set, sum)
        };
        Ok(self.attempt.members.share_sets_of(self.site).into_iter().enumerate().map(sum).collect())
    }
}
