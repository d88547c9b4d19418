//! Refreshes: honest ones with the same and with other members, and each way in which a dealer can cheat.

use std::collections::BTreeMap;

use warifu_threshold::rsa::refresh::{
    Attempt, Candidate, Dealing, Piece, RefreshError, SeedHashes, Seeds, WEIGHT_MAX, weight,
};
use warifu_threshold::rsa::{CombineError, KeySize, Members, Packet, Shares, SharesError, SignError, SiteSet};

use crate::cluster::{Cluster, key, members, random, set, signer_sets};

pub(crate) fn attempt(epoch: u32, threshold: u8, sites: &[u8], dealers: &[u8]) -> Attempt {
    Attempt::new(epoch, Members::new(threshold, set(sites)).unwrap(), set(dealers)).unwrap()
}

fn dealing(attempt: Attempt, dealer: u8, old: &[&Cluster]) -> Result<Dealing, RefreshError> {
    let keys = old.iter().map(|key| (&key.state, &key.shares[&dealer]));
    Dealing::new(attempt, dealer, keys, &mut random(u64::from(dealer)))
}

/// An attempt after step 4. Everything between sites has gone through its encoding.
pub(crate) struct Dealt {
    attempt: Attempt,
    seeds: BTreeMap<u8, Seeds>,
    /// By dealer, then in the order of the keys.
    pub(crate) pieces: BTreeMap<u8, Vec<Vec<u8>>>,
}

impl Dealt {
    fn new(attempt: Attempt, old: &[&Cluster]) -> Self {
        Self::of(attempt, attempt.dealers().iter().map(|site| (site, dealing(attempt, site, old).unwrap())).collect())
    }

    pub(crate) fn of(attempt: Attempt, dealings: BTreeMap<u8, Dealing>) -> Self {
        let take = |site| {
            let mut seeds = Seeds::new(attempt, site).unwrap();
            for (dealer, dealing) in &dealings {
                let hashes = SeedHashes::decode(attempt, &dealing.hashes().encode()).unwrap();
                let packet = Packet::decode(&dealing.seeds_for(site).unwrap().encode()).unwrap();
                seeds.take(*dealer, &hashes, packet).unwrap();
            }
            (site, seeds)
        };
        let seeds: BTreeMap<_, _> = attempt.members().sites().iter().map(take).collect();
        let pieces = dealings.into_iter().map(|(dealer, dealing)| {
            (dealer, dealing.into_pieces(&seeds[&dealer]).unwrap().iter().map(Piece::encode).collect())
        });
        Self { attempt, pieces: pieces.collect(), seeds }
    }

    fn decoded(&self, old: &Cluster, place: usize) -> Vec<Piece> {
        let decode = |(dealer, pieces): (&u8, &Vec<Vec<u8>>)| {
            Piece::decode(self.attempt, *dealer, old.state.key(), &pieces[place]).unwrap()
        };
        self.pieces.iter().map(decode).collect()
    }

    fn candidate(&self, old: &Cluster, place: usize) -> Result<Candidate, RefreshError> {
        Candidate::new(self.attempt, &old.state, &self.decoded(old, place))
    }

    /// Step 5 at one member.
    fn confirm(&self, site: u8, candidate: &Candidate) -> Result<Shares, RefreshError> {
        let shares = self.seeds[&site].shares(candidate)?;
        self.seeds[&site].read_back(candidate, &shares.encode())?;
        Ok(shares)
    }

    pub(crate) fn finish(&self, old: &Cluster, place: usize) -> Cluster {
        let candidate = self.candidate(old, place).unwrap();
        let shares = self.seeds.keys().map(|site| (*site, self.confirm(*site, &candidate).unwrap())).collect();
        Cluster { state: candidate.state().clone(), shares }
    }

    fn piece(&mut self, dealer: u8) -> &mut Vec<u8> {
        &mut self.pieces.get_mut(&dealer).unwrap()[0]
    }
}

