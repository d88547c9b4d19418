//! Imports of keys: valid orders, the required confirmations, and the cleanup of a failed import.

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::import::ImportSeed;
use warifu_core::registry::{ImportStep, Registry as _, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::IMPORTS_OPEN_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    CeremonyId, Command, CredentialChange, EncodedPoint, ImportAbort, ImportConfirm, ImportFailure, KeyImport, NodeId,
    OfficerRole, OrderCommand, OrderId, Origin, Refusal, Sha256,
};
use warifu_testkit::{HOUR, NODES, World, identity, name, node};

use crate::generation::holder;
use crate::support::Steps as _;

fn seed(number: u64) -> ImportSeed {
    ImportSeed::parse(&sha256(&number.to_be_bytes())).unwrap()
}

/// The key of a seed with this number, split for these nodes. The registry does not look into packets.
fn import_for(number: u64, threshold: u8, nodes: &[NodeId]) -> KeyImport {
    let sites: Vec<u8> = nodes.iter().map(|node| node.get()).collect();
    let dealt = seed(number).deal(threshold, &sites, &mut ChaCha20Rng::seed_from_u64(number)).unwrap();
    let commitment = dealt.commitment.into_iter().map(EncodedPoint::new).collect();
    let packets = nodes.iter().map(|node| (*node, Sha256::new([node.get(); 32]))).collect();
    KeyImport { enrolment: holder(number), commitment, packets }
}

pub(crate) fn import(number: u64) -> KeyImport {
    import_for(number, 3, &nodes())
}

fn nodes() -> Vec<NodeId> {
    (1..=NODES).map(node).collect()
}

fn changed(change: impl FnOnce(&mut KeyImport)) -> OrderCommand {
    let mut import = import(1);
    change(&mut import);
    OrderCommand::Import { import }
}

#[track_caller]
fn must_import(world: &mut World, import: &KeyImport) -> CeremonyId {
    world.must_begin(OrderCommand::Import { import: import.clone() })
}

fn confirmation(world: &World, ceremony: CeremonyId, import: &KeyImport, number: u8) -> Command {
    let transcript = import.transcript(world.cluster(), ceremony);
    Command::ImportConfirmed(identity(world.cluster(), number).sign(ImportConfirm { ceremony, transcript }))
}

fn aborted(world: &World, ceremony: CeremonyId, number: u8, cause: ImportFailure) -> Command {
    Command::ImportAborted(identity(world.cluster(), number).sign(ImportAbort { ceremony, cause }))
}

/// The nodes that have not confirmed it yet do so.
#[track_caller]
fn must_finish(world: &mut World, ceremony: CeremonyId, import: &KeyImport) {
    let confirmed = world.store.import(ceremony).unwrap().unwrap().confirmed;
    for number in (1..=NODES).filter(|number| !confirmed.contains(&node(*number))) {
        world.must(confirmation(world, ceremony, import, number));
    }
    assert_eq!(world.store.import(ceremony).unwrap().unwrap().step, ImportStep::Done);
}

#[test]
fn import_has_no_key_until_all_nodes_confirm() {
    let mut world = World::equipped();
    let import = import(1);
    let ceremony = must_import(&mut world, &import);
    let id = import.enrolment.credential;
    for number in 1..=NODES {
        let credential = world.credential(id);
        assert_eq!((credential.state, credential.key), (CredentialState::Generating, None), "before node {number}");
        world.must(confirmation(&world, ceremony, &import, number));
    }
    let credential = world.credential(id);
    assert_eq!(credential.state, CredentialState::Generated);
    assert_eq!(credential.key.clone().unwrap().group_key, seed(1).public_key());
    let Origin::Imported { officers, .. } = credential.origin.clone() else { panic!("{:?}", credential.origin) };
    assert_eq!(officers, [name("so-1"), name("so-2")]);
    let history = world.store.history(id).unwrap();
    assert_eq!(history.first().map(|event| event.officers.clone()), Some(officers.clone()));
    assert!(
        matches!(&history[1].change, CredentialChange::KeyImported { officers: said, holders, .. } if *said == officers && holders.len() == 5)
    );
    let view = credential.view(id, &world.store.store_numbers().unwrap());
    assert_eq!(view.origin, credential.origin);
    assert_eq!(world.store.import(ceremony).unwrap().unwrap().terms, None, "what was needed to check it is gone");
}

