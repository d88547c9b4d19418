//! A node's side of a signature: its signer set and its contribution.

use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;

use crate::ed25519::{self, Commitments, Factors, Nonces, StoredShare};
use crate::rsa::{KeySize, KeyState, PendingPart, Shares, SiteSet};
use crate::{KeyShare, Suite};

/// One node's signing task before its nonces are taken: the signers, with the data that their suite needs from them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contribution {
    site: u8,
    threshold: u8,
    group_key: [u8; 32],
    signers: Signers,
    /// A message, and what [`Self::work_ahead`] made of it.
    ahead: Option<Box<(Vec<u8>, Factors)>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Signers {
    Ed25519 {
        own: Vec<u8>,
        /// This site's own are added with its nonces.
        commitments: ed25519::Signers,
    },
    Rsa {
        /// Boxed since it holds the modulus and marks of the key.
        state: Box<KeyState>,
        sites: SiteSet,
        /// Whether the proof of this site's part is asked for, and not the part.
        proves: bool,
    },
}

/// A node's contribution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Given {
    /// A signature share of RFC 9591, and the group's commitment that it was made under.
    Share { share: [u8; 32], commitment: [u8; 32] },
    /// A part of an RSA signature.
    Part(Vec<u8>),
    /// What shows that a part was right.
    Proof(Vec<u8>),
}

/// A contribution that has passed every check. That of an RSA part still lacks its power, which is cheaper together
/// with others.
pub struct Pending(Stage);

enum Stage {
    Done(Given),
    Part(PendingPart),
}

/// Signers that cannot sign together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignersError {
    /// Not those that the key needs, or without the site that is asked.
    #[error("these nodes cannot sign together with this key")]
    Set,
    /// A signer's commitments are invalid.
    #[error("the commitments of node {site} {reason}")]
    Commitments {
        site: u8,
        /// Their defect.
        reason: &'static str,
    },
}

/// Why a site gives nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GiveError {
    /// The share is another site's, of another key or epoch, or not all that these signers need.
    #[error("the share is not this node's share of the key")]
    WrongShare,
    /// This site's nonces are not among those that are signed with.
    #[error("the signers' commitments do not include the commitments to this node's nonces")]
    Commitments,
}

impl Pending {
    /// Finishes the contributions together, and returns them in order.
    #[must_use]
    pub fn finish_all(all: Vec<Self>) -> Vec<Given> {
        let (mut done, mut parts) = (Vec::with_capacity(all.len()), Vec::new());
        for Self(stage) in all {
            match stage {
                Stage::Done(given) => done.push(Some(given)),
                Stage::Part(part) => {
                    done.push(None);
                    parts.push(part);
                }
            }
        }
        let mut parts = PendingPart::compute_all(parts).into_iter().map(|part| Given::Part(part.encode()));
        done.into_iter().map(|given| given.or_else(|| parts.next()).expect("each part was computed")).collect()
    }
}

impl Contribution {
    /// Checks the signers of a message, `site` among them. `material` is what is public of the key, `group_key` its
    /// name in the state, and the signers are with the commitments that the coordinator says are theirs.
    ///
    /// # Errors
    /// [`SignersError`].
    pub fn new<'a>(
        (material, group_key): (&[u8], [u8; 32]),
        threshold: u8,
        site: u8,
        signers: impl Iterator<Item = (u8, &'a [u8])>,
    ) -> Result<Self, SignersError> {
        let signers = if Suite::of(material).is_some_and(|suite| !suite.has_nonces()) {
            let state = KeyState::decode(material).map_err(|_| SignersError::Set)?;
            let sites = signers.fold(SiteSet::EMPTY, |sites, (signer, _)| sites.with(signer));
            state.members().check_signers(sites).map_err(|_| SignersError::Set)?;
            Signers::Rsa { state: Box::new(state), sites, proves: false }
        } else {
            let (mut own, mut commitments) = (None, BTreeMap::new());
            for (signer, bytes) in signers {
                if signer == site {
                    own = Some(bytes.to_vec());
                } else {
                    commitments.insert(signer, read(signer, bytes)?);
                }
            }
            Signers::Ed25519 { own: own.ok_or(SignersError::Set)?, commitments }
        };
        Ok(Self { site, threshold, group_key, signers, ahead: None })
    }

    /// Whether nonces of this site are needed.
    #[must_use]
    pub const fn has_nonces(&self) -> bool {
        matches!(self.signers, Signers::Ed25519 { .. })
    }

    /// From here on the proof that this site's part was right is asked for. Says whether the suite has such proofs.
    pub const fn prove(&mut self) -> bool {
        match &mut self.signers {
            Signers::Rsa { proves, .. } => {
                *proves = true;
                true
            }
            Signers::Ed25519 { .. } => false,
        }
    }

    /// Returns the size of the key if an RSA part is asked for. Parts of one size are cheaper together.
    #[must_use]
    pub fn part_size(&self) -> Option<KeySize> {
        match &self.signers {
            Signers::Rsa { state, proves: false, .. } => Some(state.key().size()),
            Signers::Rsa { .. } | Signers::Ed25519 { .. } => None,
        }
    }

    /// Returns the signers.
    #[must_use]
    pub fn sites(&self) -> SiteSet {
        match &self.signers {
            Signers::Ed25519 { commitments, .. } => {
                commitments.keys().copied().fold(SiteSet::EMPTY.with(self.site), SiteSet::with)
            }
            Signers::Rsa { sites, .. } => *sites,
        }
    }

