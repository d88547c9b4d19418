//! The record of backup points.

use std::ops::RangeInclusive;

use warifu_core::registry::{KeyReads as _, Registry as _, backups, daily_points, recovery_status, site_checks};
use warifu_protocol::backup::{BackupFault, BackupStep, POINT_PATIENCE_MILLIS, Placement, SiteCheck};
use warifu_protocol::facts::{Answer, ConversionStage, Question};
use warifu_protocol::recovery_status::{LackingSite, Recoverable, RecoveryStatus};
use warifu_protocol::{Command, UnixMillis};
use warifu_testkit::{DAY, World, identity, node};

use crate::roster::replacement;
use crate::support::fact_of;

fn step(world: &World, site: u8, step: BackupStep) -> Command {
    Command::Backup(identity(world.cluster(), site).sign(step))
}

fn store_at(world: &mut World, sites: RangeInclusive<u8>, point: u64) {
    for site in sites {
        world.must(step(world, site, BackupStep::Stored { point }));
    }
}

/// Has all sites pass their checks and store the open point.
pub(crate) fn complete_open_point(world: &mut World) {
    world.store_point(backups(&world.store).unwrap().open.unwrap().index);
}

fn recoverable(world: &World) -> Option<u64> {
    status(world).recoverable_from?;
    backups(&world.store).unwrap().complete.map(|point| point.index)
}

fn status(world: &World) -> RecoveryStatus {
    recovery_status(&world.store, &world.store.cluster().unwrap()).unwrap()
}

pub(crate) const APART: SiteCheck = SiteCheck { fault: None, placement: Placement::Apart, needs_token: false };
const IN_TPM: SiteCheck = SiteCheck { fault: None, placement: Placement::NeedsMachine, needs_token: true };

const fn on_data_disk(is_allowed: Option<bool>) -> SiteCheck {
    SiteCheck { placement: Placement::DataDisk { is_allowed }, ..APART }
}

pub(crate) fn checked(world: &World, site: u8, check: SiteCheck) -> Command {
    let after = site_checks(&world.store).unwrap().get(&node(site)).map_or(0, |(index, _)| *index);
    step(world, site, BackupStep::Checked { after, check })
}

/// Completes a point at sites 1 to 4, of which the last has logged no check.
fn with_point(mut world: World) -> World {
    let point = world.open_point(1);
    store_at(&mut world, 1..=4, point);
    for site in 1..=3 {
        world.must(checked(&world, site, APART));
    }
    world
}

#[test]
fn a_point_counts_while_t_plus_f_present_stores_have_it() {
    let mut world = World::founded();
    let point = world.open_point(1);
    for site in 1..=4 {
        assert_eq!(recoverable(&world), None);
        world.must(checked(&world, site, APART));
        world.must(step(&world, site, BackupStep::Stored { point }));
    }
    world.open_point(1);
    assert_eq!(recoverable(&world), Some(point));
    world.must(step(&world, 4, BackupStep::Lost { point }));
    world.refuses("a replay", "order-replayed", step(&world, 4, BackupStep::Stored { point }));
    assert_eq!(recoverable(&world), None);
    world.must(checked(&world, 5, APART));
    world.must(step(&world, 5, BackupStep::Stored { point }));
    assert_eq!(recoverable(&world), Some(point));
    world.must_order(replacement(5, 1));
    assert_eq!(recoverable(&world), None);
}

#[test]
fn one_node_can_neither_supersede_every_point_nor_speak_for_another() {
    let mut world = World::founded();
    let after = world.open_point(1);
    world.refuses("its second", "order-replayed", step(&world, 1, BackupStep::Open { after }));
    world.refuses("an outdated one", "order-replayed", step(&world, 2, BackupStep::Open { after: 0 }));
    world.refuses("a future drill", "order-replayed", step(&world, 2, BackupStep::Drilled { at: world.now.plus(DAY) }));
    let mut forged = identity(world.cluster(), 1).sign(BackupStep::Stored { point: after });
    forged.node = node(2);
    world.refuses("another's name", "signature-invalid", Command::Backup(forged));
    world.now = world.now.plus(POINT_PATIENCE_MILLIS);
    world.open_point(1);
}

#[test]
fn backup_on_data_disk_degrades_readiness() {
    for (check, legacy, strict) in [
        (Some(APART), Recoverable::Yes, Recoverable::Yes),
        (Some(on_data_disk(None)), Recoverable::OnDataDisk, Recoverable::No),
        (Some(on_data_disk(Some(true))), Recoverable::Trial, Recoverable::Trial),
        (Some(on_data_disk(Some(false))), Recoverable::No, Recoverable::No),
        (Some(IN_TPM), Recoverable::SameMachines, Recoverable::SameMachines),
        (None, Recoverable::Unchecked, Recoverable::No),
    ] {
        let mut world = with_point(World::unconverted());
        if let Some(check) = check {
            world.must(checked(&world, 4, check));
        }
        assert_eq!(status(&world).state, legacy, "{check:?}");
        let stage = if strict == Recoverable::No { ConversionStage::NeedsBackup } else { ConversionStage::Possible };
        assert_eq!(fact_of(&world, Question::Conversion), Answer::Conversion(stage), "{check:?}");
        world.convert();
        assert_eq!(status(&world).state, strict, "{check:?}");
        assert_eq!(recoverable(&world).is_some(), strict != Recoverable::No);
    }
}