#[test]
fn destroyed_import_keeps_its_key_reserved() {
    let mut world = World::equipped();
    let first = import(1);
    let ceremony = must_import(&mut world, &first);
    must_finish(&mut world, ceremony, &first);
    let id = first.enrolment.credential;
    world.must_order(OrderCommand::Destroy { credential: id });
    assert!(matches!(world.credential(id).origin, Origin::Imported { .. }));
    let again = KeyImport { enrolment: holder(2), ..import(1) };
    let refusal = world.refuses_order("a destroyed key", "key-used", OrderCommand::Import { import: again });
    assert_eq!(refusal, Refusal::KeyUsed { credential: id });
}

#[test]
fn invalid_import_is_refused_without_trace() {
    let (mut world, holders) = World::generated_ed25519(World::founded());
    let other_holder = holders[0].enrolment();
    let generated = EncodedPoint::new(world.group_key(holders[0].credential));
    let point = |digits: &str| EncodedPoint::new(hex::decode(digits).unwrap().try_into().unwrap());
    let (zero, order_eight) =
        (format!("01{}", "00".repeat(31)), "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a");
    let published = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
    let cases = [
        ("no commitment", changed(|import| import.commitment.clear())),
        ("a degree below", changed(|import| import.commitment.truncate(2))),
        ("a degree above", changed(|import| import.commitment.push(generated))),
        ("another threshold", OrderCommand::Import { import: import_for(1, 2, &nodes()) }),
        ("a node left out", changed(|import| import.packets.truncate(4))),
        ("a stranger", changed(|import| import.packets.push((node(6), Sha256::new([6; 32]))))),
        ("another node", changed(|import| import.packets[4].0 = node(6))),
        ("a node twice", changed(|import| import.packets[1].0 = node(1))),
        ("descending", changed(|import| import.packets.reverse())),
        ("one packet twice", changed(|import| import.packets[1].1 = import.packets[0].1)),
    ];
    for (case, order) in cases {
        world.refuses_order(case, "import-refused", order);
    }
    for (case, code, place, value) in [
        ("the zero of the group", "key-refused", 0, point(&zero)),
        ("a key of small order", "key-refused", 0, point(order_eight)),
        ("no point", "key-refused", 0, point(&"ff".repeat(32))),
        ("a key that everybody has", "key-refused", 0, point(published)),
        ("a coefficient that is no point", "key-refused", 2, point(&"ff".repeat(32))),
        ("a coefficient of small order", "key-refused", 1, point(order_eight)),
        ("a generated key", "key-used", 0, generated),
    ] {
        world.refuses_order(case, code, changed(|import| import.commitment[place] = value));
    }
    let taken = changed(|import| import.enrolment.credential = other_holder.credential);
    world.refuses_order("another's credential", "credential-exists", taken);
    let second = changed(|import| import.enrolment.holder = other_holder.holder);
    world.refuses_order("a holder who has one", "holder-has-credential", second);
    let ceremony = must_import(&mut world, &import(1));
    let twin = KeyImport { enrolment: holder(2), ..import(1) };
    world.refuses_order("a key that is being imported", "key-used", OrderCommand::Import { import: twin });
    must_finish(&mut world, ceremony, &import(1));
}

#[test]
fn an_import_takes_two_security_officers() {
    let mut world = World::equipped();
    for (officers, expected) in [
        (&[][..], Refusal::ApprovalsMissing { role: OfficerRole::SecurityOfficer, needed: 2, present: 0 }),
        (&["so-1"], Refusal::ApprovalsMissing { role: OfficerRole::SecurityOfficer, needed: 2, present: 1 }),
        (&["so-1", "so-1"], Refusal::ApprovalDuplicate { officer: name("so-1") }),
        (&["so-1", "op-1"], Refusal::OfficerRole { officer: name("op-1"), needs: OfficerRole::SecurityOfficer }),
        (&["op-1", "op-2"], Refusal::OfficerRole { officer: name("op-1"), needs: OfficerRole::SecurityOfficer }),
    ] {
        let order = OrderCommand::Import { import: import(1) };
        let refusal = world.refuses_approvals(&format!("{officers:?}"), &expected.code(), order, officers);
        assert_eq!(refusal, expected);
    }
}