pub(crate) fn refreshed(attempt: Attempt, old: &Cluster) -> Cluster {
    Dealt::new(attempt, &[old]).finish(old, 0)
}

/// Bytes of a remainder and of an image at 2048 bits.
const REMAINDER: usize = 148;
const IMAGE: usize = 256;

#[test]
fn any_three_sites_sign_after_roster_changes() {
    let mut cluster = Cluster::import(key(0), members(3, 5), 1);
    let signature = cluster.sign(set(&[1, 2, 3]), b"m").unwrap();
    let changes: [(&[u8], &[u8]); 4] = [
        (&[1, 2, 4, 5], &[2, 4, 5]),
        (&[1, 2, 4, 5, 6, 7], &[1, 2, 5]),
        (&[5, 6, 7, 8, 9], &[5, 6, 7]),
        (&[7, 8, 9, 14, 15], &[7, 8, 9]),
    ];
    for (epoch, (sites, dealers)) in (2..).zip(changes) {
        cluster = refreshed(attempt(epoch, 3, sites, dealers), &cluster);
        assert_eq!((cluster.state.epoch(), cluster.state.members().sites()), (epoch, set(sites)));
        for signers in signer_sets(cluster.state.members()) {
            assert_eq!(cluster.sign(signers, b"m").unwrap(), signature, "epoch {epoch}, sites {signers}");
        }
    }
}

#[test]
fn shares_do_not_grow_over_many_epochs() {
    let mut cluster = Cluster::import(key(0), members(2, 3), 1);
    let signature = cluster.sign(set(&[1, 2]), b"m").unwrap();
    for (epoch, dealers) in (2..26).zip([[1, 2], [2, 3], [1, 3]].iter().cycle()) {
        cluster = refreshed(attempt(epoch, 2, &[1, 2, 3], dealers), &cluster);
        // The sum of two dealt shares has 1,154 bits at most; a share at rest has room for 1,176.
        let stored = cluster.shares[&1].encode();
        assert!(stored[stored.len() - 147..][..3] < [0, 0, 4][..], "epoch {epoch}");
    }
    assert_eq!(cluster.sign(set(&[2, 3]), b"m").unwrap(), signature);
}

#[test]
fn attempt_serves_keys_of_mixed_epochs_or_members() {
    let old = [Cluster::import(key(0), members(2, 3), 1), Cluster::import(key(1), members(2, 4), 5)];
    let attempt = attempt(6, 2, &[1, 3, 5], &[1, 3]);
    let dealt = Dealt::new(attempt, &[&old[0], &old[1]]);
    let new = [0, 1].map(|place| dealt.finish(&old[place], place));
    for (old, new) in old.iter().zip(&new) {
        assert_eq!(new.sign(set(&[3, 5]), b"m").unwrap(), old.sign(set(&[1, 2]), b"m").unwrap());
    }
    let [first, second] = [&new[0].state, &new[1].state];
    assert_ne!(attempt.outcome([first, second]), attempt.outcome([second, first]));
    assert_ne!(attempt.outcome([first, second]), attempt.outcome([first]));
}

#[test]
fn parts_of_two_epochs_do_not_make_a_signature() {
    let old = Cluster::import(key(0), members(2, 3), 1);
    let new = refreshed(attempt(2, 2, &[1, 2, 3], &[1, 2]), &old);
    let signers = set(&[1, 2]);
    let mut parts = new.parts(signers, b"m");
    parts.insert(1, old.parts(signers, b"m").remove(&1).unwrap());
    for epoch in [&old, &new] {
        assert_eq!(epoch.gather(signers, b"m", parts.clone()).signature(), Err(CombineError::WrongPart));
    }
}

fn seeds_of(dealing: &Dealing, site: u8) -> Vec<Vec<u8>> {
    dealing.seeds_for(site).unwrap().encode().chunks(32).map(<[u8]>::to_vec).collect()
}

