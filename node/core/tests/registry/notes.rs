//! Notes that officers write into a credential's history.

use warifu_core::registry::{NOTES_MAX, Registry};
use warifu_protocol::{Command, CredentialChange, OrderCommand};
use warifu_testkit::{World, name};

use crate::support::Steps as _;

#[test]
fn note_changes_only_history() {
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    let annotate = |text: &str| OrderCommand::Annotate { credential, note: text.parse().unwrap() };

    let before = world.credential(credential);
    let order = world.applied_order(annotate("on leave until May"));
    assert_eq!(order.approvals.len(), 1);
    let event = world.store.history(credential).unwrap().pop().unwrap();
    assert_eq!(event.change, CredentialChange::Annotated { note: "on leave until May".parse().unwrap() });
    assert_eq!((event.order, event.officers), (Some(order.body.id), vec![name("op-1")]));
    assert_eq!(world.credential(credential), before);
    world.refuses("the same order again", "order-replayed", Command::Order(order));

    for number in 0..2 * NOTES_MAX {
        world.must_order(annotate(&format!("note {number}")));
    }
    let history = world.store.history(credential).unwrap();
    let (notes, life): (Vec<_>, Vec<_>) =
        history.iter().partition(|event| matches!(event.change, CredentialChange::Annotated { .. }));
    assert_eq!(notes.len(), NOTES_MAX);
    assert!(matches!(life.first().unwrap().change, CredentialChange::Enrolled), "what happened is all there");
    assert!(life.iter().any(|event| matches!(event.change, CredentialChange::Bound { .. })));
}
