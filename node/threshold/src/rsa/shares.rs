//! One node's shares of a key: derived from a packet, stored, and read back.

use std::collections::BTreeMap;

use crypto_bigint::CtEq as _;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::decode::{DecodeError, Reader};
use super::number::{Secret, append, integer};
use super::packet::{Packet, dealt_share};
use super::public_key::KeyId;
use super::sites::{SHARES_MAX, SITE_MAX, SiteSet};
use super::size::KeySize;
use super::state::KeyState;

const WHAT: &str = "the shares of an RSA key";
const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 32 + 4 + 2 + 2 + 2;

/// One node's shares of one key in one epoch. Some may be missing: [`Shares::check`] tells which.
///
/// # Security
/// The shares of any t nodes reveal the key. They are wiped when this is dropped, and cannot be printed or copied.
pub struct Shares {
    pub(super) key: KeyId,
    pub(super) epoch: u32,
    pub(super) site: u8,
    pub(super) size: KeySize,
    pub(super) shares: BTreeMap<SiteSet, Secret>,
}

impl ZeroizeOnDrop for Shares {}

/// A mismatch between a share record and the key's public state.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SharesError {
    /// The record cannot be decoded.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The record belongs to another key.
    #[error("these are shares of the key {found}, not of {wanted}")]
    OtherKey {
        /// The key of the shares.
        found: KeyId,
        /// The key of the state.
        wanted: KeyId,
    },
    /// The record belongs to another epoch.
    #[error("these are shares of epoch {found}, not of {wanted}")]
    OtherEpoch {
        /// The epoch of the shares.
        found: u32,
        /// The epoch of the state.
        wanted: u32,
    },
    /// The record's node is not a member of this key.
    #[error("node {0} is not a member of this key")]
    NoMember(u8),
    /// The packet is for another node, or its seeds do not match the published images.
    #[error("the packet does not contain the shares that node {0} must hold: deal the key again")]
    OtherPacket(u8),
    /// The shares of these sets are missing, or do not match their marks.
    #[error("{} shares are missing or damaged and must be repaired", .0.len())]
    Lacking(Vec<SiteSet>),
}

/// Evidence that a node has read all its shares of an epoch back from disk, and that they match their marks.
///
/// Only [`Shares::read_back`] creates it. If a node reported readiness any earlier, erasing the old epoch could leave
/// the key with too few shares.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ready {
    key: KeyId,
    epoch: u32,
    site: u8,
}

impl Ready {
    /// Returns the key's id.
    #[must_use]
    pub const fn key(&self) -> KeyId {
        self.key
    }

    /// Returns the epoch.
    #[must_use]
    pub const fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Returns the node.
    #[must_use]
    pub const fn site(&self) -> u8 {
        self.site
    }
}

impl Shares {
    /// The longest encoding.
    pub const ENCODED_MAX: usize = HEADER_BYTES + SHARES_MAX * (1 + 2 * SITE_MAX as usize + 275);

    /// Makes a site's shares from the packet that the officers' tool sealed for it.
    ///
    /// # Errors
    /// The packet is for another node, or its seeds do not match the marks.
    pub fn from_packet(state: &KeyState, site: u8, packet: &Packet) -> Result<Self, SharesError> {
        let mut made = Self::empty(state, site)?;
        let sets = state.members().share_sets_of(site);
        let count = sets.len();
        made.shares =
            sets.into_iter().zip(&packet.seeds).map(|(set, seed)| (set, dealt_share(state.key(), set, seed))).collect();
        if packet.seeds.len() == count && made.check(state)?.is_empty() {
            Ok(made)
        } else {
            Err(SharesError::OtherPacket(site))
        }
    }

    /// The record of a member that has no share yet, or none any more. Repairs fill it.
    ///
    /// # Errors
    /// The site is not a member.
    pub fn empty(state: &KeyState, site: u8) -> Result<Self, SharesError> {
        if !state.members().sites().contains(site) {
            return Err(SharesError::NoMember(site));
        }
        Ok(Self {
            key: state.key().id(),
            epoch: state.epoch(),
            site,
            size: state.key().size(),
            shares: BTreeMap::new(),
        })
    }

    /// The key that these are shares of.
    #[must_use]
    pub const fn key(&self) -> KeyId {
        self.key
    }

    /// The import or refresh that made them.
    #[must_use]
    pub const fn epoch(&self) -> u32 {
        self.epoch
    }

    /// The site that holds them.
    #[must_use]
    pub const fn site(&self) -> u8 {
        self.site
    }

    /// Drops each share that does not match its mark, and returns the sets whose shares the node now lacks.
    ///
    /// # Errors
    /// The shares are of another key or epoch, or the site is not a member.
    pub fn check(&mut self, state: &KeyState) -> Result<Vec<SiteSet>, SharesError> {
        self.check_record(state)?;
        let sets = state.members().share_sets_of(self.site);
        let image = |share: &Secret| state.key().group().power(state.key().base(), share);
        self.shares.retain(|set, share| sets.contains(set) && state.fits_mark(*set, &image(share)));
        Ok(sets.into_iter().filter(|set| !self.shares.contains_key(set)).collect())
    }

