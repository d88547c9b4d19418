use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::CeremonyEffect;
use warifu_core::import::{ImportSeed, packet_plaintext, prepare};
use warifu_core::registry::{ImportRecord, ImportStep, Registry as _, key, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::{CredentialState, PacketAnswer};
use warifu_protocol::{
    Blob, CeremonyId, Command, CredentialChange, CredentialId, ImportConfirm, ImportPacket, KeyImport, Order,
    OrderCommand, OrderId, Origin, PacketError, Refusal, Sha256, seal_packet,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{name, node};

use super::steps::{
    CREDENTIALS, REFRESH, ask_for_repair, enrolment, order, records_in, share_nodes, signed, signs, started,
};
use crate::support::{forge, replace_store};

const ORDER: OrderId = OrderId::new([0x1a; 16]);
const IMPORT: CeremonyId = CeremonyId::new([0x1a; 16]);
const CREDENTIAL: CredentialId = CredentialId::new([0x1c; 16]);

type Seal = fn(&[u8], &[u8], &[u8]) -> Result<Blob, PacketError>;

fn seed() -> ImportSeed {
    ImportSeed::parse(&sha256(b"a key that exists already")).unwrap()
}

fn made(all: &Sites, order: OrderId, seal: Seal) -> (KeyImport, Vec<ImportPacket>) {
    let mut cluster = all.world.store.cluster().unwrap();
    cluster.nodes.iter_mut().for_each(|entry| entry.sealing_key = all.sites[&entry.id.get()].sealing_key.clone());
    prepare(&cluster, order, enrolment(CREDENTIAL), &seed(), &mut ChaCha20Rng::seed_from_u64(7), seal).unwrap()
}

/// With an import that has just been ordered.
fn ordered() -> (Sites, Vec<ImportPacket>) {
    let mut all = started();
    let (import, packets) = made(&all, ORDER, seal_packet);
    order(&mut all, IMPORT, OrderCommand::Import { import });
    assert_eq!(record(&all).step, ImportStep::Open);
    (all, packets)
}

fn record(all: &Sites) -> ImportRecord {
    all.world.store.import(IMPORT).unwrap().unwrap()
}

fn give(all: &Sites, number: u8, packet: &ImportPacket) -> PacketAnswer {
    let site = &all.sites[&number];
    site.ceremonies.take_packet(&site.gate, packet, &all.world.store).unwrap()
}

#[track_caller]
fn give_all(all: &Sites, packets: &[ImportPacket]) {
    packets.iter().for_each(|packet| assert_eq!(give(all, packet.node.get(), packet), PacketAnswer::Taken));
}

fn refuses(all: &Sites, number: u8, packet: &ImportPacket) -> bool {
    matches!(give(all, number, packet), PacketAnswer::Refused(Refusal::PacketRefused { .. }))
}

/// The import ends in the old state: no credential, nobody's holder, nobody's key.
#[track_caller]
fn must_fail(all: &mut Sites) {
    all.run_until(|all| record(all).step == ImportStep::Failed);
    let state = &all.world.store;
    assert_eq!(state.credential(CREDENTIAL).unwrap(), None);
    assert_eq!(state.credential_of(&enrolment(CREDENTIAL).holder).unwrap(), None);
    assert_eq!(state.credential_with_key(&seed().public_key()).unwrap(), None);
    assert!(state.history(CREDENTIAL).unwrap().is_empty());
    assert_eq!(record(all).terms, None);
    assert_eq!(records_in(all, table::IMPORT_OPEN), 0);
}

/// The new state: a key that every site has a share of, and that signs under the public key that it always had.
fn assert_imported(all: &Sites) {
    let credential = all.world.credential(CREDENTIAL);
    assert_eq!(credential.origin, Origin::Imported { order: ORDER, officers: ["so-1", "so-2"].map(name).into() });
    assert_eq!(all.world.group_key(CREDENTIAL), seed().public_key());
    assert_eq!(share_nodes(all, CREDENTIAL), [1, 2, 3, 4, 5].map(node));
    for signers in [[1, 2, 3], [2, 4, 5], [1, 3, 5]] {
        assert!(signs(all, CREDENTIAL, signers.map(|number| (number, credential.epoch))));
    }
}

/// With these packets the import ends in the new state.
#[track_caller]
fn must_finish(all: &mut Sites, packets: &[ImportPacket]) {
    give_all(all, packets);
    all.run_until(|all| record(all).step == ImportStep::Done);
    assert_imported(all);
}

#[test]
fn imported_key_signs_under_original_public_key() {
    let (mut all, packets) = ordered();
    assert_eq!(all.world.credential(CREDENTIAL).state, CredentialState::Generating);
    must_finish(&mut all, &packets);
    assert_eq!(all.world.credential(CREDENTIAL).state, CredentialState::Generated);
    let history: Vec<_> = all.world.store.history(CREDENTIAL).unwrap().into_iter().map(|event| event.change).collect();
    assert!(
        matches!(history.as_slice(), [CredentialChange::Enrolled, CredentialChange::KeyImported { order: ORDER, .. }]),
        "{history:?}"
    );
    all.run_for(1_000);
    for held in all.sites.values().map(|site| format!("{:?}", site.ceremonies)) {
        assert!(held.contains(", 0 packets"), "a share still waits in memory: {held}");
    }
    assert_eq!(give(&all, 3, &packets[2]), PacketAnswer::Taken, "again is no harm");
}

#[test]
fn imported_key_keeps_origin_through_refresh_or_repair() {
    let (mut all, packets) = ordered();
    must_finish(&mut all, &packets);
    order(&mut all, REFRESH, OrderCommand::Refresh { credentials: vec![CREDENTIAL] });
    all.run_until(|all| {
        let credential = all.world.credential(CREDENTIAL);
        credential.epoch.0 == 2 && credential.previous.is_none()
    });
    assert_imported(&all);
    replace_store(&mut all, 4);
    ask_for_repair(&mut all, 4, &[CREDENTIAL]);
    all.run_until(|all| share_nodes(all, CREDENTIAL).len() == 5);
    assert_imported(&all);
    let stores = all.world.store.store_numbers().unwrap();
    assert_eq!(all.world.credential(CREDENTIAL).view(CREDENTIAL, &stores).origin.to_string(), "imported");
}

#[test]
fn import_needs_every_node_to_store_its_share() {
    let (mut all, packets) = ordered();
    give_all(&all, &packets[..4]);
    let deadline = record(&all).deadline;
    all.run_until(|all| {
        let credential = all.world.credential(CREDENTIAL);
        assert_eq!((credential.state, credential.key), (CredentialState::Generating, None));
        all.world.now >= deadline
    });
    assert_eq!(record(&all).confirmed, [1, 2, 3, 4].map(node));
    must_fail(&mut all);
    assert!(matches!(give(&all, 5, &packets[4]), PacketAnswer::Refused(_)), "too late");
    // The same key may be tried again, by another order.
    let again = OrderId::new([0x1b; 16]);
    let (import, packets) = made(&all, again, seal_packet);
    order(&mut all, again.into(), OrderCommand::Import { import });
    give_all(&all, &packets);
    all.run_until(|all| all.world.credential(CREDENTIAL).key.is_some());
    let epoch = all.world.credential(CREDENTIAL).epoch;
    assert!(signs(&all, CREDENTIAL, [(1, epoch), (4, epoch), (5, epoch)]));
}

#[test]
fn a_fast_clock_does_not_end_an_import_early() {
    let (mut all, packets) = ordered();
    all.site(2).ahead_millis = 10_000_000;
    all.run_for(2_000);
    assert_eq!(record(&all).step, ImportStep::Open);
    must_finish(&mut all, &packets);
}

/// Where node 3 crashes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Crash {
    BeforeItsPacket,
    PacketTaken,
    ShareStored,
    Confirmed,
}

const CRASHES: [Crash; 4] = [Crash::BeforeItsPacket, Crash::PacketTaken, Crash::ShareStored, Crash::Confirmed];

/// An import in which node 3 has just crashed there and started again, and nobody else has its packet.
fn crashed(crash: Crash) -> (Sites, Vec<ImportPacket>) {
    let (mut all, packets) = ordered();
    if crash != Crash::BeforeItsPacket {
        give_all(&all, &packets[2..3]);
    }
    if matches!(crash, Crash::ShareStored | Crash::Confirmed) {
        let mut effects = all.effects(3);
        assert!(matches!(
            effects.as_slice(),
            [CeremonyEffect::StorePending { .. }, CeremonyEffect::Propose(Command::ImportConfirmed(_))]
        ));
        effects.truncate(if crash == Crash::Confirmed { 2 } else { 1 });
        all.carry_out(3, effects);
    }
    all.restart(3);
    (all, packets)
}

#[test]
fn crash_at_any_step_completes_with_resent_packets() {
    for crash in CRASHES {
        let (mut all, packets) = crashed(crash);
        assert_eq!(record(&all).confirmed.contains(&node(3)), crash == Crash::Confirmed, "{crash:?}");
        must_finish(&mut all, &packets);
    }
}

#[test]
fn crash_at_any_step_rolls_back_without_packets() {
    for crash in CRASHES {
        let (mut all, _) = crashed(crash);
        all.run_for(5_000);
        all.world.now = record(&all).deadline;
        must_fail(&mut all);
    }
}

#[test]
fn a_leader_that_loses_the_confirmation_is_asked_again() {
    let (mut all, packets) = ordered();
    let mut confirmations = 0;
    all.mischief = Box::new(move |who, effect| {
        let confirms = who.node() == node(3) && matches!(effect, CeremonyEffect::Propose(Command::ImportConfirmed(_)));
        confirmations += usize::from(confirms);
        (!confirms || confirmations > 2).then_some(effect)
    });
    must_finish(&mut all, &packets);
}

#[test]
fn packet_not_matching_order_is_refused() {
    let (mut all, packets) = ordered();
    let edited = |edit: fn(&mut Vec<u8>)| {
        let mut packet = packets[0].clone();
        edit(&mut packet.sealed.0);
        packet
    };
    for (what, packet) in [
        ("changed", edited(|sealed| sealed[100] ^= 1)),
        ("too large", edited(|sealed| sealed.resize(5000, 0))),
        ("empty", edited(Vec::clear)),
        ("node 2's", ImportPacket { node: node(1), ..packets[1].clone() }),
        ("sealed again", made(&all, ORDER, seal_packet).1.remove(0)),
        ("brought wrong", packets[1].clone()),
    ] {
        assert!(refuses(&all, 1, &packet), "{what}");
    }
    let unknown = ImportPacket { order: OrderId::new([9; 16]), ..packets[0].clone() };
    assert_eq!(give(&all, 1, &unknown), PacketAnswer::NotYet, "its order may be on its way");
    assert_eq!(all.effects(1), [], "nothing of this is told to anybody");
    must_finish(&mut all, &packets);
}

#[test]
fn share_not_matching_commitment_aborts_import() {
    let due = made(&started(), ORDER, |_, _, plaintext| Ok(plaintext.into())).1.remove(1).sealed.0;
    let mut scalar = [0; 32];
    scalar[0] = 7;
    // Node 2's packet: its plaintext, the site whose key seals it, and the order and node of its context.
    for (what, plaintext, recipient, id, to) in [
        ("another share", packet_plaintext(&scalar).to_vec(), 2, ORDER, 2),
        ("zero", packet_plaintext(&[0; 32]).to_vec(), 2, ORDER, 2),
        ("no scalar", packet_plaintext(&[0xff; 32]).to_vec(), 2, ORDER, 2),
        ("another version", [&[9][..], &due[1..]].concat(), 2, ORDER, 2),
        ("a byte less", due[..due.len() - 1].to_vec(), 2, ORDER, 2),
        ("a byte more", [&due[..], &[0]].concat(), 2, ORDER, 2),
        ("nothing", Vec::new(), 2, ORDER, 2),
        ("another key", due.clone(), 3, ORDER, 2),
        ("another order", due.clone(), 2, OrderId::new([3; 16]), 2),
        ("another node", due.clone(), 2, ORDER, 3),
    ] {
        let mut all = started();
        let (mut import, mut packets) = made(&all, ORDER, seal_packet);
        let (mut wrong, context) = (packets.remove(1), import.packet_context(all.world.cluster(), id, node(to)));
        wrong.sealed = seal_packet(all.sites[&recipient].sealing_key.as_slice(), &context, &plaintext).unwrap();
        import.packets[1].1 = Sha256::new(sha256(wrong.sealed.as_slice()));
        order(&mut all, IMPORT, OrderCommand::Import { import });
        give_all(&all, &packets);
        assert!(refuses(&all, 2, &wrong), "{what}");
        let deadline = record(&all).deadline;
        must_fail(&mut all);
        assert!(all.world.now < deadline, "{what}: nobody waits for what cannot come");
        assert!(all.site(2).disk.0.is_empty(), "{what}: a share was stored");
    }
}

#[test]
fn disk_loss_after_confirmation_aborts_import() {
    let (mut all, packets) = ordered();
    give_all(&all, &packets[..1]);
    all.run_until(|all| !record(all).confirmed.is_empty());
    replace_store(&mut all, 1);
    give_all(&all, &packets[1..]);
    must_fail(&mut all);
}

#[test]
fn a_confirmation_of_something_else_does_not_count() {
    let (mut all, _) = ordered();
    let forged = ImportConfirm { ceremony: IMPORT, transcript: Sha256::new([0; 32]) };
    all.world.apply(Command::ImportConfirmed(signed(&all, 1, forged)));
    assert!(record(&all).confirmed.is_empty());
}

#[test]
fn import_share_needs_a_verified_order() {
    let (mut all, packets) = ordered();
    let (kept, import) = (key(table::CEREMONY_ORDER, &[IMPORT.as_ref(), &[0]]), key(table::IMPORT, &[IMPORT.as_ref()]));
    let mut is_taken = |forgery: &dyn Fn(&mut Sites)| {
        let honest = all.world.clone();
        forgery(&mut all);
        let answer = give(&all, 1, &packets[0]);
        all.world = honest;
        answer == PacketAnswer::Taken
    };
    assert!(!is_taken(&|all| drop(all.world.store.0.remove(&kept))));
    assert!(!is_taken(&|all| forge(all, &kept, |order: &mut Order| order.approvals.truncate(1))));
    assert!(!is_taken(&|all| forge(all, &kept, |order: &mut Order| order.body.not_after.0 += 1)));
    assert!(!is_taken(&|all| forge(all, &import, |record: &mut ImportRecord| record.credential = CREDENTIALS[0])));
    assert!(is_taken(&|_| {}));
}
