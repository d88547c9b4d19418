//! Nonces and the commitments to them.

use std::fmt;
use std::sync::LazyLock;

use dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use dalek::scalar::Scalar;
use dalek::traits::IsIdentity as _;
use frost_core::round1::{Nonce, NonceCommitment};
use frost_ed25519::SigningKey;
use frost_ed25519::keys::SigningShare;
use frost_ed25519::round1::SigningCommitments;
use rand_core::CryptoRngCore;
use zeroize::{Zeroize as _, Zeroizing};

use super::sign::{HEADER, HEADER_BYTES, POINT_BYTES, scalar_of};

/// One over the cofactor of the curve.
static EIGHTH: LazyLock<Scalar> = LazyLock::new(|| Scalar::from(8_u64).invert());

/// A site's commitments to one pair of nonces: two points of the prime-order group, none of which is its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commitments {
    pub(super) hiding: EdwardsPoint,
    pub(super) binding: EdwardsPoint,
    /// Both as RFC 9591 encodes them.
    pub(super) encoded: [u8; 2 * POINT_BYTES],
}

impl Commitments {
    /// As frost-core serializes them: a header of 5 bytes and two points.
    pub const BYTES: usize = HEADER_BYTES + 2 * POINT_BYTES;
    /// The same, followed by a cofactor witness for each point: the point divided by 8.
    ///
    /// RFC 9591 section 6.1 asks of whoever reads a point to check that it is in the prime-order group, which takes a
    /// scalar multiplication. Eight times a point of the curve always is in that group, and each point of the group is
    /// eight times another. So whoever is shown a point whose eightfold has the encoding that was sent knows the same,
    /// by three doublings.
    pub const BYTES_WITH_WITNESSES: usize = Self::BYTES + 2 * POINT_BYTES;

    /// Reads the serialized commitments of a signer with their cofactor witnesses.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (points, witnesses) = bytes.strip_prefix(HEADER.as_slice())?.split_first_chunk::<{ 2 * POINT_BYTES }>()?;
        let [hiding, binding] = eightfold(witnesses.try_into().ok()?, points)?;
        Some(Self { hiding, binding, encoded: *points })
    }

    /// Whether bytes are as long as commitments are and begin as they do. Whether they are points shows when they are
    /// read.
    #[must_use]
    pub fn have_form(bytes: &[u8]) -> bool {
        bytes.len() == Self::BYTES_WITH_WITNESSES && bytes.starts_with(HEADER.as_slice())
    }

    /// The part of serialized commitments that frost-core reads.
    #[must_use]
    pub fn without_witnesses(bytes: &[u8]) -> &[u8] {
        bytes.get(..Self::BYTES).unwrap_or(bytes)
    }

    /// For what frost-core does itself.
    pub(super) fn of_frost(&self) -> SigningCommitments {
        let point = |place| NonceCommitment::deserialize(&point_at(&self.encoded, place)?).ok();
        let points = point(0).zip(point(1)).expect("points that were made or read here are points of the group");
        SigningCommitments::new(points.0, points.1)
    }
}

fn point_at(bytes: &[u8], place: usize) -> Option<[u8; POINT_BYTES]> {
    bytes.as_chunks().0.get(place).copied()
}

/// The points that `encoded` has the canonical encodings of, if they are eight times `witnesses` and none is the identity.
fn eightfold(witnesses: &[u8; 2 * POINT_BYTES], encoded: &[u8; 2 * POINT_BYTES]) -> Option<[EdwardsPoint; 2]> {
    let read = |place| Some(CompressedEdwardsY(point_at(witnesses, place)?).decompress()?.mul_by_cofactor());
    let points = [read(0)?, read(1)?];
    (!points.iter().any(|point| point.is_identity()) && encode(points) == *encoded).then_some(points)
}

/// A pair of nonces.
///
/// # Security
/// A pair that is used for two messages gives the key share away (RFC 9591 section 7.3). It can be neither copied nor
/// serialized, and what makes a signature share takes it by value; dropping it wipes it.
pub struct Nonces {
    // Boxed, so that moving a pair through pools and batches leaves no copy of it behind.
    pub(super) hiding: Box<Zeroizing<Scalar>>,
    pub(super) binding: Box<Zeroizing<Scalar>>,
    commitments: Box<Commitments>,
    witnesses: [u8; 2 * POINT_BYTES],
}

impl Nonces {
    /// Draws one after the other as RFC 9591 section 4.1 does, `secret` in the place of the signing share.
    fn draw(secret: &SigningShare, rng: &mut impl CryptoRngCore) -> Self {
        let mut scalar = || {
            let mut nonce = Nonce::new(secret, rng);
            let scalar = scalar_of(Zeroizing::new(nonce.to_scalar()));
            nonce.zeroize();
            Box::new(scalar)
        };
        let (hiding, binding) = (scalar(), scalar());
        let witness = |nonce: &Scalar| EdwardsPoint::mul_base(&Zeroizing::new(nonce * *EIGHTH));
        let witnesses = [witness(&hiding), witness(&binding)];
        let [hides, binds] = witnesses.map(|point| point.mul_by_cofactor());
        let encoded: [u8; 4 * POINT_BYTES] = encode([hides, binds, witnesses[0], witnesses[1]]);
        let (points, witnesses) = encoded.split_at(2 * POINT_BYTES);
        let half = |bytes: &[u8]| bytes.try_into().expect("half of four points");
        let commitments = Box::new(Commitments { hiding: hides, binding: binds, encoded: half(points) });
        Self { hiding, binding, commitments, witnesses: half(witnesses) }
    }

