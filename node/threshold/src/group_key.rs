//! The public half of a key.

use ed25519_dalek::VerifyingKey;

use crate::ed25519::{self, PublicPackage};
use crate::rsa::{DecodeError, KeyState, SiteSet};
use crate::{PublicKeyBytes, Suite};

/// The public data of a key and of its shares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupKey(pub(crate) Public);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Public {
    Ed25519 { package: PublicPackage, verifying: VerifyingKey, sites: SiteSet },
    Rsa(Box<KeyState>),
}

/// Bytes that are no public half of a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupKeyError {
    /// No `PublicKeyPackage` of frost-core.
    #[error("the public key package cannot be read")]
    Package(#[source] ed25519::Error),
    /// No state of an RSA key.
    #[error(transparent)]
    Rsa(DecodeError),
    /// A share that is of no site.
    #[error("the key has a share for an invalid node id")]
    Sites,
    /// An Ed25519 key whose signatures prove nothing.
    #[error("the group key is not a usable Ed25519 key")]
    WeakKey,
}

impl GroupKey {
    /// Reads what the state has of a key, of whatever suite.
    ///
    /// # Errors
    /// [`GroupKeyError`].
    pub fn decode(material: &[u8]) -> Result<Self, GroupKeyError> {
        match Suite::of(material) {
            Some(Suite::Rsa(_)) => {
                Ok(Self(Public::Rsa(Box::new(KeyState::decode(material).map_err(GroupKeyError::Rsa)?))))
            }
            // Whatever else it is, FROST says what is wrong with it.
            Some(Suite::Ed25519) | None => {
                Self::of_package(PublicPackage::decode(material).map_err(GroupKeyError::Package)?)
            }
        }
    }

    fn of_package(package: PublicPackage) -> Result<Self, GroupKeyError> {
        let sites = package.sites().ok_or(GroupKeyError::Sites)?;
        let verifying = package.group_key().and_then(|key| VerifyingKey::from_bytes(&key).ok());
        let verifying = verifying.filter(|key| !key.is_weak()).ok_or(GroupKeyError::WeakKey)?;
        Ok(Self(Public::Ed25519 { package, verifying, sites }))
    }

    /// The public key, as it stands in the CSR and in the certificate.
    #[must_use]
    pub fn public_key(&self) -> PublicKeyBytes {
        match &self.0 {
            Public::Ed25519 { verifying, .. } => PublicKeyBytes::Ed25519(verifying.to_bytes()),
            Public::Rsa(state) => PublicKeyBytes::Rsa(state.key().modulus()),
        }
    }

    /// Returns the key's suite.
    #[must_use]
    pub fn suite(&self) -> Suite {
        match &self.0 {
            Public::Ed25519 { .. } => Suite::Ed25519,
            Public::Rsa(state) => Suite::Rsa(state.key().size()),
        }
    }

    /// Returns the threshold; `None` if the key does not state it.
    #[must_use]
    pub fn threshold(&self) -> Option<u16> {
        match &self.0 {
            Public::Ed25519 { package, .. } => package.threshold(),
            Public::Rsa(state) => Some(u16::from(state.members().threshold())),
        }
    }

    /// The sites that its shares were made for.
    #[must_use]
    pub fn sites(&self) -> SiteSet {
        match &self.0 {
            Public::Ed25519 { sites, .. } => *sites,
            Public::Rsa(state) => state.members().sites(),
        }
    }
}
