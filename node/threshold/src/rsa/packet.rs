//! The secret half of an import, which the officers' tool sends to one node.

use zeroize::{Zeroize as _, ZeroizeOnDrop, Zeroizing};

use super::decode::{DecodeError, Reader};
use super::number::{Secret, expand};
use super::public_key::PublicKey;
use super::sites::{SHARES_MAX, SiteSet};

pub(super) const SEED_BYTES: usize = 32;

/// The seeds of one node's shares, in the order of their sets.
///
/// # Security
/// Any t packets reveal the key. Seal each to a one-time key of its recipient. A packet is wiped when it is dropped,
/// and cannot be printed or copied.
pub struct Packet {
    pub(super) seeds: Vec<[u8; SEED_BYTES]>,
}

impl Packet {
    /// The longest encoding.
    pub const ENCODED_MAX: usize = SEED_BYTES * SHARES_MAX;

    /// The seeds one after the other.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.seeds.concat())
    }

    /// Reads what [`Self::encode`] wrote. The seeds are checked later, against marks or logged hashes.
    ///
    /// # Errors
    /// The length is not that of 1 to [`SHARES_MAX`] seeds.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (seeds, rest) = bytes.as_chunks();
        if seeds.is_empty() || !rest.is_empty() || seeds.len() > SHARES_MAX {
            return Err(Reader::new("the packet of an RSA key", bytes).length());
        }
        Ok(Self { seeds: seeds.to_vec() })
    }
}

impl Drop for Packet {
    fn drop(&mut self) {
        self.seeds.zeroize();
    }
}

impl ZeroizeOnDrop for Packet {}

/// Expands a seed to its share. Each node does this itself, so a dealer cannot choose a share or make it short.
pub(super) fn dealt_share(key: &PublicKey, set: SiteSet, seed: &[u8; SEED_BYTES]) -> Secret {
    expand("share", &[seed, &key.id().0, &set.encode()], key.size().dealt_bits(), key.bits())
}
