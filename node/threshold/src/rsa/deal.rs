//! Dealing: the officers' tool splits a whole key into shares.
//!
//! The sharing is that of Ito, Saito and Nishizeki, with a public remainder as in Rabin's threshold RSA. The crate's
//! `README.md` specifies it under "Dealing".
//!
//! 1. The dealer draws a seed for each set of nodes, and expands it to that set's share ([`SecretKey::deal`]).
//! 2. It publishes a [`KeyOrder`] with the image of each share and with delta, which is d minus all shares.
//! 3. It seals to each member a [`Packet`] with the seeds of that member's sets.
//! 4. Every node checks the width and the product ([`KeyOrder::check`]).
//! 5. Each member expands its seeds, and checks the shares against their marks ([`super::Shares::from_packet`]).

use std::collections::BTreeMap;

use crypto_bigint::{BoxedUint, Limb, NonZero, Resize as _, Word};
use rand_core::CryptoRngCore;
use zeroize::Zeroizing;

use super::group::{Comb, EXPONENT};
use super::number::Secret;
use super::order::KeyOrder;
use super::packet::{Packet, dealt_share};
use super::secret_key::SecretKey;
use super::sites::Members;

/// The output of a dealing.
pub struct Dealt {
    /// The public part, which every node receives.
    pub order: KeyOrder,
    /// The secret part for each member.
    pub packets: BTreeMap<u8, Packet>,
}

impl SecretKey {
    /// Splits the key into shares for these members.
    ///
    /// The caller sends the order and the packets, and keeps neither. Each call draws new shares, so one import must
    /// never use packets from two calls.
    #[must_use]
    pub fn deal(&self, members: Members, rng: &mut impl CryptoRngCore) -> Dealt {
        let key = self.public_key();
        let comb = Comb::new(key.group(), key.base(), key.size().dealt_bits());
        let mut packets: BTreeMap<u8, Packet> =
            members.sites().iter().map(|site| (site, Packet { seeds: Vec::new() })).collect();
        for (site, packet) in &mut packets {
            // A reallocation would leave seeds in freed memory.
            packet.seeds.reserve_exact(members.share_sets_of(*site).len());
        }
        let mut delta = self.private_exponent();
        let mut images = Vec::new();
        for set in members.share_sets() {
            let mut seed = Zeroizing::new([0_u8; 32]);
            rng.fill_bytes(&mut *seed);
            let share = dealt_share(key, set, &seed);
            delta.wrapping_sub_assign(&*share);
            images.push((set, comb.power(&share)));
            packets
                .iter_mut()
                .filter(|(site, _)| set.contains(**site))
                .for_each(|(_, packet)| packet.seeds.push(*seed));
        }
        Dealt { order: KeyOrder { key: key.clone(), members, delta: BoxedUint::clone(&delta), images }, packets }
    }

    /// d: the inverse of e modulo phi = (p - 1)(q - 1), as (1 + k phi) / e for the one k below e that makes it an
    /// integer.
    fn private_exponent(&self) -> Secret {
        let key = self.public_key();
        let width = key.bits() + 64;
        let [p, q] = self.primes();
        let mut phi = Zeroizing::new(key.group().modulus().as_ref().resize_unchecked(width));
        phi.wrapping_sub_assign(&**p);
        phi.wrapping_sub_assign(&**q);
        phi.wrapping_add_assign(Limb::ONE);
        let exponent = NonZero::new(Limb(Word::from(EXPONENT))).expect("65537 is not zero");
        let rest = phi.rem_limb(exponent).0;
        let k = inverse(Word::from(EXPONENT) - rest);
        let mut numerator = Zeroizing::new(phi.wrapping_mul(BoxedUint::from(k)));
        numerator.wrapping_add_assign(Limb::ONE);
        let quotient = Zeroizing::new(numerator.div_rem_limb(exponent).0);
        Zeroizing::new((&*quotient).resize_unchecked(key.bits()))
    }
}

/// Returns the inverse modulo 65537. By Fermat's little theorem it is the power 65535, whose 16 bits are all set.
pub(super) fn inverse(value: Word) -> Word {
    let modulus = Word::from(EXPONENT);
    (0..16).fold(1, |power, _| power * power % modulus * value % modulus)
}
