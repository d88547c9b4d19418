//! Repair: a member gets a lost share from another node that has it.
//!
//! Shares are replicated, so a repair is a checked copy. The crate's `README.md` specifies it under "Repair".
//!
//! 1. The member finds which shares are missing or damaged ([`Shares::check`]), and reports the loss in the log.
//! 2. It asks another node for them, and sends a one-time key.
//! 3. The helper checks the epoch, the report, and the share's set ([`Shares::for_repair`]). It seals the
//!    share to the one-time key.
//! 4. The member accepts a value that is below t 2^m and matches the mark ([`Shares::repair`]).

use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::decode::{DecodeError, Reader};
use super::number::{Secret, append, integer};
use super::shares::{Shares, SharesError};
use super::sites::SiteSet;
use super::size::KeySize;
use super::state::KeyState;

/// One share in transit to a member that lacks it.
///
/// # Security
/// Seal it to a one-time key of the receiver.
pub struct RepairShare {
    size: KeySize,
    share: Secret,
}

impl ZeroizeOnDrop for RepairShare {}

/// The reason for which a node refuses to send or accept a share.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RepairError {
    /// This node's share record does not match the key's state.
    #[error(transparent)]
    Shares(#[from] SharesError),
    /// The receiver is not in the set of this share.
    #[error("node {site} does not hold the share of nodes {set}")]
    NotHeld {
        /// The receiver.
        site: u8,
        /// The share's set.
        set: SiteSet,
    },
    /// The state does not say that the site lacks shares.
    #[error("node {0} has reported that it has all its shares; it receives none until it reports one as missing")]
    NotLacking(u8),
    /// This site lacks the share, too.
    #[error("this node lacks the share of nodes {0}; request it from another of them")]
    NotHere(SiteSet),
    /// The share is too large, or does not match its mark.
    #[error(
        "the received value is not the share of nodes {0}; request it from another of them, and investigate the sender"
    )]
    WrongShare(SiteSet),
}

impl RepairShare {
    /// The share, big-endian, in the length that shares of this key have.
    #[must_use]
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut out = Zeroizing::new(Vec::with_capacity(self.size.share_bytes()));
        append(&mut out, &self.share, self.size.share_bytes());
        out
    }

    /// Reads what [`Self::encode`] wrote.
    ///
    /// # Errors
    /// The length is not that of a share of any supported key size.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let size = KeySize::ALL.into_iter().find(|size| size.share_bytes() == bytes.len());
        let size = size.ok_or_else(|| Reader::new("a share of an RSA key", bytes).length())?;
        Ok(Self { size, share: Zeroizing::new(integer(bytes, size.bits())) })
    }
}

impl Shares {
    /// Returns the share of `set` for the member `asking`.
    ///
    /// `state` must be that of the current epoch, so that no share of an unfinished refresh is sent. `lacking` has the
    /// nodes whose loss of shares the log records.
    ///
    /// # Errors
    /// `asking` is not in `set` or not in `lacking`, or this node does not have the share for `state`.
    pub fn for_repair(
        &self,
        state: &KeyState,
        lacking: SiteSet,
        asking: u8,
        set: SiteSet,
    ) -> Result<RepairShare, RepairError> {
        self.check_record(state)?;
        if !set.contains(asking) || !state.members().share_sets_of(asking).contains(&set) {
            return Err(RepairError::NotHeld { site: asking, set });
        }
        if !lacking.contains(asking) {
            return Err(RepairError::NotLacking(asking));
        }
        let share = self.shares.get(&set).ok_or(RepairError::NotHere(set))?;
        Ok(RepairShare { size: self.size, share: share.clone() })
    }

    /// Takes a share that another node sent, if it fits its mark and is no larger than a sum of t dealt shares.
    ///
    /// # Errors
    /// The share fails either check, this node is not one of its nodes, or this record does not match `state`.
    pub fn repair(&mut self, state: &KeyState, set: SiteSet, sent: &RepairShare) -> Result<(), RepairError> {
        self.check_record(state)?;
        if !state.members().share_sets_of(self.site).contains(&set) {
            return Err(RepairError::NotHeld { site: self.site, set });
        }
        let image = || state.key().group().power(state.key().base(), &sent.share);
        // A forged state can have a mark for any value. If an attacker could plant a large share, each
        // `SignError::TooLong` would reveal one bit of the shares that are added to it.
        let bound =
            integer(&[state.members().threshold()], self.size.bits()).wrapping_shl_vartime(self.size.dealt_bits());
        if sent.size != self.size || *sent.share >= bound || !state.fits_mark(set, &image()) {
            return Err(RepairError::WrongShare(set));
        }
        self.shares.insert(set, sent.share.clone());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crypto_bigint::Limb;
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;

    use super::*;
    use crate::rsa::state::mark;
    use crate::rsa::{Members, SecretKey};

    #[test]
    fn oversized_share_is_refused_despite_its_mark() {
        let (size, mut rng) = (KeySize::Rsa2048, ChaCha20Rng::seed_from_u64(1));
        let members = Members::new(3, SiteSet::new(&[1, 2, 3, 4]).expect("sites")).expect("members");
        let dealt = SecretKey::generate(size, &mut rng).deal(members, &mut rng).order.check(1).expect("a key");
        let (key, set) = (dealt.key(), members.share_sets_of(1)[0]);
        let bound = integer(&[3], 2048).wrapping_shl_vartime(1024 + 129);
        for (share, outcome) in [(bound.wrapping_sub(Limb::ONE), Ok(())), (bound, Err(RepairError::WrongShare(set)))] {
            let sent = RepairShare { size, share: Zeroizing::new(share) };
            let marks = [(set, mark(set, &key.group().power(key.base(), &sent.share)))].into();
            let forged = KeyState::new(key.clone(), members, 1, dealt.delta().clone(), marks);
            assert_eq!(Shares::empty(&forged, 1).expect("a member").repair(&forged, set, &sent), outcome);
        }
    }
}
