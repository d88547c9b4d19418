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

/// The shares that one site has of one key in one epoch. Some may be missing: [`Shares::check`] tells which.
///
/// # Security
/// The shares of t sites are the key. They are wiped when this is dropped, and cannot be printed or copied.
pub struct Shares {
    pub(super) key: KeyId,
    pub(super) epoch: u32,
    pub(super) site: u8,
    pub(super) size: KeySize,
    pub(super) shares: BTreeMap<SiteSet, Secret>,
}

impl ZeroizeOnDrop for Shares {}

/// Shares that are not those that the state describes.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SharesError {
    /// Not a record of shares at all.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// Of another modulus.
    #[error("these are shares of the key {found}, not of {wanted}")]
    OtherKey {
        /// The key of the shares.
        found: KeyId,
        /// The key of the state.
        wanted: KeyId,
    },
    /// Of another import or refresh.
    #[error("these are shares of epoch {found}, not of {wanted}")]
    OtherEpoch {
        /// The epoch of the shares.
        found: u32,
        /// The epoch of the state.
        wanted: u32,
    },
    /// Of a site that holds nothing of this key.
    #[error("node {0} is not a member of this key")]
    NoMember(u8),
    /// A packet for another site, or one with other seeds than the officers' tool told all sites of.
    #[error("the packet does not contain the shares that node {0} must hold: deal the key again")]
    OtherPacket(u8),
    /// Shares that are missing or do not fit their marks. These sites hold each of them, in order.
    #[error("{} shares are missing or damaged and must be repaired", .0.len())]
    Lacking(Vec<SiteSet>),
}

/// Leave to log that a site is ready: it has read all its shares of an epoch back from where they are stored, and
/// they fit their marks.
///
/// Only [`Shares::read_back`] gives it. A site that says so too early may leave the key with too few shares when
/// older epochs are erased.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ready {
    key: KeyId,
    epoch: u32,
    site: u8,
}

impl Ready {
    /// Of which key.
    #[must_use]
    pub const fn key(&self) -> KeyId {
        self.key
    }

    /// Of which epoch.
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
    /// The packet is not for this site, or has seeds of other shares than the tool showed to all sites.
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
    /// The site is no member.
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

    /// Drops each share that does not fit its mark, and tells which the site lacks now.
    ///
    /// # Errors
    /// The shares are of another key or epoch, or the site is no member.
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

    /// Whether there is one for each set that the site is in. Their marks are another matter.
    #[must_use]
    pub fn is_complete(&self, state: &KeyState) -> bool {
        state.members().share_sets_of(self.site).iter().all(|set| self.shares.contains_key(set))
    }

    /// Whether `state` has the key and epoch of this record, and a share for each of its sets. Given t, the sets of a
    /// complete record admit only the members that it was made for.
    #[must_use]
    pub fn is_of(&self, state: &KeyState) -> bool {
        let sets = state.members().share_sets_of(self.site);
        self.check_record(state).is_ok() && self.shares.keys().all(|set| sets.contains(set))
    }

    /// Whether the record names this member, key and epoch. The marks are another matter.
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

    /// Reads a site's shares back from disk and checks each against its mark. After this the site may say that it is
    /// ready.
    ///
    /// Give it what the disk gave, not what was written.
    ///
    /// # Errors
    /// A share is damaged or missing: [`Self::decode`] and [`Self::check`] give the others, and which to have repaired.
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
    /// shares (2), and for each share the set of its holders and the share.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let sets: Vec<_> = self.shares.keys().map(|set| set.encode()).collect();
        let length = sets.iter().map(|set| set.len() + self.size.share_bytes()).sum::<usize>();
        // Growing would leave a copy behind.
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
    /// Anything else.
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
