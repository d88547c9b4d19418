//! The steps that lead five sites to each ceremony, and the questions that tests ask afterwards.

use std::sync::LazyLock;

use frost_ed25519::{SigningPackage, round1, round2};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::OpenShare as _;
use warifu_core::registry::{CeremonyRecord, CeremonyStep, Registry as _, RepairRecord, key, table};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CeremonyAbort, CeremonyAccusation, CeremonyId, Command, CredentialId, Enrolment, Epoch, LogEntry, NodeId,
    NodeSigned, NodeStatement, OrderBody, OrderCommand, OrderId, Refusal, RepairStart, SubjectFields,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, identity, name, node};

use crate::support::{combine, forge, replace_store};

pub(super) const CEREMONY: CeremonyId = CeremonyId::new([0xce; 16]);
pub(super) const REFRESH: CeremonyId = CeremonyId::new([0xfe; 16]);
pub(super) const CREDENTIALS: [CredentialId; 2] = [CredentialId::new([1; 16]), CredentialId::new([2; 16])];

/// Sites without keys, which begin only the ceremonies that the test opens.
pub(super) fn started() -> Sites {
    let mut world = World::founded();
    (1..=5).for_each(|number| world.must_start(number));
    Sites { may_ask: false, ..Sites::of(world) }
}

/// The generation of both keys has just been ordered.
pub(super) fn generating() -> Sites {
    let mut all = started();
    order(&mut all, CEREMONY, OrderCommand::Enrol { enrolments: CREDENTIALS.map(enrolment).into() });
    all
}

pub(super) fn generated() -> Sites {
    static GENERATED: LazyLock<Sites> = LazyLock::new(|| {
        let mut all = generating();
        run_to(&mut all, 1, CeremonyStep::Done);
        all
    });
    GENERATED.copy()
}

/// A refresh of both keys has just been ordered.
pub(super) fn refreshing() -> Sites {
    let mut all = generated();
    order(&mut all, REFRESH, OrderCommand::Refresh { credentials: CREDENTIALS.into() });
    all
}

/// Node 2 has lost its shares, and has just asked for them. The lot has fallen on nodes 1, 3 and 4 to help.
pub(super) fn repairing() -> Sites {
    let mut all = generated();
    replace_store(&mut all, 2);
    ask_for_repair(&mut all, 2, &CREDENTIALS);
    forge_repair(&mut all, |record| record.helpers = [1, 3, 4].map(node).into());
    all
}

pub(super) fn enrolment(credential: CredentialId) -> Enrolment {
    let number = credential.as_bytes()[0];
    let subject = SubjectFields::new("JP", None, "Taro Shinryo", format!("HPKI-{number}")).unwrap();
    Enrolment { credential, holder: name(&format!("holder-{number}")), subject }
}

/// Applies an order that opens the ceremony with this id.
#[track_caller]
pub(super) fn order(all: &mut Sites, id: CeremonyId, command: OrderCommand) {
    let body = OrderBody { id: OrderId::new(*id.as_bytes()), ..all.world.order_body(command) };
    all.world.must(Command::Order(all.world.officers.approve(body, &[])));
}

#[track_caller]
pub(super) fn ask_for_repair(all: &mut Sites, number: u8, credentials: &[CredentialId]) {
    let start = RepairStart { boot: all.sites[&number].gate.boot(), credentials: credentials.to_vec() };
    all.world.must(Command::RepairStarted(signed(all, number, start)));
}

pub(super) fn signed<T: NodeStatement>(all: &Sites, number: u8, body: T) -> NodeSigned<T> {
    identity(all.world.cluster(), number).sign(body)
}

pub(super) fn forge_ceremony(all: &mut Sites, id: CeremonyId, change: impl FnOnce(&mut CeremonyRecord)) {
    forge(all, &key(table::CEREMONY, &[id.as_ref()]), change);
}

pub(super) fn forge_repair(all: &mut Sites, change: impl FnOnce(&mut RepairRecord)) {
    forge(all, &key(table::REPAIR, &[open_repair(all).0.as_ref()]), change);
}

