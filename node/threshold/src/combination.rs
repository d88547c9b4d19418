//! The coordinator's side of a signature: it combines the signers' contributions, and identifies the faulty signer if
//! that fails.

use std::collections::{BTreeMap, BTreeSet};

use dalek::Scalar;
use ed25519_dalek::{Signature, VerifyingKey};
use frost_ed25519::CheaterDetection;
use frost_ed25519::round2::SignatureShare;

use crate::ed25519::{Commitments, PublicPackage, Signers, aggregate, identifier, signing_package, site_of, under};
use crate::group_key::{GroupKey, Public};
use crate::rsa::{Blame, CombineError, Gathering, KeyState, PartialSignature, Proof, PublicFactor, SiteSet};

/// One set of signers at work on one message. A set is fixed by what its signers were told of each other.
pub struct Combination {
    sites: SiteSet,
    given: BTreeMap<u8, Vec<u8>>,
    kind: Kind,
}

enum Kind {
    /// The signers' commitments, encoded. They are read once something is wrong.
    Ed25519(BTreeMap<u8, Vec<u8>>),
    /// Once a part was found to be wrong: what the signers were asked to prove their parts with.
    Rsa(Option<Box<Trial>>),
}

struct Trial {
    gathering: Gathering,
    proofs: BTreeMap<u8, Proof>,
    /// Who sent something for a proof.
    given: SiteSet,
    refused: SiteSet,
}

/// The precomputation before all partial signatures have arrived. It serves every signer set for the same message.
#[derive(Debug)]
pub struct Begun(PublicFactor);

/// The result of combining the contributions of all signers.
#[derive(Debug, PartialEq, Eq)]
pub enum Combined {
    /// A signature that verifies.
    Signature(Vec<u8>),
    /// There is no signature, and these signers are at fault. The set is empty if nobody can be blamed.
    Culprits(SiteSet),
    /// There is no signature, and only proofs can tell who is at fault.
    Unproved,
}

/// The signers that are at fault according to the received proofs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Signers whose proof is wrong.
    pub culprits: SiteSet,
    /// Signers that refused to give a proof, or gave none in time.
    pub unproved: SiteSet,
    /// Every proof holds, so the shares do not make up the key.
    pub is_key_faulty: bool,
}

impl Begun {
    /// Precomputes for several messages together what combining needs besides the contributions: for RSA, one
    /// exponentiation each. Returns a result for each message, which is `None` if its suite needs nothing.
    #[must_use]
    pub fn compute_all(messages: &[(&GroupKey, &[u8])]) -> Vec<Option<Self>> {
        let of_rsa = Vec::from_iter(messages.iter().map(|&(key, message)| match &key.0 {
            Public::Rsa(state) => Some((&**state, message)),
            Public::Ed25519 { .. } => None,
        }));
        let mut factors = PublicFactor::compute_all(&Vec::from_iter(of_rsa.iter().flatten().copied())).into_iter();
        of_rsa.iter().map(|message| message.and_then(|_| factors.next()).map(Self)).collect()
    }
}

impl Combination {
    /// A set of signers, each with its encoded commitments where the suite has them.
    pub fn new(key: &GroupKey, signers: impl Iterator<Item = (u8, Option<Vec<u8>>)>) -> Self {
        let (mut sites, mut commitments) = (SiteSet::EMPTY, BTreeMap::new());
        for (site, own) in signers {
            sites = sites.with(site);
            commitments.extend(own.map(|own| (site, own)));
        }
        let kind = match &key.0 {
            Public::Ed25519 { .. } => Kind::Ed25519(commitments),
            Public::Rsa(_) => Kind::Rsa(None),
        };
        Self { sites, given: BTreeMap::new(), kind }
    }

    /// Takes a signer's RSA part, or its signature share followed by the group commitment that it used.
    pub fn take(&mut self, site: u8, given: Vec<u8>) {
        self.given.insert(site, given);
    }

    /// Returns the signers whose commitments are invalid, so that the others refuse to sign with them.
    #[must_use]
    pub fn without_commitments(&self) -> SiteSet {
        let Kind::Ed25519(commitments) = &self.kind else { return SiteSet::EMPTY };
        read(commitments).err().unwrap_or(SiteSet::EMPTY)
    }

