//! Several keys of one CA, and the CRLs that bound cards need.

use warifu_core::registry::{Registry as _, crls_needed};
use warifu_protocol::OrderCommand;
use warifu_protocol::card_status::{Source, StatusSource};
use warifu_testkit::{Ca, DAY, NOW, World};

use crate::crl_sets::{card_of, list};
use crate::support::Steps as _;

/// Pins a new key of the cards' CA under the same name.
fn pin_successor(world: &mut World) -> Ca {
    let name = world.card_ca.params.distinguished_name.clone();
    let new = Ca::with(world.card_ca.kind, "", |params| params.distinguished_name = name);
    let anchors = [world.store.cluster().unwrap().anchors, vec![new.anchor()]].concat();
    world.must_order(OrderCommand::UpdateAnchors { anchors });
    new
}

#[test]
fn another_keys_crl_counts_only_where_it_is_pinned_so() {
    let (mut world, [holder, _]) = World::ready();
    let new = pin_successor(&mut world);
    world.now = NOW.plus(10 * DAY);
    world.must_load_list(&new.crl(1, world.now, &[]), 1);
    let login = warifu_protocol::Command::SessionOpened(world.login(holder.credential, &holder.card));
    let refusal = world.refuses("not pinned so", "crl-stale", login).to_string();
    assert!(refusal.contains(&format!("(key {:.8})", world.card_ca.spki().to_string())), "{refusal}");

    let sources = vec![StatusSource { ca: world.card_ca.spki(), source: Source::Crls { signer: new.spki() } }];
    world.must_order(OrderCommand::SetStatusSources { sources });
    world.must_load_list(&new.crl(2, world.now, &[]), 2);
    let session = world.must_open(holder.credential, &holder.card);

    world.must_load_list(&new.crl(3, world.now, &[holder.card.serial]), 3);
    assert!(world.session(session).closed);
    world.refuses_login("on the successor's CRL", "card-revoked", holder.credential, &holder.card);
}

#[test]
fn a_stale_list_is_needed_while_a_valid_card_has_no_other() {
    let (mut world, [holder, _]) = World::certified();
    let (ca, card) = (world.card_ca.clone(), card_of(&world, 21, 1));
    let series = |der: &[u8]| (ca.spki(), warifu_pki::Crl::parse(der).unwrap().series());
    let [hers, unused] = [1, 2].map(|municipality| list(&ca, &world, municipality, 1, &[]));
    world.must_load_list(&hers, 1);
    world.must_load_list(&unused, 1);
    world.must_bind(holder.credential, &card, None);
    assert_eq!(crls_needed(&world.store, NOW).unwrap(), []);

    world.now = NOW.plus(40 * DAY);
    let needed = crls_needed(&world.store, world.now).unwrap();
    assert!(needed.contains(&series(&hers)) && !needed.contains(&series(&unused)), "{needed:?}");
    assert_eq!(crls_needed(&world.store, NOW.plus(100 * 365 * DAY)).unwrap(), [], "her card has expired");
    world.must_load_list(&ca.crl(50, world.now, &[]), 50);
    assert_eq!(crls_needed(&world.store, world.now).unwrap(), [], "a list for all cards covers hers");
}
