//! Whose signatures count.

use warifu_api::paths;
use warifu_client::cluster::Trust;
use warifu_client::error::chain;
use warifu_core::identity::NodeIdentity;
use warifu_protocol::{
    ClusterId, Consent, NodeSigned, ObjectVersion, Order, OrderCommand, RosterChain, StoreId, chain_hash,
};
use warifu_testkit::{MockTls, World, identity, node, node_entry_of, node_key};

use super::coordinator::{Coordinator, Lie, Lying as _, connection, desk, legacy_worlds, of_another_nonce, worlds};
use crate::facts::{Asker, FactsError, Memory, Sites};

/// Orders that replace the stores of the first `count` nodes. They need only the officers.
pub(super) fn replacements(world: &mut World, count: u8) -> Vec<Order> {
    let replace = |number: u8| {
        let (node, store) = (node_entry_of(node(number), 0xb0 + number), StoreId::new([number; 16]));
        let mut body = world.order_body(OrderCommand::ReplaceStore { node, store });
        body.object_version = ObjectVersion(body.object_version.0 + u64::from(number) - 1);
        world.officers.approve(body, &[])
    };
    (1..=count).map(replace).collect()
}

/// Returns the consents of the last t sites, which must keep their stores until the last order.
pub(super) fn consents(world: &World, orders: &[Order]) -> Vec<NodeSigned<Consent>> {
    let body = world.genesis.body();
    let sites = body.nodes.iter().rev().take(body.threshold.0.into());
    let sign = |site: u8, order: &Order| identity(world.cluster(), site).sign(Consent { order: order.body.digest() });
    orders.iter().flat_map(|order| sites.clone().map(|site| sign(site.id.get(), order))).collect()
}

/// Starts a coordinator whose nodes have applied such orders, and answer from their new stores.
pub(super) fn replaced(
    world: &World,
    tls: &MockTls,
    orders: &[Order],
    consents: &[NodeSigned<Consent>],
) -> Coordinator {
    let key = |number: u8| node_key(if usize::from(number) <= orders.len() { 0x10 + number } else { number });
    let sites =
        world.genesis.body().nodes.iter().map(|site| NodeIdentity::new(site.id, world.cluster(), key(site.id.get())));
    Coordinator::of(&world.with_chain(orders, consents), tls).with_signers(sites)
}

pub(super) async fn revision(sites: &Sites) -> Result<usize, String> {
    sites.applied_roster().await.map(|roster| roster.orders().len()).map_err(|error| chain(&error))
}

pub(super) async fn must_refuse(sites: &Sites, texts: &[&str]) {
    let error = revision(sites).await.expect_err(texts[0]);
    assert!(texts.iter().all(|text| error.contains(text)), "{error}");
}

#[tokio::test]
async fn false_facts_name_the_coordinator_unless_another_has_true_ones() {
    let tls = MockTls::default();
    for world in worlds() {
        let threshold = world.genesis.body().threshold.0;
        let (one, foreign) = (|| Coordinator::of(&world, &tls), |number| identity(ClusterId::new([1; 32]), number));
        let liars = [
            (one().with_sites(threshold - 1), "nodes signed the answer"),
            (one().with_signers((1..=threshold).map(foreign)), "not signed by a node of this cluster"),
            (one().lying(paths::FACTS, of_another_nonce()), "answered another query"),
            (one().lying(paths::FACTS, Lie::Unknown), "404"),
        ];
        let honest = one().with_sites(threshold);
        for (liar, reason) in liars {
            must_refuse(desk(&world, &tls, &[&liar]).sites().expect("a client"), &[reason, &liar.url]).await;
            let both = desk(&world, &tls, &[&liar, &honest]).sites().expect("a client").clone();
            assert_eq!((revision(&both).await, both.client().url()), (Ok(0), honest.url.as_str()));
        }
    }
}

#[tokio::test]
async fn pin_refuses_the_officers_own_machines() {
    let tls = MockTls::default();
    for mut world in legacy_worlds() {
        let (cluster, threshold) = (world.cluster(), world.genesis.body().threshold.0);
        let orders = replacements(&mut world, threshold);
        let pinned = |one: &Coordinator, at: usize| {
            let trust = Trust { pin: chain_hash(cluster, &orders[..at]), ..Trust::founded(world.genesis.clone()) };
            Sites::new(&connection(&tls, &[one]), trust, Asker::default()).expect("a client")
        };
        let forged = replaced(&world, &tls, &orders, &[]);
        must_refuse(&pinned(&forged, 0), &["with the consent of 0 of", &forged.url]).await;
        let for_receipts = pinned(&forged, 0).roster_for_receipts().await.expect("the genesis");
        assert_eq!(for_receipts.cluster().revision(), 0);

        let consent = |number| identity(cluster, number).sign(Consent { order: orders[0].body.digest() });
        let consented = replaced(&world, &tls, &orders[..1], &Vec::from_iter((1..=threshold).map(consent)));
        assert_eq!(revision(&pinned(&consented, 0)).await, Ok(1));
        must_refuse(&pinned(&Coordinator::of(&world, &tls), 1), &["does not go through the roster pin"]).await;
    }
}