    /// Whether all have given something.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.given.len() == self.sites.len()
    }

    /// Puts everything together and verifies the result. `begun` is of [`Begun::compute_all`].
    pub fn combine(&mut self, key: &GroupKey, message: &[u8], begun: Option<&Begun>) -> Combined {
        match (&mut self.kind, &key.0) {
            (Kind::Ed25519(commitments), Public::Ed25519 { package, verifying, .. }) => {
                aggregated(commitments, &self.given, (package, verifying), message)
            }
            (Kind::Rsa(trial), Public::Rsa(state)) => {
                let gathering = begun.and_then(|begun| begun.0.gathering(self.sites).ok());
                let Some(gathering) = gathering else { return Combined::Culprits(SiteSet::EMPTY) };
                multiplied(gathering, &self.given, state, trial)
            }
            (Kind::Ed25519(_) | Kind::Rsa(_), _) => Combined::Culprits(SiteSet::EMPTY),
        }
    }

    /// Whether its signers were asked for proofs.
    #[must_use]
    pub const fn is_on_trial(&self) -> bool {
        matches!(self.kind, Kind::Rsa(Some(_)))
    }

    /// Takes a signer's proof; `None` when it refuses to give one.
    pub fn take_proof(&mut self, key: &GroupKey, site: u8, proof: Option<&[u8]>) {
        let (Kind::Rsa(Some(trial)), Public::Rsa(state)) = (&mut self.kind, &key.0) else { return };
        match proof {
            None => trial.refused = trial.refused.with(site),
            Some(proof) => {
                trial.given = trial.given.with(site);
                // A proof that cannot be decoded counts as an invalid one.
                drop(Proof::decode(state.key(), proof).map(|proof| trial.proofs.insert(site, proof)));
            }
        }
    }

    /// Ends the trial.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let nobody = Verdict { culprits: SiteSet::EMPTY, unproved: SiteSet::EMPTY, is_key_faulty: false };
        let Kind::Rsa(Some(trial)) = &self.kind else { return nobody };
        let unproved = self.sites.without(trial.given);
        match trial.gathering.blame(&trial.proofs, trial.refused) {
            Blame::Signers(wrong) => Verdict { culprits: wrong.and(trial.given), unproved, ..nobody },
            Blame::Refused(_) => Verdict { unproved, ..nobody },
            Blame::Key => Verdict { is_key_faulty: true, ..nobody },
        }
    }
}

/// Decodes the commitments, or returns the signers whose commitments are invalid.
fn read(commitments: &BTreeMap<u8, Vec<u8>>) -> Result<Signers, SiteSet> {
    let (mut signers, mut without) = (Signers::new(), SiteSet::EMPTY);
    for (site, bytes) in commitments {
        match Commitments::decode(bytes) {
            Some(own) => _ = signers.insert(*site, own),
            None => without = without.with(*site),
        }
    }
    if without.is_empty() { Ok(signers) } else { Err(without) }
}

fn aggregated(
    commitments: &BTreeMap<u8, Vec<u8>>,
    given: &BTreeMap<u8, Vec<u8>>,
    (public, verifying): (&PublicPackage, &VerifyingKey),
    message: &[u8],
) -> Combined {
    let verifies = |signature: &[u8]| {
        Signature::from_slice(signature).is_ok_and(|signature| verifying.verify_strict(message, &signature).is_ok())
    };
    let (mut shares, mut culprits, mut said) = (BTreeMap::new(), SiteSet::EMPTY, BTreeSet::new());
    for (site, bytes) in given {
        let (share, commitment) = bytes.split_at(bytes.len().min(32));
        match <[u8; 32]>::try_from(share).ok().map(Scalar::from_canonical_bytes).and_then(Option::from) {
            Some(share) => _ = shares.insert(*site, share),
            None => culprits = culprits.with(*site),
        }
        said.insert(<[u8; 32]>::try_from(commitment).ok());
    }
    if !culprits.is_empty() {
        return Combined::Culprits(culprits);
    }
    // Usually all signers are honest and name the same group commitment. One strict verification then shows that, and
    // the commitment need not be computed.
    if let (Some(Some(commitment)), 1) = (said.first(), said.len()) {
        let signature = under(commitment, shares.values());
        if verifies(&signature) {
            return Combined::Signature(signature.to_vec());
        }
    }
    let signers = match read(commitments) {
        Ok(signers) => signers,
        Err(without) => return Combined::Culprits(without),
    };
    let signature = aggregate(&signers, shares.values(), verifying.as_bytes(), message);
    if verifies(&signature) {
        return Combined::Signature(signature.to_vec());
    }
    // The sum is invalid. Only now is each share verified by itself, which is slow but names the faulty signers.
    let share = |(site, share): (_, Scalar)| Ok((identifier(site), SignatureShare::deserialize(share.as_bytes())?));
    let aggregated = shares.into_iter().map(share).collect::<Result<_, _>>().and_then(|shares| {
        let package = signing_package(&signers, message);
        frost_ed25519::aggregate_custom(&package, &shares, &public.0, CheaterDetection::AllCheaters)
    });
    match aggregated.and_then(|signature| signature.serialize()) {
        Ok(signature) if verifies(&signature) => Combined::Signature(signature),
        Ok(_) => Combined::Culprits(SiteSet::EMPTY),
        Err(error) => {
            Combined::Culprits(error.culprits().iter().filter_map(site_of).fold(SiteSet::EMPTY, SiteSet::with))
        }
    }
}

