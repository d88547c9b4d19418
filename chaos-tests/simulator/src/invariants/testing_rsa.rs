//! An RSA key as nodes would hold it, for the violations that invariants must detect.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use warifu_core::registry::CredentialKey;
use warifu_protocol::Blob;
use warifu_testkit::SeedTree;
use warifu_threshold::rsa::{Gathering, KeyState, Members, PartialSignature, Shares, SiteSet};

use crate::dealings::trial_key;

/// A key that five nodes hold, three of which sign, in epoch 1.
pub(super) struct RsaDealt {
    state: KeyState,
    shares: BTreeMap<u8, Shares>,
}

static DEALT: LazyLock<RsaDealt> = LazyLock::new(|| {
    let members = Members::new(3, SiteSet::new(&[1, 2, 3, 4, 5]).expect("sites")).expect("members");
    let dealt = trial_key().deal(members, &mut SeedTree::new(1).rng("dealt", 0).0);
    let state = dealt.order.check(1).expect("a dealing");
    let shares = dealt
        .packets
        .iter()
        .map(|(site, packet)| (*site, Shares::from_packet(&state, *site, packet).expect("its packet")));
    RsaDealt { shares: shares.collect(), state }
});

impl RsaDealt {
    pub(super) fn get() -> &'static Self {
        &DEALT
    }

    pub(super) const fn state(&self) -> &KeyState {
        &self.state
    }

    pub(super) fn key(&self) -> CredentialKey {
        CredentialKey { group_key: self.state.key().id().0, public_key_package: Blob(self.state.encode()) }
    }

    pub(super) fn record(&self, site: u8) -> Vec<u8> {
        self.shares[&site].encode().to_vec()
    }

    /// A node's part of a signature that nodes 1, 2 and 3 make.
    pub(super) fn part(&self, site: u8, message: &[u8]) -> Vec<u8> {
        self.shares[&site].part(&self.state, signers(), message).expect("a part").encode()
    }

    /// What these come to.
    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        let mut gathering = Gathering::new(&self.state, signers(), message).expect("signers");
        for site in 1..=3 {
            gathering
                .take(site, PartialSignature::decode(self.state.key(), &self.part(site, message)).expect("a part"))
                .expect("the first");
        }
        gathering.signature().expect("a signature")
    }
}

fn signers() -> SiteSet {
    SiteSet::new(&[1, 2, 3]).expect("sites")
}
