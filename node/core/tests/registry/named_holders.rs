//! Orders that name their holder, which every node compares with its record.

use warifu_core::registry::{StopStatus, check_stop, is_stop_misnamed};
use warifu_protocol::{
    Command, CredentialId, Enrolment, Name, NamedHolder, Order, OrderCommand, StopCommand, SubjectFields,
};
use warifu_testkit::World;

use crate::support::rename;

fn naming(world: &mut World, command: OrderCommand, holder: &Name, subject: &SubjectFields) -> Order {
    let body = world.order_body(command);
    let named = body.holder_to_name(holder, subject);
    world.officers.approve(body.naming(&named), &[])
}

fn status(world: &World, order: &Order) -> Result<StopStatus, String> {
    check_stop(&world.store, world.now, &StopCommand::Order(order.clone()))
        .unwrap()
        .map_err(|refusal| refusal.to_string())
}

#[test]
fn order_for_another_holder_or_subject_is_refused() {
    let (mut world, [physician, pharmacist]) = World::certified();
    let (own, other) = (world.credential(physician.credential), world.credential(pharmacist.credential));
    let bind = world.binding(physician.credential, &physician.card, None);
    let renamed = SubjectFields::new("JP", None, "Goro Madoguchi", "77").unwrap();
    for (case, holder, subject) in [("holder", &other.holder, &own.subject), ("subject", &own.holder, &renamed)] {
        let order = naming(&mut world, bind.clone(), holder, subject);
        world.refuses(case, "credential-state", Command::Order(order));
    }
    let order = naming(&mut world, bind, &own.holder, &own.subject);
    world.must(Command::Order(order));
}

#[test]
fn stop_gets_a_receipt_only_for_the_holders_newest_credential() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let record = world.credential(physician.credential);
    let revoke = |world: &mut World, credential| {
        naming(world, OrderCommand::Revoke { credential }, &record.holder, &record.subject)
    };

    let own = revoke(&mut world, physician.credential);
    assert_eq!(status(&world, &own), Ok(StopStatus::Hold { known: true }));
    assert!(!is_stop_misnamed(&world.store, &own).unwrap());

    let anothers = revoke(&mut world, pharmacist.credential);
    assert!(status(&world, &anothers).unwrap_err().contains("another holder's"));
    assert!(is_stop_misnamed(&world.store, &anothers).unwrap());

    let invented = revoke(&mut world, CredentialId::new([9; 16]));
    assert_eq!(status(&world, &invented), Ok(StopStatus::HolderUnknown));
    for (card, expected) in
        [(&physician.card, StopStatus::Hold { known: true }), (&pharmacist.card, StopStatus::HolderUnknown)]
    {
        let command = OrderCommand::SuspendBinding { credential: physician.credential, card: card.hash() };
        let order = naming(&mut world, command, &record.holder, &record.subject);
        assert_eq!(status(&world, &order), Ok(expected));
    }

    world.must_order(OrderCommand::Destroy { credential: physician.credential });
    assert_eq!(status(&world, &own), Ok(StopStatus::Applied), "the holder has no newer one");
    let newer = Enrolment { credential: CredentialId::new([8; 16]), ..physician.enrolment() };
    world.must_order(OrderCommand::Enrol { enrolments: vec![newer] });
    assert!(status(&world, &own).unwrap_err().contains("an earlier one"));
}

#[test]
fn stop_does_not_lose_to_a_rename() {
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    let record = world.credential(credential);
    let stop = naming(&mut world, OrderCommand::Suspend { credential }, &record.holder, &record.subject);
    assert!(stop.body.names(&NamedHolder { holder: record.holder, subject: None }));
    world.must_order(rename(credential, "Hanako Kaimei", "1"));
    world.must(Command::Order(stop));
}
