//! Keys of full length that honest sites generate. The lies are in `src/rsa/generate/tests`, on short keys.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{Command, Stdio};

use chacha20::ChaCha20;
use chacha20::cipher::{KeyIvInit as _, StreamCipher as _};
use crypto_bigint::BoxedUint;
use pkcs1::UintRef;
use pkcs1::der::Encode as _;
use serde_json::Value;
use sha2::{Digest as _, Sha256, Sha512};
use warifu_threshold::rsa::generate::{
    BODY_BYTES_MAX, Generation, Mail, Next, OneTimeKey, Parameters, Unsupported, Workers,
};
use warifu_threshold::rsa::{KeyOrder, KeySize, Members, Packet, Shares};
use zeroize::Zeroizing;

use crate::cluster::{Cluster, members, set, signer_sets};
use crate::refresh::{attempt, refreshed};
use crate::vectors::{Recorded, bytes, sites};

/// The vectors have the contributions unsealed.
struct Unsealed(Vec<u8>);

impl OneTimeKey for Unsealed {
    fn public(&self) -> &[u8] {
        &self.0
    }
    fn seal(&self, _: &[u8], _: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        Some(plaintext.to_vec())
    }
    fn open(&self, _: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        Some(sealed.to_vec().into())
    }
}

/// Each site has another number of threads, and the vectors still fix every message.
#[derive(Debug)]
struct Threads(u8);

impl Workers for Threads {
    fn run(&self, work: &(dyn Fn() + Sync)) {
        std::thread::scope(|scope| {
            for _ in 0..self.0 {
                scope.spawn(work);
            }
        });
    }
}

fn xof(tag: &str, fields: &[&[u8]], length: usize) -> Vec<u8> {
    let start = Sha512::new_with_prefix(format!("warifu-rsa-{tag}-v1\n")).chain_update(fields.concat());
    (0_u32..).flat_map(|counter| start.clone().chain_update(counter.to_be_bytes()).finalize()).take(length).collect()
}

fn context(parameters: Parameters) -> [u8; 32] {
    parameters.context(&[1; 32], &[2; 32], &[3; 16], 1)
}

#[derive(Default)]
struct Run {
    /// For each round, the start of the hash of all its messages.
    rounds: Vec<String>,
    batches: u32,
    made: BTreeMap<u8, (KeyOrder, Packet)>,
}

impl Run {
    /// Runs an attempt with the randomness that the vectors derive from a label.
    fn new(parameters: Parameters, label: &str) -> Self {
        let (mut run, mut sites, mut sent) = (Self::default(), BTreeMap::new(), BTreeMap::new());
        for site in parameters.members().sites().iter() {
            let draw =
                |call: u32, length| xof("gen-vector", &[label.as_bytes(), &[0, site], &call.to_be_bytes()], length);
            let (key, mut rng) = (Unsealed(draw(0, 1216)), Recorded((1..=64).map(|call| draw(call, 32)).collect()));
            let (generation, mail) = Generation::start(parameters, context(parameters), site, key, &mut rng).unwrap();
            sites.insert(site, generation);
            sent.insert(site, mail);
        }
        while !sites.is_empty() {
            let mut round = std::mem::take(&mut sent);
            let all = round.values().flat_map(Mail::values).fold(Sha256::new(), Sha256::chain_update);
            run.rounds.push(hex::encode(&all.finalize()[..8]));
            for (site, generation) in std::mem::take(&mut sites) {
                run.batches = generation.batches();
                let received = round.iter_mut().filter_map(|(sender, mail)| Some((*sender, mail.remove(&site)?)));
                match generation.advance(received.collect(), &Threads(site)).unwrap() {
                    Next::Round(generation, mail) => {
                        sites.insert(site, generation);
                        sent.insert(site, mail);
                    }
                    Next::Done(order, packet) => {
                        run.made.insert(site, (order, packet));
                    }
                }
            }
        }
        run
    }

    fn of_vector(vector: &Value) -> Self {
        let members = Members::new(vector["t"].as_u64().unwrap() as u8, sites(&vector["members"])).unwrap();
        let size = KeySize::from_bits(vector["bits"].as_u64().unwrap() as usize).unwrap();
        let parameters = Parameters::new(members, size).unwrap();
        assert_eq!(context(parameters).to_vec(), bytes(&vector["context"]));
        Self::new(parameters, vector["label"].as_str().unwrap())
    }

    fn stored(&self) -> Cluster {
        let state = KeyOrder::decode(&self.made[&1].0.encode()).unwrap().check(1).unwrap();
        let shares = self.made.iter().map(|(site, (_, packet))| {
            let stored = Shares::from_packet(&state, *site, packet).unwrap().encode();
            (*site, Shares::read_back(&stored, &state).unwrap().0)
        });
        Cluster { shares: shares.collect(), state }
    }
}

fn vectors() -> Vec<Value> {
    let all: Value = serde_json::from_str(include_str!("reference/generation-vectors.json")).unwrap();
    all["cases"].as_array().unwrap().clone()
}

fn assert_signs(cluster: &Cluster) {
    for signers in signer_sets(cluster.state.members()) {
        assert!(cluster.verifies(b"m", &cluster.sign(signers, b"m").unwrap()), "sites {signers}");
    }
}