#[test]
fn seed_goes_only_to_the_nodes_of_its_set() {
    let old = Cluster::import(key(0), members(3, 5), 1);
    let attempt = attempt(2, 3, &[2, 3, 4, 5, 6], &[2, 3, 4]);
    let dealing = dealing(attempt, 2, &[&old]).unwrap();
    let mut recipients: BTreeMap<Vec<u8>, SiteSet> = BTreeMap::new();
    for site in 2..=6 {
        for seed in seeds_of(&dealing, site) {
            let sites = recipients.entry(seed).or_default();
            *sites = sites.with(site);
        }
    }
    let mut sets: Vec<_> = recipients.into_values().collect();
    sets.sort();
    assert_eq!(sets, attempt.members().share_sets());
    assert_eq!(dealing.seeds_for(1).err(), Some(RefreshError::NoMember(1)));
}

#[test]
fn repeating_random_source_repeats_no_seed() {
    let old = [0, 1].map(|place| Cluster::import(key(place), members(2, 3), 1));
    let seed = |attempt, key| seeds_of(&dealing(attempt, 1, &[key]).unwrap(), 1).remove(0);
    let first = seed(attempt(2, 2, &[1, 2, 3], &[1, 2]), &old[0]);
    assert_eq!(first, seed(attempt(2, 2, &[1, 2, 3], &[1, 2]), &old[0]), "the source does repeat itself");
    assert_ne!(first, seed(attempt(3, 2, &[1, 2, 3], &[1, 2]), &old[0]), "another epoch");
    assert_ne!(first, seed(attempt(2, 2, &[1, 2, 4], &[1, 2]), &old[0]), "other members");
    assert_ne!(first, seed(attempt(2, 2, &[1, 2, 3], &[1, 2]), &old[1]), "another secret");
}

#[test]
fn wrong_seeds_are_refused_naming_their_dealer() {
    let old = Cluster::import(key(0), members(2, 3), 1);
    let (earlier, attempt) = (attempt(2, 2, &[1, 2, 3], &[1, 2]), attempt(3, 2, &[1, 2, 3], &[1, 2]));
    let [own, other, earlier] =
        [(attempt, 1), (attempt, 2), (earlier, 1)].map(|(attempt, site)| dealing(attempt, site, &[&old]).unwrap());
    let right = seeds_of(&own, 3).concat();
    let mut flipped = right.clone();
    flipped[63] ^= 1;
    let mut seeds = Seeds::new(attempt, 3).unwrap();
    for (what, hashes, packet) in [
        ("a flipped bit", own.hashes(), flipped),
        ("too few", own.hashes(), right[..32].to_vec()),
        ("too many", own.hashes(), [&right[..], &right[..32]].concat()),
        ("another order", own.hashes(), [&right[32..], &right[..32]].concat()),
        ("another member's", own.hashes(), seeds_of(&own, 2).concat()),
        ("copied from another dealer", other.hashes(), seeds_of(&other, 3).concat()),
        ("of an earlier attempt", earlier.hashes(), seeds_of(&earlier, 3).concat()),
    ] {
        let taken = seeds.take(1, &hashes, Packet::decode(&packet).unwrap());
        assert_eq!((taken, seeds.missing()), (Err(RefreshError::WrongSeeds(1)), set(&[1, 2])), "{what}");
    }
    assert_eq!(seeds.take(3, &own.hashes(), own.seeds_for(3).unwrap()), Err(RefreshError::NoDealer(3)));
    for _ in 0..2 {
        seeds.take(1, &own.hashes(), own.seeds_for(3).unwrap()).unwrap();
    }
    assert_eq!(seeds.missing(), set(&[2]));
}

