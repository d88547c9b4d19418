//! A holder's end is the earliest on her certificate's path.

use warifu_protocol::directory::Search;
use warifu_protocol::{CredentialId, OrderCommand, UnixMillis};
use warifu_testkit::{Ca, DAY, NOW, World, set_validity};

use crate::directory::{index_of, page};

/// Returns the holders who end within 30 days. The search, the metric and the rows must agree on them.
fn ending(world: &World) -> Vec<(CredentialId, UnixMillis)> {
    let (index, limit) = (index_of(world), NOW.plus(30 * DAY));
    let found = page(world, &index, Search { ends_before: Some(limit), ..Search::default() }, None, 10).holders;
    assert_eq!(index.certificates_ending(NOW, limit), found.len());
    found.iter().map(|row| (row.credential, row.certificate_ends.unwrap())).collect()
}

fn load_crl(world: &mut World, ca: &Ca, number: u64) {
    for command in world.list_commands_of(&ca.crl(number, NOW, &[]), number, Some(ca.der.clone())) {
        world.must(command);
    }
}

#[test]
fn holder_ends_with_her_ca_until_its_renewed_certificate_is_loaded() {
    let (mut world, [physician, _]) = World::certified();
    let (credential, end) = (physician.credential, NOW.plus(10 * DAY));
    let mut ca = world.signing_ca.under(50, "Ending CA", |params| set_validity(params, NOW.minus(DAY), end));
    load_crl(&mut world, &ca, 1);
    assert_eq!(ending(&world), []);

    let mut index = index_of(&world);
    let certificate = ca.certify(51, &world.public_key(credential), &physician.subject, physician.role, |params| {
        set_validity(params, NOW.minus(DAY), NOW.plus(200 * DAY))
    });
    world.must_order(OrderCommand::InstallCertificate { credential, certificate, intermediates: vec![ca.der.clone()] });
    assert_eq!(ending(&world), [(credential, end)]);
    index.update(&world.store, credential).unwrap();

    set_validity(&mut ca.params, NOW.minus(DAY), NOW.plus(100 * DAY));
    ca.der = world.signing_ca.issue(&ca.params, &ca.key);
    load_crl(&mut world, &ca, 2);
    assert_eq!(ending(&world), []);
    index.build(&world.store).unwrap();
    assert_eq!(index.certificates_ending(NOW, NOW.plus(30 * DAY)), 0, "a running index follows");
}

#[test]
fn holders_end_with_their_pinned_ca() {
    let (mut world, holders) = World::certified();
    let (ca, end) = (&mut world.signing_ca, NOW.plus(10 * DAY));
    set_validity(&mut ca.params, NOW.minus(DAY), end);
    ca.der = ca.issue(&ca.params, &ca.key);
    let anchors = [&world.signing_ca, &world.card_ca, &world.hpki_card_ca].map(Ca::anchor).into();
    world.must_order(OrderCommand::UpdateAnchors { anchors });
    let mut found = ending(&world);
    found.sort_unstable();
    assert_eq!(found, holders.map(|holder| (holder.credential, end)));
}
