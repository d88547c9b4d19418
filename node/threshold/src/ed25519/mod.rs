//! FROST(Ed25519, SHA-512) of RFC 9591. frost-core generates a key across the nodes ([`dkg`]) or splits an existing one
//! ([`ImportSeed::deal`]); [`repair`] restores a lost share.

mod deal;
pub mod dkg;
mod nonces;
mod points;
mod public;
pub mod repair;
mod seed;
mod sign;
mod stored;
mod weak;

use frost_ed25519::Identifier;
/// A site's share of a key, with the key.
pub use frost_ed25519::keys::KeyPackage;
pub(crate) use frost_ed25519::keys::SigningShare;

pub use deal::{CommitmentError, DealError, DealtKey, DealtShareError, check_commitment, dealt_share};
/// What frost-core finds wrong.
pub use frost_ed25519::Error;
pub use nonces::{Commitments, NonceHedge, Nonces};
pub use public::{PublicPackage, site_of_share, verifying_share};
pub use seed::{ImportSeed, SeedError};
pub(crate) use sign::{Factors, Signers, aggregate, signing_package, under};
pub use stored::StoredShare;

use crate::rsa::SITE_MAX;

/// The FROST identifier of a site's shares: its number as a scalar.
///
/// # Panics
/// For 0, which is no site's number.
#[must_use]
pub fn identifier(site: impl Into<u8>) -> Identifier {
    Identifier::try_from(u16::from(site.into())).expect("a site's number is not zero")
}

/// The site that has this identifier.
pub(crate) fn site_of(wanted: &Identifier) -> Option<u8> {
    let [site, rest @ ..] = wanted.to_scalar().to_bytes();
    ((1..=SITE_MAX).contains(&site) && rest == [0; 31]).then_some(site)
}
