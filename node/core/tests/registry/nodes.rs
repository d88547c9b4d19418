//! The cluster's records of its nodes.

use warifu_core::registry::Registry;
use warifu_protocol::limits::EARLIER_BOOTS_MAX;
use warifu_protocol::{BootId, Checkpoint, Command, NodeSigned, NodeStarted, Sha256, StoreId};
use warifu_testkit::{World, identity, node, rebuilt_root};

use crate::support::first_start;

/// The third start of a node, which knows all boots that the tests use.
fn started(world: &World, number: u8, edit: impl FnOnce(&mut NodeStarted)) -> Command {
    let earlier = (1..=9).map(boot).collect();
    let mut body = NodeStarted { incarnation: 3, earlier, audit_size: 10, raft_index: 20, ..first_start(1, 3) };
    edit(&mut body);
    Command::NodeStarted(identity(world.cluster(), number).sign(body))
}

/// The start of node 1 that follows the one of [`started`].
fn restarted(world: &World, edit: impl FnOnce(&mut NodeStarted)) -> Command {
    started(world, 1, |body| {
        body.incarnation = 4;
        edit(body);
    })
}

const fn boot(number: u8) -> BootId {
    BootId::new([number; 16])
}

fn checkpoint(world: &World, number: u8, size: u64, root: u8) -> Command {
    Command::CheckpointWitnessed(
        identity(world.cluster(), number).sign(Checkpoint { size, root: Sha256::new([root; 32]) }),
    )
}

#[test]
fn a_node_may_only_go_forward_from_what_is_remembered_of_it() {
    let mut world = World::founded();
    world.refuses("never started", "node-rolled-back", started(&world, 1, |body| body.incarnation = 0));
    let good = started(&world, 1, |_| {});
    world.must(good.clone());
    let Command::NodeStarted(mut forged) = restarted(&world, |_| {}) else { panic!("a start") };
    let in_anothers_name = NodeSigned { node: node(1), ..identity(world.cluster(), 2).sign(forged.body.clone()) };
    forged.signature.0[5] ^= 1;
    let cases = [
        ("a forged signature", "signature-invalid", Command::NodeStarted(forged)),
        ("another node's signature", "signature-invalid", Command::NodeStarted(in_anothers_name)),
        ("from outside the roster", "node-unknown", started(&world, 9, |_| {})),
        ("said again", "order-replayed", good),
        ("a copy's start", "node-rolled-back", started(&world, 1, |body| body.boot = boot(10))),
        ("a lower incarnation", "node-rolled-back", started(&world, 1, |body| body.incarnation = 2)),
        ("a smaller audit log", "node-rolled-back", restarted(&world, |body| body.audit_size = 9)),
        ("a shorter raft log", "node-rolled-back", restarted(&world, |body| body.raft_index = 19)),
        ("an older store", "node-rolled-back", restarted(&world, |body| body.earlier = vec![boot(1), boot(2)])),
        ("too many starts", "too-large", restarted(&world, |body| body.earlier = vec![boot(3); EARLIER_BOOTS_MAX + 1])),
        ("another store", "node-store-changed", restarted(&world, |body| body.store = StoreId::new([2; 16]))),
    ];
    for (case, code, command) in cases {
        world.refuses(case, code, command);
    }
    let index = world.entries.len() as u64 + 1;
    world.must(restarted(&world, |body| body.earlier = vec![boot(2), boot(3)]));
    assert_eq!(world.store.node(node(1)).unwrap().unwrap().started_at, index);
    world.must(started(&world, 2, |body| body.store = StoreId::new([2; 16])));
}

#[test]
fn state_root_is_kept_only_at_starts() {
    let mut world = World::founded();
    let command = started(&world, 1, |_| {});
    world.must(command.clone());
    assert_eq!(world.store.root_at(1).unwrap(), Some(rebuilt_root(&world.store)));
    world.refuses("said again", "order-replayed", command);
    assert_eq!(world.store.root_at(2).unwrap(), None);
}

#[test]
fn a_checkpoint_grows_or_stays_the_same() {
    let mut world = World::founded();
    world.refuses("before it started", "node-unknown", checkpoint(&world, 1, 5, 5));
    world.must(started(&world, 1, |_| {}));
    let good = checkpoint(&world, 1, 12, 1);
    world.must(good.clone());
    world.must(good);
    let Command::CheckpointWitnessed(mut forged) = checkpoint(&world, 1, 13, 1) else { panic!("a checkpoint") };
    forged.body.root = Sha256::new([2; 32]);
    for (case, code, command) in [
        ("fewer entries", "node-rolled-back", checkpoint(&world, 1, 11, 1)),
        ("another log of that size", "node-rolled-back", checkpoint(&world, 1, 12, 2)),
        ("forged", "signature-invalid", Command::CheckpointWitnessed(forged)),
        ("from outside the roster", "node-unknown", checkpoint(&world, 9, 13, 1)),
    ] {
        world.refuses(case, code, command);
    }
    world.must(checkpoint(&world, 1, 13, 2));
    let record = world.store.node(node(1)).unwrap().unwrap();
    assert_eq!((record.audit_size, record.audit_root), (13, Some(Sha256::new([2; 32]))));
    world.refuses("a start behind its checkpoint", "node-rolled-back", restarted(&world, |body| body.audit_size = 12));
}

#[test]
fn first_checkpoint_may_equal_size_at_start() {
    let mut world = World::founded();
    world.must(started(&world, 1, |_| {}));
    world.must(checkpoint(&world, 1, 12, 1));
    world.must(restarted(&world, |body| body.audit_size = 15));
    world.must(checkpoint(&world, 1, 15, 3));

    // A restart at the size of the checkpoint does not make the node forget it.
    world.must(started(&world, 1, |body| (body.incarnation, body.audit_size) = (5, 15)));
    world.refuses("another log of that size", "node-rolled-back", checkpoint(&world, 1, 15, 4));
}
