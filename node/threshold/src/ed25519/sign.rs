//! Signing as in RFC 9591 sections 4 and 5, directly on the curve library: variable time for public values, constant
//! time for secrets. The hashes are frost-core's, and tests compare every result with frost-core.
//!
//! 1. Each node draws nonce pairs in advance, and sends their commitments to a coordinator (section 5.1, `nonces.rs`).
//! 2. The coordinator chooses t signers, and sends them one pair of commitments from each.
//! 3. Each signer derives the binding factors, the group commitment and the challenge ([`Factors::new`]), and computes
//!    its signature share ([`Factors::sign`], section 5.2).
//! 4. The coordinator adds the shares up ([`aggregate`], section 5.3), and verifies the signature.
//!
//! frost-core encodes and decodes each point anew at each step, and divides anew for each signature, which together
//! takes longer than the rest.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use dalek::edwards::EdwardsPoint;
use dalek::scalar::Scalar;
use dalek::traits::VartimeMultiscalarMul as _;
use frost_core::Ciphersuite as _;
use frost_core::round1::NonceCommitment;
use frost_ed25519::round1::SigningCommitments;
use frost_ed25519::{Ed25519Sha512, SigningPackage};
use zeroize::Zeroizing;

use super::nonces::{Commitments, Nonces};
use super::{SigningShare, identifier};
use crate::rsa::SITE_MAX;

/// The header that frost-core puts before everything that it serializes for this suite.
pub(super) static HEADER: LazyLock<[u8; HEADER_BYTES]> = LazyLock::new(|| {
    let point = NonceCommitment::new(ED25519_BASEPOINT_POINT);
    let bytes = SigningCommitments::new(point, point).serialize().expect("commitments serialize");
    *bytes.first_chunk().expect("there is a header")
});

pub(super) const HEADER_BYTES: usize = 5;
pub(super) const POINT_BYTES: usize = 32;

/// One over each difference between the numbers of two sites.
static INVERSES: LazyLock<[Scalar; SITE_MAX as usize + 1]> =
    LazyLock::new(|| std::array::from_fn(|number| Scalar::from(number as u64).invert()));

/// A scalar of frost-core.
pub(super) fn scalar_of(theirs: Zeroizing<curve25519_dalek::Scalar>) -> Zeroizing<Scalar> {
    let bytes = Zeroizing::new(theirs.to_bytes());
    Zeroizing::new(Option::from(Scalar::from_canonical_bytes(*bytes)).expect("scalars are kept reduced"))
}

/// Signers of one message, each with its commitments.
pub(crate) type Signers = BTreeMap<u8, Commitments>;

/// The values that every signer of a message, and the coordinator, compute identically.
struct Common {
    /// The group's commitment (section 4.5), encoded.
    commitment: [u8; POINT_BYTES],
    /// By signer (section 4.4).
    binding_factors: BTreeMap<u8, Scalar>,
}

impl Common {
    fn new(signers: &Signers, group_key: &[u8; POINT_BYTES], message: &[u8]) -> Self {
        let mut encoded = Vec::with_capacity(signers.len() * 3 * POINT_BYTES);
        for (site, commitments) in signers {
            encoded.extend_from_slice(Scalar::from(*site).as_bytes());
            encoded.extend_from_slice(&commitments.encoded);
        }
        let (message, list) = (Ed25519Sha512::H4(message), Ed25519Sha512::H5(&encoded));
        let prefix = [group_key.as_slice(), message.as_ref(), list.as_ref()].concat();
        let factor = |site: &u8| {
            let hash = Ed25519Sha512::H1(&[prefix.as_slice(), Scalar::from(*site).as_bytes()].concat());
            *scalar_of(Zeroizing::new(hash))
        };
        let binding_factors: BTreeMap<u8, Scalar> = signers.keys().map(|site| (*site, factor(site))).collect();
        let hiding: EdwardsPoint = signers.values().map(|commitments| commitments.hiding).sum();
        let binding = signers.values().map(|commitments| commitments.binding);
        let commitment = hiding + EdwardsPoint::vartime_multiscalar_mul(binding_factors.values(), binding);
        Self { commitment: commitment.compress().0, binding_factors }
    }

    /// Section 4.6.
    fn challenge(&self, group_key: &[u8; POINT_BYTES], message: &[u8]) -> Scalar {
        *scalar_of(Zeroizing::new(Ed25519Sha512::H2(&[self.commitment.as_slice(), group_key, message].concat())))
    }
}

/// The coefficient of a signer's share among `signers` (section 4.2).
fn coefficient(signers: &Signers, own: u8) -> Scalar {
    let others = signers.keys().filter(|site| **site != own);
    others
        .map(|site| {
            let inverse = INVERSES[usize::from(site.abs_diff(own))];
            Scalar::from(*site) * if *site > own { inverse } else { -inverse }
        })
        .product()
}

/// A signature share, and the group's commitment that it was made under.
pub(crate) type Committed = ([u8; POINT_BYTES], [u8; POINT_BYTES]);

/// The public factors of one node's signature share of one message (section 5.2), which are nearly all of its cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Factors {
    /// Those of the only nonces that may be used with them.
    own: Commitments,
    commitment: [u8; POINT_BYTES],
    binding: Scalar,
    /// The site's coefficient times the challenge.
    weight: Scalar,
}