    /// The commitments to them.
    #[must_use]
    pub const fn commitments(&self) -> Commitments {
        *self.commitments
    }

    /// The same, serialized with their cofactor witnesses.
    #[must_use]
    pub fn encoded_commitments(&self) -> Vec<u8> {
        [HEADER.as_slice(), &self.commitments.encoded, &self.witnesses].concat()
    }
}

impl fmt::Debug for Nonces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Nonces(<redacted>)")
    }
}

/// One after the other, with one division for all of them.
fn encode<const POINTS: usize, const BYTES: usize>(points: [EdwardsPoint; POINTS]) -> [u8; BYTES] {
    const { assert!(BYTES == POINTS * POINT_BYTES) };
    let mut bytes = [0; BYTES];
    for (part, point) in bytes.as_chunks_mut::<POINT_BYTES>().0.iter_mut().zip(EdwardsPoint::compress_batch(&points)) {
        *part = point.to_bytes();
    }
    bytes
}

/// A scalar that is hashed into each nonce, in the place of the signing share that RFC 9591 section 4.1 hashes.
#[derive(Clone)]
pub struct NonceHedge(Zeroizing<SigningShare>);

impl NonceHedge {
    /// Draws the scalar.
    ///
    /// # Panics
    /// Never: a signing key is a scalar, as a signing share is.
    #[must_use]
    pub fn new(rng: &mut impl CryptoRngCore) -> Self {
        let scalar = Zeroizing::new(SigningKey::new(&mut *rng).serialize());
        Self(Zeroizing::new(SigningShare::deserialize(&scalar).expect("a signing key is a canonical scalar")))
    }

    /// Draws a pair.
    #[must_use]
    pub fn draw(&self, rng: &mut impl CryptoRngCore) -> Nonces {
        Nonces::draw(&self.0, rng)
    }
}

impl fmt::Debug for NonceHedge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NonceHedge(<redacted>)")
    }
}

#[cfg(test)]
mod tests {
    use dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;

    use super::*;

    fn plain(one: EdwardsPoint, other: EdwardsPoint) -> Vec<u8> {
        [HEADER.as_slice(), &encode::<2, 64>([one, other])].concat()
    }

    #[test]
    fn commitments_match_frost_core() {
        let mut rng = ChaCha20Rng::seed_from_u64(3);
        let hedge = NonceHedge::new(&mut rng);
        for _ in 0..8 {
            let (theirs, _) = frost_ed25519::round1::commit(&hedge.0, &mut rng.clone());
            let nonces = hedge.draw(&mut rng);
            assert_eq!(nonces.commitments().of_frost(), *theirs.commitments());
            let encoded = nonces.encoded_commitments();
            assert_eq!(encoded.len(), Commitments::BYTES_WITH_WITNESSES);
            assert_eq!(Commitments::decode(&encoded), Some(nonces.commitments()));
            let first = Commitments::without_witnesses(&encoded);
            assert_eq!(first, theirs.commitments().serialize().expect("serializes"));
        }
    }

    #[test]
    fn commitment_outside_the_group_has_no_witness() {
        let witness = ED25519_BASEPOINT_POINT * Scalar::from(7_u64);
        let good = witness.mul_by_cofactor();
        let other = ED25519_BASEPOINT_POINT.mul_by_cofactor();
        let decode = |first, second, witness| {
            let bytes = [plain(first, second), encode::<2, 64>([witness, ED25519_BASEPOINT_POINT]).to_vec()].concat();
            Commitments::decode(&bytes)
        };
        let both = |point, witness| decode(point, other, witness);
        assert_eq!(decode(good, good, witness), None, "the second is not eight times what it is said to be");
        for small in EIGHT_TORSION {
            // A witness is not unique, and all of them show the same point.
            let read = both(good, witness + small).expect("eight times it is the point");
            assert_eq!((read.hiding, read.binding), (good, other));
            assert_eq!(both(small, small), None, "a point of small order, or the identity");
            assert_eq!(both(small, witness), None);
            if !small.is_identity() {
                assert_eq!(both(good + small, witness), None);
                assert_eq!(both(good + small, witness + small), None);
            }
        }
    }

    #[test]
    fn truncated_or_foreign_commitment_is_refused() {
        let mut rng = ChaCha20Rng::seed_from_u64(4);
        let bytes = NonceHedge::new(&mut rng).draw(&mut rng).encoded_commitments();
        for length in 0..bytes.len() {
            assert!(Commitments::decode(&bytes[..length]).is_none(), "{length} bytes");
        }
        assert!(Commitments::decode(&[bytes.as_slice(), &[0]].concat()).is_none());
        assert!(Commitments::decode(&[&[1], &bytes[1..]].concat()).is_none(), "another header");
    }
}
