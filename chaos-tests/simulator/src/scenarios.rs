//! Regression scenarios, which deliberately reproduce failures that random seeds found.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::registry::{CredentialRecord, Registry as _, StateStore as _, table};
use warifu_protocol::limits::{
    CRL_UPLOAD_IDLE_MILLIS, CRL_UPLOADS_MAX, DEALING_MILLIS_MAX, NONCE_LIFE_MILLIS, RSA_REQUEST_AHEAD_MILLIS_MAX,
};
use warifu_protocol::wire::{CredentialState, SignCall, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{
    Blob, BootId, Command, CredentialId, Epoch, LogFault, NodeId, NonceId, OrderCommand, RepairStart, Request,
    SharesLost, SignedRequest, UnixMillis,
};

use super::attack::Stolen;
use super::event::{Party, Place};
use super::knowledge::state_of;
use super::people::sign;
use super::plan::{FaultPlan, Faults, Misbehaviour, SAFETY_MILLIS};
use super::world::World;

/// So many honest nodes, and no faults.
pub(super) fn faultless(nodes: u8, threshold: u8, liars: u8) -> FaultPlan {
    let drawn = FaultPlan::draw(1, SAFETY_MILLIS, None);
    FaultPlan { nodes, threshold, liars, corrupt: BTreeMap::new(), faults: Faults::none(), ..drawn }
}

/// The same with one coordinator, for a run that sets its holders up and then lasts a second.
pub(super) fn brief(nodes: u8, threshold: u8, liars: u8) -> FaultPlan {
    let faultless = faultless(nodes, threshold, liars);
    FaultPlan { warms_up: true, coordinators: 1, focus: None, safety_millis: 1_000, ..faultless }
}

/// Runs a millisecond at a time until something is so, which must be before `end` and without a violation.
#[track_caller]
pub(super) fn wait_for(world: &mut World, what: &str, end: u64, is_there: impl Fn(&World) -> bool) {
    while world.violations.is_empty() && !is_there(world) {
        world.run_for(1);
        assert!(world.now < end, "{what}: it did not happen; {}; {:?}", world.why_not_well(), world.counters);
    }
    assert_eq!(world.violations, [], "{what}");
}

#[track_caller]
pub(super) fn assert_well(world: &World) {
    assert!(world.violations.is_empty() && world.is_well(), "{:?} {}", world.violations, world.why_not_well());
}

fn quiet() -> World {
    quiet_with_rsa(0)
}

/// Five honest nodes, three of which sign, that were set up, went through a second without faults and are well. So many
/// holders have RSA keys.
pub(super) fn quiet_with_rsa(rsa_holders: u8) -> World {
    let mut world = World::found(FaultPlan { rsa_holders, ..brief(5, 3, 1) }, false).expect("a world");
    world.run();
    // A refresh may have begun since all was well.
    for _ in 0..30 {
        if !world.is_well() {
            world.run_for(1_000);
        }
    }
    assert_well(&world);
    world
}

#[test]
fn start_is_logged_again_after_snapshot_drops_root() {
    let mut world = quiet();
    let place = Place { node: NodeId::new(2).expect("a node"), copy: 0 };
    world.crash(place);
    world.after(100, move |world| world.start_site(place));
    let start = |world: &World| world.process(place)?.gathers_at();
    let end = world.now + 20_000;
    wait_for(&mut world, "its start is logged", end, |world| start(world).is_some());
    let index = start(&world).expect("it is logged");
    // What a snapshot of a later entry leaves: the state, and no root of those before. The others apply that entry only
    // now.
    let root = [[table::ROOT].as_slice(), &index.to_be_bytes()].concat();
    for _ in 0..10_000 {
        for (_, site) in world.sites.iter_mut().filter(|(other, _)| **other != place) {
            site.disk.state.registry.write(&BTreeMap::from([(root.clone(), None)]));
        }
        world.run_for(1);
    }
    let is_open = |world: &World| world.process(place).is_some_and(|process| process.gate.is_open());
    assert!(!is_open(&world), "nobody has the root at {index}");
    world.run_for(30_000);
    assert!(is_open(&world), "{}", world.why_not_well());
}

#[test]
fn a_snapshot_that_all_corrupt_sites_vouch_for_is_not_installed() {
    let mut world = quiet();
    let places = world.places();
    let (honest, corrupt) = places.split_at(3);
    for place in corrupt {
        world.sites.get_mut(place).expect("a site").mischief = Some(Misbehaviour::FalseReceipts);
    }
    for _ in 0..20 {
        honest.iter().for_each(|place| world.send_joint_forgery(*place));
        world.run_for(100);
    }
    assert!(world.counters.faults.contains_key("snapshot forged by all corrupt sites"));
    assert_eq!(world.violations, []);
}

#[test]
fn leader_forking_log_during_repair_learns_nothing() {
    let mut world = quiet();
    let places = world.places();
    // Any three of the four possible helpers include one of these.
    for place in &places[3..] {
        world.sites.get_mut(place).expect("a site").mischief = Some(Misbehaviour::FalseReceipts);
        world.suspects.insert(place.node);
    }
    world.faults.leader_forges = 1;
    world.sites.get_mut(&places[0]).expect("a site").disk.local.shares.clear();
    let is_forked = (0..60).any(|_| {
        world.run_for(500);
        world.counters.faults.contains_key("log forked by the leader")
    });
    world.faults.leader_forges = 0;
    world.sites.values_mut().for_each(|site| site.mischief = None);
    let is_repaired = (0..60).any(|_| {
        world.run_for(1_000);
        world.truth().open_repairs().is_ok_and(|open| open.is_empty()) && world.is_well()
    });
    assert_eq!(world.violations, []);
    assert!(is_forked && is_repaired, "{is_forked} {is_repaired}");
}

#[test]
fn a_site_that_is_not_confirmed_is_not_among_those_that_make_a_key() {
    let mut world = quiet();
    let places = world.places();
    let place = *places.first().expect("a site");
    let before = shares_at(&world, place.node);
    let process = world.process_mut(place).expect("it runs");
    process.keep_unconfirmed(BootId::new([9; 16]));
    world.order(None, OrderCommand::RefreshAll { held_by: None });
    world.run_for(30_000);
    assert_eq!(world.violations, []);
    for other in places.iter().filter(|other| **other != place) {
        assert!(!shares_at(&world, other.node).is_subset(&before), "site {} has shares of new epochs", other.node);
    }
    assert!(shares_at(&world, place.node).is_subset(&before), "nothing new");
}

#[test]
fn sites_reclaim_shares_logged_as_lost() {
    let mut world = quiet();
    let places = world.places();
    let holders = |world: &World, credential| {
        world.truth().credential(credential).ok().flatten().map_or(0, |record| record.share_nodes.len())
    };
    let epoch_of = |credential| world.truth().credential(credential).ok().flatten().map(|record| record.epoch);
    // Those of an epoch that has just ended may still be on the disk.
    let is_of_all =
        |key: &&(CredentialId, Epoch)| epoch_of(key.0) == Some(key.1) && holders(&world, key.0) == places.len();
    let shares = &world.sites[&places[0]].disk.local.shares;
    let (credential, epoch) = *shares.keys().find(is_of_all).expect("a key of all sites");
    let report_loss = |place: &Place| {
        let number = world.truth().node(place.node).ok().flatten().map_or(0, |record| record.next_share_report_seq());
        let lost = SharesLost { number, shares: vec![(credential, epoch)] };
        (*place, Command::SharesLost(world.sites[place].identity.sign(lost)))
    };
    let words: Vec<(Place, Command)> = places[1..].iter().map(report_loss).collect();
    let fewest = |world: &mut World| {
        for (place, word) in &words {
            world.propose(*place, word.clone());
        }
        let left = (0..2_000).map(|_| {
            world.run_for(1);
            holders(world, credential)
        });
        left.min()
    };
    let said = fewest(&mut world);
    assert!(said < Some(usize::from(world.plan.threshold)), "too few to repair it: {said:?}");
    world.run_for(10_000);
    assert_eq!(holders(&world, credential), places.len());
    assert_eq!(fewest(&mut world), Some(places.len()), "brought in again");
    assert_eq!(world.violations, []);
}

#[test]
fn site_losses_before_first_key_leave_threshold() {
    let mut world = World::found(faultless(5, 4, 1), false).expect("a world");
    let [one, other] = [1, 2].map(|number| NodeId::new(number).expect("a node"));
    assert!(world.keys.is_empty() && world.can_spare(one));
    world.suspects.insert(one);
    assert!(!world.can_spare(other), "three of five are a majority, and too few");
}

#[test]
fn needed_site_is_not_replaced_on_doubtful_alarm() {
    let mut world = quiet();
    world.is_quiet = false;
    let places = world.places();
    let (alarmed, others) = places.split_first().expect("sites");
    let process = world.process(*alarmed).expect("it runs");
    process.gate.raise_alarm("another site says so".to_owned());
    // Copies run of these, and one of each two is lost in the end.
    let copied: BTreeSet<NodeId> = others.iter().take(2).map(|place| place.node).collect();
    world.suspects.extend(&copied);
    let replaced = |world: &World| world.log.cluster().store_number(alarmed.node) > 0;
    world.run_for(10_000);
    assert!(!replaced(&world), "two sites would be left with shares, and three sign");
    world.suspects.retain(|node| !copied.contains(node));
    world.run_for(10_000);
    assert!(replaced(&world));
    assert_eq!(world.violations, []);
}

#[test]
fn abandoned_crl_uploads_delay_revocation_only_briefly() {
    let mut world = quiet();
    let on_their_way = |world: &World| {
        world.truth().scan(&[table::CRL_UPLOAD], &[table::CRL_UPLOAD + 1], usize::MAX).map(|found| found.len())
    };
    for number in 0..CRL_UPLOADS_MAX as u64 {
        world.order(None, OrderCommand::update_crl(&number.to_be_bytes(), 100 + number, None));
        world.run_for(2_000);
    }
    assert_eq!(on_their_way(&world).ok(), Some(CRL_UPLOADS_MAX), "announced, and left");
    world.lose_card(0);
    world.run_for(CRL_UPLOAD_IDLE_MILLIS - 2_000 * CRL_UPLOADS_MAX as u64);
    assert!(!world.workload.lists_wanted.is_empty(), "their senders may still come back");
    world.run_for(20_000);
    assert!(world.workload.lists_wanted.is_empty(), "{}", world.why_not_well());
    assert_eq!(world.violations, []);
}

fn shares_at(world: &World, node: NodeId) -> BTreeSet<(CredentialId, Epoch)> {
    let site = world.sites.get(&Place { node, copy: 0 });
    site.map(|site| site.disk.local.shares.keys().copied().collect()).unwrap_or_default()
}

#[test]
fn renumbered_site_skips_epochs_held_by_removed_sites() {
    let mut world = quiet();
    let [removed, new] = [5, 6].map(|number| NodeId::new(number).expect("a node"));
    // As a leader could that wants the new node to have what the removed one has.
    let run_without_refreshes = |world: &mut World, millis: u64| {
        for _ in 0..millis {
            world.run_for(1);
            world.keep_back(|command| matches!(command, Command::RefreshStarted(_)));
        }
    };
    let mut nodes = world.log.cluster().nodes.clone();
    nodes.retain(|entry| entry.id != removed);
    world.order_sites(nodes.clone());
    run_without_refreshes(&mut world, 2_000);
    nodes.push(world.people.entry(new, 0));
    world.order_sites(nodes);
    run_without_refreshes(&mut world, 10_000);
    let living = world.keys.iter().filter(|(_, record)| record.needs_shares());
    let keys: Vec<(CredentialId, Epoch)> = living.map(|(id, record)| (*id, record.epoch)).collect();
    assert!(!keys.is_empty() && world.keys.iter().all(|(_, record)| record.epoch_made.given.contains(&removed)));
    // It asks for them whatever it should do.
    let place = Place { node: new, copy: 0 };
    let site = world.sites.get(&place).expect("it is set up");
    let gate = &site.process.as_ref().expect("it runs").gate;
    assert!(gate.is_open(), "it is confirmed");
    let start = RepairStart { boot: gate.boot(), credentials: keys.iter().map(|(id, _)| *id).collect() };
    let ask = Command::RepairStarted(site.identity.sign(start));
    world.propose(place, ask);
    run_without_refreshes(&mut world, 10_000);
    assert_eq!(shares_at(&world, new), BTreeSet::new(), "site {removed} has shares of these epochs");
    world.run_for(40_000);
    let shares = shares_at(&world, new);
    assert!(
        keys.iter().all(|(id, epoch)| shares.iter().any(|(of, later)| of == id && later > epoch)),
        "{keys:?} {shares:?}"
    );
    assert_well(&world);
}

#[test]
fn new_disk_or_site_gets_rsa_shares_in_new_epoch() {
    let mut world = quiet_with_rsa(1);
    let [replaced, new] = [2, 6].map(|number| NodeId::new(number).expect("a node"));
    let is_rsa = |(_, record): &&(CredentialId, CredentialRecord)| record.is_rsa();
    let key = world.keys.iter().find(is_rsa).map(|(id, record)| (*id, record.epoch)).expect("an RSA key");
    let store = |world: &World| world.sites.get(&Place { node: replaced, copy: 0 }).map(|site| site.store_number);
    let before = store(&world);
    world.replace_site(replaced);
    world.run_for(500);
    assert!(store(&world) > before && !shares_at(&world, replaced).contains(&key), "it has a new disk");
    world.run_for(30_000);
    assert_well(&world);
    let epochs = |world: &World, site| -> Vec<Epoch> {
        shares_at(world, site).iter().filter(|(id, _)| *id == key.0).map(|(_, epoch)| *epoch).collect()
    };
    let refreshed = epochs(&world, replaced);
    assert!(refreshed.len() == 1 && refreshed[0] > key.1, "{refreshed:?}");
    let mut nodes = world.log.cluster().nodes.clone();
    nodes.push(world.people.entry(new, 0));
    world.order_sites(nodes);
    world.run_for(30_000);
    let joined = epochs(&world, new);
    assert!(joined.len() == 1 && joined > refreshed && joined == epochs(&world, replaced), "{joined:?}");
    assert_well(&world);
}

#[test]
fn uninformed_site_cannot_finish_rsa_signature_after_stop() {
    let mut world = quiet_with_rsa(1);
    let is_rsa = |(_, record): &&(CredentialId, CredentialRecord)| record.is_rsa();
    let (credential, record) = world.keys.iter().find(is_rsa).cloned().expect("an RSA key");
    let number = world.workload.holders.iter().position(|holder| holder.credential == credential).expect("its holder");
    let holder = &world.workload.holders[number];
    let session = holder.session.clone().filter(|session| session.is_open).expect("an open session");
    let stolen = Stolen { session: session.id, credential, key: session.key, kind: holder.kind() };
    let certificate = record.certificate.as_ref().expect("a certificate").hash;
    let sites: Vec<NodeId> = world.reached.keys().copied().take(3).collect();
    let nonce = NonceId::new([0; NonceId::LEN]);
    let no_nonce = |node: &NodeId| SignerCommitments { node: *node, nonce, commitments: Blob::default() };
    // What a thief of the session has dated so far ahead.
    let item = |world: &mut World, ahead: u64| {
        let signing_time = UnixMillis((world.unix().0 + ahead) / 1000 * 1000);
        let request = Request { signing_time, ..world.stolen_request(&stolen).request };
        let request =
            SignedRequest { signature: sign(&world.people.session(session.key), &request.message()), request };
        let work = SignWork::Document { request, certificate };
        SignItem { work, epoch: record.epoch, signers: sites.iter().map(no_nonce).collect() }
    };
    let ask = |world: &mut World, nodes: &[NodeId], item: &SignItem| {
        for node in nodes {
            world.ask_and_hoard(0, *node, SignCall::SignBatch { items: vec![item.clone()], refill: 0 });
        }
        world.run_for(500);
    };
    let gave = |world: &World, node: &NodeId, item: &SignItem| {
        let SignWork::Document { request, .. } = &item.work else { panic!("a document") };
        let site = world.sites.get(&Place { node: *node, copy: 0 }).expect("a site");
        site.disk.local.spent.contains_key(&(session.id, request.request.seq))
    };
    let (cut_off, asked) = sites.split_last().expect("three sites");
    let too_far = item(&mut world, RSA_REQUEST_AHEAD_MILLIS_MAX + 1_500);
    ask(&mut world, asked, &too_far);
    assert!(!asked.iter().any(|node| gave(&world, node, &too_far)));
    let item = item(&mut world, RSA_REQUEST_AHEAD_MILLIS_MAX);
    ask(&mut world, asked, &item);
    assert!(asked.iter().all(|node| gave(&world, node, &item)), "it was begun in time");

    let others: Vec<Party> =
        world.reached.values().map(|place| Party::Site(*place)).chain([Party::Coordinator(0)]).collect();
    let site = Party::Site(Place { node: *cut_off, copy: 0 });
    let until = world.now + NONCE_LIFE_MILLIS + 1_000;
    world.cut_off(site, &others, until);
    world.stop_something(number, OrderCommand::Revoke { credential });
    world.run_for(until - world.now);
    assert_ne!(state_of(world.truth(), credential), Some(CredentialState::Active), "the others obey");
    ask(&mut world, &[*cut_off], &item);
    assert!(!gave(&world, cut_off, &item) && world.violations.is_empty(), "{:?}", world.violations);
}

#[test]
fn interrupted_import_completes_or_can_be_redone() {
    for step in 0..=4 {
        // With the power of all nodes goes, every second time, the tool that has the key.
        let tool_dies = step % 2 == 1;
        let plan = FaultPlan { rsa_holders: 1, holders: 1, ..brief(3, 2, 0) };
        let mut world = World::found(plan, false).expect("a world");
        world.start();
        wait_for(&mut world, &format!("step {step}"), 30_000, |world| world.dealt_so_far() >= Some(step));
        world.places().into_iter().for_each(|place| world.crash(place));
        if tool_dies {
            world.workload.dealings.clear();
        }
        let in_use = |world: &World| world.keys.iter().any(|(_, record)| record.is_rsa());
        let is_in_use = (0..DEALING_MILLIS_MAX / 1_000 + 60).any(|_| {
            world.run_for(1_000);
            in_use(&world)
        });
        assert!(is_in_use && world.violations.is_empty(), "step {step}: {:?}", world.violations);
    }
}

#[test]
fn sites_tampering_with_logs_are_reported() {
    let mut world = quiet();
    let faults =
        [(1, LogFault::Cut), (2, LogFault::Rewritten)].map(|(node, fault)| (warifu_testkit::node(node), fault));
    for (node, fault) in faults {
        world.tamper(Place { node, copy: 0 }, fault);
    }
    world.run_for(11_000);
    assert_eq!(world.violations, []);
    for (witness, site) in world.reached_sites() {
        let records = site.disk.local.witnessed.iter();
        let named = Vec::from_iter(records.filter_map(|(log, kept)| Some((log.node, kept.summary(*log).broken?))));
        assert_eq!(named, Vec::from_iter(faults.into_iter().filter(|(node, _)| *node != witness)), "node {witness}");
        assert!(site.process.as_ref().is_some_and(|process| process.gate.is_open()), "node {witness}");
    }
}

#[test]
fn store_replacement_with_consents_then_revocation() {
    let plan = FaultPlan {
        holders: 1,
        rsa_holders: 0,
        warms_up: true,
        focus: None,
        safety_millis: 1_000,
        ..faultless(3, 2, 0)
    };
    let mut world = World::found(plan, false).expect("a world");
    world.run();
    let replaced = warifu_testkit::node(2);
    let credential = world.workload.holders[0].credential;
    world.stop_something(0, OrderCommand::Revoke { credential });
    world.replace_site(replaced);
    world.run_for(5_000);
    assert!(world.log.cluster().is_strict() && world.violations.is_empty(), "{:?}", world.violations);
    assert_eq!(world.log.cluster().store_number(replaced), 1);
    let state = state_of(world.truth(), credential);
    assert!(matches!(state, Some(CredentialState::Revoked | CredentialState::Destroyed)), "{state:?}");
}