    /// Adds this node's own commitments, and returns true, if they are those that the coordinator named. Comparing the
    /// bytes saves decoding points that this node made itself.
    #[must_use]
    pub fn takes(&mut self, nonces: &Nonces, encoded: &[u8]) -> bool {
        let Signers::Ed25519 { own, commitments } = &mut self.signers else { return false };
        let is_named = own.as_slice() == encoded;
        if is_named {
            commitments.insert(self.site, nonces.commitments());
        }
        is_named
    }

    /// Does the part of [`Self::give`] that needs no secret. Call it after the nonces are taken, while the audit entry
    /// is written.
    pub fn work_ahead(&mut self, message: &[u8]) {
        if let Signers::Ed25519 { commitments, .. } = &self.signers {
            let factors = Factors::new(commitments, self.site, &self.group_key, message);
            self.ahead = factors.map(|factors| Box::new((message.to_vec(), factors)));
        }
    }

    /// Makes what this site gives, and uses its nonces up. `random` is used for a proof alone.
    ///
    /// # Errors
    /// [`GiveError`]. Whether a share is of the right epoch shows only when all are put together.
    pub fn give(
        self,
        message: &[u8],
        share: &KeyShare,
        nonces: Option<Nonces>,
        random: [u8; 32],
    ) -> Result<Given, GiveError> {
        let pending = self.start(message, share, nonces, random)?;
        Ok(Pending::finish_all(vec![pending]).remove(0))
    }

    /// As [`Self::give`], but leaves the power of an RSA part to [`Pending::finish_all`].
    ///
    /// # Errors
    /// As [`Self::give`].
    pub fn start(
        self,
        message: &[u8],
        share: &KeyShare,
        nonces: Option<Nonces>,
        random: [u8; 32],
    ) -> Result<Pending, GiveError> {
        let stage = match (&self.signers, share, nonces) {
            (Signers::Ed25519 { commitments, .. }, KeyShare::Ed25519(share), Some(nonces)) => {
                self.share(commitments, message, share, nonces).map(Stage::Done)
            }
            (Signers::Rsa { state, sites, proves }, KeyShare::Rsa(shares), _) => {
                self.part((state, *sites), message, shares, proves.then_some(random))
            }
            (Signers::Ed25519 { .. } | Signers::Rsa { .. }, KeyShare::Ed25519(_) | KeyShare::Rsa(_), _) => {
                Err(GiveError::WrongShare)
            }
        };
        stage.map(Pending)
    }

    fn share(
        &self,
        signers: &ed25519::Signers,
        message: &[u8],
        share: &StoredShare,
        nonces: Nonces,
    ) -> Result<Given, GiveError> {
        let is_own =
            share.site() == self.site && share.threshold() == self.threshold && *share.group_key() == self.group_key;
        if !is_own {
            return Err(GiveError::WrongShare);
        }
        let factors = match self.ahead.as_deref() {
            // Factors of another message would sign that one, which the caller has not named here.
            Some((of, factors)) if of == message => Some(factors.clone()),
            Some(_) | None => Factors::new(signers, self.site, &self.group_key, message),
        };
        let given = factors.and_then(|factors| factors.sign(nonces, share.signing_share()));
        given.map(|(share, commitment)| Given::Share { share, commitment }).ok_or(GiveError::Commitments)
    }

    fn part(
        &self,
        (state, sites): (&KeyState, SiteSet),
        message: &[u8],
        shares: &Shares,
        proves: Option<[u8; 32]>,
    ) -> Result<Stage, GiveError> {
        if shares.site() != self.site {
            return Err(GiveError::WrongShare);
        }
        let made = match proves {
            Some(random) => {
                let mut rng = ChaCha20Rng::from_seed(random);
                shares.proof(state, sites, message, &mut rng).map(|proof| Stage::Done(Given::Proof(proof.encode())))
            }
            None => shares.pending_part(state, sites, message).map(Stage::Part),
        };
        made.map_err(|_| GiveError::WrongShare)
    }
}

fn read(site: u8, bytes: &[u8]) -> Result<Commitments, SignersError> {
    let invalid = |reason| SignersError::Commitments { site, reason };
    if bytes.len() != Commitments::BYTES_WITH_WITNESSES {
        return Err(invalid("have the wrong length"));
    }
    Commitments::decode(bytes).ok_or_else(|| invalid("are not two valid points"))
}

#[cfg(test)]
mod tests {
    use frost_ed25519::keys::{IdentifierList, generate_with_dealer};

    use super::*;
    use crate::ed25519::NonceHedge;

    #[test]
    fn work_ahead_for_any_message_changes_no_share() {
        let give = |ahead: Option<&[u8]>| {
            let mut rng = ChaCha20Rng::seed_from_u64(1);
            let (mut shares, public) = generate_with_dealer(3, 2, IdentifierList::Default, &mut rng).expect("a key");
            let (form, bytes) =
                KeyShare::encode_ed25519(&shares.pop_first().expect("three").1.try_into().expect("a share"));
            let key = public.verifying_key().serialize().expect("serializes").try_into().expect("32 bytes");
            let hedge = NonceHedge::new(&mut rng);
            let nonces = hedge.draw(&mut rng);
            let told = [nonces.encoded_commitments(), hedge.draw(&mut rng).encoded_commitments()];
            let signers = (1..).zip(told.iter().map(Vec::as_slice));
            let mut contribution =
                Contribution::new((&public.serialize().expect("serializes"), key), 2, 1, signers).expect("two signers");
            assert!(contribution.takes(&nonces, &nonces.encoded_commitments()));
            ahead.inspect(|message| contribution.work_ahead(message));
            let share = KeyShare::decode(form, &bytes).expect("a share");
            contribution.give(b"message", &share, Some(nonces), [0; 32]).expect("gives")
        };
        assert_eq!(give(Some(b"message")), give(None));
        assert_eq!(give(Some(b"another")), give(None));
    }
}
