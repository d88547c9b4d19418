//! A node with no start quota delays the others, but not so long that they continue without it.

use warifu_core::registry::CeremonyStep;
use warifu_protocol::{Command, Policy};
use warifu_testkit::sites::Sites;
use warifu_testkit::{NOW, node};

use super::steps::{CEREMONY, assert_signs, generating, has_shares, logged, open_repair, record, repairing, run_to};

/// Goes on for nearly half of the time of a ceremony.
fn run_for_nearly_half(all: &mut Sites) {
    let until = all.world.now.plus(Policy::default().ceremony_millis_max / 2 - 1_000);
    all.run_until(|all| all.world.now >= until);
}

#[test]
fn node_without_quota_starts_after_half_timeout() {
    let mut all = generating();
    all.site(3).starts = 0;
    run_for_nearly_half(&mut all);
    assert!(all.decide(3).starts_wait && !all.decide(2).starts_wait);
    assert_eq!(record(&all, CEREMONY).round1, [1, 2, 4, 5].map(node));
    run_to(&mut all, 1, CeremonyStep::Done);
    assert_eq!(record(&all, CEREMONY).participants.len(), 5, "nobody went on without it");
    assert_signs(&all, [1, 3, 5]);
}

#[test]
fn what_has_begun_goes_on_at_a_node_that_may_begin_nothing_more() {
    let mut all = generating();
    run_to(&mut all, 1, CeremonyStep::Round2);
    all.sites.values_mut().for_each(|site| site.starts = 0);
    run_to(&mut all, 1, CeremonyStep::Done);
    assert!(all.world.now < NOW.plus(Policy::default().ceremony_millis_max / 2));
    assert_signs(&all, [2, 3, 4]);
}

#[test]
fn helper_without_quota_delays_repair_by_half_its_time() {
    let mut all = repairing();
    all.sites.values_mut().for_each(|site| site.starts = 0);
    run_for_nearly_half(&mut all);
    let (_, record) = open_repair(&all);
    assert!(record.committed.is_empty() && record.attempt == 1, "{record:?}");
    assert!(record.helpers.iter().all(|helper| all.decide(helper.get()).starts_wait));
    all.run_until(|all| has_shares(all, 2));
    let aborts = logged(&all, |command| matches!(command, Command::RepairAborted(_)).then_some(command));
    assert_eq!(aborts, [], "in the first attempt");
}
