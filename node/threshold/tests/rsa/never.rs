//! Guards against leaking or losing a key. Each test fails without the guard that it covers.

use std::fmt::{Debug, Display};

use warifu_threshold::rsa::generate::Generation;
use warifu_threshold::rsa::{
    CombineError, KeyState, Members, MembersError, Packet, PartialSignature, RepairError, RepairShare, SecretKey,
    Shares, SharesError, SignError,
};
use zeroize::ZeroizeOnDrop;

use crate::cluster::{Cluster, key, members, random, set};
use crate::vectors::Recorded;

/// Does not compile if the type has one of the traits: the compiler cannot choose between two functions then.
macro_rules! assert_has_none_of {
    ($type:ty: $($trait:path),+) => {$({
        trait Choice<T> { fn made() {} }
        impl<T: ?Sized> Choice<()> for T {}
        struct Has;
        impl<T: ?Sized + $trait> Choice<Has> for T {}
        <$type as Choice<_>>::made();
    })+};
}

#[test]
fn secrets_are_wiped_unprintable_uncopyable() {
    fn is_wiped<T: ZeroizeOnDrop>() {}
    is_wiped::<SecretKey>();
    is_wiped::<Packet>();
    is_wiped::<Shares>();
    is_wiped::<RepairShare>();
    assert_has_none_of!(SecretKey: Debug, Display, Clone);
    assert_has_none_of!(Generation<()>: Display, Clone);
    assert_has_none_of!(Packet: Debug, Display, Clone);
    assert_has_none_of!(Shares: Debug, Display, Clone);
    assert_has_none_of!(RepairShare: Debug, Display, Clone);
}

#[test]
fn site_raises_only_the_padded_hash() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let signers = set(&[1, 2]);
    let signature = cluster.sign(signers, b"m").unwrap();
    // Whoever sends the padded hash of another message instead of a message gets a signature over these bytes.
    let digest_info = hex::decode("3031300d060960864801650304020105000420").unwrap();
    let digest = <sha2::Sha256 as sha2::Digest>::digest(b"m");
    let padded = [&[0, 1][..], &[0xff; 202], &[0], &digest_info, &digest].concat();
    let other = cluster.sign(signers, &padded).unwrap();
    assert!(other != signature && cluster.state.key().verify(b"m", &other).is_err());
    cluster.state.key().verify(&padded, &other).unwrap();
}

#[test]
fn shares_are_not_used_under_another_modulus() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let mut bytes = cluster.state.encode();
    // One of the last bits of N, after version, t, the set, the epoch and the length.
    bytes[1 + 1 + 7 + 4 + 2 + 254] ^= 1;
    let flipped = KeyState::decode(&bytes).unwrap();
    let refused = cluster.shares[&1].part(&flipped, set(&[1, 2]), b"m");
    assert!(matches!(refused, Err(SignError::Shares(SharesError::OtherKey { .. }))), "{refused:?}");
}

#[test]
fn shares_are_not_used_in_another_epoch() {
    let (old, new) = (Cluster::import(key(0), members(2, 3), 1), Cluster::import(key(0), members(2, 3), 2));
    let other = SharesError::OtherEpoch { found: 1, wanted: 2 };
    assert_eq!(old.shares[&1].part(&new.state, set(&[1, 2]), b"m"), Err(SignError::Shares(other.clone())));
    assert_eq!(Shares::read_back(&old.shares[&1].encode(), &new.state).err(), Some(other));
}

#[test]
fn an_epoch_signs_no_test_line_but_its_own() {
    let (old, new) = (Cluster::import(key(0), members(2, 3), 1), Cluster::import(key(0), members(2, 3), 2));
    let part =
        |cluster: &Cluster, line: &str| cluster.shares[&1].part(&cluster.state, set(&[1, 2]), line.as_bytes()).err();
    assert_eq!(part(&new, &new.state.test_line()), None);
    assert_eq!(part(&old, &new.state.test_line()), Some(SignError::OtherTestLine(1)));
    assert_eq!(part(&new, &format!("{} ", new.state.test_line())), Some(SignError::OtherTestLine(2)));
}

#[test]
fn an_exponent_is_never_cut() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let mut stored = cluster.shares[&1].encode();
    let share = 147;
    let end = stored.len();
    stored[end - share..].fill(0xff);
    stored[end - 2 * share - 5..end - share - 5].fill(0xff);
    let long = Shares::decode(&stored).unwrap();
    assert_eq!(long.part(&cluster.state, set(&[1, 2]), b"m"), Err(SignError::TooLong));
}

#[test]
fn nothing_that_does_not_verify_is_released() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let signers = set(&[1, 3]);
    let mut parts = cluster.parts(signers, b"m");
    let two = [&[0; 255][..], &[2]].concat();
    parts.insert(1, PartialSignature::decode(cluster.state.key(), &two).unwrap());
    assert_eq!(cluster.gather(signers, b"m", parts).signature(), Err(CombineError::WrongPart));
    // Right parts, and a coordinator that was told a wrong delta: the byte before the three marks.
    let mut bytes = cluster.state.encode();
    let delta_end = bytes.len() - 3 * 32;
    bytes[delta_end - 1] ^= 1;
    let misled = Cluster { state: KeyState::decode(&bytes).unwrap(), ..cluster };
    assert_eq!(misled.sign(signers, b"m"), Err(CombineError::WrongPart));
}

