//! The proof that a partial signature is correct, requested when a signature is invalid: a Chaum-Pedersen proof in the
//! group modulo ±1.

use crypto_bigint::BoxedUint;
use rand_core::CryptoRngCore;
use zeroize::Zeroizing;

use super::decode::{DecodeError, Reader};
use super::group::{Comb, Element};
use super::number::{Secret, append, expand, hash, integer};
use super::public_key::PublicKey;
use super::shares::Shares;
use super::sign::{PartialSignature, SignError};
use super::sites::SiteSet;
use super::size::KeySize;
use super::state::KeyState;

const WHAT: &str = "the proof of a partial signature";
const CHALLENGE_BITS: u32 = 128;

/// A zero-knowledge proof that a signer computed its part with the shares to which the marks commit.
#[derive(Clone, PartialEq, Eq)]
pub struct Proof {
    /// g to the power of each share that the signer used, in the order of their sets.
    images: Vec<Element>,
    /// g^nonce and x^nonce.
    commitments: [Element; 2],
    answer: BoxedUint,
    size: KeySize,
}

/// The reason for which a proof fails. The signer is lying, or its stored shares are damaged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProofError {
    /// It was decoded with another key.
    #[error("the proof is for another key")]
    OtherKey,
    /// The images do not match the marks of the shares that this signer must use.
    #[error("the proof is not for the shares that the signer must use")]
    Marks,
    /// The part was made with another exponent.
    #[error("the partial signature was not computed with the signer's shares")]
    Part,
}

impl Proof {
    /// The images, the two commitments, and the answer.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out: Vec<u8> = self.images.iter().chain(&self.commitments).flat_map(Element::encode).collect();
        append(&mut out, &self.answer, self.size.answer_bytes());
        out
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// The encoding is malformed. The caller treats that as a missing proof.
    pub fn decode(key: &PublicKey, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(WHAT, bytes);
        let size = key.size();
        let elements = reader.left().saturating_sub(size.answer_bytes()) / size.bytes();
        let images = elements.checked_sub(2).filter(|images| *images > 0).ok_or_else(|| reader.length())?;
        let mut element = || key.group().decode(reader.bytes(size.bytes())?).ok_or_else(|| reader.range("a number"));
        let images = (0..images).map(|_| element()).collect::<Result<_, _>>()?;
        let commitments = [element()?, element()?];
        let answer = integer(reader.bytes(size.answer_bytes())?, key.bits());
        if answer.bit_width_vartime() > size.answer_bits() {
            return Err(reader.range("the answer"));
        }
        reader.end()?;
        Ok(Self { images, commitments, answer, size })
    }

    /// Checks the first part that `site` sent for this message and these signers.
    pub(super) fn check(
        &self,
        state: &KeyState,
        signers: SiteSet,
        site: u8,
        x: &Element,
        part: &PartialSignature,
    ) -> Result<(), ProofError> {
        let (key, group) = (state.key(), state.key().group());
        if !self.commitments.iter().all(|commitment| group.contains(commitment)) {
            return Err(ProofError::OtherKey);
        }
        let sets = state.members().share_sets_used_by(site, signers);
        // The signer supplies the images, so only the marks in the state tie them to its real shares.
        if sets.len() != self.images.len()
            || !sets.into_iter().zip(&self.images).all(|(set, image)| state.fits_mark(set, image))
        {
            return Err(ProofError::Marks);
        }
        let image = group.product(&self.images);
        let challenge = challenge(key, &image, x, &part.0, &self.commitments);
        let [of_base, of_x] = &self.commitments;
        let holds = |base: &Element, commitment: &Element, power: &Element| {
            let right = group.power_vartime(power, &challenge);
            group.power_vartime(base, &self.answer) == group.product([commitment, &right])
        };
        // One answer must fit both equations, which shows that the part has the same exponent as the images.
        if holds(key.base(), of_base, &image) && holds(x, of_x, &part.0) { Ok(()) } else { Err(ProofError::Part) }
    }
}

impl std::fmt::Debug for Proof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Proof")
    }
}

fn challenge(
    key: &PublicKey,
    image: &Element,
    x: &Element,
    part: &Element,
    [of_base, of_x]: &[Element; 2],
) -> BoxedUint {
    let fields = [key.base(), image, x, part, of_base, of_x].map(Element::encode);
    let [base, image, x, part, of_base, of_x] = &fields;
    let digest = hash("proof", &[&key.modulus(), base, image, x, part, of_base, of_x]);
    integer(&digest[..CHALLENGE_BITS as usize / 8], key.bits())
}