#[tokio::test]
async fn new_desk_follows_old_replacements_only_up_to_pin() {
    let tls = MockTls::default();
    for mut world in legacy_worlds() {
        let count = world.genesis.body().nodes.len();
        let orders = replacements(&mut world, count as u8);
        let (one, retired) = (replaced(&world, &tls, &orders, &[]), Coordinator::of(&world, &tls));
        must_refuse(desk(&world, &tls, &[&one]).sites().expect("a client"), &["consent", "set the roster pin"]).await;
        let trust = Trust { pin: chain_hash(world.cluster(), &orders), ..Trust::founded(world.genesis.clone()) };
        let sites = Sites::new(&connection(&tls, &[&one]), trust, Asker::default()).expect("a client");
        assert_eq!(revision(&sites).await, Ok(count));
        one.lead_to(&retired);
        must_refuse(&sites, &["serves a shorter roster", "retired stores"]).await;
    }
}

#[tokio::test]
async fn refused_order_in_served_chain_has_no_effect() {
    let tls = MockTls::default();
    for mut world in worlds() {
        let orders = replacements(&mut world, 1);
        let consents = consents(&world, &orders);
        let unapplied = RosterChain::verify(&world.genesis, orders.clone(), &consents).expect("a chain");
        let one = Coordinator::of(&world, &tls).serving(world.with_chain(&orders, &consents));
        let desk = desk(&world, &tls, &[&one]);
        let sites = desk.sites().expect("a client");
        assert_eq!(desk.refreshed().await.expect("a roster").cluster, desk.cluster);
        assert!(crate::orders::check_recipients(sites, unapplied.cluster()).await.is_err());
        assert!(crate::orders::check_recipients(sites, &desk.cluster).await.is_ok());
        assert_eq!(revision(sites).await, Ok(0));
    }
}

#[test]
fn recorded_chain_must_be_a_beginning_of_the_pinned_one() {
    let mut world = World::legacy();
    let (orders, fork) = (replacements(&mut world, 3), replacements(&mut world, 1));
    let roster = RosterChain::verify(&world.genesis, orders[..2].to_vec(), &[]).expect("a chain");
    let trust = Trust { genesis: world.genesis, pin: roster.hash(), is_pin_set: true, roster };
    let passes =
        [&orders[..0], &orders[..1], &orders[..2], &orders, &fork].map(|one| trust.newest(one.to_vec(), &[]).is_ok());
    assert_eq!(passes, [true, true, true, false, false]);
}

#[tokio::test]
async fn facts_need_a_genesis_which_the_machine_remembers() {
    let (tls, directory, [world, other]) = (MockTls::default(), tempfile::tempdir().expect("a directory"), worlds());
    let asker = || Asker { memory: Some(Memory(directory.path().join("state/warifu"))), warn: |_| {} };
    let given = |world: &World, one: &Coordinator| {
        Sites::new(&connection(&tls, &[one]), Trust::founded(world.genesis.clone()), asker()).expect("a client")
    };
    let one = Coordinator::of(&world, &tls);
    let recalled = || Sites::recall(&connection(&tls, &[&one]), None, None, asker()).expect("a client");

    assert!(matches!(recalled().applied_roster().await, Err(FactsError::NoGenesis)));
    assert!(matches!(recalled().by_id(&[[1; 16].into()]).await, Err(FactsError::NoGenesis)));
    assert_eq!(one.all_calls(), 0);
    assert_eq!((revision(&given(&world, &one)).await, revision(&recalled()).await), (Ok(0), Ok(0)));

    // Another cluster takes the address.
    one.lead_to(&Coordinator::of(&other, &tls));
    must_refuse(&recalled(), &["genesis-127.0.0.1_"]).await;
    assert_eq!(revision(&given(&other, &one)).await, Ok(0));
    assert_eq!(revision(&recalled()).await, Ok(0));
}

#[tokio::test]
async fn a_new_machine_begins_with_the_coordinator_that_has_the_newest_roster() {
    let (tls, [mut world, _]) = (MockTls::default(), worlds());
    let orders = replacements(&mut world, 1);
    let retired = Coordinator::of(&world, &tls);
    let current = replaced(&world, &tls, &orders, &consents(&world, &orders));
    assert_eq!(revision(desk(&world, &tls, &[&retired, &current]).sites().expect("a client")).await, Ok(1));
}
