//! The public data of a key and of its shares.

use frost_ed25519::Error;
use frost_ed25519::keys::{KeyPackage, PublicKeyPackage, VerifyingShare};

use super::{identifier, site_of};
use crate::rsa::SiteSet;

/// The public key and the verifying share of each site that has a share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicPackage(pub(crate) PublicKeyPackage);

impl PublicPackage {
    /// Reads a serialized `PublicKeyPackage` of frost-core.
    ///
    /// # Errors
    /// When it is none.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        PublicKeyPackage::deserialize(bytes).map(Self)
    }

    /// As [`Self::decode`] reads it.
    ///
    /// # Errors
    /// When a site's share is zero, which has no encoding.
    pub fn encode(&self) -> Result<Vec<u8>, Error> {
        self.0.serialize()
    }

    /// The public key.
    #[must_use]
    pub fn group_key(&self) -> Option<[u8; 32]> {
        self.0.verifying_key().serialize().ok()?.try_into().ok()
    }

    /// Returns the threshold, if the package states it.
    #[must_use]
    pub fn threshold(&self) -> Option<u16> {
        self.0.min_signers()
    }

    /// Returns the number of verifying shares, whichever nodes they belong to.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.verifying_shares().len()
    }

    /// Whether there is no verifying share.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.verifying_shares().is_empty()
    }

    /// The sites that have shares; `None` if a share is of no site.
    #[must_use]
    pub fn sites(&self) -> Option<SiteSet> {
        self.0
            .verifying_shares()
            .keys()
            .try_fold(SiteSet::EMPTY, |sites, identifier| Some(sites.with(site_of(identifier)?)))
    }

    /// The public image of a site's share.
    #[must_use]
    pub fn verifying_share(&self, site: u8) -> Option<[u8; 32]> {
        self.0.verifying_shares().get(&identifier(site))?.serialize().ok()?.try_into().ok()
    }

    /// The same with a verifying share more.
    ///
    /// # Errors
    /// When it is no point of the group.
    pub fn with_verifying_share(&self, site: u8, share: &[u8; 32]) -> Result<Self, Error> {
        let mut shares = self.0.verifying_shares().clone();
        shares.insert(identifier(site), VerifyingShare::deserialize(share)?);
        Ok(Self(PublicKeyPackage::new(shares, *self.0.verifying_key(), self.0.min_signers())))
    }
}

/// Returns the node that the share belongs to.
#[must_use]
pub fn site_of_share(share: &KeyPackage) -> Option<u8> {
    site_of(share.identifier())
}

/// The public image of a share.
#[must_use]
pub fn verifying_share(share: &KeyPackage) -> Option<[u8; 32]> {
    share.verifying_share().serialize().ok()?.try_into().ok()
}
