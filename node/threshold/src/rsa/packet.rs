//! The secret half of an import, which the officers' tool sends to one node.

use zeroize::{Zeroize as _, ZeroizeOnDrop, Zeroizing};

use super::decode::{DecodeError, Reader};
use super::number::{Secret, expand};
use super::public_key::PublicKey;
use super::sites::{SHARES_MAX, SiteSet};

pub(super) const SEED_BYTES: usize = 32;

/// The seeds of one site's shares, in the order of the sets that hold them.
///
/// # Security
/// t packets are the key. Send each one sealed to a key that its site made for this one import and then forgets. It
/// is wiped when it is dropped, and cannot be printed or copied.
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

    /// Reads what [`Self::encode`] wrote. Whether the seeds are the right ones shows when shares are made of them.
    ///
    /// # Errors
    /// Anything that is no list of seeds.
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

/// The share that a seed stands for. A site cannot be handed a share that is too short or chosen, since it makes it
/// itself.
pub(super) fn dealt_share(key: &PublicKey, set: SiteSet, seed: &[u8; SEED_BYTES]) -> Secret {
    expand("share", &[seed, &key.id().0, &set.encode()], key.size().dealt_bits(), key.bits())
}