impl Factors {
    /// `None` if `site` is none of the signers.
    pub(crate) fn new(signers: &Signers, site: u8, group_key: &[u8; POINT_BYTES], message: &[u8]) -> Option<Self> {
        let (own, common) = (*signers.get(&site)?, Common::new(signers, group_key, message));
        let weight = coefficient(signers, site) * common.challenge(group_key, message);
        Some(Self { own, commitment: common.commitment, binding: *common.binding_factors.get(&site)?, weight })
    }

    /// Makes the signature share, and uses the nonces up.
    pub(crate) fn sign(&self, nonces: Nonces, share: &SigningShare) -> Option<Committed> {
        // The binding factor must cover the nonces that are used, or a coordinator could choose it independently of
        // them.
        if self.own != nonces.commitments() {
            return None;
        }
        let share = scalar_of(Zeroizing::new(share.to_scalar()));
        let [bound, weighted] = [**nonces.binding * self.binding, *share * self.weight].map(Zeroizing::new);
        Some(((**nonces.hiding + *bound + *weighted).to_bytes(), self.commitment))
    }
}

/// Puts the signature shares of all signers together (section 5.3). Whether the signature holds is for the caller to
/// verify, and whose fault it is if not.
pub(crate) fn aggregate<'a>(
    signers: &Signers,
    shares: impl Iterator<Item = &'a Scalar>,
    group_key: &[u8; POINT_BYTES],
    message: &[u8],
) -> [u8; 2 * POINT_BYTES] {
    under(&Common::new(signers, group_key, message).commitment, shares)
}

/// The same where the signers have said under which commitment they made their shares.
pub(crate) fn under<'a>(
    commitment: &[u8; POINT_BYTES],
    shares: impl Iterator<Item = &'a Scalar>,
) -> [u8; 2 * POINT_BYTES] {
    let sum: Scalar = shares.sum();
    let mut signature = [0; 2 * POINT_BYTES];
    let (first, second) = signature.split_at_mut(POINT_BYTES);
    first.copy_from_slice(commitment);
    second.copy_from_slice(sum.as_bytes());
    signature
}

/// The same signers and message, for what frost-core does itself.
pub(crate) fn signing_package(signers: &Signers, message: &[u8]) -> SigningPackage {
    SigningPackage::new(signers.iter().map(|(site, own)| (identifier(*site), own.of_frost())).collect(), message)
}

#[cfg(test)]
mod tests {
    use frost_ed25519::keys::{IdentifierList, KeyPackage, PublicKeyPackage, generate_with_dealer};
    use frost_ed25519::round1;
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;

    use super::super::nonces::NonceHedge;
    use super::*;

    fn dealt(seed: u64) -> (BTreeMap<u8, KeyPackage>, PublicKeyPackage, ChaCha20Rng) {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let (shares, public) = generate_with_dealer(5, 3, IdentifierList::Default, &mut rng).expect("a key");
        let keys = shares.into_values().map(|share| KeyPackage::try_from(share).expect("a share"));
        ((1..).zip(keys).collect(), public, rng)
    }

    #[test]
    fn signing_matches_frost_core() {
        for seed in 0..8 {
            let (keys, public, mut rng) = dealt(seed);
            let group_key = public.verifying_key().serialize().expect("serializes").try_into().expect("32 bytes");
            let (hedge, message) = (NonceHedge::new(&mut rng), b"message");
            let sites = [[1, 3, 5], [2, 4, 5], [1, 2, 3]][seed as usize % 3];
            let drawn = sites.map(|site| (site, hedge.draw(&mut rng)));
            let signers: Signers = drawn.iter().map(|(site, nonces)| (*site, nonces.commitments())).collect();
            let package = signing_package(&signers, message);
            let (mut shares, mut theirs) = (BTreeMap::new(), BTreeMap::new());
            for (site, nonces) in drawn {
                let [hiding, binding] = [&nonces.hiding, &nonces.binding].map(|nonce| {
                    let nonce = curve25519_dalek::Scalar::from_canonical_bytes(nonce.to_bytes());
                    frost_core::round1::Nonce::from_scalar(nonce.expect("a scalar"))
                });
                let nonces_of_frost = round1::SigningNonces::from_nonces(hiding, binding);
                let key = &keys[&site];
                let share = frost_ed25519::round2::sign(&package, &nonces_of_frost, key).expect("signs");
                let factors = Factors::new(&signers, site, &group_key, message).expect("a signer");
                let (own, _) = factors.sign(nonces, key.signing_share()).expect("signs");
                assert_eq!(own.as_slice(), share.serialize(), "site {site} of {sites:?}");
                theirs.insert(identifier(site), share);
                shares.insert(site, Scalar::from_canonical_bytes(own).expect("a scalar"));
            }
            let signature = frost_ed25519::aggregate(&package, &theirs, &public).expect("aggregates");
            let own = aggregate(&signers, shares.values(), &group_key, message);
            assert_eq!(own.as_slice(), signature.serialize().expect("serializes"));
        }
    }

    #[test]
    fn nonces_sign_only_with_their_commitments() {
        let (keys, _, mut rng) = dealt(9);
        let (hedge, group_key) = (NonceHedge::new(&mut rng), [0; POINT_BYTES]);
        let mut draw = || hedge.draw(&mut rng);
        let signers: Signers = (1..=3).map(|site| (site, draw().commitments())).collect();
        let factors = |site| Factors::new(&signers, site, &group_key, b"message");
        assert!(factors(1).expect("a signer").sign(draw(), keys[&1].signing_share()).is_none(), "other nonces");
        assert!(factors(4).is_none(), "no signer");
    }
}
