//! A coordinator that is cut off, crowded or retired, and nodes that only say that they are well.

use warifu_api::{SignBody, paths};
use warifu_testkit::{ensure_contains, http, metric_value, until};

use super::support::{Fault, Fixture, code, must_fixture_with_session, must_sign, must_signing_fixture};

pub(super) async fn until_metric(fixture: &Fixture, name: &str, is_wanted: fn(f64) -> bool) -> anyhow::Result<()> {
    let name = format!("warifu_coordinator_{name}");
    until(&name, async || Ok(metric_value(&fixture.page("/metrics").await.1, &name).is_some_and(is_wanted))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn coordinator_reaching_too_few_nodes_still_forwards_stops() -> anyhow::Result<()> {
    let fixture = must_fixture_with_session().await;
    let clinic = fixture.client("clinic");
    fixture.sites.faults(1..=3, Some(Fault::Down));
    until_metric(&fixture, "cut_off", |value| value == 1.0).await?;
    let document = clinic.sign(&SignBody { documents: vec![fixture.document(1)] }).await.expect_err("a refusal");
    for refusal in [document, fixture.open().await.expect_err("a refusal")] {
        assert_eq!(code(&refusal), ("signers-unavailable", 503));
        ensure_contains!(refusal.to_string(), "reaches only 2 of 5 nodes");
    }
    ensure_contains!(fixture.page("/readyz").await.1, "reaches only 2 of 5 nodes");
    clinic.close_session(&fixture.closing()).await?;
    assert_eq!(fixture.sites.stops(5).len(), 1);
    fixture.sites.faults(1..=3, None);
    until_metric(&fixture, "cut_off", |value| value == 0.0).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_a_signer_only_while_probes_or_signatures_succeed() -> anyhow::Result<()> {
    let fixture = must_fixture_with_session().await;
    fixture.sites.faults(1..=3, Some(Fault::FailsProbes));
    until_metric(&fixture, "signers_ready", |value| value == 2.0).await?;
    let (status, page) = fixture.page("/readyz").await;
    assert_eq!(status, 503);
    ensure_contains!(page, "node 3 fails its probes");
    // They are still asked where nobody else can sign.
    must_sign(&fixture, &fixture.document(1)).await;
    fixture.sites.faults(1..=3, None);
    until_metric(&fixture, "signers_ready", |value| value == 5.0).await
}

#[tokio::test(flavor = "multi_thread")]
async fn desk_has_reserved_capacity() -> anyhow::Result<()> {
    let fixture = must_signing_fixture("limits = { connections = 2 }").await;
    let headers = ["host: localhost", "content-type: application/json", "expect: 100-continue"];
    let mut stalled = Vec::new();
    for (client, path) in [("authority", paths::ORDERS), ("clinic", paths::SIGN)] {
        let mut connection = fixture.caller(client).connect().await?;
        connection.send(http::request_head(&format!("POST {path}"), &headers, 200_000).as_bytes()).await?;
        assert_eq!(connection.answer().await?.status, 100, "the body is being read");
        stalled.push(connection);
        let used =
            metric_value(&fixture.page("/metrics").await.1, r#"warifu_coordinator_limit_used_percent{limit="bodies"}"#);
        assert_eq!(used, Some(0.0), "a stalled upload of {client} holds up platforms");
    }
    until_metric(&fixture, r#"connections_used_percent{port="https"}"#, |value| value == 100.0).await?;
    fixture.client("clinic").status().await.expect_err("no slot is free");
    fixture.client("authority").status().await?;
    until_metric(&fixture, r#"connections_closed_total{port="https",reason="full"}"#, |value| value >= 1.0).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_does_nothing_for_a_client_that_knows_a_later_recovery() -> anyhow::Result<()> {
    let fixture = must_fixture_with_session().await;
    let clinic = fixture.client("clinic");
    clinic.clone().require_recovery(5);
    let refusal = clinic.sign(&SignBody { documents: vec![fixture.document(1)] }).await.expect_err("a refusal");
    ensure_contains!(refusal.to_string(), "lacks the recovery at revision 5");
    assert!(refusal.is_transient(), "the client would not try its next coordinator");
    assert_eq!(fixture.sites.all_shares(), 0);
    Ok(())
}
