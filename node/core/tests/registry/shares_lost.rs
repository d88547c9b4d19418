//! Reports of lost and found shares: the shares count as missing or as present, and other nodes are not affected.

use warifu_core::identity::NodeIdentity;
use warifu_core::registry::Registry;
use warifu_protocol::{
    BootId, Command, CredentialId, Epoch, NodeSigned, NodeStatement, RepairStart, SharesFound, SharesLost,
};
use warifu_testkit::{World, identity, node};

use crate::support::two_keys_at_started_nodes;

pub(crate) fn repair_start(receiver: &NodeIdentity, credential: CredentialId) -> Command {
    Command::RepairStarted(receiver.sign(RepairStart { boot: BootId::new([1; 16]), credentials: vec![credential] }))
}

/// The number of a node's next report.
fn next(world: &World, by: u8) -> u64 {
    world.store.node(node(by)).unwrap().map_or(0, |record| record.next_share_report_seq())
}

pub(crate) fn lost(world: &World, by: u8, shares: &[(CredentialId, Epoch)]) -> Command {
    let report = SharesLost { number: next(world, by), shares: shares.to_vec() };
    Command::SharesLost(identity(world.cluster(), by).sign(report))
}

fn share_nodes(world: &World, id: CredentialId) -> Vec<u8> {
    let stores = world.store.store_numbers().unwrap();
    stores.share_nodes(&world.credential(id).share_nodes).iter().map(|node| node.get()).collect()
}

/// Tries the faults that both kinds of report can have. `unfounded` is the code for a share that does not exist.
fn refuses_bad_reports<T: NodeStatement + Clone>(
    world: &mut World,
    [first, second]: [CredentialId; 2],
    unfounded: &str,
    statement: impl Fn(u64, Vec<(CredentialId, Epoch)>) -> T,
    command: impl Fn(NodeSigned<T>) -> Command,
) {
    let (cluster, number) = (world.cluster(), next(world, 2));
    let number_of = |by| if by == 2 { number } else { 0 };
    let say =
        |by, shares: &[(CredentialId, Epoch)]| identity(cluster, by).sign(statement(number_of(by), shares.to_vec()));
    let numbered = |number| identity(cluster, 2).sign(statement(number, vec![(first, Epoch(1))]));
    let mut forged = say(2, &[(first, Epoch(1))]);
    let in_anothers_name = NodeSigned { node: node(3), ..forged.clone() };
    forged.signature.0[0] ^= 1;
    for (case, code, message) in [
        ("a forged signature", "signature-invalid", forged),
        ("another's share", "signature-invalid", in_anothers_name),
        ("from outside the roster", "node-unknown", say(9, &[(first, Epoch(1))])),
        ("nothing", "too-large", say(2, &[])),
        ("one twice", "too-large", say(2, &[(first, Epoch(1)); 2])),
        ("descending", "too-large", say(2, &[(second, Epoch(1)), (first, Epoch(1))])),
        ("too many", "too-large", say(2, &[(first, Epoch(1)); 257])),
        ("an earlier number", "shares-word-number", numbered(number - 1)),
        ("a number that is not next", "shares-word-number", numbered(number + 1)),
        ("the last number", "shares-word-number", numbered(u64::MAX)),
        ("of an epoch that is not there", unfounded, say(2, &[(first, Epoch(7))])),
        ("of a key that is not there", unfounded, say(2, &[(CredentialId::new([0xff; 16]), Epoch(1))])),
    ] {
        world.refuses(case, code, command(message));
    }
}

#[test]
fn lost_share_is_repaired() {
    let (mut world, [first, second]) = two_keys_at_started_nodes();
    let repair = repair_start(&identity(world.cluster(), 2), first);
    world.refuses("a repair of what is there", "share-not-missing", repair.clone());
    let version = world.credential(first).version;

    let good = lost(&world, 2, &[(first, Epoch(1))]);
    let report = |number, shares| SharesLost { number, shares };
    refuses_bad_reports(&mut world, [first, second], "share-not-held", report, Command::SharesLost);
    world.must(good.clone());
    assert_eq!((share_nodes(&world, first), share_nodes(&world, second)), (vec![1, 3, 4, 5], vec![1, 2, 3, 4, 5]));
    assert_eq!(world.credential(first).version, version, "nothing that an order could be about");
    assert!(world.credential(first).epoch_made.given.contains(&node(2)), "it was given one all the same");
    world.refuses("again", "shares-word-number", good);
    world.refuses("anew", "share-not-held", lost(&world, 2, &[(first, Epoch(1))]));
    world.must(repair);
}

#[test]
fn repeated_losses_do_not_flood_history() {
    let (mut world, [id, _]) = two_keys_at_started_nodes();
    let before = world.store.history(id).unwrap();
    for number in 1..=5 {
        world.must(lost(&world, number, &[(id, Epoch(1))]));
    }
    let after = world.store.history(id).unwrap();
    assert_eq!((after.len(), &after[..before.len()]), (before.len() + 1, &before[..]));
    assert_eq!(share_nodes(&world, id), Vec::<u8>::new());
}

fn found(world: &World, by: u8, shares: &[(CredentialId, Epoch)]) -> Command {
    let report = SharesFound { number: next(world, by), shares: shares.to_vec() };
    Command::SharesFound(identity(world.cluster(), by).sign(report))
}

#[test]
fn restored_share_counts_only_if_missing() {
    let (mut world, [first, second]) = two_keys_at_started_nodes();
    world.refuses("what is not missing", "shares-not-wanted", found(&world, 2, &[(first, Epoch(1))]));
    world.must(lost(&world, 2, &[(first, Epoch(1)), (second, Epoch(1))]));

    let good = found(&world, 2, &[(first, Epoch(1))]);
    let report = |number, shares| SharesFound { number, shares };
    refuses_bad_reports(&mut world, [first, second], "shares-not-wanted", report, Command::SharesFound);
    world.must(good.clone());
    assert_eq!((share_nodes(&world, first), share_nodes(&world, second)), (vec![1, 2, 3, 4, 5], vec![1, 3, 4, 5]));
    world.refuses("again", "shares-word-number", good);

    // What a repair is giving is left to the repair.
    world.must(repair_start(&identity(world.cluster(), 2), second));
    world.refuses("in a ceremony", "shares-not-wanted", found(&world, 2, &[(second, Epoch(1))]));
}

#[test]
fn replayed_or_stale_share_report_is_refused() {
    let (mut world, ids) = two_keys_at_started_nodes();
    let [one, other] = ids.map(|id| [(id, Epoch(1))]);
    let record = world.store.node(node(2)).unwrap().expect("it has started");
    assert_eq!(record.share_report_seq, record.started_at, "no number comes twice under one identifier");

    let (kept_back, loss) = (lost(&world, 2, &other), lost(&world, 2, &one));
    world.must(loss.clone());
    let back = found(&world, 2, &one);
    world.must(back.clone());
    for (case, old) in [("lost again", loss), ("found again", back), ("one that was kept back", kept_back)] {
        world.refuses(case, "shares-word-number", old);
    }
    for holder in [one, other] {
        assert_eq!(share_nodes(&world, holder[0].0), vec![1, 2, 3, 4, 5]);
    }
}