/// Runs until the generation is at `step` of `attempt`.
#[track_caller]
pub(super) fn run_to(all: &mut Sites, attempt: u32, step: CeremonyStep) {
    all.run_until(|all| (record(all, CEREMONY).attempt, record(all, CEREMONY).step) == (attempt, step));
}

#[track_caller]
pub(super) fn run_refresh_to(all: &mut Sites, step: CeremonyStep) {
    all.run_until(|all| record(all, REFRESH).step == step);
}

/// Runs until all helpers have logged their commitments, and none has sent a scalar.
#[track_caller]
pub(super) fn run_until_committed(all: &mut Sites) {
    all.run_until(|all| open_repair(all).1.committed.len() == 3);
}

pub(super) fn record(all: &Sites, id: CeremonyId) -> CeremonyRecord {
    all.world.store.ceremony(id).unwrap().unwrap()
}

pub(super) fn open_repair(all: &Sites) -> (CeremonyId, RepairRecord) {
    all.world.store.open_repairs().unwrap().remove(0)
}

pub(super) fn records_in(all: &Sites, table: u8) -> usize {
    all.world.store.0.keys().filter(|key| key[0] == table).count()
}

/// The nodes that hold a share of a credential.
pub(super) fn share_nodes(all: &Sites, id: CredentialId) -> Vec<NodeId> {
    all.world.store.store_numbers().unwrap().share_nodes(&all.world.credential(id).share_nodes)
}

pub(super) fn has_shares(all: &Sites, number: u8) -> bool {
    CREDENTIALS.iter().all(|credential| share_nodes(all, *credential).contains(&node(number)))
}

/// What the log would say to a command.
pub(super) fn verdict(all: &Sites, command: Command) -> Result<(), Refusal> {
    all.world.clone().apply(command).outcome.map(drop)
}

/// What `pick` finds in the commands that were proposed, refused or not.
pub(super) fn logged<T>(all: &Sites, pick: fn(Command) -> Option<T>) -> Vec<T> {
    all.world.entries.iter().filter_map(|bytes| pick(LogEntry::decode(bytes).unwrap().command)).collect()
}

pub(super) fn aborts(all: &Sites) -> Vec<NodeSigned<CeremonyAbort>> {
    logged(all, |command| if let Command::CeremonyAbort(abort) = command { Some(abort) } else { None })
}

pub(super) fn accusations(all: &Sites) -> Vec<NodeSigned<CeremonyAccusation>> {
    logged(all, |command| if let Command::CeremonyAccused(said) = command { Some(said) } else { None })
}

/// The helpers whose scalars were shown in an accusation.
pub(super) fn accused_helpers(all: &Sites) -> Vec<NodeId> {
    logged(all, |command| if let Command::RepairAccused(said) = command { Some(said.body.part.node) } else { None })
}

/// Whether the shares that these nodes have of these epochs make a signature.
pub(super) fn signs(all: &Sites, credential: CredentialId, signers: [(u8, Epoch); 3]) -> bool {
    let mut rng = ChaCha20Rng::seed_from_u64(99);
    let signers = signers.map(|(number, epoch)| {
        let share = all.sites[&number].disk.open_share(credential, epoch).expect("the share is on the disk");
        (*share.identifier(), round1::commit(share.signing_share(), &mut rng), share)
    });
    let commitments = signers.iter().map(|(id, (_, commitments), _)| (*id, *commitments));
    let package = SigningPackage::new(commitments.collect(), b"trial");
    let shares = signers.map(|(id, (nonces, _), share)| (id, round2::sign(&package, &nonces, &share).unwrap()));
    combine(all, credential, &package, &shares.into()).is_some()
}

#[track_caller]
pub(super) fn assert_signs(all: &Sites, signers: [u8; 3]) {
    for credential in CREDENTIALS {
        let record = all.world.credential(credential);
        assert_eq!(record.state, CredentialState::Generated);
        assert!(signs(all, credential, signers.map(|number| (number, record.epoch))));
    }
}
