//! The members and key sizes that generation serves.

use crate::rsa::number::hash;
use crate::rsa::{KeySize, Members, SiteSet};

/// The most sets of nodes. With more, the summands of a prime could add up to over L/2 bits, so the roster is
/// refused.
const SETS_MAX: usize = 64;

/// Members and a key size for which a key can be generated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Parameters {
    pub(super) members: Members,
    pub(super) size: KeySize,
}

/// A key that the nodes cannot generate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unsupported {
    /// The key is too long.
    #[error("the nodes cannot generate an RSA key of {bits} bits: choose 2048 or 3072 bits")]
    Size {
        /// The length that was asked for.
        bits: u32,
    },
    /// t - 1 liars would not be a minority, or the key would have too many shares.
    #[error(
        "{threshold} of {sites} nodes cannot generate an RSA key: a threshold of 2 needs 3 to 15 nodes, 3 needs 5 to 11, 4 needs 7 or 8, and no higher one is supported"
    )]
    Roster {
        /// t.
        threshold: u8,
        /// n.
        sites: u8,
    },
}

impl Parameters {
    /// Checks that these members can generate a key of this size.
    ///
    /// # Errors
    /// The size is neither 2048 nor 3072 bits, n is below 2t - 1, or the key would have more than 64 shares.
    pub fn new(members: Members, size: KeySize) -> Result<Self, Unsupported> {
        if !matches!(size, KeySize::Rsa2048 | KeySize::Rsa3072) {
            return Err(Unsupported::Size { bits: size.bits() });
        }
        let (threshold, sites) = (members.threshold(), members.sites().len() as u8);
        if sites < 2 * threshold - 1 || members.share_sets().len() > SETS_MAX {
            return Err(Unsupported::Roster { threshold, sites });
        }
        Ok(Self { members, size })
    }

    /// Returns the members, all of which take part.
    #[must_use]
    pub const fn members(self) -> Members {
        self.members
    }

    /// Returns the hash that identifies one attempt. `order` is the digest of the officers' order.
    #[must_use]
    pub fn context(self, cluster: &[u8; 32], order: &[u8; 32], credential: &[u8; 16], epoch: u32) -> [u8; 32] {
        let (epoch, bits) = (epoch.to_be_bytes(), (self.size.bits() as u16).to_be_bytes());
        let (threshold, sites) = ([self.members.threshold()], self.members.sites().encode());
        hash("gen-context", &[cluster, order, credential, &epoch, &bits, &threshold, &sites])
    }
}

/// One member's place in an attempt.
#[derive(Clone, Copy)]
pub(super) struct Seat {
    pub(super) members: Members,
    pub(super) size: KeySize,
    pub(super) site: u8,
}

impl Seat {
    /// Returns all members, ascending.
    pub(super) fn sites(self) -> impl Iterator<Item = u8> {
        self.members.sites().iter()
    }

    /// Returns the sets that this site is in, in order.
    pub(super) fn sets(self) -> Vec<SiteSet> {
        self.members.share_sets_of(self.site)
    }

    /// Returns the number of members before `site`.
    pub(super) fn position(self, site: u8) -> usize {
        self.sites().filter(|other| *other < site).count()
    }
}

/// Returns the sites of `set` in cyclic order, beginning with its member `first`.
pub(super) fn cycle(set: SiteSet, first: u8) -> impl Iterator<Item = u8> {
    set.iter().filter(move |site| *site >= first).chain(set.iter().filter(move |site| *site < first))
}
