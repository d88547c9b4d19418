//! Byte-exact encodings, and the numbers derived from seeds.

use std::collections::{BTreeMap, VecDeque};

use rand_core::{CryptoRng, RngCore};
use serde_json::Value;
use warifu_threshold::rsa::refresh::{Attempt, Dealing};
use warifu_threshold::rsa::{
    Gathering, KeyOrder, KeyState, Members, Packet, PartialSignature, SecretKey, Shares, SiteSet,
};

use crate::cluster::{Cluster, set, signer_sets};
use crate::refresh::Dealt;

/// Gives out bytes that were drawn once.
pub(crate) struct Recorded(pub(crate) VecDeque<Vec<u8>>);

impl RngCore for Recorded {
    fn next_u32(&mut self) -> u32 {
        panic!("only whole arrays are drawn")
    }
    fn next_u64(&mut self) -> u64 {
        panic!("only whole arrays are drawn")
    }
    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        bytes.copy_from_slice(&self.0.pop_front().expect("something is left"));
    }
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), rand_core::Error> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

impl CryptoRng for Recorded {}

pub(crate) fn bytes(value: &Value) -> Vec<u8> {
    hex::decode(value.as_str().unwrap()).unwrap()
}

/// A list of numbers as a set.
pub(crate) fn sites(value: &Value) -> SiteSet {
    set(&serde_json::from_value::<Vec<u8>>(value.clone()).unwrap())
}

fn own_vectors() -> Value {
    serde_json::from_str(include_str!("vectors.json")).unwrap()
}

#[test]
fn what_all_sites_see_of_a_key_keeps_its_form() {
    let vector = &own_vectors()["public"];
    let state =
        KeyOrder::decode(&bytes(&vector["order"])).unwrap().check(vector["epoch"].as_u64().unwrap() as u32).unwrap();
    assert_eq!(state.encode(), bytes(&vector["state"]));
    let message = vector["message"].as_str().unwrap().as_bytes();
    let mut gathering = Gathering::new(&state, set(&[1, 2]), message).unwrap();
    for (site, part) in (1..).zip(vector["parts"].as_array().unwrap()) {
        gathering.take(site, PartialSignature::decode(state.key(), &bytes(part)).unwrap()).unwrap();
    }
    assert_eq!(gathering.signature().unwrap(), bytes(&vector["signature"]));
}

#[test]
fn what_one_site_holds_of_a_key_keeps_its_form() {
    let vectors = own_vectors();
    let (public, own) = (&vectors["public"], &vectors["site_1"]);
    let state = KeyState::decode(&bytes(&public["state"])).unwrap();
    let shares = Shares::from_packet(&state, 1, &Packet::decode(&bytes(&own["packet"])).unwrap()).unwrap();
    assert_eq!(*shares.encode(), bytes(&own["shares"]));
    let (signers, message) = (set(&[1, 2]), public["message"].as_str().unwrap().as_bytes());
    assert_eq!(shares.part(&state, signers, message).unwrap().encode(), bytes(&public["parts"][0]));
    let proof = shares.proof(&state, signers, message, &mut Recorded([bytes(&own["random"])].into())).unwrap();
    assert_eq!(proof.encode(), bytes(&own["proof"]));
}

/// Big-endian, with zeros before it.
fn padded(value: &Value, length: usize) -> Vec<u8> {
    let bytes = bytes(value);
    [vec![0; length - bytes.len()], bytes].concat()
}

/// "1,3" as a set.
fn named(name: &str) -> SiteSet {
    set(&name.split(',').map(|site| site.parse().unwrap()).collect::<Vec<_>>())
}

fn encoded(sites: SiteSet) -> Vec<u8> {
    std::iter::once(sites.len() as u8).chain(sites.iter().flat_map(|site| [0, site])).collect()
}

/// An object whose names are sets, in their order.
fn by_set(value: &Value) -> BTreeMap<SiteSet, &Value> {
    value.as_object().unwrap().iter().map(|(name, value)| (named(name), value)).collect()
}

struct Epoch<'a> {
    case: &'a Value,
    own: &'a Value,
    members: Members,
    size: usize,
}

impl<'a> Epoch<'a> {
    fn new(case: &'a Value, own: &'a Value) -> Self {
        let members = Members::new(case["t"].as_u64().unwrap() as u8, sites(&own["members"])).unwrap();
        Self { case, own, members, size: bytes(&case["n"]).len() }
    }

    fn number(&self) -> [u8; 4] {
        (self.own["epoch"].as_u64().unwrap() as u32).to_be_bytes()
    }

    fn order(&self) -> Vec<u8> {
        let images =
            by_set(&self.own["images"]).into_values().flat_map(|image| padded(image, self.size)).collect::<Vec<_>>();
        let head =
            [&[self.members.threshold()][..], &encoded(self.members.sites()), &bytes(&self.case["n"]), &[0, 1, 0, 1]]
                .concat();
        [head, padded(&self.own["delta"], self.size), images].concat()
    }

    fn state(&self) -> Vec<u8> {
        let marks = by_set(&self.own["marks"]).into_values().flat_map(bytes).collect::<Vec<_>>();
        let head = [&[1, self.members.threshold()][..], &encoded(self.members.sites()), &self.number()].concat();
        let numbers =
            [&(self.size as u16).to_be_bytes()[..], &bytes(&self.case["n"]), &padded(&self.own["delta"], self.size)]
                .concat();
        [head, numbers, marks].concat()
    }