#[test]
fn dealer_gives_pieces_only_after_all_seeds() {
    let old = Cluster::import(key(0), members(2, 3), 1);
    let attempt = attempt(2, 2, &[1, 2, 3], &[1, 2]);
    let own = || dealing(attempt, 1, &[&old]).unwrap();
    let mut seeds = Seeds::new(attempt, 1).unwrap();
    seeds.take(1, &own().hashes(), own().seeds_for(1).unwrap()).unwrap();
    assert_eq!(own().into_pieces(&seeds), Err(RefreshError::Awaited(set(&[2]))));
    assert_eq!(own().into_pieces(&Dealt::new(attempt, &[&old]).seeds[&2]), Err(RefreshError::Mismatch));
}

#[test]
fn unfit_attempt_deals_nothing() {
    let old = Cluster::import(key(0), members(2, 3), 4);
    let id = old.state.key().id();
    let right = attempt(5, 2, &[1, 2, 3], &[1, 2]);
    for (what, attempt, keys) in [
        ("the same epoch", attempt(4, 2, &[1, 2, 3], &[1, 2]), &[&old][..]),
        ("a dealer without old shares", attempt(5, 2, &[1, 2, 4], &[1, 4]), &[&old]),
        ("another threshold", attempt(5, 3, &[1, 2, 3, 4], &[1, 2, 3]), &[&old]),
        ("one key twice", right, &[&old, &old]),
    ] {
        assert_eq!(dealing(attempt, 1, keys).err(), Some(RefreshError::UnfitKey(id)), "{what}");
    }
    assert_eq!(dealing(right, 3, &[&old]).err(), Some(RefreshError::NoDealer(3)));
    let with = |shares| Dealing::new(right, 1, [(&old.state, shares)], &mut random(0)).err().unwrap();
    let (none, stale) = (Shares::empty(&old.state, 1).unwrap(), Cluster::import(key(0), members(2, 3), 3));
    assert_eq!(with(&old.shares[&2]), RefreshError::Mismatch);
    assert_eq!(with(&none), RefreshError::OldShares { key: id, source: SignError::Lacking(set(&[1, 2])) });
    let source = SharesError::OtherEpoch { found: 3, wanted: 4 }.into();
    assert_eq!(with(&stale.shares[&1]), RefreshError::OldShares { key: id, source });
    assert!(Attempt::new(5, members(2, 3), set(&[1, 4])).is_err());
    assert_eq!(Seeds::new(right, 4).err(), Some(RefreshError::NoMember(4)));
}

#[test]
fn wrong_remainder_or_image_fails_everywhere() {
    let old = Cluster::import(key(0), members(3, 5), 1);
    let wrong = RefreshError::WrongKey(old.state.key().id());
    let mut dealt = Dealt::new(attempt(2, 3, &[1, 2, 3, 4, 5], &[1, 3, 5]), &[&old]);
    for dealer in [1, 3, 5] {
        for byte in [REMAINDER - 1, REMAINDER + IMAGE - 1] {
            dealt.piece(dealer)[byte] ^= 1;
            let candidate = dealt.candidate(&old, 0).unwrap();
            assert_eq!(candidate.check(), Err(wrong.clone()));
            (1..=5).for_each(|site| assert_eq!(dealt.confirm(site, &candidate).err(), Some(wrong.clone())));
            dealt.piece(dealer)[byte] ^= 1;
        }
        // Far too small: the shares would have to be longer than a site may use.
        let honest = dealt.piece(dealer).clone();
        dealt.piece(dealer)[..REMAINDER].fill(0);
        assert_eq!(dealt.candidate(&old, 0), Err(wrong.clone()));
        *dealt.piece(dealer) = honest;
    }
    dealt.candidate(&old, 0).unwrap().check().unwrap();
}

/// The product is right, so only the nodes with the two shares can notice. That is why all members confirm.
#[test]
fn swapped_images_name_their_dealer() {
    let old = Cluster::import(key(0), members(3, 5), 1);
    let mut dealt = Dealt::new(attempt(2, 3, &[1, 2, 3, 4, 5], &[1, 2, 3]), &[&old]);
    // Site 2 logs the images of {2, 3, 4}, {2, 3, 5} and {2, 4, 5}.
    dealt.piece(2)[REMAINDER..][..2 * IMAGE].rotate_left(IMAGE);
    let candidate = dealt.candidate(&old, 0).unwrap();
    assert!(dealt.confirm(1, &candidate).is_ok());
    (2..=5).for_each(|site| assert_eq!(dealt.confirm(site, &candidate).err(), Some(RefreshError::WrongImage(2))));
}

