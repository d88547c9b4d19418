//! Two versions in one cluster: either all nodes apply an entry or none does.

use warifu_core::registry::{ApplyError, Overlay, ProgramOutdated, Registry as _, apply, log_version};
use warifu_protocol::{
    BootId, Command, CredentialChange, LOG_ENTRY_VERSION, LOG_ENTRY_VERSION_FIRST, LogEntry, NodeStarted, OrderCommand,
    Refusal, StoreId, SubjectFields,
};
use warifu_testkit::{NODES, World, identity};

use crate::roster::without;

const NEXT: u16 = LOG_ENTRY_VERSION + 1;

/// The `boot`th start of a node whose program knows entries up to a version.
fn started(world: &World, number: u8, boot: u8, log_version: u16) -> Command {
    let body = NodeStarted {
        store: StoreId::new([number; 16]),
        incarnation: boot.into(),
        boot: BootId::new([boot; 16]),
        audit_size: 1,
        raft_index: 1,
        earlier: (1..boot).map(|earlier| BootId::new([earlier; 16])).collect(),
        log_version,
    };
    Command::NodeStarted(identity(world.cluster(), number).sign(body))
}

/// A sound entry of the next version, as far as a program of this one can make it.
fn of_next_version(world: &World, command: Command) -> Vec<u8> {
    LogEntry { version: NEXT, ..LogEntry::new(world.now, command) }.encode().unwrap()
}

#[test]
fn a_newer_version_is_used_by_nobody_until_the_last_node_knows_it_and_then_stops_only_who_cannot_read_it() {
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

    let older = started(&world, 2, 3, LOG_ENTRY_VERSION);
    world.refuses("back to the older program", "program-outdated", older);
    let beyond = LogEntry { version: NEXT + 1, ..LogEntry::new(world.now, started(&world, 2, 3, NEXT)) };
    world.refuses_bytes("a version that nobody spoke of", "log-version-unused", beyond.encode().unwrap(), false);
    let zero = LogEntry { version: 0, ..LogEntry::new(world.now, started(&world, 2, 3, NEXT)) };
    world.refuses_bytes("version 0", "log-version-unused", postcard::to_stdvec(&zero).unwrap(), false);
}

#[test]
fn a_node_that_leaves_no_longer_holds_the_version_back_and_one_that_has_never_started_does() {
    let mut world = World::founded();
    for number in 1..NODES {
        world.must(started(&world, number, 1, NEXT));
    }
    assert_eq!(log_version(&world.store).unwrap(), LOG_ENTRY_VERSION_FIRST, "node {NODES} has never started");
    world.must(started(&world, NODES, 1, LOG_ENTRY_VERSION));
    assert_eq!(log_version(&world.store).unwrap(), LOG_ENTRY_VERSION);
    world.must_order(without(&world, NODES));
    assert_eq!(log_version(&world.store).unwrap(), NEXT);
}

/// The first release cannot decode what came with version 2, and refuses such an entry without looking at its time. The
/// programs of both versions must come to the same state root.
#[test]
fn what_came_later_is_in_an_entry_of_the_first_version_what_the_first_release_makes_of_it() {
    let (mut world, [physician, _]) = World::generated();
    let subject = SubjectFields::new("JP", None, "Hanako Yakuzai", "TRIAL-0001").unwrap();
    let rename = OrderCommand::Rename { credential: physician.credential, subject };
    for is_upgraded in [false, true] {
        if is_upgraded {
            world.upgrade();
        }
        let command = Command::Order(world.order(rename.clone()));
        let entry = LogEntry { version: LOG_ENTRY_VERSION_FIRST, at: world.now.plus(5_000), command };
        assert!(entry.encode().is_err(), "no program writes it");
        let refusal = world.refuses_bytes("version 1", "malformed", postcard::to_stdvec(&entry).unwrap(), false);
        let (what, reason) = ("log entry".to_owned(), "the log entry cannot be decoded".to_owned());
        assert_eq!(refusal, Refusal::Malformed { what, reason }, "its words are in every site's audit log");
    }
    world.must_order(rename);
    let history = world.store.history(physician.credential).unwrap();
    assert!(matches!(history.last().unwrap().change, CredentialChange::Renamed { .. }));
}
