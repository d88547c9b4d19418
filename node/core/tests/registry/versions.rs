//! Two versions in one cluster: either all nodes apply an entry or none does.

use warifu_core::registry::{ApplyError, Overlay, ProgramOutdated, Registry as _, apply, awaited_nodes, log_version};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    BootId, Command, CredentialChange, LOG_ENTRY_VERSION, LOG_ENTRY_VERSION_FIRST, LogEntry, NodeStarted, OrderCommand,
    Refusal,
};
use warifu_testkit::{NODES, NOW, World, identity, name, node};

use crate::roster::without;
use crate::support::{first_start, rename};

const NEXT: u16 = LOG_ENTRY_VERSION + 1;

/// The `boot`th start of a node whose program knows entries up to a version.
pub(crate) fn started(world: &World, number: u8, boot: u8, log_version: u16) -> Command {
    let earlier = (1..boot).map(|earlier| BootId::new([earlier; 16])).collect();
    let body = NodeStarted { incarnation: boot.into(), earlier, log_version, ..first_start(number, boot) };
    Command::NodeStarted(identity(world.cluster(), number).sign(body))
}

/// A sound entry of the next version, as far as a program of this one can make it.
fn of_next_version(world: &World, command: Command) -> Vec<u8> {
    LogEntry { version: NEXT, ..LogEntry::new(world.now, command) }.encode().unwrap()
}

#[test]
fn new_version_activates_once_all_nodes_support_it() {
    let mut world = World::founded();
    for number in 1..=NODES {
        world.must(started(&world, number, 1, LOG_ENTRY_VERSION));
    }
    for number in 1..NODES {
        world.must(started(&world, number, 2, NEXT));
        let entry = of_next_version(&world, started(&world, 1, 3, NEXT));
        let refusal = world.refuses_bytes("not all nodes know it", "log-version-unused", entry, false);
        assert_eq!(refusal, Refusal::LogVersionUnused { found: NEXT, active: LOG_ENTRY_VERSION });
        // Entries of the version that all know go on being applied.
        assert_eq!(log_version(&world.store).unwrap(), LOG_ENTRY_VERSION);
    }
    assert_eq!(ProgramOutdated::look(&world.store).unwrap(), None);

    world.must(started(&world, NODES, 2, NEXT));
    assert_eq!(log_version(&world.store).unwrap(), NEXT);
    let outdated = ProgramOutdated { needs: NEXT, knows: LOG_ENTRY_VERSION };
    assert_eq!(
        ProgramOutdated::look(&world.store).unwrap(),
        Some(outdated),
        "this very program is now too old to start"
    );
    let entry = of_next_version(&world, started(&world, 1, 3, NEXT));
    let mut overlay = Overlay::new(&world.store);
    assert_eq!(apply(&mut overlay, 1000, &entry).unwrap_err(), ApplyError::Outdated(outdated));
    assert!(overlay.into_changes().is_empty(), "nothing of the entry is in the state");

    world.refuses("back to the older program", "program-outdated", started(&world, 2, 3, LOG_ENTRY_VERSION));
    let beyond = LogEntry { version: NEXT + 1, ..LogEntry::new(world.now, started(&world, 2, 3, NEXT)) };
    world.refuses_bytes("a version that nobody spoke of", "log-version-unused", beyond.encode().unwrap(), false);
    let zero = LogEntry { version: 0, ..LogEntry::new(world.now, started(&world, 2, 3, NEXT)) };
    world.refuses_bytes("version 0", "log-version-unused", postcard::to_vec(&zero).unwrap(), false);
}

#[test]
fn unstarted_node_blocks_upgrade_unlike_departed_one() {
    let mut world = World::founded();
    for number in 1..NODES {
        world.must(started(&world, number, 1, NEXT));
    }
    assert_eq!(log_version(&world.store).unwrap(), LOG_ENTRY_VERSION, "node {NODES} has never started");
    world.must(started(&world, NODES, 1, LOG_ENTRY_VERSION));
    assert_eq!(log_version(&world.store).unwrap(), LOG_ENTRY_VERSION);
    world.must_order(without(&world, NODES));
    assert_eq!(log_version(&world.store).unwrap(), NEXT);
}

/// The first release refused such an entry without looking at its time, and a replay must come to the same state root.
#[test]
fn a_later_command_in_an_entry_of_the_first_version_is_malformed() {
    let (mut world, [physician, _]) = World::generated_ed25519(World::legacy());
    let rename = rename(physician.credential, "Hanako Yakuzai", "TRIAL-0001");
    for version in [1, 5] {
        world.use_version(version);
        let command = Command::Order(world.order(rename.clone()));
        let entry = LogEntry { version: LOG_ENTRY_VERSION_FIRST, at: world.now.plus(5_000), command };
        assert!(entry.encode().is_err(), "no program writes it");
        let refusal = world.refuses_bytes("version 1", "malformed", postcard::to_vec(&entry).unwrap(), false);
        let (what, reason) = ("log entry".to_owned(), "the log entry cannot be decoded".to_owned());
        assert_eq!(refusal, Refusal::Malformed { what, reason }, "its words are in every site's audit log");
    }
    world.must_order(rename);
    let history = world.store.history(physician.credential).unwrap();
    assert!(matches!(history.last().unwrap().change, CredentialChange::Renamed { .. }));
}

#[test]
fn each_format_of_the_genesis_begins_its_log_at_its_own_version() {
    let worlds = [World::legacy(), World::strict_at_5(), World::founded()];
    assert_eq!(worlds.map(|world| log_version(&world.store).unwrap()), [1, 5, 6]);
}

#[test]
fn a_log_below_version_5_jumps_to_6_once_t_nodes_have_reported_it() {
    for version in 1..5 {
        let mut world = World::legacy_at(version);
        // Neither a second start nor a report of version 5 counts, and node 5 is dead.
        for (number, boot, knows) in [(1, 1, 6), (1, 2, 6), (2, 1, 6), (4, 1, 5)] {
            world.must(started(&world, number, boot, knows));
            assert_eq!(log_version(&world.store).unwrap(), version);
        }
        world.must(started(&world, 3, 1, 6));
        assert_eq!(log_version(&world.store).unwrap(), 6);
        assert_eq!(awaited_nodes(&world.store).unwrap(), []);
        world.refuses("the program that lacks the jump", "program-outdated", started(&world, 4, 2, 5));
        world.must(started(&world, 5, 1, 6));
    }
}

#[test]
fn a_log_of_version_5_waits_for_every_node() {
    for mut world in [World::strict_at_5(), World::legacy_at(5)] {
        for number in 1..=NODES {
            assert_eq!(log_version(&world.store).unwrap(), 5);
            assert_eq!(awaited_nodes(&world.store).unwrap(), Vec::from_iter((number..=NODES).map(node)));
            world.must(started(&world, number, 1, 6));
        }
        assert_eq!(log_version(&world.store).unwrap(), 6);
    }
}

#[test]
fn no_leader_selects_an_old_rule_by_an_entrys_stamp() {
    for (mut world, oldest) in [(World::founded(), 5), (World::unconverted(), 5), (World::strict_at_5(), 4)] {
        let order = Command::Order(world.order(OrderCommand::EnrolFacility { facility: name("clinic") }));
        let stamped = |version| LogEntry::for_log(NOW, order.clone(), version).encode().unwrap();
        for version in 1..oldest {
            world.refuses_bytes("an old stamp", "malformed", stamped(version), false);
        }
        assert_eq!(world.apply_bytes(stamped(oldest)).verdict.outcome, Ok(Applied::Done));
    }
}
