//! Signing: t nodes each compute a partial signature, and a coordinator combines them.
//!
//! The shares are additive as in Rabin's threshold RSA, and the proof follows Shoup's. The crate's `README.md`
//! specifies both under "Signing and blame".
//!
//! 1. The coordinator chooses t signers. Each share is used by the first of its nodes among them.
//! 2. Each signer pads the message's hash to x, and raises x to the sum of the shares that it uses ([`Shares::part`]).
//! 3. The coordinator multiplies the parts and x^delta, and verifies the result ([`super::Gathering::signature`]).
//! 4. If it is invalid, each signer proves its part ([`Shares::proof`]), and [`super::Gathering::blame`] names those
//!    whose proofs fail.

use crypto_bigint::BoxedUint;
use zeroize::Zeroizing;

use super::decode::{DecodeError, Reader};
use super::group::{Element, Group};
use super::number::Secret;
use super::public_key::PublicKey;
use super::shares::{Shares, SharesError};
use super::sites::{SignersError, SiteSet};
use super::state::{KeyState, TEST_LINE};

/// One signer's part of a signature. It shows nothing that the signature does not show, and needs no secrecy.
#[derive(Clone, PartialEq, Eq)]
pub struct PartialSignature(pub(super) Element);

/// A partial signature that has passed every check, and lacks only its power.
///
/// # Security
/// It holds a sum of shares, which is wiped when it is dropped.
pub struct PendingPart {
    key: PublicKey,
    x: Element,
    exponent: Secret,
}

/// The reason for which a node computes no part. It contains no secret, so the coordinator may see it.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SignError {
    /// This node's share record does not match the key's state.
    #[error(transparent)]
    Shares(#[from] SharesError),
    /// The signers are not exactly t members.
    #[error(transparent)]
    Signers(#[from] SignersError),
    /// This site is none of the signers.
    #[error("node {site} is not among the signers {signers}")]
    NotSigning {
        /// This site.
        site: u8,
        /// The signers that the request names.
        signers: SiteSet,
    },
    /// The message has the form of a test line, but is not that of this epoch.
    #[error("this is the test message of another key or epoch; the shares of epoch {0} do not sign it")]
    OtherTestLine(u32),
    /// The site lacks a share.
    #[error("this node lacks the share of nodes {0}: use other signers until it is repaired")]
    Lacking(SiteSet),
    /// The sum of the shares has more than X bits, which valid shares never reach.
    #[error("the shares on disk are damaged and must be repaired")]
    TooLong,
}

impl PartialSignature {
    /// Encodes the part in as many bytes as N has.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.0.encode().into_vec()
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// The length is wrong, or the number is not strictly between 0 and N/2. No honest signer sends either.
    pub fn decode(key: &PublicKey, bytes: &[u8]) -> Result<Self, DecodeError> {
        let reader = Reader::new("a partial RSA signature", bytes);
        if bytes.len() != key.size().bytes() {
            return Err(reader.length());
        }
        key.group().decode(bytes).map(Self).ok_or_else(|| reader.range("its number"))
    }
}

impl std::fmt::Debug for PartialSignature {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PartialSignature")
    }
}

impl PendingPart {
    /// Computes the parts together, and returns them in order. They may be of different keys and sizes. The time does
    /// not depend on the shares.
    #[must_use]
    pub fn compute_all(parts: Vec<Self>) -> Vec<PartialSignature> {
        let powers = Vec::from_iter(parts.iter().map(|part| (part.key.group(), &part.x, &part.exponent)));
        Group::power_of_each(&powers).into_iter().map(PartialSignature).collect()
    }
}

impl Shares {
    /// Computes this node's part of the signature on `message`. The time does not depend on the shares.
    ///
    /// `state` must be the current replicated state of this epoch.
    ///
    /// # Security
    /// This function hashes and pads the message itself, because a power of a chosen number could reveal the shares.
    /// The caller must have rendered `message` from fields that it checked, and never passes bytes that it received.
    pub fn part(&self, state: &KeyState, signers: SiteSet, message: &[u8]) -> Result<PartialSignature, SignError> {
        let pending = self.pending_part(state, signers, message)?;
        Ok(PendingPart::compute_all(vec![pending]).remove(0))
    }

    /// As [`Self::part`], with the same checks and the same duties of the caller, but leaves the power to
    /// [`PendingPart::compute_all`].
    pub fn pending_part(&self, state: &KeyState, signers: SiteSet, message: &[u8]) -> Result<PendingPart, SignError> {
        let exponent = self.exponent(state, signers, message)?;
        let key = state.key().clone();
        Ok(PendingPart { x: key.encode_message(message), key, exponent })
    }

    /// The sum of the shares that this site uses among these signers, after every check that a signature needs.
    pub(super) fn exponent(&self, state: &KeyState, signers: SiteSet, message: &[u8]) -> Result<Secret, SignError> {
        self.check_record(state)?;
        // A test signature puts a dealing into use, so the shares of one epoch must not make it for another.
        if message.starts_with(TEST_LINE.as_bytes()) && message != state.test_line().as_bytes() {
            return Err(SignError::OtherTestLine(self.epoch));
        }
        self.sum(state, signers)
    }

    /// The sum of the shares that this site uses among these signers or dealers. The caller has checked the record.
    pub(super) fn sum(&self, state: &KeyState, signers: SiteSet) -> Result<Secret, SignError> {
        state.members().check_signers(signers)?;
        if !signers.contains(self.site) {
            return Err(SignError::NotSigning { site: self.site, signers });
        }
        let mut sum = Zeroizing::new(BoxedUint::zero_with_precision(self.size.bits()));
        for set in state.members().share_sets_used_by(self.site, signers) {
            sum.wrapping_add_assign(&**self.shares.get(&set).ok_or(SignError::Lacking(set))?);
        }
        if sum.bit_width() > self.size.share_bits() { Err(SignError::TooLong) } else { Ok(sum) }
    }
}
