//! Full nodes get a key, and sign its CSR.

use crate::cluster::clinic::load_lists;
use crate::cluster::keys::{answer, give_key, item, signature};
use crate::cluster::support::{TestCluster, name, node_id};
use anyhow::{Context as _, bail};
use warifu_pki::{CertificateKey, assemble_csr, render_csr, verify_csr};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::wire::{CredentialState, CredentialView, NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{CredentialId, Enrolment, Epoch, NodeId, Policy, SubjectFields};
use warifu_testkit::{ensure_matches, eventually, metric_value};
use warifu_threshold::GroupKey;

pub(crate) const CREDENTIAL: CredentialId = CredentialId::new([9; 16]);

pub(crate) async fn enrolled(nodes: u8, threshold: u8) -> anyhow::Result<(TestCluster, CredentialView)> {
    enrolled_with(KeyAlgorithm::Rsa, nodes, threshold).await
}

pub(crate) async fn enrolled_with(
    algorithm: KeyAlgorithm,
    nodes: u8,
    threshold: u8,
) -> anyhow::Result<(TestCluster, CredentialView)> {
    let mut cluster = TestCluster::start(nodes, threshold).await?;
    cluster.algorithm = algorithm;
    let credential = enrol(&cluster).await?;
    Ok((cluster, credential))
}

pub(crate) fn doctor() -> anyhow::Result<Enrolment> {
    let subject = SubjectFields::new("JP", None, "Taro Yamada", "123456")?;
    Ok(Enrolment { credential: CREDENTIAL, holder: name("doctor-1"), subject })
}

pub(crate) async fn enrol(cluster: &TestCluster) -> anyhow::Result<CredentialView> {
    give_key(cluster, 1, doctor()?).await
}

/// Waits until a node's state says so of the credential.
pub(crate) async fn until_credential(
    cluster: &TestCluster,
    node: NodeId,
    what: &str,
    reached: impl Fn(&CredentialView) -> bool,
) -> anyhow::Result<CredentialView> {
    cluster.until_credential(node, CREDENTIAL, what, reached).await
}

pub(crate) async fn csr_item(cluster: &TestCluster, nodes: &[NodeId]) -> anyhow::Result<SignItem> {
    let view = cluster.credential(nodes[0], CREDENTIAL).await?;
    item(cluster, SignWork::CsrAt { credential: CREDENTIAL, version: view.version }, Epoch(1), nodes).await
}

pub(crate) async fn until_generated_at(cluster: &TestCluster, nodes: &[NodeId]) -> anyhow::Result<()> {
    let applied = cluster.status(node_id(1)).await?.applied;
    for node in nodes {
        cluster.until_applied(&[*node], applied).await?;
        // Node 1's state shows an entry before its status counts it.
        until_credential(cluster, *node, "generated", |view| view.state != CredentialState::Generating).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn node_reports_why_it_is_not_ready() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    cluster.serve_pages(node_id(1))?;
    cluster.start_node(node_id(1), true);
    let reasons = until_page(&cluster, "/readyz", |status, _| status == 503).await?;
    assert!(reasons.contains("not confirmed since it started"), "one node of three is never confirmed: {reasons}");
    assert_eq!(cluster.metric(node_id(1), "warifu_node_confirmed").await?, 0);

    for node in [2, 3] {
        cluster.start_node(node_id(node), true);
    }
    cluster.until_founded().await?;
    let (status, reasons) = cluster.page(node_id(1), "/readyz").await?;
    assert!(
        status == 503 && reasons.contains("there is no CRL of ") && !reasons.contains("not confirmed"),
        "{status}: {reasons}"
    );
    let credential = enrol(&cluster).await?;
    load_lists(&cluster, 1).await?;
    // A leader that is not known for a moment is a reason too.
    let ready = until_page(&cluster, "/readyz", |status, _| status == 200).await?;
    assert_eq!(ready, "ready\n");

    let nodes = [node_id(1), node_id(3)];
    until_generated_at(&cluster, &nodes).await?;
    assert_eq!(cluster.metric(node_id(1), "warifu_node_signature_shares_total").await?, 1, "the test signature");
    csr(&cluster, &credential, &nodes).await?;
    assert_eq!(cluster.metric(node_id(1), "warifu_node_signature_shares_total").await?, 2);
    assert_eq!(cluster.metric(node_id(1), "warifu_node_confirmed").await?, 1);
    check_metrics(&mut cluster).await
}

/// Checks node 1's metrics of a cluster that has logged something, then after the loss of node 2.
async fn check_metrics(cluster: &mut TestCluster) -> anyhow::Result<()> {
    let value = |page: &str, name: &str| metric_value(page, &format!("warifu_node_{name}"));
    let positive = [
        "link_up{peer=\"2\"}",
        "link_round_trip_seconds{peer=\"2\"}",
        "link_packets_sent_total{peer=\"2\"}",
        "raft_write_seconds_sum",
        "raft_written_entries_total",
        "raft_written_bytes_total",
        "raft_proposal_seconds_sum",
        "disk_available_bytes{directory=\"data\"}",
        "disk_size_bytes{directory=\"archive\"}",
        "store_bytes{store=\"local\"}",
        "store_bytes{store=\"state\"}",
        "store_bytes{store=\"raft\"}",
    ];
    let exact = [
        ("cluster_nodes", Some(3.0)),
        ("cluster_threshold", Some(2.0)),
        ("link_lag_seconds{peer=\"2\"}", Some(0.0)),
        ("link_clock_offset_seconds{peer=\"2\"}", Some(0.0)),
        ("backup_age_seconds", None),
        ("limit_used_percent{limit=\"inbox\"}", Some(0.0)),
        ("limit_used_percent{limit=\"crls\"}", Some(0.0)),
    ];
    until_page(cluster, "/metrics", |_, page| {
        positive.iter().all(|name| value(page, name) > Some(0.0))
            && exact.iter().all(|(name, expected)| value(page, name) == *expected)
    })
    .await?;

    cluster.stop_node(node_id(2)).await?;
    let page = until_page(cluster, "/metrics", |_, page| {
        value(page, "link_up{peer=\"2\"}") == Some(0.0) && value(page, "checkpoint_age_seconds") > Some(0.0)
    })
    .await?;
    for name in ["link_round_trip_seconds", "link_lag_seconds", "link_clock_offset_seconds"] {
        assert_eq!(value(&page, &format!("{name}{{peer=\"2\"}}")), None, "{name}");
    }
    Ok(())
}

/// Waits until a page of node 1 is as it should be, and returns what stands on it.
async fn until_page(cluster: &TestCluster, path: &str, reached: impl Fn(u16, &str) -> bool) -> anyhow::Result<String> {
    let judge = |(status, body): (u16, String)| if reached(status, &body) { Ok(body) } else { bail!("{path}: {body}") };
    eventually(async || judge(cluster.page(node_id(1), path).await?)).await
}

/// Checks that a node gives its part of the CSR's signature, which these nodes would make together.
pub(crate) async fn must_give_part(cluster: &TestCluster, node: NodeId, signers: &[NodeId]) -> anyhow::Result<()> {
    ensure_matches!(answer(cluster, node, &csr_item(cluster, signers).await?).await?, SignAnswer::Part(_));
    Ok(())
}

/// Has these nodes sign the credential's CSR and verifies it.
pub(crate) async fn csr(cluster: &TestCluster, credential: &CredentialView, nodes: &[NodeId]) -> anyhow::Result<()> {
    let material = credential.public_key_package.as_ref().context("a key")?;
    let key = CertificateKey::of_threshold(&GroupKey::decode(material.as_slice())?.public_key());
    let info = render_csr(&credential.subject, &key).info;
    // The request names the version that the first node has, and the view may be another node's.
    until_credential(cluster, nodes[0], "up to date", |view| view.version >= credential.version).await?;
    let item = SignItem { epoch: credential.epoch, ..csr_item(cluster, nodes).await? };
    let signed = assemble_csr(&info, &signature(cluster, material, &item, &info).await?)?;
    assert_eq!(verify_csr(&signed)?, (credential.subject.clone(), key));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_discards_nonces_but_keeps_share() -> anyhow::Result<()> {
    let (mut cluster, _) = enrolled_with(KeyAlgorithm::Ed25519, 3, 2).await?;
    let nodes = [node_id(2), node_id(3)];
    until_generated_at(&cluster, &nodes).await?;
    let item = csr_item(&cluster, &nodes).await?;
    cluster.stop_node(node_id(2)).await?;
    cluster.rejoin(&[node_id(2)]).await?;
    let old = answer(&cluster, node_id(2), &item).await?;
    assert!(matches!(old, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. }), "{old:?}");
    let fresh = csr_item(&cluster, &nodes).await?;
    let given = answer(&cluster, node_id(2), &fresh).await?;
    assert!(matches!(given, SignAnswer::CommittedShare { .. }), "{given:?}");
    Ok(())
}