#[test]
fn green_readiness_still_lists_site_caveats() {
    let mut world = with_point(World::founded());
    world.must(checked(&world, 4, APART));
    world.must(step(&world, 5, BackupStep::Stored { point: recoverable(&world).unwrap() }));
    world.must(checked(&world, 4, on_data_disk(None)));
    world.must(checked(&world, 5, SiteCheck { needs_token: true, ..APART }));
    assert!(status(&world).is_green(world.now));
    let lines = status(&world).lines(world.now);
    assert!(lines[1].en.starts_with("Site 4") && lines[1].en.contains("data disk"), "{lines:?}");
    assert!(lines[2].en.starts_with("Site 5") && lines[2].en.contains("token"), "{lines:?}");
}

#[test]
fn only_a_new_check_of_the_same_store_undoes_a_failed_one() {
    let mut world = with_point(World::founded());
    let passed = checked(&world, 4, APART);
    world.must(passed.clone());
    world.refuses("the same result", "order-replayed", checked(&world, 4, APART));
    world.must(checked(&world, 4, SiteCheck { fault: Some(BackupFault::KeysUnusable), ..APART }));
    world.refuses("a replay", "order-replayed", passed);
    let lacking = [(4, BackupFault::KeysUnusable), (5, BackupFault::NotStored)];
    assert_eq!(status(&world).lacking, lacking.map(|(site, reason)| LackingSite { node: node(site), reason }));
    assert_eq!(status(&world).state, Recoverable::No);
    world.must(checked(&world, 4, APART));
    assert_eq!(status(&world).state, Recoverable::Yes);
    world.must_order(replacement(4, 1));
    assert!(!site_checks(&world.store).unwrap().contains_key(&node(4)));
}

#[test]
fn with_a_journal_a_key_is_backed_up_only_in_a_point_that_counts() {
    let (mut world, [holder, _]) = World::generated();
    let backed_up = |world: &World| fact_of(world, Question::BackedUp(holder.credential));
    assert_eq!(backed_up(&world), Answer::BackedUp(None));
    world.must(checked(&world, 5, SiteCheck::default()));
    assert_eq!(backed_up(&world), Answer::BackedUp(Some(false)));
    assert_eq!(fact_of(&world, Question::Journalled([1; 32].into())), Answer::Journalled(Some(false)));
    let mut world = with_point(world);
    world.must(checked(&world, 4, APART));
    assert_eq!(backed_up(&world), Answer::BackedUp(Some(true)));
    world.must(checked(&world, 4, on_data_disk(Some(false))));
    assert_eq!(backed_up(&world), Answer::BackedUp(Some(false)));
}

fn marked(world: &World) -> Vec<u64> {
    daily_points(&world.store).unwrap().iter().map(|point| point.index).collect()
}

#[test]
fn log_marks_daily_points_for_last_seven_days() {
    let mut world = World::founded();
    let mut expected = Vec::new();
    let midnight = UnixMillis((world.now.0 / DAY + 2) * DAY).minus(UnixMillis::JAPAN_MILLIS);
    world.now = midnight;
    for day in 1..=8 {
        // This one is never complete.
        world.open_point(2);
        let first = world.open_point(1);
        store_at(&mut world, 1..=5, first);
        expected.push(first);
        world.now = midnight.plus(day * DAY - 1000);
        let late = world.open_point(1);
        world.now = midnight.plus(day * DAY);
        store_at(&mut world, 1..=5, late);
    }
    assert_eq!(marked(&world), expected[1..]);
}

#[test]
fn a_former_key_outlasts_a_complete_point_that_no_recovery_could_use() {
    let (mut world, credential) = crate::recovery_orders::with_rsa_key();
    world.next_key_as_if(credential, crate::next_keys::NEXT, 1);
    world.back_up();
    crate::next_keys::switch(&mut world, credential);
    world.must(checked(&world, 1, on_data_disk(Some(false))));
    let point = world.open_point(1);
    store_at(&mut world, 1..=4, point);
    let is_kept = |world: &World| world.store.key_record(credential).unwrap().unwrap().needs_shares();
    assert!(recoverable(&world).is_none() && is_kept(&world));
    world.must(checked(&world, 1, APART));
    world.open_point(1);
    assert!(!is_kept(&world));
}