    fn shares(&self, site: u8) -> Vec<u8> {
        let held: Vec<_> = by_set(&self.own["shares"]).into_iter().filter(|(set, _)| set.contains(site)).collect();
        let head = [&[1][..], &bytes(&self.case["id"]), &self.number(), &[0, site], &(self.size as u16).to_be_bytes()]
            .concat();
        let shares =
            held.iter().flat_map(|(set, share)| [encoded(*set), padded(share, 147)].concat()).collect::<Vec<_>>();
        [head, (held.len() as u16).to_be_bytes().to_vec(), shares].concat()
    }

    fn cluster(&self) -> Cluster {
        let state = KeyState::decode(&self.state()).unwrap();
        let shares = |site| (site, Shares::read_back(&self.shares(site), &state).unwrap().0);
        Cluster { shares: self.members.sites().iter().map(shares).collect(), state }
    }

    /// Every set of signers gives these parts and this signature.
    fn check(&self) {
        let (cluster, message) = (self.cluster(), self.own["message"].as_str().unwrap().as_bytes());
        for (signers, expected) in by_set(&self.own["parts"]) {
            let parts = cluster.parts(signers, message);
            for (site, part) in &parts {
                assert_eq!(part.encode(), padded(&expected[site.to_string()], self.size));
            }
            assert_eq!(cluster.gather(signers, message, parts).signature().unwrap(), bytes(&self.own["signature"]));
        }
    }
}

/// Vectors that a separate implementation computed.
fn reference_vectors() -> Value {
    serde_json::from_str(include_str!("reference/vectors.json")).unwrap()
}

#[test]
fn the_reference_vectors_are_computed_again() {
    let data = reference_vectors();
    for case in data["cases"].as_array().unwrap() {
        let key = SecretKey::from_primes(&bytes(&case["p"]), &bytes(&case["q"])).unwrap();
        assert_eq!(key.public_key().id().to_string(), case["id"].as_str().unwrap());
        let dealt = Epoch::new(case, &case["dealt"]);
        let seeds = by_set(&case["seeds"]);
        let made = key.deal(dealt.members, &mut Recorded(seeds.values().map(|seed| bytes(seed)).collect()));
        assert_eq!(made.order.encode(), dealt.order());
        let state = made.order.check(1).unwrap();
        assert_eq!(state.encode(), dealt.state());
        for (site, packet) in &made.packets {
            let own: Vec<u8> =
                seeds.iter().filter(|(set, _)| set.contains(*site)).flat_map(|(_, seed)| bytes(seed)).collect();
            assert_eq!(*packet.encode(), own);
            assert_eq!(*Shares::from_packet(&state, *site, packet).unwrap().encode(), dealt.shares(*site));
        }
        dealt.check();
        // What refreshes leave is a key like any other.
        Epoch::new(case, &case["refresh_with_the_last_site_away"]["result"]).check();
        Epoch::new(case, &case["replacement_of_site_1"]["result"]).check();

        let proof = &case["proof"];
        let (site, signers) = (proof["site"].as_u64().unwrap() as u8, sites(&proof["signers"]));
        let shares = Shares::decode(&dealt.shares(site)).unwrap();
        let made = shares.proof(&state, signers, b"dealt", &mut Recorded([bytes(&proof["random"])].into())).unwrap();
        let numbers = by_set(&proof["images"]).into_values().chain([&proof["a"], &proof["b"]]);
        let expected =
            numbers.flat_map(|number| padded(number, 256)).chain(padded(&proof["z"], 180)).collect::<Vec<_>>();
        assert_eq!(made.encode(), expected);
    }
}

#[test]
fn the_reference_refresh_is_computed_again() {
    let data = reference_vectors();
    let case = data["cases"].as_array().unwrap().iter().find(|case| case["t"] == 3).unwrap();
    let vector: Value = serde_json::from_str(include_str!("reference/refresh-vectors.json")).unwrap();
    let (old, after) = (Epoch::new(case, &case["dealt"]).cluster(), Epoch::new(case, &vector));
    let attempt = Attempt::new(u32::from_be_bytes(after.number()), after.members, set(&[2, 3, 4])).unwrap();
    let of_dealer = |site: u8| &vector["dealers"][site.to_string()];

    let dealing = |site| {
        let mut rng = Recorded([bytes(&of_dealer(site)["random"])].into());
        let dealing = Dealing::new(attempt, site, [(&old.state, &old.shares[&site])], &mut rng).unwrap();
        let hashes: Vec<u8> = by_set(&of_dealer(site)["hashes"]).into_values().flat_map(bytes).collect();
        assert_eq!(dealing.hashes().encode(), hashes);
        assert_eq!(*dealing.seeds_for(6).unwrap().encode(), bytes(&of_dealer(site)["packet_for_6"]));
        (site, dealing)
    };
    let dealt = Dealt::of(attempt, attempt.dealers().iter().map(dealing).collect());
    for site in attempt.dealers().iter() {
        assert_eq!(dealt.pieces[&site], [bytes(&of_dealer(site)["piece"])]);
    }

    let new = dealt.finish(&old, 0);
    assert_eq!(new.state.encode(), after.state());
    assert_eq!(attempt.outcome([&new.state])[..], bytes(&vector["confirm"]));
    for site in after.members.sites().iter() {
        assert_eq!(*new.shares[&site].encode(), after.shares(site));
    }
    let message = vector["message"].as_str().unwrap().as_bytes();
    for signers in signer_sets(after.members) {
        assert_eq!(new.sign(signers, message).unwrap(), bytes(&vector["signature"]));
    }
}
