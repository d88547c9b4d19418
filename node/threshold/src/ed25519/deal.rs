//! Dealing of an existing key: its seed is split into one share for each node, and every node verifies its share.
//!
//! This is the trusted dealer of RFC 9591, appendix C, as frost-core's `keys::split` implements it.
//!
//! 1. The dealer derives the secret scalar from the seed, shares it with a polynomial of degree t - 1, and tests every
//!    share in a signature ([`ImportSeed::deal`]).
//! 2. It publishes commitments to the coefficients, and seals each share to its node ([`DealtKey`]).
//! 3. Every node checks that the commitments are points of prime order ([`check_commitment`]).
//! 4. Each node checks its share against them ([`dealt_share`]).

use std::collections::{BTreeMap, BTreeSet};

use curve25519_dalek::EdwardsPoint;
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::traits::IsIdentity as _;
use ed25519_dalek::{Signature, VerifyingKey};
use frost_ed25519::keys::{
    IdentifierList, KeyPackage, PublicKeyPackage, SecretShare, SigningShare, VerifiableSecretSharingCommitment, split,
};
use frost_ed25519::{Error, Identifier, SigningKey, SigningPackage, aggregate, round1, round2};
use rand_core::CryptoRngCore;
use zeroize::Zeroizing;

use super::seed::ImportSeed;
use super::weak::is_published_key;
use super::{PublicPackage, identifier};

/// The message of the test signatures, which cannot be mistaken for any other signed message.
const TRIAL: &[u8] = b"warifu-import-trial-v1\n";

/// A key in shares.
///
/// # Security
/// The shares are wiped when it is dropped, and not printed.
pub struct DealtKey {
    /// The public key.
    pub group_key: [u8; 32],
    /// Commitments to the t coefficients, the public key first.
    pub commitment: Vec<[u8; 32]>,
    shares: BTreeMap<u8, Zeroizing<[u8; 32]>>,
}

/// Why a key cannot be split. Each is the arithmetic's failure and not the seed's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DealError {
    /// The numbers of sites and of signers, or a value on the way.
    #[error("the key cannot be split")]
    Split(#[source] Error),
    /// The split key has another public key than the seed.
    #[error("the shares do not match the seed's key; nothing was written")]
    KeyMismatch,
    /// A signature by t shares does not verify under the seed's public key.
    #[error(
        "a test signature with the shares of nodes {signers:?} does not verify under the seed's public key; nothing was written"
    )]
    Trial { signers: Vec<u8> },
}

impl ImportSeed {
    /// Splits the key for these sites, `threshold` of which will sign together, and proves each share by a trial
    /// signature that another library verifies under the public key that it makes of the seed itself.
    ///
    /// The secret scalar is the first half of the seed's SHA-512, clamped (RFC 8032, section 5.1.5), and reduced modulo
    /// the group's order: a share is of the scalar alone, so that signatures are no longer those that the seed would
    /// give, but verify under the same key.
    pub fn deal(&self, threshold: u8, sites: &[u8], rng: &mut impl CryptoRngCore) -> Result<DealtKey, DealError> {
        let whole = self.key();
        let scalar = Zeroizing::new(whole.to_scalar().to_bytes());
        let key = SigningKey::deserialize(scalar.as_slice()).map_err(DealError::Split)?;
        let identifiers: Vec<Identifier> = sites.iter().map(|site| identifier(*site)).collect();
        let count = u16::try_from(sites.len()).map_err(|_| DealError::Split(Error::InvalidMaxSigners))?;
        let (shares, public) = split(&key, count, u16::from(threshold), IdentifierList::Custom(&identifiers), rng)
            .map_err(DealError::Split)?;
        let group_key = public.verifying_key().serialize().map_err(DealError::Split)?;
        if group_key != whole.verifying_key().as_bytes() {
            return Err(DealError::KeyMismatch);
        }
        prove(&shares, &public, &whole.verifying_key(), threshold, sites, rng)?;
        let first = shares.values().next().ok_or(DealError::KeyMismatch)?;
        let commitment = first.commitment().serialize().map_err(DealError::Split)?;
        let commitment = commitment.iter().map(|point| encoded(point)).collect::<Result<_, _>>()?;
        let mut dealt = DealtKey { group_key: encoded(&group_key)?, commitment, shares: BTreeMap::new() };
        for site in sites {
            let share = shares.get(&identifier(*site)).ok_or(DealError::KeyMismatch)?;
            let bytes = Zeroizing::new(share.signing_share().serialize());
            dealt.shares.insert(*site, Zeroizing::new(encoded(&bytes)?));
        }
        Ok(dealt)
    }
}

impl DealtKey {
    /// A site's share, to be sealed for it.
    #[must_use]
    pub fn share(&self, site: u8) -> Option<&[u8; 32]> {
        self.shares.get(&site).map(|share| &**share)
    }
}