#[test]
fn rounds_match_the_reference_implementation() {
    for vector in vectors() {
        let run = Run::of_vector(&vector);
        let rounds = vector["rounds"].as_array().unwrap().iter();
        let (steps, hashes): (Vec<_>, Vec<_>) =
            rounds.map(|round| round.as_str().unwrap().split_once(' ').unwrap()).unzip();
        assert_eq!(run.rounds, hashes);
        assert_eq!(run.batches as usize, steps.iter().filter(|step| **step == "terms").count());
        let cluster = run.stored();
        assert_eq!(cluster.state.encode(), bytes(&vector["state"]));
        for (site, (order, packet)) in &run.made {
            let sets = order.members().share_sets_of(*site);
            let seeds = sets.iter().flat_map(|set| bytes(&vector["seeds"][set.to_string().replace(' ', "")]));
            assert_eq!(*packet.encode(), seeds.collect::<Vec<_>>());
            assert_eq!(hex::encode(Sha256::digest(order.encode())), vector["order_sha256"]);
            let shares = Sha256::digest(cluster.shares[site].encode());
            assert_eq!(hex::encode(shares), vector["shares_sha256"][site.to_string()]);
        }
        let message = vector["message"].as_str().unwrap().as_bytes();
        for signers in signer_sets(cluster.state.members()) {
            assert_eq!(cluster.sign(signers, message).unwrap(), bytes(&vector["signature"]));
        }
    }
}

#[test]
fn supported_rosters_match_the_refusal() {
    assert_eq!(Parameters::new(members(2, 3), KeySize::Rsa4096), Err(Unsupported::Size { bits: 4096 }));
    let mut most_sets = 0;
    for (threshold, sites) in (2..15).flat_map(|threshold| (3..=15).map(move |sites| (threshold, sites))) {
        let Ok(members) = Members::new(threshold, set(&(1..=sites).collect::<Vec<_>>())) else { continue };
        let served = Parameters::new(members, KeySize::Rsa3072).map(Parameters::members);
        if matches!((threshold, sites), (2, 3..=15) | (3, 5..=11) | (4, 7..=8)) {
            assert_eq!(served, Ok(members));
            most_sets = most_sets.max(members.share_sets_of(1).len());
        } else {
            assert_eq!(served, Err(Unsupported::Roster { threshold, sites }));
        }
    }
    assert_eq!(BODY_BYTES_MAX, most_sets * 16 * 384);
}

#[test]
#[ignore = "needs a release run"]
fn generated_3072_bit_key_survives_repair_then_refresh() {
    // With this label, the first batch has a pair of primes.
    let run = Run::new(Parameters::new(members(2, 3), KeySize::Rsa3072).unwrap(), "5");
    assert_eq!((run.batches, run.made[&1].0.key().bits()), (1, 3072));
    let mut cluster = run.stored();
    assert_signs(&cluster);
    cluster.shares.insert(3, cluster.repaired(3));
    assert_signs(&cluster);
    assert_signs(&refreshed(attempt(2, 2, &[2, 3, 4, 5], &[2, 3]), &cluster));
}

fn openssl(arguments: &[&str], input: &[u8]) -> String {
    let mut child =
        Command::new("openssl").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap()
}

#[test]
#[ignore = "needs openssl"]
fn openssl_accepts_the_reassembled_key() {
    let vector = &vectors()[0];
    let run = Run::of_vector(vector);
    let (order, cluster) = (&run.made[&1].0, run.stored());
    let number = |bytes: &[u8]| BoxedUint::from_be_slice(bytes, 2048).unwrap();

    let packets: Vec<_> = run.made.values().map(|(_, packet)| packet.encode()).collect();
    let seeds: BTreeSet<_> = packets.iter().flat_map(|packet| packet.chunks(32)).collect();
    let nonce = [1, 0, vector["j"].as_u64().unwrap() as u32].map(u32::to_be_bytes);
    let [p, q] = [(0, "p0"), (128, "q0")].map(|(start, offset)| {
        let drawn = seeds.iter().map(|seed| {
            let key = Sha256::new_with_prefix("warifu-rsa-gen-stream-v1\n").chain_update(seed).finalize();
            let mut stream = [0; 256];
            ChaCha20::new_from_slices(&key, nonce.as_flattened()).unwrap().write_keystream(&mut stream);
            BoxedUint::from_le_slice(&stream[start..][..125], 2048).unwrap()
        });
        drawn.fold(number(&bytes(&vector[offset])), |sum, drawn| sum + drawn.wrapping_mul(BoxedUint::from(60_060_u32)))
    });
    for prime in [&p, &q] {
        assert!(openssl(&["prime", "-hex", &hex::encode(prime.to_be_bytes())], &[]).ends_with(" is prime\n"));
    }

    // A record has a header of 43 bytes, then 5 for a set and 147 for its share. delta follows members, N and e.
    let records: Vec<_> = cluster.shares.values().map(Shares::encode).collect();
    let shares: BTreeSet<_> = records.iter().flat_map(|record| record[43..].chunks(5 + 147)).collect();
    let d = shares.iter().fold(number(&order.encode()[8 + 256 + 4..][..256]), |sum, share| sum + number(&share[5..]));
    let reduced = |prime: &BoxedUint| d.rem_vartime(&(prime - number(&[1])).to_nz().unwrap());
    let inverse = q.invert_odd_mod(&p.to_odd().unwrap()).unwrap();
    let (n, e) = (number(&order.key().modulus()), number(&[1, 0, 1]));
    let fields = [&number(&[0]), &n, &e, &d, &p, &q, &reduced(&p), &reduced(&q), &inverse].map(BoxedUint::to_be_bytes);
    let key = fields.each_ref().map(|field| UintRef::new(field).unwrap()).to_der().unwrap();
    assert_eq!(openssl(&["rsa", "-inform", "DER", "-check", "-noout"], &key), "RSA key ok\n");
}