impl Shares {
    /// Proves that this node's part for the same signers and message is correct.
    ///
    /// # Errors
    /// As [`Self::part`].
    pub fn proof(
        &self,
        state: &KeyState,
        signers: SiteSet,
        message: &[u8],
        rng: &mut impl CryptoRngCore,
    ) -> Result<Proof, SignError> {
        let exponent = self.exponent(state, signers, message)?;
        let sets = state.members().share_sets_used_by(self.site, signers);
        let shares = sets.iter().filter_map(|set| self.shares.get(set));
        Ok(prove(state.key(), shares, &exponent, &state.key().encode_message(message), rng))
    }
}

/// Proves that the exponent of x^`exponent` is the sum of `shares`. Tests pass another exponent, whose proof must fail.
fn prove<'a>(
    key: &PublicKey,
    shares: impl Iterator<Item = &'a Secret>,
    exponent: &Secret,
    x: &Element,
    rng: &mut impl CryptoRngCore,
) -> Proof {
    let size = key.size();
    let of_base = Comb::new(key.group(), key.base(), size.nonce_bits());
    let of_x = Comb::new(key.group(), x, size.nonce_bits());
    let images: Vec<_> = shares.map(|share| of_base.power(share)).collect();

    // The nonce also depends on the exponent and the message. If the random source repeats, the whole proof repeats, so
    // no nonce answers two challenges.
    let mut random = Zeroizing::new([0_u8; 32]);
    rng.fill_bytes(&mut *random);
    let mut secret = Zeroizing::new(Vec::with_capacity(size.share_bytes()));
    append(&mut secret, exponent, size.share_bytes());
    let nonce = expand("nonce", &[&*random, &secret, &x.encode()], size.nonce_bits(), size.bits());

    let commitments = [of_base.power(&nonce), of_x.power(&nonce)];
    let challenge = challenge(key, &key.group().product(&images), x, &of_x.power(exponent), &commitments);
    let product = Zeroizing::new(exponent.wrapping_mul(&challenge));
    Proof { images, commitments, answer: nonce.wrapping_add(&*product), size }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;

    use super::*;
    use crate::rsa::{KeySize, Members, SecretKey};

    fn site() -> (KeyState, Shares, SiteSet) {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let (signers, sites) = (SiteSet::EMPTY.with(1).with(2), SiteSet::EMPTY.with(1).with(2).with(3));
        let dealt =
            SecretKey::generate(KeySize::Rsa2048, &mut rng).deal(Members::new(2, sites).expect("2 of 3"), &mut rng);
        let state = dealt.order.check(1).expect("dealt here");
        let own = Shares::from_packet(&state, 1, &dealt.packets[&1]).expect("dealt here");
        (state, own, signers)
    }

    /// The liar knows its shares and the whole protocol, and answers with another exponent than their sum.
    #[test]
    fn a_part_with_another_exponent_has_no_proof() {
        let (state, own, signers) = site();
        let mut rng = ChaCha20Rng::seed_from_u64(2);
        let x = state.key().encode_message(b"m");
        let mut exponent = own.exponent(&state, signers, b"m").expect("a signer");
        for expected in [Ok(()), Err(ProofError::Part)] {
            let part = PartialSignature(state.key().group().power(&x, &exponent));
            let proof = prove(state.key(), own.shares.values(), &exponent, &x, &mut rng);
            assert_eq!(proof.check(&state, signers, 1, &x, &part), expected);
            exponent.wrapping_add_assign(crypto_bigint::Limb::ONE);
        }
    }

    /// The images and the answer come from the true shares. Only the part is false.
    #[test]
    fn a_part_that_is_no_power_at_all_has_no_proof() {
        let (state, own, signers) = site();
        let (key, group, size) = (state.key(), state.key().group(), state.key().size());
        let x = key.encode_message(b"m");
        let exponent = own.exponent(&state, signers, b"m").expect("a signer");
        let right = group.power(&x, &exponent);
        let images: Vec<_> = own.shares.values().map(|share| group.power(key.base(), share)).collect();
        let nonce = expand("test", &[], size.nonce_bits(), size.bits());
        let commitments = [key.base(), &x].map(|base| group.power_vartime(base, &nonce));
        for (part, expected) in [(right.clone(), Ok(())), (group.product([&right, &x]), Err(ProofError::Part))] {
            let challenge = challenge(key, &group.product(&images), &x, &part, &commitments);
            let answer = nonce.wrapping_add(exponent.wrapping_mul(&challenge));
            let proof = Proof { images: images.clone(), commitments: commitments.clone(), answer, size };
            assert_eq!(proof.check(&state, signers, 1, &x, &PartialSignature(part)), expected);
        }
    }
}