impl std::fmt::Debug for DealtKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DealtKey({}, {} shares, <redacted>)", hex::encode(self.group_key), self.shares.len())
    }
}

/// Signs with as many sets of t shares as there are sites, so that each share is in t of them.
fn prove(
    shares: &BTreeMap<Identifier, SecretShare>,
    public: &PublicKeyPackage,
    expected: &VerifyingKey,
    threshold: u8,
    sites: &[u8],
    rng: &mut impl CryptoRngCore,
) -> Result<(), DealError> {
    let mut packages = BTreeMap::new();
    for (identifier, share) in shares {
        packages.insert(*identifier, KeyPackage::try_from(share.clone()).map_err(DealError::Split)?);
    }
    for start in 0..sites.len() {
        let signers: Vec<u8> = sites.iter().cycle().skip(start).take(usize::from(threshold)).copied().collect();
        let chosen: Vec<&KeyPackage> = signers.iter().filter_map(|site| packages.get(&identifier(*site))).collect();
        let signature = sign(&chosen, public, rng).map_err(DealError::Split)?;
        let verified =
            Signature::from_slice(&signature).and_then(|signature| expected.verify_strict(TRIAL, &signature));
        if verified.is_err() {
            return Err(DealError::Trial { signers });
        }
    }
    Ok(())
}

fn sign(packages: &[&KeyPackage], public: &PublicKeyPackage, rng: &mut impl CryptoRngCore) -> Result<Vec<u8>, Error> {
    let mut nonces = BTreeMap::new();
    let mut commitments = BTreeMap::new();
    for package in packages {
        let (own, commitment) = round1::commit(package.signing_share(), rng);
        nonces.insert(*package.identifier(), own);
        commitments.insert(*package.identifier(), commitment);
    }
    let signing = SigningPackage::new(commitments, TRIAL);
    let mut signature_shares = BTreeMap::new();
    for package in packages {
        if let Some(own) = nonces.get(package.identifier()) {
            signature_shares.insert(*package.identifier(), round2::sign(&signing, own, package)?);
        }
    }
    aggregate(&signing, &signature_shares, public)?.serialize()
}

fn encoded(bytes: &[u8]) -> Result<[u8; 32], DealError> {
    bytes.try_into().map_err(|_| DealError::KeyMismatch)
}

/// A defect of the commitment to a polynomial.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommitmentError {
    /// A point that is none, that generates no group of prime order, or whose private half is public. The first is the
    /// public key.
    #[error("{} {flaw}", describe(*.place))]
    Point {
        place: usize,
        /// Its defect.
        flaw: &'static str,
    },
    /// By which a site has no share.
    #[error("a node's verifying share would be the identity element")]
    ZeroShare,
}

/// Why a site cannot use what it was dealt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DealtShareError {
    /// No scalar.
    #[error("it contains no share")]
    Share,
    /// Nothing that a share can be compared with.
    #[error("its import has no valid commitment")]
    Commitment,
    /// Of another polynomial, or of another site.
    #[error("its share is not the one that the order commits to")]
    Mismatch,
}

/// Checks the commitment to the polynomial that a key was split by, and makes the public part of the shares of these
/// sites.
pub fn check_commitment(points: &[[u8; 32]], sites: &[u8]) -> Result<PublicPackage, CommitmentError> {
    for (place, point) in points.iter().enumerate() {
        if let Some(flaw) = flaw(point) {
            return Err(CommitmentError::Point { place, flaw });
        }
    }
    let commitment = VerifiableSecretSharingCommitment::deserialize(points).map_err(|_| CommitmentError::ZeroShare)?;
    let identifiers: BTreeSet<Identifier> = sites.iter().map(|site| identifier(*site)).collect();
    let package =
        PublicKeyPackage::from_commitment(&identifiers, &commitment).map_err(|_| CommitmentError::ZeroShare)?;
    // A share of zero has no encoding.
    package.serialize().map_err(|_| CommitmentError::ZeroShare)?;
    Ok(PublicPackage(package))
}

/// A site's share, if it is the one of the commitment.
pub fn dealt_share(points: &[[u8; 32]], site: u8, share: &[u8]) -> Result<KeyPackage, DealtShareError> {
    let share = SigningShare::deserialize(share).map_err(|_| DealtShareError::Share)?;
    let commitment = VerifiableSecretSharingCommitment::deserialize(points).map_err(|_| DealtShareError::Commitment)?;
    // The conversion is the check: share·B against the commitment at this site's identifier.
    KeyPackage::try_from(SecretShare::new(identifier(site), share, commitment)).map_err(|_| DealtShareError::Mismatch)
}

fn describe(place: usize) -> String {
    if place == 0 { "the public key".to_owned() } else { format!("commitment {place}") }
}

