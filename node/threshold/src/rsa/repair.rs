//! Giving a member a share that it lacks, from another holder of the same share.

use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::decode::{DecodeError, Reader};
use super::number::{Secret, append, integer};
use super::shares::{Shares, SharesError};
use super::sites::SiteSet;
use super::size::KeySize;
use super::state::KeyState;

/// One share on its way to a member that lacks it.
///
/// # Security
/// Seal it to a key that the receiver made for this one repair and then forgets.
pub struct RepairShare {
    size: KeySize,
    share: Secret,
}

impl ZeroizeOnDrop for RepairShare {}

/// Why a site does not give a share to another, or does not take one.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RepairError {
    /// The shares at hand are not of this key and epoch.
    #[error(transparent)]
    Shares(#[from] SharesError),
    /// Nobody but its holders may have a share.
    #[error("node {site} does not hold the share of nodes {set}")]
    NotHeld {
        /// Who asks, or would take it.
        site: u8,
        /// The holders.
        set: SiteSet,
    },
    /// The state does not say that the site lacks shares.
    #[error("node {0} has reported that it has all its shares; it receives none until it reports one as missing")]
    NotLacking(u8),
    /// This site lacks the share, too.
    #[error("this node lacks the share of nodes {0}; request it from another of them")]
    NotHere(SiteSet),
    /// The share does not fit its mark.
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
    /// Another length.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let size = KeySize::ALL.into_iter().find(|size| size.share_bytes() == bytes.len());
        let size = size.ok_or_else(|| Reader::new("a share of an RSA key", bytes).length())?;
        Ok(Self { size, share: Zeroizing::new(integer(bytes, size.bits())) })
    }
}

impl Shares {
    /// Gives a share to a member that lacks it.
    ///
    /// `state` is that of the current epoch, so nothing of a refresh leaves before it has switched. `lacking` are the
    /// sites that lack shares by the log.
    ///
    /// # Errors
    /// The site does not hold this share or does not lack any, or the share is not here.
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

    /// Takes a share that another holder sent, if it fits its mark and is no larger than a sum of t dealt shares.
    ///
    /// # Errors
    /// It does not, or it is not for this site.
    pub fn repair(&mut self, state: &KeyState, set: SiteSet, sent: &RepairShare) -> Result<(), RepairError> {
        self.check_record(state)?;
        if !state.members().share_sets_of(self.site).contains(&set) {
            return Err(RepairError::NotHeld { site: self.site, set });
        }
        let image = || state.key().group().power(state.key().base(), &sent.share);
        // Marks come from the state. Beside a planted long share, each refusal of a sum as too long would tell a bit of
        // another share.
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
    fn a_share_above_t_dealt_shares_is_refused_whatever_its_mark() {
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
