//! Dealing a key, and the checks that every node performs.

use warifu_threshold::rsa::{
    KeyOrder, KeyOrderError, KeyState, Members, MembersError, Packet, Shares, SharesError, SiteSet, SiteSetError,
};

use crate::cluster::{Cluster, key, members, random, set};

const BYTES: usize = 256;
/// Where delta begins in an order for 3 members: after t, the set, N and e.
const DELTA: usize = 1 + 7 + BYTES + 4;

#[test]
fn sets_are_in_the_order_of_their_lists() {
    let sets = members(3, 4).share_sets();
    assert_eq!(sets, [&[1, 2][..], &[1, 3], &[1, 4], &[2, 3], &[2, 4], &[3, 4]].map(set));
    assert!(sets.is_sorted() && set(&[1]) < set(&[1, 2]) && set(&[1, 9]) < set(&[2]));
    assert_eq!(members(3, 5).share_sets_of(5).len(), 6);
    assert_eq!(SiteSet::new(&[1, 16]), Err(SiteSetError::NoSuchSite(16)));
    assert_eq!(SiteSet::new(&[0, 1]), Err(SiteSetError::NoSuchSite(0)));
    assert_eq!(SiteSet::new(&[2, 1]), Err(SiteSetError::NotAscending(1)));
    assert_eq!(SiteSet::new(&[2, 2]), Err(SiteSetError::NotAscending(2)));
}

#[test]
fn share_is_used_by_its_first_signer() {
    let members = members(3, 5);
    let signers = set(&[2, 4, 5]);
    let used: Vec<_> = signers.iter().flat_map(|site| members.share_sets_used_by(site, signers)).collect();
    assert_eq!(used.len(), members.share_sets().len());
    assert_eq!(members.share_sets_used_by(5, signers), [set(&[1, 3, 5])]);
    assert!(members.share_sets_used_by(1, signers).is_empty());
}

#[test]
fn a_dealer_that_lies_to_all_sites_is_refused() {
    let order = key(0).deal(members(2, 3), &mut random(1)).order;
    let right = order.encode();
    let changed = |place: usize, change: u8| {
        let mut bytes = right.clone();
        bytes[place] = bytes[place].wrapping_add(change);
        KeyOrder::decode(&bytes).map(|order| order.check(1).err())
    };
    assert_eq!(changed(0, 0), Ok(None));
    assert_eq!(changed(DELTA + BYTES - 1, 1), Ok(Some(KeyOrderError::Product)));
    // The last byte of the first image.
    assert_eq!(changed(DELTA + 2 * BYTES - 1, 1), Ok(Some(KeyOrderError::Product)));
    // Delta with half its length: the shares would have to be longer than N.
    assert_eq!(changed(DELTA + 20, 0x80), Ok(Some(KeyOrderError::Width)));
    // N - 1 is too much, and nothing is too little.
    let mut modulus = key(0).public_key().modulus();
    *modulus.last_mut().unwrap() -= 1;
    for delta in [modulus, vec![0; BYTES]] {
        let replaced = [&right[..DELTA], &delta, &right[DELTA + BYTES..]].concat();
        assert_eq!(KeyOrder::decode(&replaced).unwrap().check(1).err(), Some(KeyOrderError::Width));
    }
    let mut other_exponent = right.clone();
    other_exponent[DELTA - 1] = 3;
    assert!(KeyOrder::decode(&other_exponent).is_err());
}

#[test]
fn lying_dealer_is_detected_by_its_victim() {
    let members = members(2, 3);
    let dealt = key(0).deal(members, &mut random(1));
    let state = dealt.order.check(1).unwrap();
    let made = |site, packet: &[u8]| Shares::from_packet(&state, site, &Packet::decode(packet).unwrap()).err();
    let mut seeds = dealt.packets[&1].encode();
    assert_eq!(made(1, &seeds), None);
    assert_eq!(made(1, &seeds[32..]), Some(SharesError::OtherPacket(1)));
    assert_eq!(made(1, &[&seeds[..], &[7; 32]].concat()), Some(SharesError::OtherPacket(1)));
    assert_eq!(made(4, &seeds), Some(SharesError::NoMember(4)));
    assert_eq!(made(2, &seeds), Some(SharesError::OtherPacket(2)));
    seeds[40] ^= 1;
    assert_eq!(made(1, &seeds), Some(SharesError::OtherPacket(1)));
}

#[test]
fn a_state_is_read_back_as_it_was() {
    let cluster = Cluster::import(key(0), members(3, 5), 7);
    let read = KeyState::decode(&cluster.state.encode()).unwrap();
    assert!(read == cluster.state);
    assert_eq!((read.epoch(), read.members()), (7, members(3, 5)));
    let signature = cluster.sign(set(&[1, 2, 3]), read.test_line().as_bytes()).unwrap();
    read.check_test(&signature).unwrap();
    assert!(key(0).deal(members(3, 5), &mut random(1)).order.check(8).unwrap().check_test(&signature).is_err());
}

#[test]
fn what_many_sites_may_hold_is_bounded() {
    let possible = |threshold, count: u8| Members::new(threshold, set(&(1..=count).collect::<Vec<_>>()));
    for (threshold, count) in [(2, 15), (3, 15), (14, 15), (4, 12), (10, 12), (5, 10), (9, 10)] {
        assert!(possible(threshold, count).unwrap().share_sets().len() <= 256);
    }
    for (threshold, count, shares) in [(4, 13, 286), (6, 11, 462), (8, 15, 6435)] {
        assert_eq!(
            possible(threshold, count),
            Err(MembersError::TooManyShares { threshold, members: usize::from(count), shares })
        );
    }
}
