//! Whose signatures count, and when the desk does without them.

use std::sync::atomic::{AtomicUsize, Ordering};

use warifu_client::cluster::Trust;
use warifu_client::error::chain;
use warifu_core::identity::NodeIdentity;
use warifu_protocol::{
    ClusterId, Consent, ConsentsFile, ObjectVersion, Order, OrderCommand, RosterChain, StoreId, chain_hash,
};
use warifu_testkit::{MockTls, World, identity, node, node_entry_of, node_key};

use super::coordinator::{Coordinator, Facts, Script, connection, desk, worlds};
use crate::facts::{FactsError, Fallback, Memory, Sites};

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

/// Starts a coordinator whose nodes have applied such orders, and answer from their new stores.
pub(super) fn replaced(world: &World, tls: &MockTls, orders: &[Order]) -> Coordinator {
    Coordinator::of(world, tls).with(|script| {
        (script.chain, script.served) = (chain_hash(world.cluster(), orders), orders.to_vec());
        for (signer, number) in script.signers.iter_mut().zip(1..).take(orders.len()) {
            *signer = NodeIdentity::new(node(number), world.cluster(), node_key(0x10 + number));
        }
    })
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
        let foreign = || (1..=threshold).map(|number| identity(ClusterId::new([1; 32]), number)).collect();
        type Lie<'a> = &'a dyn Fn(&mut Script);
        let lies: [(Lie<'_>, &str); 4] = [
            (&|script| script.signers.truncate(usize::from(threshold) - 1), "nodes signed the answer"),
            (&|script| script.signers = foreign(), "not signed by a node of this cluster"),
            (&|script| script.facts = Facts::OfAnotherNonce, "answered another query"),
            (&|script| script.facts = Facts::Unknown, "older than version 0.4.0"),
        ];
        let honest = Coordinator::of(&world, &tls).with(|script| script.signers.truncate(threshold.into()));
        for (lie, reason) in lies {
            let liar = Coordinator::of(&world, &tls).with(lie);
            must_refuse(desk(&world, &tls, &[&liar]).sites().expect("a client"), &[reason, &liar.url]).await;
            let both = desk(&world, &tls, &[&liar, &honest]).sites().expect("a client").clone();
            assert_eq!((revision(&both).await, both.client().url()), (Ok(0), honest.url.as_str()));
        }
    }
}

#[tokio::test]
async fn pin_refuses_the_officers_own_machines() {
    let tls = MockTls::default();
    for mut world in worlds() {
        let (cluster, threshold) = (world.cluster(), world.genesis.body().threshold.0);
        let orders = replacements(&mut world, threshold);
        let pinned = |one: &Coordinator, at: usize| {
            let trust =
                Trust { pin: Some(chain_hash(cluster, &orders[..at])), ..Trust::founded(world.genesis.clone()) };
            Sites::new(&connection(&tls, &[one]), trust, Fallback::Never).expect("a client")
        };
        let forged = replaced(&world, &tls, &orders);
        must_refuse(&pinned(&forged, 0), &["with the consent of 0 of", &forged.url]).await;
        let for_receipts = pinned(&forged, 0).roster_for_receipts().await.expect("the genesis");
        assert_eq!(for_receipts.map(|roster| roster.cluster().revision()), Some(0));

        let consent = |number| identity(cluster, number).sign(Consent { order: orders[0].body.digest() });
        let consented = replaced(&world, &tls, &orders[..1])
            .with(|script| script.consents = (1..=threshold).map(consent).collect());
        assert_eq!(revision(&pinned(&consented, 0)).await, Ok(1));
        must_refuse(&pinned(&Coordinator::of(&world, &tls), 1), &["does not go through the roster pin"]).await;
    }
}

#[tokio::test]
async fn new_desk_follows_old_replacements_and_then_ignores_retired_stores() {
    let tls = MockTls::default();
    for mut world in worlds() {
        let count = world.genesis.body().nodes.len();
        let orders = replacements(&mut world, count as u8);
        for pin in [None, Some(chain_hash(world.cluster(), &orders))] {
            let (one, retired) = (replaced(&world, &tls, &orders), Coordinator::of(&world, &tls));
            let trust = Trust { pin, ..Trust::founded(world.genesis.clone()) };
            let sites = Sites::new(&connection(&tls, &[&one]), trust, Fallback::Never).expect("a client");
            assert_eq!(revision(&sites).await, Ok(count));
            std::mem::swap(&mut *one.script.lock(), &mut *retired.script.lock());
            must_refuse(&sites, &["not signed by a node of this cluster"]).await;
        }
    }
}