#[test]
fn failed_import_frees_holder_but_consumes_order() {
    let mut world = World::equipped();
    let import = import(1);
    for cause in [ImportFailure::PacketUnusable, ImportFailure::Overdue] {
        let tables = [table::CREDENTIAL, table::HOLDER, table::GROUP_KEY, table::IMPORT_OPEN, table::HISTORY];
        let before = tables.map(|table| world.records_in(table));
        let order = world.applied_order(OrderCommand::Import { import: import.clone() });
        let ceremony = order.body.id.into();
        world.must(confirmation(&world, ceremony, &import, 1));
        if cause == ImportFailure::Overdue {
            world.refuses("before its deadline", "ceremony-not-overdue", aborted(&world, ceremony, 2, cause));
            world.now = world.store.import(ceremony).unwrap().unwrap().deadline;
        } else {
            world.refuses("by one that has confirmed", "ceremony-duplicate", aborted(&world, ceremony, 1, cause));
        }
        world.refuses("by an outsider", "node-unknown", aborted(&world, ceremony, 9, cause));
        let abort = aborted(&world, ceremony, 2, cause);
        world.must(abort.clone());
        assert_eq!(world.store.import(ceremony).unwrap().unwrap().step, ImportStep::Failed);
        assert_eq!(world.store.credential(import.enrolment.credential).unwrap(), None);
        assert_eq!(tables.map(|table| world.records_in(table)), before);
        world.refuses("a confirmation after the end", "ceremony-step", confirmation(&world, ceremony, &import, 2));
        world.refuses("an abort after the end", "ceremony-step", abort);
        world.refuses("its order again", "order-replayed", Command::Order(order));
    }
    let ceremony = must_import(&mut world, &import);
    must_finish(&mut world, ceremony, &import);
}

#[test]
fn only_participants_confirm_ordered_import_once() {
    let mut world = World::equipped();
    let (first, second) = (import(1), import(2));
    let ceremony = must_import(&mut world, &first);
    let other = must_import(&mut world, &second);
    for (case, code, command) in [
        ("another import's transcript", "malformed", confirmation(&world, ceremony, &second, 1)),
        ("an unknown import", "ceremony-unknown", confirmation(&world, CeremonyId::new([9; 16]), &first, 1)),
        ("an outsider", "node-unknown", confirmation(&world, ceremony, &first, 9)),
    ] {
        world.refuses(case, code, command);
    }
    let Command::ImportConfirmed(mut forged) = confirmation(&world, ceremony, &first, 1) else {
        panic!("a confirmation")
    };
    forged.node = node(2);
    world.refuses("another's name", "signature-invalid", Command::ImportConfirmed(forged));
    let honest = confirmation(&world, ceremony, &first, 1);
    world.must(honest.clone());
    world.refuses("twice", "ceremony-duplicate", honest);
    must_finish(&mut world, ceremony, &first);
    must_finish(&mut world, other, &second);
}

#[test]
fn open_imports_are_bounded() {
    let mut world = World::equipped();
    for number in 0..IMPORTS_OPEN_MAX as u64 {
        must_import(&mut world, &import(number));
    }
    world.refuses_order("one more", "too-large", OrderCommand::Import { import: import(99) });
}

#[test]
fn import_identifier_cannot_start_another_ceremony() {
    let mut world = World::equipped();
    let first = import(1);
    let order = world.order(OrderCommand::Import { import: first.clone() });
    let digest = order.body.digest();
    let Applied::CeremonyStarted(ceremony) = world.must(Command::Order(order)) else { panic!("no ceremony") };
    must_finish(&mut world, ceremony, &first);
    world.now = world.now.plus(2 * HOUR);
    // Each order clears a few away.
    for facility in ["clinic-2", "clinic-3", "clinic-4"] {
        world.must_order(OrderCommand::EnrolFacility { facility: name(facility) });
    }
    let id = OrderId::new(*ceremony.as_bytes());
    assert!(!world.store.order_applied(digest).unwrap(), "an order is forgotten after its end");
    for (command, officers) in [
        (OrderCommand::Import { import: import(2) }, &["so-1", "so-2"][..]),
        (OrderCommand::Enrol { enrolments: vec![holder(3)] }, &["op-1"]),
    ] {
        let order = world.approved_with(command, officers, |body| body.id = id);
        world.refuses("under a used identifier", "order-replayed", Command::Order(order));
    }
}
