//! Enrolment of credentials.

use warifu_core::registry::Registry;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CeremonyId, Command, Enrolment, OrderCommand};
use warifu_testkit::{HOUR, World, name};

use crate::generation::holder;
use crate::support::{Steps as _, enrolment};

fn enrol(enrolments: Vec<Enrolment>) -> OrderCommand {
    OrderCommand::Enrol { enrolments }
}

#[test]
fn a_batch_is_enrolled_whole_or_not_at_all() {
    let many = |count: usize| (0..count as u64).map(holder).collect();
    let mut world = World::founded();
    world.must_order(enrol(vec![holder(900)]));
    let cases = [
        ("nobody", "too-large", enrol(Vec::new())),
        ("one too many", "too-large", enrol(many(CEREMONY_CREDENTIALS_MAX + 1))),
        ("a credential twice in the batch", "credential-exists", enrol(vec![enrolment(1, "a"), enrolment(1, "b")])),
        ("a credential that exists", "credential-exists", enrol(vec![enrolment(1, "a"), enrolment(900, "b")])),
        ("a holder twice in the batch", "holder-has-credential", enrol(vec![enrolment(1, "a"), enrolment(2, "a")])),
        ("a holder who has one", "holder-has-credential", enrol(vec![enrolment(1, "a"), enrolment(2, "dr-900")])),
    ];
    for (case, code, order) in cases {
        world.refuses_order(case, code, order);
    }
    world.must_order(enrol(many(CEREMONY_CREDENTIALS_MAX)));
    let (_, last) = world.store.credentials(None, 1000).unwrap().pop().unwrap();
    assert_eq!(last.state, CredentialState::Generating);
}

#[test]
fn enrolment_starts_ceremony_of_all_nodes() {
    let mut world = World::founded();
    let ceremony = world.must_begin(enrol(vec![enrolment(1, "a"), enrolment(2, "b")]));
    let record = world.store.ceremony(ceremony).unwrap().unwrap();
    assert_eq!(record.credentials, [enrolment(1, "a").credential, enrolment(2, "b").credential]);
    assert_eq!((record.attempt, record.participants.len()), (1, 5));
    assert_eq!(world.store.credential_of(&name("b")).unwrap(), Some(enrolment(2, "b").credential));
    assert_eq!(world.store.open_ceremonies(9).unwrap().len(), 1);
}

#[test]
fn reused_order_id_does_not_take_over_a_ceremony() {
    let mut world = World::founded();
    let id = world.applied_order(enrol(vec![enrolment(1, "a")])).body.id;
    let before = world.store.ceremony(CeremonyId::new(*id.as_bytes())).unwrap();
    world.pass_to(world.now.plus(2 * HOUR));
    let second = world.approved_with(enrol(vec![enrolment(2, "b")]), &["op-1"], |body| body.id = id);
    world.refuses("an id of a ceremony", "order-replayed", Command::Order(second));
    assert_eq!(world.store.ceremony(CeremonyId::new(*id.as_bytes())).unwrap(), before);
}