#[tokio::test]
async fn refused_order_in_a_served_chain_gets_no_shares_and_blocks_nothing() {
    let tls = MockTls::default();
    for mut world in worlds() {
        let orders = replacements(&mut world, 1);
        let one = Coordinator::of(&world, &tls).with(|script| script.served = orders);
        let desk = desk(&world, &tls, &[&one]);
        let (sites, deceived) = (desk.sites().expect("a client"), desk.refreshed().await.expect("officers signed it"));
        assert!(crate::orders::check_recipients(sites, &deceived.cluster).await.is_err());
        assert!(crate::orders::check_recipients(sites, &desk.cluster).await.is_ok());
        assert_eq!(revision(sites).await, Ok(0));
    }
}

#[test]
fn recorded_chain_must_be_a_beginning_of_the_pinned_one() {
    let mut world = World::founded();
    let (orders, fork) = (replacements(&mut world, 3), replacements(&mut world, 1));
    let roster = RosterChain::verify(&world.genesis, orders[..2].to_vec(), &[]).expect("a chain");
    let trust = Trust { genesis: world.genesis, pin: Some(roster.hash()), roster };
    let passes = [&orders[..0], &orders[..1], &orders[..2], &orders, &fork]
        .map(|one| trust.newest(one.to_vec(), ConsentsFile::default()).is_ok());
    assert_eq!(passes, [true, true, true, false, false]);
}

#[tokio::test]
async fn feigned_version_is_believed_only_without_a_pin_or_a_memory() {
    static WARNINGS: AtomicUsize = AtomicUsize::new(0);
    let (tls, directory, [world, other]) = (MockTls::default(), tempfile::tempdir().expect("a directory"), worlds());
    let warn = |text: &str| _ = WARNINGS.fetch_add(text.starts_with("UNVERIFIED").into(), Ordering::Relaxed);
    let fallback = || Fallback::Warn { memory: Some(Memory(directory.path().join("state/warifu"))), warn };
    let old = || Coordinator::of(&world, &tls).with(|script| script.facts = Facts::Unknown);
    let given = |world: &World, one: &Coordinator, pin| {
        let trust = Trust { pin, ..Trust::founded(world.genesis.clone()) };
        Sites::new(&connection(&tls, &[one]), trust, fallback()).expect("a client")
    };
    let (one, pin) = (old(), Some(chain_hash(world.cluster(), &[])));
    let recalled = |pin| Sites::recall(&connection(&tls, &[&one]), None, pin, fallback());

    let sites = given(&world, &one, None);
    assert_eq!([revision(&sites).await, revision(&sites).await], [Ok(0), Ok(0)]);
    assert_eq!((sites.is_unverified(), WARNINGS.load(Ordering::Relaxed)), (true, 1));
    must_refuse(&given(&world, &one, pin), &["older than"]).await;
    assert!(matches!(recalled(pin), Err(FactsError::NoGenesis)));

    one.script.lock().facts = Facts::Relayed;
    assert_eq!((revision(&sites).await, sites.is_unverified()), (Ok(0), false));
    assert_eq!(revision(&recalled(pin).expect("a genesis")).await, Ok(0));
    one.script.lock().facts = Facts::Unknown;
    for sites in [sites, given(&world, &old(), None), recalled(None).expect("a genesis")] {
        must_refuse(&sites, &["older than", "remembers the cluster in"]).await;
    }

    // Another cluster takes the address.
    std::mem::swap(&mut *one.script.lock(), &mut *Coordinator::of(&other, &tls).script.lock());
    must_refuse(&recalled(None).expect("a genesis"), &["genesis-127.0.0.1_"]).await;
    assert_eq!(revision(&given(&other, &one, None)).await, Ok(0));
    assert_eq!(revision(&recalled(None).expect("a genesis")).await, Ok(0));
    assert_eq!(WARNINGS.load(Ordering::Relaxed), 1);
}
