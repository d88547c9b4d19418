//! CAs with a CRL for each of many distribution points, and orders that upload whole sets of CRLs.

use rcgen::{CrlDistributionPoint, CrlIssuingDistributionPoint};
use warifu_core::registry::{crl_tally, crls_after, table};
use warifu_protocol::limits::{CRL_SETS_MAX, CRL_UPLOAD_IDLE_MILLIS, CRL_UPLOAD_MILLIS_MAX, CRLS_MAX};
use warifu_protocol::wire::{Applied, CrlsTaken};
use warifu_protocol::{Blob, Command, CrlSet, OrderCommand, OrderId, Refusal, Sha256};
use warifu_testkit::{Ca, Card, DAY, World};

use crate::crls::large;
use crate::support::Steps as _;

/// More than the first release looked at.
const MANY: u64 = 300;

fn point(number: u64) -> CrlDistributionPoint {
    CrlDistributionPoint { uris: vec![format!("http://crl.trial.invalid/{number}.crl")] }
}

/// The list for one municipality.
pub(crate) fn list(ca: &Ca, world: &World, municipality: u64, number: u64, revoked: &[u64]) -> Vec<u8> {
    ca.crl_with(number, world.now, revoked, |params| {
        params.issuing_distribution_point =
            Some(CrlIssuingDistributionPoint { distribution_point: point(municipality), scope: None });
    })
}

pub(crate) fn card_of(world: &World, serial: u64, municipality: u64) -> Card {
    Card::p384(&world.card_ca, serial, |params| params.crl_distribution_points = vec![point(municipality)])
}

/// The order and its pieces. The order announces `count` lists.
fn commands(world: &mut World, lists: &[Vec<u8>], count: u32) -> (OrderId, Vec<Command>) {
    let set = CrlSet::pack(lists.iter().map(Vec::as_slice));
    let OrderCommand::UpdateCrls { size, pieces, issuers, .. } = set.announce(Vec::new()) else { panic!("a set") };
    let announcement = world.order(OrderCommand::UpdateCrls { lists: count, size, pieces, issuers });
    let order = announcement.body.id;
    let pieces = set.pieces().iter().zip(0..).map(|(piece, index)| Command::CrlChunk {
        order,
        index,
        bytes: Blob(piece.clone()),
    });
    (order, std::iter::once(Command::Order(announcement)).chain(pieces).collect())
}

#[track_caller]
fn must_bring(world: &mut World, lists: &[Vec<u8>]) -> CrlsTaken {
    let mut all = CrlsTaken { next: None, active: 0, unchanged: 0, refused: Vec::new() };
    for command in commands(world, lists, lists.len() as u32).1 {
        if let Applied::CrlsTaken(taken) = world.must(command) {
            all.next = taken.next;
            all.active += taken.active;
            all.unchanged += taken.unchanged;
            all.refused.extend(taken.refused);
        }
    }
    all
}

#[test]
fn login_names_missing_crl_among_many() {
    let (mut world, [physician, pharmacist]) = World::certified();
    let lists = |world: &World, number| -> Vec<Vec<u8>> {
        (0..MANY)
            .map(|municipality| list(&world.card_ca, world, municipality, number, &[5000 + municipality]))
            .collect()
    };
    let first = lists(&world, 7);
    assert_eq!(
        must_bring(&mut world, &first),
        CrlsTaken { next: None, active: MANY as u32, unchanged: 0, refused: Vec::new() }
    );
    assert_eq!(crl_tally(&world.store).unwrap().unwrap().lists, MANY as u32 + 3, "with those of the three CAs");
    // The list for the whole CA grows old: what speaks of a card from now on is its municipality's.
    world.now = world.now.plus(5 * DAY);
    let renewed = lists(&world, 8);
    assert_eq!(must_bring(&mut world, &renewed).active, MANY as u32);

    let revoked = card_of(&world, 5000 + MANY - 1, MANY - 1);
    world.refuses_binding("a card on the last list", "card-revoked", physician.credential, &revoked, None);
    let elsewhere = card_of(&world, 3, MANY);
    let order = world.binding(physician.credential, &elsewhere, None);
    let refused = world.refuses_order("a card whose municipality has no list", "crl-stale", order.clone()).to_string();
    assert!(refused.contains(&format!("/{MANY}.crl")), "{refused}");
    for (holder, municipality) in [(&physician, 0), (&pharmacist, MANY - 1)] {
        let card = card_of(&world, municipality + 1, municipality);
        world.must_bind(holder.credential, &card, None);
    }
    world.clear_tables(&[table::CRL_POINT]);
    let unbound = world.refuses_order("no list at all", "crl-missing", order).to_string();
    assert!(
        unbound.contains(&format!("Trial JPKI CA,C=JP for the distribution point http://crl.trial.invalid/{MANY}.crl")),
        "{unbound}"
    );
}

