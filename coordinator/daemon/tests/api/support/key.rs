//! The threshold key of the one credential, and what a site contributes to a signature with it.

use std::collections::BTreeMap;

use frost_ed25519::Identifier;
use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use rand::Rng as _;
use rand::rngs::OsRng;
use warifu_pki::CertificateKey;
use warifu_protocol::NodeId;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::{SignAnswer, SignItem, SignWork};
use warifu_testkit::trial_key;
use warifu_threshold::ed25519::Nonces;
use warifu_threshold::rsa::{Members, Shares};
use warifu_threshold::{Contribution, Given, GroupKey, KeyShare, SiteSet, Suite};

const SITES: [u8; 5] = [1, 2, 3, 4, 5];
const THRESHOLD: u8 = 3;

pub struct Key {
    pub algorithm: KeyAlgorithm,
    pub suite: Suite,
    pub public: CertificateKey,
    /// Its public part, as the registry has it.
    pub material: Vec<u8>,
    group_key: [u8; 32],
    shares: BTreeMap<u8, KeyShare>,
}

impl Key {
    /// Deals a key of epoch 1 to five sites, three of which sign.
    pub fn deal(algorithm: KeyAlgorithm) -> Self {
        let (material, group_key, shares) = match algorithm {
            KeyAlgorithm::Rsa => deal_rsa(),
            KeyAlgorithm::Ed25519 => deal_ed25519(),
        };
        let key = GroupKey::decode(&material).unwrap();
        let public = CertificateKey::of_threshold(&key.public_key());
        Self { algorithm, suite: key.suite(), public, material, group_key, shares }
    }

    /// Returns a site's partial signature, or the proof of it if the item asks for that.
    pub fn contribute(&self, node: NodeId, item: &SignItem, message: &[u8], nonces: Option<Nonces>) -> SignAnswer {
        let signers = item.signers.iter().map(|signer| (signer.node.get(), signer.commitments.as_slice()));
        let mut contribution =
            Contribution::new((&self.material, self.group_key), THRESHOLD, node.get(), signers).unwrap();
        if let Some(nonces) = &nonces {
            assert!(contribution.takes(nonces, &nonces.encoded_commitments()), "the item has the site's commitments");
        }
        if matches!(item.work, SignWork::Proof(_)) {
            assert!(contribution.prove(), "the suite has proofs");
        }
        match contribution.give(message, &self.shares[&node.get()], nonces, OsRng.r#gen()).unwrap() {
            Given::Share { share, commitment } => SignAnswer::CommittedShare { share, commitment },
            Given::Part(part) => SignAnswer::Part(part.into()),
            Given::Proof(proof) => SignAnswer::Proof(proof.into()),
        }
    }
}

type Dealt = (Vec<u8>, [u8; 32], BTreeMap<u8, KeyShare>);

fn deal_rsa() -> Dealt {
    let dealt = trial_key(0).deal(Members::new(THRESHOLD, SiteSet::new(&SITES).unwrap()).unwrap(), &mut OsRng);
    let state = dealt.order.check(1).unwrap();
    let share = |site| (site, KeyShare::Rsa(Shares::from_packet(&state, site, &dealt.packets[&site]).unwrap()));
    (state.encode(), state.key().id().0, SITES.map(share).into())
}

fn deal_ed25519() -> Dealt {
    let (shares, public) =
        generate_with_dealer(SITES.len() as u16, THRESHOLD.into(), IdentifierList::Default, OsRng).unwrap();
    let share = |site: u8| {
        let package = KeyPackage::try_from(shares[&Identifier::try_from(u16::from(site)).unwrap()].clone()).unwrap();
        let (form, bytes) = KeyShare::encode_ed25519(&package);
        (site, KeyShare::decode(form, &bytes).unwrap())
    };
    let group_key = public.verifying_key().serialize().unwrap().try_into().unwrap();
    (public.serialize().unwrap(), group_key, SITES.map(share).into())
}
