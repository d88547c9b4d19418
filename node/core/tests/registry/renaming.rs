//! Holders who get another name: by marriage, by a corrected romanisation, at another organisation.

use warifu_core::registry::Registry;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{Command, CredentialChange, OrderCommand, SubjectFields};
use warifu_testkit::{Holder, World, name};

use crate::support::Steps as _;

fn subject(common_name: &str) -> SubjectFields {
    SubjectFields::new("JP", Some("Trial Clinic".to_owned()), common_name, "TRIAL-0001").unwrap()
}

#[test]
fn old_name_signs_until_new_certificate_is_installed() {
    let (mut world, [physician, _]) = World::ready();
    let credential = physician.credential;
    let session = world.must_open(credential, &physician.card);
    let before = world.credential(credential);
    let id = world.applied_order(OrderCommand::Rename { credential, subject: subject("Hanako Yakuzai") }).body.id;

    let after = world.credential(credential);
    assert_eq!(
        (after.state, &after.certificate, after.subject.common_name()),
        (CredentialState::Active, &before.certificate, "Hanako Yakuzai")
    );
    assert!(!world.session(session).closed && after.version > before.version);
    let event = world.store.history(credential).unwrap().pop().unwrap();
    assert_eq!(
        event.change,
        CredentialChange::Renamed { from: physician.subject.clone(), to: subject("Hanako Yakuzai") }
    );
    assert_eq!((event.order, event.officers), (Some(id), vec![name("op-1"), name("op-2")]));

    let under_old_name = world.installation(&physician, |params| params.serial_number = Some(2003.into()));
    world.refuses_order("a certificate under the old name", "certificate-refused", under_old_name);
    world.must_install(&Holder { subject: subject("Hanako Yakuzai"), ..physician }, 2004, |_| {});
    assert_ne!(world.credential(credential).certificate, before.certificate);
    assert_eq!(world.credential(credential).state, CredentialState::Active);
}

#[test]
fn rename_needs_two_operators_with_live_key() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let rename = |credential| OrderCommand::Rename { credential, subject: subject("Hanako Yakuzai") };
    let order = rename(physician.credential);
    world.refuses_approvals("one operator", "approvals-missing", order.clone(), &["op-1"]);
    world.refuses_approvals("one operator twice", "approval-duplicate", order, &["op-1", "op-1"]);
    let order = world.approved_with(rename(physician.credential), &["op-1", "op-2"], |body| body.object_version.0 -= 1);
    world.refuses("the credential has changed since", "object-version-moved", Command::Order(order));

    let before = world.credential(physician.credential);
    assert_eq!(
        world.must_order(OrderCommand::Rename { credential: physician.credential, subject: physician.subject }),
        Applied::Done
    );
    assert_eq!(world.credential(physician.credential), before, "the name that the holder has changes nothing");
    world.must_order(OrderCommand::Suspend { credential: physician.credential });
    world.must_order(rename(physician.credential));
    for end in [
        OrderCommand::Revoke { credential: pharmacist.credential },
        OrderCommand::Destroy { credential: pharmacist.credential },
    ] {
        world.must_order(end);
        world.refuses_order("a key that has ended", "credential-state", rename(pharmacist.credential));
    }
}
