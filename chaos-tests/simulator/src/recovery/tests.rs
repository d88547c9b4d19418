//! A seeded run with recoveries, and a control for each of their invariants.

use warifu_core::registry::{StateStore as _, table};
use warifu_protocol::OrderCommand;

use super::old_machines::{Fate, UNMET_MILLIS};
use super::*;
use crate::fact::{Fact, Inherited};
use crate::plan::{FaultPlan as RunPlan, Focus, Misbehaviour, Origin};
use crate::scenarios::faultless;
use crate::site::Mount;

const FENCES: &str = "fenced_machine_never_signs";

/// Returns a cluster in service, whose sites have a point. The first holder has an RSA key.
fn with_point(plan: RunPlan) -> Result<World> {
    let plan = RunPlan { recoveries: 1, holders: 2, rsa_holders: 1, warms_up: true, coordinators: 1, ..plan };
    let mut world = World::found(plan, false)?;
    world.begin(WARM_MILLIS_MAX);
    // Holders only sign, and nobody stops anything by chance.
    world.is_warming = true;
    world.recovering.point_at = Some(world.now);
    world.run_for(1_000);
    Ok(world)
}

fn recover_first(world: &World, sites: u8) -> Result<Recovery> {
    world.recover(&(1..=sites).filter_map(NodeId::new).collect())?.context("the backups do not suffice")
}

fn broken(world: &World) -> Vec<&'static str> {
    world.violations.iter().map(|violation| violation.invariant).collect()
}

fn founded(world: &World, recovery: &Recovery, change: impl FnOnce(&mut World, &mut Inherited)) -> Result<World> {
    let (mut next, mut inherited) = world.successor(recovery)?;
    change(&mut next, &mut inherited);
    next.restore_shares(recovery, inherited);
    Ok(next)
}

#[test]
fn invariants_hold_across_two_recoveries() -> Result<()> {
    let is_meant = |plan: &RunPlan| plan.origin == Origin::Current && plan.recoveries == 2 && plan.nodes == 3;
    let plan = (0..1_000).map(|seed| RunPlan::draw(seed, 6_000, Some(Focus::Recovery))).find(is_meant);
    let mut world = World::found(plan.context("no seed has such a plan")?, false)?;
    world.run();
    assert_eq!(world.violations, [], "{}", world.trace.last().join("\n"));
    assert_eq!(world.counters.faults.get("recovery"), Some(&2));
    Ok(())
}

#[test]
fn each_flaw_in_a_recovered_state_breaks_its_invariant() -> Result<()> {
    let liar = BTreeMap::from([(warifu_testkit::node(1), Misbehaviour::FalseReceipts)]);
    let mut world = with_point(RunPlan { corrupt: liar, ..faultless(5, 3, 1) })?;
    let at_point = world.truth().clone();
    world.order(None, OrderCommand::EnrolFacility { facility: "lost".parse()? });
    world.run_for(1_000);
    // No log ever has this stop.
    world.log.leader = None;
    world.stop_something(1, OrderCommand::Revoke { credential: world.workload.holders[1].credential });
    world.run_for(100);
    let mut recovery = recover_first(&world, 3)?;
    let mut counts = [0; 3];
    let mut sound =
        founded(&world, &recovery, |_, owed| counts = [owed.stops.len(), owed.keys.len(), owed.lost.len()])?;
    assert_eq!(sound.violations, []);
    assert_eq!(counts, [1; 3]);
    sound.tell(Fact::Healed { open_holds: Vec::new(), stores: Vec::new() });
    assert_eq!(broken(&sound), ["key_of_the_point_signs"], "it has not signed yet");
    let lose_shares =
        |next: &mut World, _: &mut Inherited| next.sites.values_mut().take(1).for_each(|site| site.volume = None);
    assert_eq!(broken(&founded(&world, &recovery, lose_shares)?), ["key_of_the_point_signs"]);

    let derived = recovery.states.clone();
    for (source, stale, invariant) in [
        (&at_point, table::CREDENTIAL, "acknowledged_stop_outlasts_recovery"),
        (&at_point, table::SESSION, "lost_command_stays_lost"),
        (world.truth(), table::ORDER, "lost_command_stays_lost"),
    ] {
        let records = source.scan(&[stale], &[stale + 1], usize::MAX)?;
        recovery.states.values_mut().for_each(|state| state.0.extend(records.clone()));
        assert_eq!(broken(&founded(&world, &recovery, |_, _| {})?), [invariant], "table {stale}");
        recovery.states.clone_from(&derived);
    }
    recovery.plan.lost.clear();
    let site = warifu_testkit::node(3);
    recovery.states.insert(site, world.volume(site)?.recover(&recovery.plan, &recovery.chain)?);
    assert_eq!(broken(&founded(&world, &recovery, |_, _| {})?), ["applied_states_agree"]);
    Ok(())
}

#[test]
fn old_machines_with_a_moved_or_empty_journal_stay_unconfirmed() -> Result<()> {
    let mut world = with_point(faultless(3, 2, 0))?;
    // The machine that kept running must not take its empty file for a journal, and vouch beside the absent site.
    let fates =
        [Mount::Gone, Mount::Empty, Mount::Whole].map(|mount| Fate { mount, keeps_running: mount == Mount::Empty });
    world.leave_behind(&world.reached.keys().copied().zip(fates).collect());
    world.run_for(2 * UNMET_MILLIS);
    assert_eq!(world.violations, []);
    // As a control, somebody brings copies of the journals.
    world.sites.values_mut().for_each(|site| site.mount = Mount::Whole);
    world.run_for(UNMET_MILLIS);
    assert_eq!(broken(&world), [FENCES]);
    Ok(())
}

#[test]
fn old_machines_that_kept_running_stop_at_a_finished_plan() -> Result<()> {
    for is_finished in [true, false] {
        let mut world = with_point(faultless(3, 2, 0))?;
        let mut recovery = recover_first(&world, 2)?;
        recovery.finished.proof.consents.retain(|_| is_finished);
        world.recovering.is_left_behind = true;
        world.meet_desk(&recovery)?;
        world.run_for(UNMET_MILLIS);
        assert_eq!(broken(&world).first(), (!is_finished).then_some(&FENCES));
    }
    Ok(())
}

#[test]
fn a_site_whose_journal_is_down_is_confirmed_by_its_peers() -> Result<()> {
    let mut world = with_point(faultless(3, 2, 0))?;
    let place = world.places()[0];
    world.sites.entry(place).and_modify(|site| site.mount = Mount::Gone);
    world.crash(place);
    world.start_site(place);
    let is_open = |world: &World| world.process(place).is_some_and(|process| process.gate.is_open());
    assert!(world.run_until(world.now + WARM_MILLIS_MAX, is_open), "{:?}", world.violations);
    Ok(())
}
