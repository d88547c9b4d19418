//! The pseudorandom numbers of one set, from which its summands, blinds and masks come.

use chacha20::ChaCha20;
use chacha20::cipher::{KeyIvInit as _, StreamCipher as _};
use crypto_bigint::{Limb, UintRef, Word};
use zeroize::Zeroizing;

use crate::rsa::KeySize;
use crate::rsa::number::hash;

/// The longest number has K bits.
const LIMBS_MAX: usize = (KeySize::Rsa3072.bits() + super::product::CHALLENGE_BITS) as usize / Limb::BITS as usize;

/// What a number is drawn for. No two uses have a nonce in common.
#[derive(Clone, Copy)]
pub(super) enum Use {
    Factors = 1,
    SearchMask = 2,
    BlindX = 3,
    BlindY = 4,
    CheckMask = 5,
}

/// The key of ChaCha20. It is on the heap, so that moves do not copy it.
pub(super) struct Stream(Box<Zeroizing<[u8; 32]>>);

impl Stream {
    /// The seed itself also gives the set's share, so it is not used as a key.
    pub(super) fn new(seed: &[u8; 32]) -> Self {
        Self(Box::new(Zeroizing::new(hash("gen-stream", &[seed]))))
    }

    /// Gives `take` a uniform number of `bits`, which are a whole number of limbs. `site` is 0, except for a mask.
    ///
    /// # Security
    /// The number stays on the stack, which the caller must wipe.
    pub(super) fn draw(&self, purpose: Use, site: u8, index: u32, bits: u32, take: impl FnOnce(&mut UintRef)) {
        let mut nonce = [0; 12];
        for (bytes, field) in nonce.as_chunks_mut().0.iter_mut().zip([purpose as u32, site.into(), index]) {
            *bytes = field.to_be_bytes();
        }
        let count = (bits / Limb::BITS) as usize;
        let mut bytes = [[0; Limb::BYTES]; LIMBS_MAX];
        ChaCha20::new((&**self.0).into(), &nonce.into()).write_keystream(bytes[..count].as_flattened_mut());
        let mut limbs = [Limb::ZERO; LIMBS_MAX];
        for (limb, bytes) in limbs[..count].iter_mut().zip(&bytes) {
            *limb = Limb(Word::from_le_bytes(*bytes));
        }
        take(UintRef::new_mut(&mut limbs[..count]));
    }
}
