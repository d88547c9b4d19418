//! The revocation status of certificates, as the sites sign it.

use rcgen::PublicKeyData as _;
use warifu_api::paths;
use warifu_client::files::{MODE_SECRET, replace};
use warifu_pki::Certificate;
use warifu_protocol::Blob;
use warifu_protocol::limits::REVOCATION_QUERIES_MAX;
use warifu_protocol::wire::RevocationQuery;
use warifu_testkit::{Card, MockTls, World, trial_key_der, trial_key_pair};

use super::coordinator::{Coordinator, desk, of_another_nonce};
use super::origins::holder;
use crate::Silent;
use crate::credential::{ClusterCheck, examine};
use crate::rsa_keys::{KeyFiles, KeyPassphrase};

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
    let mut queries = Vec::from_iter((100..).take(REVOCATION_QUERIES_MAX).map(|serial| query(&world, serial)));
    queries.push(query(&world, 78));

    let views = sites.revocations(&queries).await.expect("facts");
    assert_eq!(views.iter().position(|view| view.listed), Some(REVOCATION_QUERIES_MAX));
    assert!(views.iter().all(|view| view.fresh_until > Some(world.now)));
    assert_eq!(one.calls(paths::FACTS), 2);

    queries[0].certificate = Blob(vec![0]);
    assert!(sites.revocations(&queries).await.is_err(), "an unreadable certificate must not shift the answers");
}

#[tokio::test]
async fn repeated_certificate_is_queried_once() {
    let (tls, (mut world, _)) = (MockTls::default(), World::ready());
    let number = world.fresh();
    world.must_load_list(&world.card_ca.crl(number, world.now, &[78]), number);
    let one = Coordinator::of(&world, &tls);
    let queries = vec![[query(&world, 78), query(&world, 77)]; REVOCATION_QUERIES_MAX].concat();

    let views = desk(&world, &tls, &[&one]).sites().expect("a client").revocations(&queries).await.expect("facts");
    assert_eq!(Vec::from_iter(views.iter().map(|view| view.listed)), [true, false].repeat(REVOCATION_QUERIES_MAX));
    assert_eq!(one.calls(paths::FACTS), 1);
}

#[tokio::test]
async fn an_import_refuses_only_a_certificate_that_the_sites_call_revoked() {
    let (tls, mut world) = (MockTls::default(), World::present());
    world.must_load_list(&world.signing_ca.crl(1, world.now, &[78]), 1);
    let one = Coordinator::of(&world, &tls);
    let desk = desk(&world, &tls, &[&one]);
    let directory = tempfile::tempdir().expect("a directory");
    let [key, issued] = ["dr-1.key", "issued.der"].map(|name| directory.path().join(name));
    replace(&key, trial_key_der(2), MODE_SECRET).expect("writes");
    let passphrase = KeyPassphrase::Prompt(|| Err(std::io::Error::other("nobody to ask")));
    let files = KeyFiles { keys: vec![key], list: None, as_written: false, certificates: vec![issued], passphrase };

    for (serial, expected) in [(77, 0), (78, 1)] {
        let certificate = world.signing_ca.certify(
            serial,
            trial_key_pair(2).der_bytes(),
            &holder(1).subject,
            "Medical Doctor",
            |_| {},
        );
        std::fs::write(&files.certificates[0], certificate.as_slice()).expect("writes");
        let found = examine(&desk, &files, (None, None), ClusterCheck::Required, &Silent).await.expect("read");
        let faults = Vec::from_iter(found.faults.iter().map(ToString::to_string));
        assert!(faults.len() == expected && faults.iter().all(|fault| fault.contains("revoked")), "{faults:?}");
        assert!(found.has_checked_crls);
    }

    one.lie(paths::FACTS, of_another_nonce());
    let found = examine(&desk, &files, (None, None), ClusterCheck::DryRun, &Silent).await.expect("read");
    assert!(found.is_online && found.faults.is_empty() && !found.has_checked_crls);
    let stopped = examine(&desk, &files, (None, None), ClusterCheck::Required, &Silent).await.err();
    assert!(matches!(stopped, Some(crate::credential::CredentialError::CrlsUnchecked(_))), "{stopped:?}");
}
