//! The stored form of a node's share, from which signing reads its inputs without point arithmetic.

use curve25519_dalek::edwards::CompressedEdwardsY;
use frost_ed25519::keys::{KeyPackage, SigningShare, VerifyingShare};
use frost_ed25519::{Identifier, VerifyingKey};
use zeroize::Zeroizing;

use super::sign::{HEADER, HEADER_BYTES, POINT_BYTES};
use super::{identifier, site_of};

/// A header, an identifier, a share, its public share, the group's key, and t in one byte.
const BYTES: usize = HEADER_BYTES + 4 * POINT_BYTES + 1;

/// A key package as frost-core serializes it, which this program has sealed and opened again: its points were checked
/// when it was made, and nobody else can have written it.
///
/// # Security
/// Wiped when it is dropped, and not printed.
pub struct StoredShare {
    site: u8,
    threshold: u8,
    group_key: [u8; POINT_BYTES],
    share: Zeroizing<SigningShare>,
    verifying_share: [u8; POINT_BYTES],
}

impl StoredShare {
    /// Serializes a key package. frost-core's buffer leaves copies behind as it grows, so the share is put in last.
    pub(crate) fn encode(key: &KeyPackage) -> Zeroizing<Vec<u8>> {
        let blank = KeyPackage::new(
            *key.identifier(),
            SigningShare::default(),
            *key.verifying_share(),
            *key.verifying_key(),
            *key.min_signers(),
        );
        let mut bytes = Zeroizing::new(blank.serialize().expect("key packages serialize"));
        let share = Zeroizing::new(key.signing_share().serialize());
        bytes[HEADER_BYTES + POINT_BYTES..][..POINT_BYTES].copy_from_slice(&share);
        bytes
    }

    /// Reads the bytes; `None` if they are no key package of a site.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != BYTES {
            return None;
        }
        let (parts, threshold) = bytes.strip_prefix(HEADER.as_slice())?.split_at(4 * POINT_BYTES);
        let part = |place: usize| parts.as_chunks::<POINT_BYTES>().0.get(place).copied();
        Some(Self {
            site: site_of(&Identifier::deserialize(&part(0)?).ok()?)?,
            // A larger number would take more than a byte.
            threshold: threshold.first().copied().filter(|threshold| *threshold < 0x80)?,
            group_key: part(3)?,
            share: Zeroizing::new(SigningShare::deserialize(&*Zeroizing::new(part(1)?)).ok()?),
            verifying_share: part(2)?,
        })
    }

    /// Returns the node that the share belongs to.
    #[must_use]
    pub const fn site(&self) -> u8 {
        self.site
    }

    /// Returns the threshold.
    #[must_use]
    pub const fn threshold(&self) -> u8 {
        self.threshold
    }

    /// The public key.
    #[must_use]
    pub const fn group_key(&self) -> &[u8; POINT_BYTES] {
        &self.group_key
    }

    /// The public image of the share.
    #[must_use]
    pub const fn verifying_share(&self) -> [u8; POINT_BYTES] {
        self.verifying_share
    }

    pub(crate) fn signing_share(&self) -> &SigningShare {
        &self.share
    }

    /// The same for whoever computes with its points. `None` if one of them is none.
    #[must_use]
    pub fn key_package(&self) -> Option<KeyPackage> {
        let point = |bytes| CompressedEdwardsY(bytes).decompress();
        let (public, key) =
            (VerifyingShare::new(point(self.verifying_share)?), VerifyingKey::new(point(self.group_key)?));
        Some(KeyPackage::new(identifier(self.site), *self.share, public, key, self.threshold.into()))
    }
}

#[cfg(test)]
mod tests {
    use frost_ed25519::keys::{IdentifierList, generate_with_dealer};
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;

    use super::*;

    #[test]
    fn a_sealed_key_package_is_opened_as_it_was() {
        let mut rng = ChaCha20Rng::seed_from_u64(10);
        let (shares, _) = generate_with_dealer(5, 3, IdentifierList::Default, &mut rng).expect("a key");
        for share in shares.into_values() {
            let key = KeyPackage::try_from(share).expect("a share");
            let bytes = key.serialize().expect("serializes");
            assert_eq!(*StoredShare::encode(&key), bytes);
            assert_eq!(StoredShare::decode(&bytes).and_then(|stored| stored.key_package()), Some(key));
            assert!(StoredShare::decode(&bytes[1..]).is_none());
            assert!(StoredShare::decode(&[&[1], &bytes[1..]].concat()).is_none(), "another header");
        }
    }
}
