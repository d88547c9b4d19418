//! Sets of nodes, and the assignment of shares to them.

use std::fmt;

/// The highest number that a site can have; the lowest is 1.
pub const SITE_MAX: u8 = 15;
/// The most shares that a key is cut into. Each costs its nodes an exponentiation at an import and at each refresh.
pub const SHARES_MAX: usize = 256;

/// A set of sites. Sets are in the order of their lists: {1, 2}, {1, 3}, {2, 3}.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct SiteSet(u16);

/// An invalid list of nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SiteSetError {
    /// The id is outside 1 to [`SITE_MAX`].
    #[error("there is no node {0}: node ids are 1 to {SITE_MAX}")]
    NoSuchSite(u16),
    /// The same site twice, or a smaller number after a larger one.
    #[error("node {0} is out of order: a set must list each node once, in ascending order")]
    NotAscending(u16),
}

impl SiteSet {
    /// The set without sites.
    pub const EMPTY: Self = Self(0);

    /// Makes a set of an ascending list.
    ///
    /// # Errors
    /// An id is out of range, or the list is not strictly ascending.
    pub fn new(sites: &[u8]) -> Result<Self, SiteSetError> {
        Self::from_numbers(sites.iter().map(|site| u16::from(*site)))
    }

    pub(super) fn from_numbers(sites: impl Iterator<Item = u16>) -> Result<Self, SiteSetError> {
        let mut set = Self::EMPTY;
        for number in sites {
            let site = u8::try_from(number)
                .ok()
                .filter(|site| (1..=SITE_MAX).contains(site))
                .ok_or(SiteSetError::NoSuchSite(number))?;
            if set.last().is_some_and(|last| last >= site) {
                return Err(SiteSetError::NotAscending(number));
            }
            set = set.with(site);
        }
        Ok(set)
    }

    /// Returns the set with `site` added. An id that is out of range is ignored.
    #[must_use]
    pub const fn with(self, site: u8) -> Self {
        if site == 0 || site > SITE_MAX { self } else { Self(self.0 | 1 << site) }
    }

    /// The sites that are in both sets.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The sites of this set that are not in the other.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Whether the site is in the set.
    #[must_use]
    pub const fn contains(self, site: u8) -> bool {
        site <= SITE_MAX && self.0 & 1 << site != 0
    }

    /// Whether all sites of this set are in the other.
    #[must_use]
    pub const fn is_subset(self, other: Self) -> bool {
        self.without(other).is_empty()
    }

    /// Returns the number of nodes in the set.
    #[must_use]
    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether the set has no site.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The site with the smallest number.
    #[must_use]
    pub fn first(self) -> Option<u8> {
        self.iter().next()
    }

    fn last(self) -> Option<u8> {
        self.iter().last()
    }

    /// The sites, ascending.
    pub fn iter(self) -> impl Iterator<Item = u8> {
        (1..=SITE_MAX).filter(move |site| self.contains(*site))
    }

    /// All subsets with `size` sites, in order.
    #[must_use]
    pub fn subsets(self, size: usize) -> Vec<Self> {
        if size == 0 {
            return vec![Self::EMPTY];
        }
        let mut found = Vec::new();
        let mut rest = self;
        for site in self.iter() {
            rest = rest.without(Self::EMPTY.with(site));
            found.extend(rest.subsets(size - 1).into_iter().map(|subset| subset.with(site)));
        }
        found
    }

    /// The count in one byte, then each site in two.
    pub(super) fn encode(self) -> Vec<u8> {
        let count = u8::try_from(self.len()).unwrap_or(SITE_MAX);
        std::iter::once(count).chain(self.iter().flat_map(|site| u16::from(site).to_be_bytes())).collect()
    }
}

impl Ord for SiteSet {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.iter().cmp(other.iter())
    }
}

impl PartialOrd for SiteSet {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for SiteSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

impl fmt::Display for SiteSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, site) in self.iter().enumerate() {
            write!(f, "{}{site}", if place == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

/// The n sites that hold a key, and t, the number of them that sign.
///
/// The key is cut into one share for each set of n - t + 1 members, and exactly these hold it. So any t sites have
/// all shares between them, and any t - 1 lack one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Members {
    threshold: u8,
    sites: SiteSet,
}

/// An unsupported threshold or number of members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MembersError {
    /// With t below 2 one node could sign alone, and with t = n the loss of one node would lose the key.
    #[error(
        "{threshold} of {members} nodes cannot hold an RSA key: the threshold must be at least 2 and less than the number of nodes"
    )]
    Threshold {
        /// t.
        threshold: u8,
        /// n.
        members: usize,
    },
    /// The key would have more than [`SHARES_MAX`] shares.
    #[error(
        "{threshold} of {members} nodes would need {shares} shares of an RSA key, but the limit is {SHARES_MAX}: use fewer nodes or another threshold"
    )]
    TooManyShares {
        /// t.
        threshold: u8,
        /// n.
        members: usize,
        /// How many sets of n - t + 1 members there are.
        shares: usize,
    },
}

/// Sites that cannot sign together.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("nodes {signers} cannot sign together: signing needs exactly {threshold} of the nodes {members}")]
pub struct SignersError {
    /// The requested signers.
    pub signers: SiteSet,
    /// The required number of signers.
    pub threshold: u8,
    /// The members of the key.
    pub members: SiteSet,
}

impl Members {
    /// Checks that t of these sites can hold a key.
    pub fn new(threshold: u8, sites: SiteSet) -> Result<Self, MembersError> {
        let members = sites.len();
        if threshold < 2 || usize::from(threshold) >= members {
            return Err(MembersError::Threshold { threshold, members });
        }
        // There are as many sets of n - t + 1 members as of t - 1.
        let shares = (1..usize::from(threshold)).fold(1, |sets, chosen| sets * (members + 1 - chosen) / chosen);
        if shares > SHARES_MAX {
            return Err(MembersError::TooManyShares { threshold, members, shares });
        }
        Ok(Self { threshold, sites })
    }

    /// t: how many members sign.
    #[must_use]
    pub const fn threshold(self) -> u8 {
        self.threshold
    }

    /// All members.
    #[must_use]
    pub const fn sites(self) -> SiteSet {
        self.sites
    }

    /// For each share the set of its nodes, in order.
    #[must_use]
    pub fn share_sets(self) -> Vec<SiteSet> {
        self.sites.subsets(self.sites.len() + 1 - usize::from(self.threshold))
    }

    /// The sets of the shares that one site holds, in order.
    #[must_use]
    pub fn share_sets_of(self, site: u8) -> Vec<SiteSet> {
        self.share_sets().into_iter().filter(|set| set.contains(site)).collect()
    }

    /// Returns the sets whose shares `site` uses, in order. Each share is used by its first node among `signers`.
    #[must_use]
    pub fn share_sets_used_by(self, site: u8, signers: SiteSet) -> Vec<SiteSet> {
        self.share_sets().into_iter().filter(|set| set.and(signers).first() == Some(site)).collect()
    }

    /// Checks that these are t members.
    ///
    /// # Errors
    /// The number of signers is not t, or one of them is not a member.
    pub fn check_signers(self, signers: SiteSet) -> Result<(), SignersError> {
        if signers.len() == usize::from(self.threshold) && signers.is_subset(self.sites) {
            Ok(())
        } else {
            Err(SignersError { signers, threshold: self.threshold, members: self.sites })
        }
    }
}