fn multiplied(
    mut gathering: Gathering,
    given: &BTreeMap<u8, Vec<u8>>,
    state: &KeyState,
    trial: &mut Option<Box<Trial>>,
) -> Combined {
    let is_wrong = |(site, part): &(&u8, &Vec<u8>)| {
        !PartialSignature::decode(state.key(), part).is_ok_and(|part| gathering.take(**site, part).is_ok())
    };
    let culprits = given.iter().filter(is_wrong).fold(SiteSet::EMPTY, |sites, (site, _)| sites.with(*site));
    if !culprits.is_empty() {
        return Combined::Culprits(culprits);
    }
    match gathering.signature() {
        Ok(signature) => Combined::Signature(signature),
        Err(CombineError::Missing(_)) => Combined::Culprits(SiteSet::EMPTY),
        Err(CombineError::WrongPart) => {
            *trial = Some(Box::new(Trial {
                gathering,
                proofs: BTreeMap::new(),
                given: SiteSet::EMPTY,
                refused: SiteSet::EMPTY,
            }));
            Combined::Unproved
        }
    }
}

impl std::fmt::Debug for Combination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let stage = if self.is_on_trial() { "on trial" } else { "gathering" };
        write!(f, "Combination({:?}, {} given, {stage})", self.sites, self.given.len())
    }
}

#[cfg(test)]
mod tests {
    use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng as _;

    use super::*;
    use crate::ed25519::NonceHedge;
    use crate::{Contribution, Given, KeyShare};

    const MESSAGE: &[u8] = b"what each site renders";

    /// What two sites of three come to, after `spoil` had its way with what the first of them gave.
    fn combined(spoil: impl Fn(&mut [u8; 32], &mut [u8; 32])) -> Combined {
        let mut rng = ChaCha20Rng::seed_from_u64(1);
        let (shares, public) = generate_with_dealer(3, 2, IdentifierList::Default, &mut rng).expect("valid sizes");
        let (material, hedge) = (public.serialize().expect("serializes"), NonceHedge::new(&mut rng));
        let group_key = public.verifying_key().serialize().expect("serializes").try_into().expect("32 bytes");
        let nonces = [1, 2].map(|site| (site, hedge.draw(&mut rng)));
        let told = nonces.each_ref().map(|(site, nonces)| (*site, nonces.encoded_commitments()));
        let key = GroupKey::decode(&material).expect("a key");
        let signers = told.iter().map(|(site, commitments)| (*site, Some(commitments.clone())));
        let mut combination = Combination::new(&key, signers);
        for ((site, nonces), (_, own)) in nonces.into_iter().zip(&told) {
            let package = KeyPackage::try_from(shares[&identifier(site)].clone()).expect("a share");
            let (form, share) = KeyShare::encode_ed25519(&package);
            let signers = told.iter().map(|(site, commitments)| (*site, commitments.as_slice()));
            let mut contribution = Contribution::new((&material, group_key), 2, site, signers).expect("two signers");
            assert!(contribution.takes(&nonces, own));
            let share = KeyShare::decode(form, &share).expect("a share");
            let given = contribution.give(MESSAGE, &share, Some(nonces), [0; 32]);
            let Ok(Given::Share { mut share, mut commitment }) = given else { panic!("{given:?}") };
            if site == 1 {
                spoil(&mut share, &mut commitment);
            }
            combination.take(site, [share, commitment].concat());
        }
        combination.combine(&key, MESSAGE, None)
    }

    #[test]
    fn false_group_commitment_changes_no_signature() {
        let signed = combined(|_, _| ());
        assert!(matches!(signed, Combined::Signature(_)), "{signed:?}");
        assert_eq!(combined(|_, commitment| commitment[0] ^= 1), signed);
    }

    #[test]
    fn whoever_gave_a_false_share_is_named() {
        let first = Combined::Culprits(SiteSet::EMPTY.with(1));
        assert_eq!(combined(|share, _| share[0] ^= 1), first);
        assert_eq!(combined(|share, _| *share = [0xff; 32]), first, "no scalar");
    }
}
