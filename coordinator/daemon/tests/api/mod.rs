//! The coordinator over real TLS: what it does for whom, and what bad input, bad clients and bad nodes get.

#![expect(clippy::unwrap_used, reason = "a failed step is a failed test")]
#![expect(unreachable_pub, reason = "the support of tests is no API")]

mod callers;
mod clients;
mod description;
mod documents;
mod early;
mod failover;
mod holders;
mod newer_coordinator;
mod ocsp;
mod ocsp_upkeep;
mod orders;
mod partial_faults;
mod readiness;
mod roles;
mod roster;
mod sessions;
mod signers;
mod support;
mod tls;
mod versions;

use warifu_api::paths;
use warifu_pki::verify_csr;
use warifu_protocol::wire::ObjectRef;

use support::{CREDENTIAL, Fault, must_fixture_with_session, must_sign, must_signing_fixture};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lies_about_a_credential_is_outvoted() {
    let fixture = must_fixture_with_session().await;
    fixture.sites.fault(3, Some(Fault::LiesOnReads));
    let view = fixture.client("auditor").credential(CREDENTIAL).await.unwrap();
    assert_eq!(view.certificate.unwrap().0, fixture.certificate());
    must_sign(&fixture, &fixture.document(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ca_gets_a_request_that_the_threshold_key_signed() {
    let fixture = must_signing_fixture("").await;
    let answer = fixture.client("authority").csr(CREDENTIAL).await.unwrap();
    let (subject, key) = verify_csr(answer.der.as_slice()).unwrap();
    assert_eq!(key, fixture.record().key.unwrap().public_key());
    assert_eq!(subject.common_name(), "Hanako Ishi");
    assert!(answer.pem.starts_with("-----BEGIN CERTIFICATE REQUEST-----"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_registry_is_read_page_by_page() {
    let fixture = must_signing_fixture("").await;
    for name in ["authority", "watch", "auditor"] {
        let client = fixture.client(name);
        assert_eq!(client.credentials(None, 1).await.unwrap().next, Some(CREDENTIAL));
        assert_eq!(client.credentials(Some(CREDENTIAL), 1).await.unwrap().credentials, []);
        assert_eq!(client.object_version(&ObjectRef::Credential(CREDENTIAL)).await.unwrap(), fixture.record().version);
        let mut lists =
            Vec::from_iter(client.crls().await.unwrap().crls.into_iter().map(|crl| (crl.issuer, crl.number)));
        lists.sort();
        let issuers = ["HPKI Authentication", "HPKI Signing", "JPKI"].map(|name| format!("CN=Trial {name} CA,C=JP"));
        assert_eq!(lists, issuers.map(|issuer| (issuer, "1".to_owned())));
        let status = client.status().await.unwrap();
        assert_eq!((status.cluster, status.threshold, status.nodes.len()), (fixture.statement.cluster, 3, 5));
    }
    let description: serde_json::Value =
        serde_json::from_slice(&fixture.caller("watch").get(paths::OPENAPI).await.body).unwrap();
    assert!(description["paths"]["/v1/sign"]["post"].is_object());
}
