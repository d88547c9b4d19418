//! The consent of sites to replacements of stores, in the registry and in a chain that an asker verifies.

use warifu_core::registry::consent_rule;
use warifu_protocol::{
    Command, Consent, ConsentDemand, GenesisBody, InboxCommand, InboxState, NodeSigned, Order, PinError, Refusal,
    RosterChain, SiteDeclining, chain_hash,
};
use warifu_testkit::{World, identity, make_legacy, node};

use crate::inbox::{entry, post};
use crate::roster::replacement;
use crate::support::two_of_three;

/// As [`clusters`] of a stored legacy genesis at version 5, where the rule holds only once sites have demanded it.
fn legacy_clusters() -> [(World, u8); 2] {
    let mut all = clusters(make_legacy);
    all.iter_mut().for_each(|(world, _)| world.use_version(5));
    all
}

/// Clusters of 2 of 3 and 3 of 5, with their thresholds.
pub(crate) fn clusters(edit: fn(&mut GenesisBody)) -> [(World, u8); 2] {
    let small = World::founded_with(|body| {
        edit(body);
        two_of_three(body);
    });
    [(small, 2), (World::founded_with(edit), 3)]
}

fn demand(world: &World, site: u8) -> Command {
    Command::ConsentDemanded(identity(world.cluster(), site).sign(ConsentDemand {}))
}

fn consent(order: &Order, site: u8) -> NodeSigned<Consent> {
    identity(order.body.cluster, site).sign(Consent { order: order.body.digest() })
}

pub(crate) fn consent_all(world: &mut World, order: &Order, sites: impl IntoIterator<Item = u8>) {
    for site in sites {
        world.must(Command::ReplacementConsented(consent(order, site)));
    }
}

#[test]
fn rule_holds_once_t_sites_demand_it() {
    for (mut world, threshold) in legacy_clusters() {
        let mut forged = identity(world.cluster(), 1).sign(ConsentDemand {});
        forged.node = node(2);
        world.refuses("in another's name", "signature-invalid", Command::ConsentDemanded(forged));
        for site in 1..=threshold {
            assert!(!consent_rule(&world.store).unwrap().holds);
            world.must(demand(&world, site));
            world.refuses("again", "order-replayed", demand(&world, site));
        }
        world.refuses_order("officers alone", "consents-missing", replacement(1, 1));
        world.must_order(replacement(1, 1));
        assert!(consent_rule(&world.store).unwrap().holds, "a site that demanded it is gone, and it still holds");
    }
}

#[test]
fn demand_of_a_replaced_store_does_not_count() {
    for (mut world, threshold) in legacy_clusters() {
        world.must(demand(&world, 1));
        world.must_order(replacement(1, 1));
        for site in 2..=threshold {
            world.must(demand(&world, site));
        }
        let rule = consent_rule(&world.store).unwrap();
        assert_eq!((rule.holds, rule.demanded_by), (false, (2..=threshold).map(node).collect()));
    }
}

#[test]
fn replacement_needs_t_consents_to_that_very_order() {
    for (mut world, threshold) in clusters(|_| {}).into_iter().chain([(World::unconverted(), 3)]) {
        let (order, other) = (world.order(replacement(3, 1)), world.order(replacement(3, 2)));
        consent_all(&mut world, &other, 1..=threshold);
        consent_all(&mut world, &order, 1..threshold);
        let refusal = world.refuses("one short", "consents-missing", Command::Order(order.clone()));
        assert_eq!(refusal, Refusal::ConsentsMissing { needed: threshold, present: threshold - 1 });
        let forged = NodeSigned { node: node(threshold), ..consent(&order, 1) };
        world.refuses("in another's name", "signature-invalid", Command::ReplacementConsented(forged));
        world.refuses("twice", "order-replayed", Command::ReplacementConsented(consent(&order, 1)));

        consent_all(&mut world, &order, [threshold]);
        world.must(Command::Order(order));
        assert_eq!(world.roster_chain().check_pin(chain_hash(world.cluster(), &[])), Ok(()));
    }
}

#[test]
fn replacement_waits_in_inbox_for_objection_or_consent() {
    for (mut world, threshold) in clusters(|_| {}) {
        let order = world.order(replacement(3, 1));
        world.must(post(&world, &order, "op-1"));
        let declining = SiteDeclining { order: order.body.digest(), reason: "node 3 runs".parse().unwrap() };
        let objection = Command::Inbox(InboxCommand::Object(identity(world.cluster(), 1).sign(declining)));
        world.must(objection.clone());
        consent_all(&mut world, &order, 2..=threshold);
        let waiting = entry(&world, &order);
        assert_eq!((waiting.state, waiting.objections.len()), (InboxState::Waiting, 1));
        consent_all(&mut world, &order, [1]);
        let complete = entry(&world, &order);
        assert_eq!((complete.state, complete.objections.len()), (InboxState::Submitting, 0));
        world.refuses("after its consent", "inbox-refused", objection);
    }
}

#[test]
fn pin_refuses_a_later_replacement_without_consents() {
    let mut world = World::legacy_at(5);
    let genesis_pin = world.roster_chain().hash();
    world.must_order(replacement(5, 1));
    world.reach_plan();
    let before = world.roster_chain();
    assert!(matches!(before.check_pin(genesis_pin), Err(PinError::Unconsented { present: 0, needed: 3, .. })));
    let pin = before.hash();
    assert_eq!((before.check_pin(pin), pin), (Ok(()), chain_hash(world.cluster(), before.orders())));
    assert_eq!(RosterChain::founded(&world.genesis).check_pin(pin), Err(PinError::NotReached { pin }));

    let next = world.order(replacement(4, 2));
    let served = |consents: &[NodeSigned<Consent>]| {
        let orders = [before.orders(), std::slice::from_ref(&next)].concat();
        RosterChain::verify(&world.genesis, orders, consents).unwrap().check_pin(pin).is_ok()
    };
    let [one, two, three, retired] = [1, 2, 3, 5].map(|site| consent(&next, site));
    let foreign = consent(&before.orders()[0], 3);
    let forged = NodeSigned { node: node(3), ..one.clone() };
    for (case, third) in [("twice", two.clone()), ("retired", retired), ("foreign", foreign), ("forged", forged)] {
        assert!(!served(&[one.clone(), two.clone(), third]), "{case}");
    }
    assert!(served(&[one, two, three]));
}