    /// Returns true if the share of this set is present.
    #[must_use]
    pub fn has(&self, set: SiteSet) -> bool {
        self.shares.contains_key(&set)
    }

    /// Returns true if `stored` encodes exactly these shares. For shares that were checked against their marks before they
    /// were stored, it does the work of [`Self::read_back`] without an exponentiation.
    #[must_use]
    pub fn is_stored_as(&self, stored: &[u8]) -> bool {
        self.encode().as_slice().ct_eq(stored).to_bool()
    }

    /// Returns whether the record has a share for each of this node's sets. It does not check the marks.
    #[must_use]
    pub fn is_complete(&self, state: &KeyState) -> bool {
        state.members().share_sets_of(self.site).iter().all(|set| self.shares.contains_key(set))
    }

    /// Returns whether the record has the key and epoch of `state`, and all its sets exist in `state`. For a given t, a
    /// complete record therefore matches only the members for which it was made.
    #[must_use]
    pub fn is_of(&self, state: &KeyState) -> bool {
        let sets = state.members().share_sets_of(self.site);
        self.check_record(state).is_ok() && self.shares.keys().all(|set| sets.contains(set))
    }

    /// Checks that the record has the key and epoch of `state`, and belongs to a member. It does not check the marks.
    pub(super) fn check_record(&self, state: &KeyState) -> Result<(), SharesError> {
        let wanted = state.key().id();
        if self.key != wanted || self.size != state.key().size() {
            return Err(SharesError::OtherKey { found: self.key, wanted });
        }
        if self.epoch != state.epoch() {
            return Err(SharesError::OtherEpoch { found: self.epoch, wanted: state.epoch() });
        }
        if !state.members().sites().contains(self.site) {
            return Err(SharesError::NoMember(self.site));
        }
        Ok(())
    }

    /// Decodes a stored record, and checks each share against its mark. The node may then report that it is ready.
    ///
    /// `bytes` must come from the disk, not from the buffer that was written.
    ///
    /// # Errors
    /// A share is damaged or missing. [`Self::decode`] and [`Self::check`] then yield the intact shares and the sets to
    /// repair.
    pub fn read_back(bytes: &[u8], state: &KeyState) -> Result<(Self, Ready), SharesError> {
        let mut read = Self::decode(bytes)?;
        let lacking = read.check(state)?;
        if !lacking.is_empty() {
            return Err(SharesError::Lacking(lacking));
        }
        let ready = Ready { key: read.key, epoch: read.epoch, site: read.site };
        Ok((read, ready))
    }

    /// Encodes the shares for sealing and storage: version, id of the key, epoch, site, bytes of N (2), number of
    /// shares (2), and for each share the set of its nodes and the share.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let sets: Vec<_> = self.shares.keys().map(|set| set.encode()).collect();
        let length = sets.iter().map(|set| set.len() + self.size.share_bytes()).sum::<usize>();
        // A reallocation would leave shares in freed memory.
        let mut out = Zeroizing::new(Vec::with_capacity(HEADER_BYTES + length));
        out.push(VERSION);
        out.extend(self.key.0);
        out.extend(self.epoch.to_be_bytes());
        out.extend(u16::from(self.site).to_be_bytes());
        out.extend((self.size.bytes() as u16).to_be_bytes());
        out.extend((sets.len() as u16).to_be_bytes());
        for (set, share) in sets.iter().zip(self.shares.values()) {
            out.extend(set);
            append(&mut out, share, self.size.share_bytes());
        }
        out
    }

    /// Reads what [`Self::encode`] wrote, for signing. Marks are not checked here: that takes much longer than a
    /// signature.
    ///
    /// # Errors
    /// The encoding is malformed or has an unknown version.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(WHAT, bytes);
        reader.version(VERSION)?;
        let key = KeyId(reader.array()?);
        let epoch = u32::from_be_bytes(reader.array()?);
        let own = u16::from_be_bytes(reader.array()?);
        let site = SiteSet::from_numbers(std::iter::once(own))?.first().ok_or_else(|| reader.range("the site"))?;
        let size = 8 * usize::from(u16::from_be_bytes(reader.array()?));
        let size = KeySize::from_bits(size).ok_or_else(|| reader.range("the length of the key"))?;
        let mut shares = BTreeMap::new();
        for _ in 0..u16::from_be_bytes(reader.array()?) {
            let set = reader.site_set()?;
            if !set.contains(site) || shares.last_key_value().is_some_and(|(last, _)| *last >= set) {
                return Err(reader.range("the set of a share"));
            }
            shares.insert(set, Zeroizing::new(integer(reader.bytes(size.share_bytes())?, size.bits())));
        }
        reader.end()?;
        Ok(Self { key, epoch, site, size, shares })
    }
}