#[test]
fn a_list_of_a_set_that_is_refused_keeps_no_other_out() {
    let mut world = World::equipped();
    let ca = &world.card_ca;
    let stranger = Ca::new(ca.kind, "Another CA");
    let [good, other] = [1, 2].map(|municipality| list(ca, &world, municipality, 2, &[9]));
    let old = world.signing_ca.crl(1, world.now, &[5]);
    let foreign = stranger.crl(2, world.now, &[]);
    let set = [good.clone(), other, old.clone(), foreign.clone(), large(ca, &world, 2)];
    let taken = must_bring(&mut world, &set);
    assert_eq!((taken.next, taken.active, taken.unchanged), (None, 3, 0));
    let hash = |der: &[u8]| Sha256::new(warifu_protocol::canonical::sha256(der));
    let refused =
        |der: &[u8]| taken.refused.iter().find(|(refused, _)| *refused == hash(der)).map(|(_, refusal)| refusal.code());
    assert_eq!((refused(&old).as_deref(), refused(&foreign).as_deref()), (Some("crl-older"), Some("crl-refused")));
    let again = must_bring(&mut world, &[good]);
    assert_eq!((again.active, again.unchanged), (0, 1));
    let left = [table::CRL_SET, table::CRL_SET_NAMED, table::CRL_CHUNK];
    assert!(world.store.0.keys().all(|key| !left.contains(&key[0])), "nothing of it is kept");
    let listed = crls_after(&world.store, None, usize::MAX).unwrap();
    assert!(listed.iter().any(|(_, crl)| crl.revoked == 20_000) && listed.len() == 5, "{}", listed.len());
}

#[test]
fn set_accepts_only_next_expected_piece() {
    let mut world = World::equipped();
    let some = |world: &World, number| {
        (0..3).map(|of| list(&world.card_ca, world, of, number, &(1..9_000).collect::<Vec<u64>>())).collect::<Vec<_>>()
    };
    let lists = some(&world, 2);
    let (order, steps) = commands(&mut world, &lists, 3);
    assert!(steps.len() > 3, "several pieces");
    world.refuses("before its order", "crl-chunk-unexpected", steps[1].clone());
    world.must(steps[0].clone());
    world.refuses("the order again", "order-replayed", steps[0].clone());
    world.must(steps[1].clone());
    assert_eq!(world.apply(steps[1].clone()).outcome, Err(Refusal::CrlChunkUnexpected { index: 0, next: Some(1) }));
    let other = Command::CrlChunk { order, index: 1, bytes: Blob(vec![0x30, 0]) };
    world.refuses("another piece", "crl-refused", other);
    for step in &steps[2..] {
        world.must(step.clone());
    }
    world.refuses("after the last", "crl-chunk-unexpected", steps[1].clone());

    let lists = some(&world, 3);
    for count in [2, 4] {
        let (_, steps) = commands(&mut world, &lists, count);
        let outcomes: Vec<_> = steps.into_iter().map(|step| world.apply(step).outcome).collect();
        assert!(
            outcomes.iter().any(|outcome| matches!(outcome, Err(Refusal::CrlRefused { .. }))),
            "{count}: {outcomes:?}"
        );
        assert!(world.store.0.keys().all(|key| key[0] != table::CRL_SET), "{count}: it is forgotten");
    }
    for (count, code) in [(0, "crl-refused"), (CRLS_MAX + 1, "too-large")] {
        let (_, steps) = commands(&mut world, &lists, count);
        world.refuses("a wrong number of lists", code, steps[0].clone());
    }
    // Those that their senders leave make room when another needs it, and not before.
    for _ in 0..CRL_SETS_MAX {
        let (_, steps) = commands(&mut world, &lists, 3);
        world.must(steps[0].clone());
    }
    let (_, steps) = commands(&mut world, &lists, 3);
    world.refuses("one more", "too-large", steps[0].clone());
    world.now = world.now.plus(CRL_UPLOAD_IDLE_MILLIS + 1);
    let (_, steps) = commands(&mut world, &lists, 3);
    world.must(steps[0].clone());
    world.now = world.now.plus(CRL_UPLOAD_MILLIS_MAX + 1);
    world.refuses("too late", "crl-chunk-unexpected", steps[1].clone());
}

#[test]
fn version_1_crls_are_found_beside_later_ones() {
    let (mut world, [physician, pharmacist]) = World::ready_ed25519(World::legacy());
    assert_eq!(crl_tally(&world.store).unwrap(), None);
    let early = world.must_open(physician.credential, &physician.card);
    world.must_load_card_list(2, &[pharmacist.card.serial]);
    world.upgrade();
    world.must_load_list(&list(&world.card_ca, &world, 1, 7, &[]), 7);
    assert_eq!(crl_tally(&world.store).unwrap().unwrap().lists, 4);
    assert!(!world.session(early).closed);
    world.must_open(physician.credential, &physician.card);
    world.refuses_login("revoked by then", "card-revoked", pharmacist.credential, &pharmacist.card);
    // The next list has its serials in the other form, and takes those of this one away.
    world.must_load_card_list(3, &[pharmacist.card.serial, 77]);
    assert!(world.store.0.keys().all(|key| key[0] != table::CRL_ENTRY));
    world.refuses_login("still revoked", "card-revoked", pharmacist.credential, &pharmacist.card);
}
