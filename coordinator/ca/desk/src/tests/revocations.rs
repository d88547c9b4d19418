//! The revocation status of certificates, through a coordinator that calls all of them revoked.

use warifu_api::paths;
use warifu_pki::Certificate;
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::RevocationQuery;
use warifu_protocol::{Blob, KeyRules};
use warifu_testkit::{Card, MockTls, World};

use super::coordinator::{Coordinator, Facts, desk};

fn query(world: &World, serial: u64) -> RevocationQuery {
    let issuer = Certificate::parse(world.card_ca.der.as_slice()).expect("a CA").spki_hash();
    RevocationQuery { certificate: Card::rsa(&world.card_ca, serial, |_| {}).der, issuer }
}

#[tokio::test]
async fn a_certificate_is_revoked_only_if_the_sites_sign_that() {
    let (tls, (mut world, _)) = (MockTls::default(), World::ready());
    let number = world.fresh();
    world.must_load_list(&world.card_ca.crl(number, world.now, &[78]), number);
    let one = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&one]);
    let sites = desk.sites().expect("a client");
    let mut queries = vec![query(&world, 77); REVOCATION_QUERIES_MAX];
    queries.push(query(&world, 78));

    let views = sites.revocations(&queries).await.expect("facts");
    assert_eq!(views.iter().position(|view| view.listed), Some(REVOCATION_QUERIES_MAX));
    assert!(views.iter().all(|view| view.fresh_until > Some(world.now)));
    assert_eq!(one.calls(paths::FACTS), 2);

    queries[0].certificate = Blob(vec![0]);
    assert!(sites.revocations(&queries).await.is_err(), "an unreadable certificate must not shift the answers");
}

#[tokio::test]
async fn only_a_legacy_cluster_may_be_too_old_to_sign_a_revocation() {
    let tls = MockTls::default();
    for (world, expected) in [(World::founded(), Some(true)), (World::strict(KeyRules::default()), None)] {
        let one = Coordinator::of(&world, &tls).with(|script| script.facts = Facts::TooOldForQuestions);
        let views = desk(&world, &tls, &[&one]).sites().expect("a client").revocations(&[query(&world, 77)]).await;
        assert_eq!(views.ok().map(|views| views[0].listed), expected);
    }
}
