//! The coordinator's side of a signature: it combines partial signatures and returns only a signature that verifies.

use std::collections::BTreeMap;

use super::group::{Element, Group};
use super::proof::Proof;
use super::sign::PartialSignature;
use super::sites::{SignersError, SiteSet};
use super::state::KeyState;

/// x^delta, the factor of a message's signature that needs no secret. It serves every set of signers.
#[derive(Clone)]
pub struct PublicFactor {
    state: KeyState,
    x: Element,
    power: Element,
}

/// The partial signatures that a coordinator has collected for one message.
pub struct Gathering {
    public: PublicFactor,
    signers: SiteSet,
    parts: BTreeMap<u8, PartialSignature>,
}

/// The reason for which a partial signature is rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PartError {
    /// It was decoded with another key.
    #[error("node {0} sent a partial signature for another key")]
    OtherKey(u8),
    /// The sender is not one of the signers.
    #[error("node {0} is not among the signers")]
    NotSigning(u8),
    /// The signer has already sent a part. The first is kept, because a signer could escape blame by replacing it.
    #[error("node {0} has already sent its partial signature; the first one is used")]
    Again(u8),
}

/// Why there is no signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CombineError {
    /// These signers have not answered. Wait for them, or start again with other signers.
    #[error("the partial signatures of nodes {0} are missing")]
    Missing(SiteSet),
    /// A part is invalid. Ask all signers for proofs, and pass them to [`Gathering::blame`].
    #[error("the partial signatures do not combine to a valid signature: one of them is invalid")]
    WrongPart,
}

/// The signers at fault for an invalid signature, as far as this coordinator can tell. Partial signatures are not
/// authenticated by a signature, so this proves nothing to others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Blame {
    /// These signers sent an invalid proof or none. Retry without them.
    Signers(SiteSet),
    /// These signers refused to send a proof, as an honest node may, and all other proofs hold. Retry without them.
    Refused(SiteSet),
    /// All proofs hold, so the dealing or the marks are faulty. Try other signers, and raise an alarm.
    Key,
}

impl PublicFactor {
    /// Computes the factors of several messages together, and returns them in order. The keys may differ, also in size.
    /// A factor takes longer than a signer's part, so send the requests to the signers first.
    #[must_use]
    pub fn compute_all(messages: &[(&KeyState, &[u8])]) -> Vec<Self> {
        let bases =
            Vec::from_iter(messages.iter().map(|&(state, message)| (state, state.key().encode_message(message))));
        let powers = Vec::from_iter(bases.iter().map(|(state, x)| (state.key().group(), x, state.delta())));
        let powers = Group::power_of_each_vartime(&powers);
        bases.into_iter().zip(powers).map(|((state, x), power)| Self { state: state.clone(), x, power }).collect()
    }

    /// Starts to gather the parts of these signers.
    ///
    /// # Errors
    /// `signers` are not exactly t members.
    pub fn gathering(&self, signers: SiteSet) -> Result<Gathering, SignersError> {
        self.state.members().check_signers(signers)?;
        Ok(Gathering { public: self.clone(), signers, parts: BTreeMap::new() })
    }
}

impl Gathering {
    /// Computes the [`PublicFactor`] of one message, and starts to gather the parts of these signers.
    ///
    /// # Errors
    /// `signers` are not exactly t members.
    pub fn new(state: &KeyState, signers: SiteSet, message: &[u8]) -> Result<Self, SignersError> {
        PublicFactor::compute_all(&[(state, message)]).remove(0).gathering(signers)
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
    /// `site` is not a signer or has already sent a part, or the part is out of range for this key.
    pub fn take(&mut self, site: u8, part: PartialSignature) -> Result<(), PartError> {
        if !self.signers.contains(site) {
            return Err(PartError::NotSigning(site));
        }
        if self.parts.contains_key(&site) {
            return Err(PartError::Again(site));
        }
        if !self.public.state.key().group().contains(&part.0) {
            return Err(PartError::OtherKey(site));
        }
        self.parts.insert(site, part);
        Ok(())
    }

    /// Combines the parts, and returns the signature if it verifies.
    ///
    /// # Errors
    /// A part is missing or invalid. An invalid result is never returned, because it can reveal a factor of N.
    pub fn signature(&self) -> Result<Vec<u8>, CombineError> {
        let missing = self.missing();
        if !missing.is_empty() {
            return Err(CombineError::Missing(missing));
        }
        let PublicFactor { state, x, power } = &self.public;
        let group = state.key().group();
        let y = group.product(self.parts.values().map(|part| &part.0).chain([power]));
        group.root(&y, x).ok_or(CombineError::WrongPart)
    }

    /// Identifies the signers that caused [`CombineError::WrongPart`].
    ///
    /// `proofs` has the proofs that could be decoded, and `refused` the signers that answered with a refusal. A signer
    /// that is in neither is blamed.
    #[must_use]
    pub fn blame(&self, proofs: &BTreeMap<u8, Proof>, refused: SiteSet) -> Blame {
        let holds = |site: &u8| {
            let (proof, part) = (proofs.get(site)?, self.parts.get(site)?);
            proof.check(&self.public.state, self.signers, *site, &self.public.x, part).ok()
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

impl std::fmt::Debug for PublicFactor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PublicFactor")
    }
}

impl std::fmt::Debug for Gathering {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Gathering({:?}, {} parts)", self.signers, self.parts.len())
    }
}
