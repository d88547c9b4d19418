//! The coordinator's side of a signature: it combines partial signatures and returns only a signature that verifies.

use std::collections::BTreeMap;

use super::group::Element;
use super::proof::Proof;
use super::sign::PartialSignature;
use super::sites::{SignersError, SiteSet};
use super::state::KeyState;

/// One signature in the making.
pub struct Gathering {
    state: KeyState,
    signers: SiteSet,
    x: Element,
    /// The part that needs no secret.
    public: Element,
    parts: BTreeMap<u8, PartialSignature>,
}

/// A part that is not taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PartError {
    /// It was decoded with another key.
    #[error("node {0} sent a partial signature for another key")]
    OtherKey(u8),
    /// From a site that was not asked.
    #[error("node {0} is not among the signers")]
    NotSigning(u8),
    /// Not the first. The first one is kept: a signer that could replace it would never be shown wrong.
    #[error("node {0} has already sent its partial signature; the first one is used")]
    Again(u8),
}

/// Why there is no signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CombineError {
    /// Wait for these, or start again with others.
    #[error("the partial signatures of nodes {0} are missing")]
    Missing(SiteSet),
    /// Ask all signers for proofs, and give them to [`Gathering::blame`].
    #[error("the partial signatures do not combine to a valid signature: one of them is invalid")]
    WrongPart,
}

/// The signers at fault for an invalid signature, as far as this coordinator can tell. Partial signatures are not
/// authenticated by a signature, so this proves nothing to others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Blame {
    /// The parts of these sites are wrong, or they gave no proof. Go on without them.
    Signers(SiteSet),
    /// All proofs hold, but these sites refused to give one, and may have reasons. Go on without them.
    Refused(SiteSet),
    /// All parts are right. So the key is not: its dealer was wrong, or marks were. Try other signers, and raise an
    /// alarm.
    Key,
}

impl Gathering {
    /// Computes the part that needs no secret. That takes longer than a signer's part, so ask the signers first.
    ///
    /// # Errors
    /// These sites cannot sign together.
    pub fn new(state: &KeyState, signers: SiteSet, message: &[u8]) -> Result<Self, SignersError> {
        state.members().check_signers(signers)?;
        let key = state.key();
        let x = key.encode_message(message);
        let public = key.group().power_vartime(&x, state.delta());
        Ok(Self { state: state.clone(), signers, x, public, parts: BTreeMap::new() })
    }

    /// The same message with other signers, at no cost. Parts that were made for these signers do not fit others.
    ///
    /// # Errors
    /// These sites cannot sign together.
    pub fn with_signers(&self, signers: SiteSet) -> Result<Self, SignersError> {
        self.state.members().check_signers(signers)?;
        let (x, public) = (self.x.clone(), self.public.clone());
        Ok(Self { state: self.state.clone(), signers, x, public, parts: BTreeMap::new() })
    }

    /// Returns the signers.
    #[must_use]
    pub const fn signers(&self) -> SiteSet {
        self.signers
    }

    /// Returns the signers whose partial signatures have not arrived yet.
    #[must_use]
    pub fn missing(&self) -> SiteSet {
        self.parts.keys().fold(self.signers, |missing, site| missing.without(SiteSet::EMPTY.with(*site)))
    }

    /// Takes a signer's part.
    ///
    /// # Errors
    /// It is not the first one of a signer.
    pub fn take(&mut self, site: u8, part: PartialSignature) -> Result<(), PartError> {
        if !self.signers.contains(site) {
            return Err(PartError::NotSigning(site));
        }
        if self.parts.contains_key(&site) {
            return Err(PartError::Again(site));
        }
        if !self.state.key().group().contains(&part.0) {
            return Err(PartError::OtherKey(site));
        }
        self.parts.insert(site, part);
        Ok(())
    }

    /// The signature, once all parts are here. It verifies.
    ///
    /// # Errors
    /// Parts are missing, or one is wrong. Nothing is given out then: a wrong result can show a factor of N.
    pub fn signature(&self) -> Result<Vec<u8>, CombineError> {
        let missing = self.missing();
        if !missing.is_empty() {
            return Err(CombineError::Missing(missing));
        }
        let group = self.state.key().group();
        let y = group.product(self.parts.values().map(|part| &part.0).chain([&self.public]));
        group.root(&y, &self.x).ok_or(CombineError::WrongPart)
    }

    /// Finds out who is to blame for [`CombineError::WrongPart`].
    ///
    /// `proofs` are those that could be decoded, and `refused` the signers that answered with a refusal instead. A
    /// signer that is in neither gave no proof, and is wrong.
    #[must_use]
    pub fn blame(&self, proofs: &BTreeMap<u8, Proof>, refused: SiteSet) -> Blame {
        let holds = |site: &u8| {
            let (proof, part) = (proofs.get(site)?, self.parts.get(site)?);
            proof.check(&self.state, self.signers, *site, &self.x, part).ok()
        };
        let refused = refused.and(self.signers);
        let asked = self.signers.without(refused);
        let wrong = asked.iter().filter(|site| holds(site).is_none()).fold(SiteSet::EMPTY, SiteSet::with);
        match (wrong.is_empty(), refused.is_empty()) {
            (false, _) => Blame::Signers(wrong),
            (true, false) => Blame::Refused(refused),
            (true, true) => Blame::Key,
        }
    }
}

impl std::fmt::Debug for Gathering {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Gathering({:?}, {} parts)", self.signers, self.parts.len())
    }
}