/// Returns the defect of a point, if any.
fn flaw(point: &[u8; 32]) -> Option<&'static str> {
    let Some(found) = CompressedEdwardsY(*point).decompress() else { return Some("is not a point on the curve") };
    if found.compress().as_bytes() != point {
        return Some("is not encoded as RFC 8032 requires");
    }
    if EdwardsPoint::is_identity(&found) {
        return Some("is the identity element");
    }
    if found.is_small_order() {
        return Some("is of small order");
    }
    if !found.is_torsion_free() {
        return Some("is not in the prime-order subgroup");
    }
    is_published_key(point).then_some("is a test vector of RFC 8032, whose private key is public")
}

#[cfg(test)]
mod tests {
    use super::*;
    use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
    use rand_chacha::ChaCha20Rng;
    use rand_core::{RngCore as _, SeedableRng as _};

    fn encode(point: EdwardsPoint) -> [u8; 32] {
        point.compress().0
    }

    #[test]
    fn dealt_shares_sign_for_any_seed_or_site_ids() {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        for (numbers, threshold) in [(&[1, 2, 3][..], 2), (&[1, 2, 3, 4, 5], 3), (&[2, 7, 15], 2)] {
            let mut bytes = [0; 32];
            rng.fill_bytes(&mut bytes);
            let seed = ImportSeed::parse(&bytes).expect("a seed");
            let dealt = seed.deal(threshold, numbers, &mut rng).expect("deals and proves the shares");
            assert_eq!(dealt.group_key, seed.public_key());
            assert_eq!(dealt.commitment.len(), usize::from(threshold));
            assert_eq!(dealt.commitment.first(), Some(&dealt.group_key));
            assert!(numbers.iter().all(|site| dealt.share(*site).is_some()));
            assert!(dealt.share(9).is_none());
        }
    }

    #[test]
    fn trial_signature_under_another_key_aborts() {
        let mut rng = ChaCha20Rng::seed_from_u64(2);
        let (one, other) =
            (ImportSeed::parse(&[&[7; 31][..], &[8]].concat()), ImportSeed::parse(&[&[8; 31][..], &[7]].concat()));
        let (one, other) = (one.expect("a seed"), other.expect("a seed"));
        let scalar = one.key().to_scalar().to_bytes();
        let sites = [1, 2, 3];
        let identifiers = sites.map(|site: u8| identifier(site));
        let key = SigningKey::deserialize(&scalar).expect("a scalar");
        let (shares, public) = split(&key, 3, 2, IdentifierList::Custom(&identifiers), &mut rng).expect("splits");
        let proved = |key: &VerifyingKey, rng: &mut ChaCha20Rng| prove(&shares, &public, key, 2, &sites, rng);
        assert_eq!(proved(&one.key().verifying_key(), &mut rng), Ok(()));
        assert!(matches!(proved(&other.key().verifying_key(), &mut rng), Err(DealError::Trial { .. })));
    }

    #[test]
    fn invalid_threshold_parameters_are_refused() {
        let mut rng = ChaCha20Rng::seed_from_u64(3);
        let seed = ImportSeed::parse(&[&[7; 31][..], &[8]].concat()).expect("a seed");
        for (numbers, threshold) in [(&[1, 2, 3][..], 1), (&[1, 2, 3], 4), (&[1], 2), (&[], 2), (&[1, 1, 2], 2)] {
            let refused = seed.deal(threshold, numbers, &mut rng);
            assert!(refused.is_err(), "{threshold} of {numbers:?}");
        }
        let dealt = seed.deal(2, &[1, 2, 3], &mut rng).expect("deals");
        let shown = format!("{dealt:?}");
        assert!(shown.contains("<redacted>") && !shown.contains(&hex::encode(dealt.share(1).expect("a share"))));
    }

    #[test]
    fn each_kind_of_bad_point_is_named() {
        let point = |text: &str| <[u8; 32]>::try_from(hex::decode(text).expect("hexadecimal")).expect("32 bytes");
        let mut identity = [0; 32];
        identity[0] = 1;
        // y = p + 1: the identity again.
        let non_canonical = point(&format!("ee{}7f", "ff".repeat(30)));
        let cases = [
            (point(&format!("02{}", "00".repeat(31))), "is not a point"),
            (non_canonical, "is not encoded"),
            (identity, "is the identity"),
            (encode(EIGHT_TORSION[1]), "is of small order"),
            (encode(EIGHT_TORSION[4]), "is of small order"),
            (encode(ED25519_BASEPOINT_POINT + EIGHT_TORSION[1]), "is not in the prime-order"),
            (point("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"), "is a test vector"),
        ];
        for (bad, says) in cases {
            let flaw = flaw(&bad);
            assert!(flaw.is_some_and(|flaw| flaw.starts_with(says)), "{bad:?}: {flaw:?}");
        }
        assert_eq!(flaw(&encode(ED25519_BASEPOINT_POINT)), None);
    }
}