#[test]
fn share_goes_only_to_a_lacking_node_of_its_set() {
    let cluster = Cluster::import(key(0), members(3, 4), 1);
    let (own, share) = (&cluster.shares[&1], set(&[1, 2]));
    let asked = |lacking: &[u8], asking, share| own.for_repair(&cluster.state, set(lacking), asking, share).err();
    assert_eq!(asked(&[2], 2, share), None);
    assert_eq!(asked(&[3], 2, share), Some(RepairError::NotLacking(2)));
    for (asking, share) in [(3, share), (5, share), (5, set(&[1, 5])), (2, set(&[1, 2, 3]))] {
        assert_eq!(asked(&[2, 3, 5], asking, share), Some(RepairError::NotHeld { site: asking, set: share }));
    }
    assert_eq!(asked(&[2, 3], 3, set(&[2, 3])), Some(RepairError::NotHere(set(&[2, 3]))));
    // The state has the old epoch until a refresh has switched.
    let next = Cluster::import(key(0), members(3, 4), 2);
    let early = next.shares[&1].for_repair(&cluster.state, set(&[2]), 2, share).err();
    assert_eq!(early, Some(RepairError::Shares(SharesError::OtherEpoch { found: 2, wanted: 1 })));
}

#[test]
fn no_seed_is_dealt_twice() {
    let mut rng = random(5);
    let mut seeds = Vec::new();
    for _ in 0..2 {
        let dealt = key(0).deal(members(3, 4), &mut rng);
        let packets: Vec<_> = dealt.packets.values().map(Packet::encode).collect();
        let mut of_all: Vec<[u8; 32]> = packets.iter().flat_map(|packet| packet.as_chunks().0).copied().collect();
        of_all.sort_unstable();
        of_all.dedup();
        assert_eq!(of_all.len(), 6);
        seeds.extend(of_all);
    }
    seeds.sort_unstable();
    seeds.dedup();
    assert_eq!(seeds.len(), 12);
}

#[test]
fn proof_nonce_answers_one_challenge() {
    let cluster = Cluster::import(key(0), members(2, 3), 1);
    let commitment = |message: &[u8], signers: &[u8]| {
        // A source that has broken, and gives the same bytes each time.
        let mut stuck = Recorded([vec![0; 32]].into());
        let proof = cluster.shares[&2].proof(&cluster.state, set(signers), message, &mut stuck).unwrap().encode();
        // g to the power of the secret number: before the other commitment and the answer.
        let end = proof.len() - 180 - 256;
        proof[end - 256..end].to_vec()
    };
    assert_eq!(commitment(b"one", &[1, 2]), commitment(b"one", &[1, 2]));
    assert_ne!(commitment(b"one", &[1, 2]), commitment(b"two", &[1, 2]));
    assert_ne!(commitment(b"one", &[1, 2]), commitment(b"one", &[2, 3]));
    // With a source that works the same proof is never made again.
    let mut rng = random(1);
    let mut proof = || cluster.shares[&2].proof(&cluster.state, set(&[1, 2]), b"one", &mut rng).unwrap();
    assert_ne!(proof(), proof());
}

#[test]
fn one_site_neither_opens_nor_loses_a_key() {
    for (threshold, count) in [(0, 3), (1, 3), (3, 3), (4, 3), (2, 2)] {
        let sites = set(&(1..=count).collect::<Vec<_>>());
        assert_eq!(
            Members::new(threshold, sites),
            Err(MembersError::Threshold { threshold, members: usize::from(count) })
        );
    }
}

#[test]
fn site_is_ready_only_after_full_read_back() {
    let cluster = Cluster::import(key(0), members(2, 3), 4);
    let stored = cluster.shares[&2].encode();
    let (_, ready) = Shares::read_back(&stored, &cluster.state).unwrap();
    assert_eq!((ready.key(), ready.epoch(), ready.site()), (cluster.state.key().id(), 4, 2));
    let empty = Shares::empty(&cluster.state, 2).unwrap().encode();
    let lacking = members(2, 3).share_sets_of(2);
    assert_eq!(Shares::read_back(&empty, &cluster.state).err(), Some(SharesError::Lacking(lacking)));
    // A site that holds nothing of the key lacks nothing either. The number of the site, and that of shares.
    let mut others = empty;
    others[38] = 9;
    assert_eq!(Shares::read_back(&others, &cluster.state).err(), Some(SharesError::NoMember(9)));
    let mut damaged = stored.clone();
    *damaged.last_mut().unwrap() ^= 1;
    assert!(Shares::read_back(&damaged, &cluster.state).is_err());
    assert!(Shares::read_back(&stored[..stored.len() - 1], &cluster.state).is_err());
}
