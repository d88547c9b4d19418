//! Signing while nodes are Byzantine, down or being replaced.

use std::time::{Duration, Instant};

use warifu_api::SignBody;
use warifu_coordinator::limits::NEAREST_READ_DEADLINE;
use warifu_coordinator_core::limits::{LACKING_VIEW_LIFE_MILLIS, LACKING_VIEW_LIFE_MILLIS_MIN};
use warifu_protocol::health::KeyAlgorithm::{Ed25519, Rsa};
use warifu_testkit::until;

use super::support::{
    Fault, failed, must_be_signed, must_fixture_of, must_fixture_with_session, must_sign, must_signing_fixture, sign,
};

#[tokio::test(flavor = "multi_thread")]
async fn lying_node_is_blamed_without_failing_documents() {
    for (algorithm, fault, calls) in
        [(Rsa, Fault::FalseShare, 3), (Ed25519, Fault::FalseShare, 10), (Ed25519, Fault::FalseCommitments, 10)]
    {
        let fixture = must_fixture_of(algorithm).await;
        fixture.sites.fault(2, Some(fault));
        let is_caught = async || {
            fixture.client("watch").status().await.unwrap().nodes.iter().any(|it| it.excluded && it.node.get() == 2)
        };
        // On a busy machine the coordinator may prefer other nodes for a while.
        for call in 0..150 {
            if call >= calls && (fault != Fault::FalseShare || is_caught().await) {
                break;
            }
            let documents: Vec<_> = (1..=10).map(|number| fixture.document(10 * call + number)).collect();
            for (document, result) in documents.iter().zip(sign(&fixture, documents.clone()).await) {
                must_be_signed(&fixture, document, &result);
            }
        }
        // Commitments are renewed after a while at the latest; shares are false at once.
        if fault == Fault::FalseShare {
            let status = fixture.client("watch").status().await.unwrap();
            let excluded: Vec<_> =
                status.nodes.iter().filter(|node| node.excluded).map(|node| node.node.get()).collect();
            let (_, metrics) = fixture.page("/metrics").await;
            // On a busy machine any node's proof may be late, which excludes it too, but never names it.
            let was_late = |node: u8| {
                let counted = |line: &str| line.contains(&format!("node=\"{node}\"")) && !line.ends_with(" 0");
                metrics.lines().any(|line| line.starts_with("warifu_coordinator_proofs_missing_total") && counted(line))
            };
            assert_eq!(Vec::from_iter(excluded.into_iter().filter(|node| *node == 2 || !was_late(*node))), [2]);
            let named: Vec<_> =
                metrics.lines().filter(|line| line.starts_with("warifu_coordinator_culprits_total")).collect();
            assert!(named.iter().all(|line| line.contains("node=\"2\"")), "{named:?}");
            assert!(named.len() == 1 || was_late(2), "{named:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_tolerates_exactly_n_minus_t_lost_nodes() {
    for (algorithm, fault) in [(Rsa, Fault::Down), (Rsa, Fault::Hang), (Ed25519, Fault::Hang)] {
        let fixture = must_fixture_of(algorithm).await;
        fixture.sites.faults([1, 4], Some(fault));
        // A late document fails at the coordinator's deadline. The core's tests bound the wait in virtual time.
        for seq in 1..=10 {
            must_sign(&fixture, &fixture.document(seq)).await;
        }
        fixture.sites.fault(5, Some(fault));
        // Once the coordinator knows that it is cut off, it refuses the whole request.
        match fixture.client("clinic").sign(&SignBody { documents: vec![fixture.document(11)] }).await {
            Ok(answer) => assert_eq!(failed(&answer.results[0]), ("signers-unavailable", 503)),
            Err(error) => assert!(error.is_transient() && error.to_string().contains("reaches only 2 of 5"), "{error}"),
        }
        let (status, reasons) = fixture.page("/readyz").await;
        assert_eq!(status, 503);
        assert!(reasons.contains("a signature needs 3"), "{reasons}");
        let (status, health) = fixture.page("/healthz").await;
        // The process is well when the cluster is not.
        assert!(status == 200 && health.ends_with("\r\n\r\nok\n"), "{health}");
        fixture.sites.fault(1, None);
        fixture.must_become_ready().await;
        must_sign(&fixture, &fixture.document(12)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_nodes_are_not_counted_as_signers() {
    let fixture = must_signing_fixture("").await;
    fixture.sites.faults(1..=3, Some(Fault::Unconfirmed));
    until("not ready", async || Ok(fixture.page("/readyz").await.0 == 503)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_that_was_replaced_is_noticed_while_signing() {
    let fixture = must_fixture_with_session().await;
    must_sign(&fixture, &fixture.document(1)).await;
    fixture.install("Medical Doctor");
    must_sign(&fixture, &fixture.document(2)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sites_that_are_lost_just_after_a_repair_cost_no_document() {
    for fault in [Fault::Down, Fault::Hang] {
        let fixture = must_fixture_with_session().await;
        fixture.set_holders(&[1, 2, 4, 5]);
        must_sign(&fixture, &fixture.document(1)).await;
        assert_eq!(fixture.sites.shares(3), 0);
        fixture.set_holders(&[1, 2, 3, 4, 5]);
        fixture.sites.faults([1, 2], Some(fault));
        let documents: Vec<_> = (2..=5).map(|number| fixture.document(number)).collect();
        for (document, result) in documents.iter().zip(sign(&fixture, documents.clone()).await) {
            must_be_signed(&fixture, document, &result);
        }
        assert!(fixture.sites.shares(3) > 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_that_are_short_of_signers_look_for_further_holders_together() {
    let fixture = must_fixture_with_session().await;
    fixture.set_holders(&[1, 2, 4, 5]);
    must_sign(&fixture, &fixture.document(1)).await;
    fixture.sites.faults([1, 2], Some(Fault::Down));
    let (before, started) = (fixture.credential_reads(4), Instant::now());
    for result in sign(&fixture, (2..=20).map(|number| fixture.document(number)).collect()).await {
        assert_eq!(failed(&result), ("signers-unavailable", 503));
    }
    let reads = fixture.credential_reads(4) - before;
    let lives = u64::try_from(started.elapsed().as_millis()).unwrap() / LACKING_VIEW_LIFE_MILLIS_MIN;
    assert!((1..=lives + 2).contains(&reads), "{reads} reads in {lives} lives of a view");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_that_cannot_be_read_anew_serves_for_a_while_before_the_next_try() {
    let fixture = must_fixture_with_session().await;
    fixture.set_holders(&[1, 2, 4, 5]);
    let started = Instant::now();
    must_sign(&fixture, &fixture.document(1)).await;
    fixture.sites.faults(1..=5, Some(Fault::KnowsNoCredential));
    let (before, mut after_a_try) = (fixture.credential_reads(1), 0);
    for number in 2.. {
        must_sign(&fixture, &fixture.document(number)).await;
        after_a_try += u64::from(fixture.credential_reads(1) > before);
        if after_a_try == 10 {
            break;
        }
        assert!(started.elapsed() < Duration::from_secs(60), "it is not read anew");
    }
    let tries = fixture.credential_reads(1) - before;
    let pauses = u64::try_from(started.elapsed().as_millis()).unwrap() / LACKING_VIEW_LIFE_MILLIS;
    assert!(tries <= pauses, "{tries} tries in the time of {pauses} pauses");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cold_batch_costs_one_read_at_two_nodes_unless_they_differ() {
    for fault in [None, Some(Fault::LiesBeforeSigning)] {
        let fixture = must_fixture_with_session().await;
        fixture.sites.faults(1..=5, fault);
        *fixture.sites.delay.lock() = Duration::from_millis(10);
        let reads = || (1..=5).map(|node| fixture.credential_reads(node)).sum::<u64>();
        let (before, documents) = (reads(), Vec::from_iter((1..=8).map(|seq| fixture.document(seq))));
        let begun = Instant::now();
        let results = sign(&fixture, documents.clone()).await;
        // On a machine this slow, the coordinator rightly asks all nodes.
        let may_be_late = begun.elapsed() >= NEAREST_READ_DEADLINE;
        documents.iter().zip(&results).for_each(|(document, result)| {
            must_be_signed(&fixture, document, result);
        });
        must_sign(&fixture, &fixture.document(9)).await;
        let reads = reads() - before;
        assert!(if fault.is_some() { reads > 2 } else { reads == 2 || may_be_late }, "{reads} reads");
    }
}
