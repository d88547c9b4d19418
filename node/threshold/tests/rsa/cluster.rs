//! Test nodes that hold a key, and throw-away keys for them.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_threshold::rsa::{
    CombineError, Gathering, KeySize, KeyState, Members, PartialSignature, RepairShare, SecretKey, Shares, SiteSet,
};

pub(crate) fn random(seed: u64) -> ChaCha20Rng {
    ChaCha20Rng::seed_from_u64(seed)
}

pub(crate) fn set(sites: &[u8]) -> SiteSet {
    SiteSet::new(sites).unwrap()
}

pub(crate) fn members(threshold: u8, count: u8) -> Members {
    Members::new(threshold, set(&(1..=count).collect::<Vec<_>>())).unwrap()
}

/// One of two keys of 2048 bits that all tests use, so that making them takes no time.
pub(crate) fn key(place: usize) -> &'static SecretKey {
    static KEYS: [OnceLock<SecretKey>; 2] = [OnceLock::new(), OnceLock::new()];
    KEYS[place].get_or_init(|| SecretKey::generate(KeySize::Rsa2048, &mut random(place as u64)))
}

/// All t-sets of members.
pub(crate) fn signer_sets(members: Members) -> Vec<SiteSet> {
    members.sites().subsets(members.threshold().into())
}

/// One key in one epoch, at all its members.
pub(crate) struct Cluster {
    pub(crate) state: KeyState,
    pub(crate) shares: BTreeMap<u8, Shares>,
}

impl Cluster {
    pub(crate) fn import(key: &SecretKey, members: Members, epoch: u32) -> Self {
        let dealt = key.deal(members, &mut random(u64::from(epoch)));
        let state = dealt.order.check(epoch).unwrap();
        let shares = |site| Shares::from_packet(&state, site, &dealt.packets[&site]).unwrap();
        Self { shares: members.sites().iter().map(|site| (site, shares(site))).collect(), state }
    }

    pub(crate) fn parts(&self, signers: SiteSet, message: &[u8]) -> BTreeMap<u8, PartialSignature> {
        signers.iter().map(|site| (site, self.shares[&site].part(&self.state, signers, message).unwrap())).collect()
    }

    pub(crate) fn gather(&self, signers: SiteSet, message: &[u8], parts: BTreeMap<u8, PartialSignature>) -> Gathering {
        let mut gathering = Gathering::new(&self.state, signers, message).unwrap();
        parts.into_iter().for_each(|(site, part)| gathering.take(site, part).unwrap());
        gathering
    }

    pub(crate) fn sign(&self, signers: SiteSet, message: &[u8]) -> Result<Vec<u8>, CombineError> {
        self.gather(signers, message, self.parts(signers, message)).signature()
    }

    /// Another library's verdict.
    pub(crate) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        let key = RsaPublicKeyComponents { n: self.state.key().modulus(), e: vec![1, 0, 1] };
        key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature).is_ok()
    }

    /// Returns the shares that a member which has lost all of them gets from the others.
    pub(crate) fn repaired(&self, site: u8) -> Shares {
        let mut repaired = Shares::empty(&self.state, site).unwrap();
        let lacking = repaired.check(&self.state).unwrap();
        assert_eq!(lacking, self.state.members().share_sets_of(site));
        for share in lacking {
            let helper = share.iter().find(|helper| *helper != site).unwrap();
            let sent = self.shares[&helper].for_repair(&self.state, set(&[site]), site, share).unwrap();
            repaired.repair(&self.state, share, &RepairShare::decode(&sent.encode()).unwrap()).unwrap();
        }
        repaired
    }
}