#[test]
fn faulty_disk_names_no_dealer() {
    let old = Cluster::import(key(0), members(2, 3), 1);
    let dealt = Dealt::new(attempt(2, 2, &[1, 2, 3], &[1, 2]), &[&old]);
    let (candidate, seeds) = (dealt.candidate(&old, 0).unwrap(), &dealt.seeds[&3]);
    let mut flipped = seeds.shares(&candidate).unwrap().encode();
    *flipped.last_mut().unwrap() ^= 1;
    for stored in [&flipped[..], &[], &old.shares[&3].encode()] {
        assert!(matches!(seeds.read_back(&candidate, stored), Err(RefreshError::Stored(_))));
    }
    let others = dealt.seeds[&2].shares(&candidate).unwrap().encode();
    assert_eq!(seeds.read_back(&candidate, &others), Err(RefreshError::Mismatch));
}

#[test]
fn candidate_needs_one_matching_piece_per_dealer() {
    let old = [0, 1].map(|place| Cluster::import(key(place), members(2, 3), 1));
    let [dealt, later] = [2, 3].map(|epoch| Dealt::new(attempt(epoch, 2, &[1, 2, 3], &[1, 2]), &[&old[0], &old[1]]));
    let (own, of_other_key, of_later) =
        (dealt.decoded(&old[0], 0), dealt.decoded(&old[1], 1), later.decoded(&old[0], 0));
    let with = |pieces: &[&Piece]| Candidate::new(dealt.attempt, &old[0].state, pieces.iter().copied());
    assert_eq!(with(&[&own[0]]), Err(RefreshError::Awaited(set(&[2]))));
    for second in [&own[0], &of_other_key[1], &of_later[1]] {
        assert_eq!(with(&[&own[0], second]), Err(RefreshError::Mismatch));
    }
    let candidate = with(&[&own[1], &own[0]]).unwrap();
    assert_eq!(candidate, with(&[&own[0], &own[1]]).unwrap());
    assert_eq!(later.seeds[&1].shares(&candidate).err(), Some(RefreshError::Mismatch));
}

#[test]
fn logged_values_have_one_encoding() {
    let old = Cluster::import(key(0), members(2, 3), 1);
    let attempt = attempt(2, 2, &[1, 2, 3], &[1, 2]);
    let piece = Dealt::new(attempt, &[&old]).piece(2).clone();
    let decode = |dealer, bytes: &[u8]| Piece::decode(attempt, dealer, old.state.key(), bytes);
    assert_eq!(decode(2, &piece).unwrap().encode(), piece);
    assert!((0..piece.len()).all(|length| decode(2, &piece[..length]).is_err()));
    for image in [&[0; IMAGE][..], &[0xff; IMAGE], &[&piece[REMAINDER..], &[0][..]].concat()] {
        assert!(decode(2, &[&piece[..REMAINDER], image].concat()).is_err());
    }
    assert!(decode(1, &piece).is_err() && decode(3, &piece[..REMAINDER]).is_err());
    assert!((0..200).all(|length| SeedHashes::decode(attempt, &vec![7; length]).is_ok() == (length == 96)));
}

#[test]
fn attempt_takes_fewer_keys_of_greater_weight() {
    assert_eq!(KeySize::ALL.map(|size| weight(size, members(3, 5))), [6, 21, 48]);
    assert_eq!([members(2, 3), members(4, 7)].map(|members| weight(KeySize::Rsa2048, members)), [2, 20]);
    assert_eq!(WEIGHT_MAX / weight(KeySize::Rsa2048, members(3, 5)), 64);
}
