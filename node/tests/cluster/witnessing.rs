//! Nodes cosign each other's audit logs, and name one that is rewritten.

use anyhow::{Context as _, bail};
use warifu_core::audit::{MemoryTree, Round, consistency_proof, open_cosigned, verify_consistency};
use warifu_node::daemon::admin::{AdminReply, AdminRequest};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEvent, ClusterRecord, LogFault, NodeId, Policy, Sha256};
use warifu_testkit::eventually;

use crate::cluster::calls::CALL;
use crate::cluster::support::{TestCluster, node_id};

async fn cosign(cluster: &TestCluster, node: NodeId, since: Option<u64>) -> anyhow::Result<(String, Vec<Sha256>)> {
    match cluster.ask(node, AdminRequest::Cosign { since }).await? {
        AdminReply::Cosigned { note, proof } => Ok((note, proof)),
        other => bail!("not cosigned: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_witness_names_rewritten_log_but_still_signs() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    let (witness, culprit) = (node_id(1), node_id(3));
    cluster.serve_pages(witness)?;
    cluster.start_all().await?;
    let record = ClusterRecord::founded(&cluster.genesis);

    let old = open_cosigned(&eventually(async || cosign(&cluster, culprit, None).await).await?.0, &record)?.checkpoint;
    cluster.write(culprit, 1).await?;
    let (note, proof) = eventually(async || cosign(&cluster, culprit, Some(old.size)).await).await?;
    let new = open_cosigned(&note, &record)?.checkpoint;
    assert!(new.size > old.size, "{} entries after {}", new.size, old.size);
    verify_consistency(&proof, new.size, new.root, old.size, old.root)?;
    assert!(cosign(&cluster, culprit, Some(u64::MAX)).await.is_err());

    // With its own keys, the site has one more entry cosigned. Its node will write another entry at that position.
    let (peers, identity) = (cluster.client_of(culprit)?, cluster.identity(culprit)?);
    // A round of its own before its log has grown would show a cut log instead.
    cluster.stop_node(culprit).await?;
    // The log grows until the node has stopped. It is read from a copy, since opening a store counts as a start.
    let copy = cluster.path("copy.redb");
    std::fs::copy(cluster.config(culprit).local_store(), &copy)?;
    let read = || anyhow::Ok(cluster.open_locked(culprit, &copy)?.entries(0, 1000)?);
    let mut logged = tokio::task::block_in_place(read)?;
    logged.pop().context("the entry of its stop")?;
    let mut tree = MemoryTree::default();
    logged.iter().for_each(|(_, entry)| tree.push(&entry.encode()));
    tree.push(b"an entry that the site will deny");
    eventually(async || {
        let mut round = Round::begin(&identity, &record, tree.checkpoint()).context("a member")?;
        let mut next = Some(round.offer());
        while let Some(offer) = next {
            let request = postcard::to_vec(&CeremonyCall::Witness(offer))?;
            let reply = postcard::from_bytes(&peers.call(witness, Role::Ceremony, &request, CALL).await?)?;
            let CeremonyReply::Witness(answer) = reply else { bail!("{reply:?}") };
            next = round.hear(witness, answer, &record, |size, old| consistency_proof(size, old, &tree))?;
        }
        round.cosigned(&record).context("not cosigned")
    })
    .await?;
    cluster.stop_node(witness).await?;
    cluster.rejoin(&[culprit]).await?;
    cluster.rejoin(&[witness]).await?;

    let mut order = 2;
    eventually(async || {
        // Only a log that has grown is offered again at once.
        order = u8::checked_add(order, 1).context("the culprit raises no alarm")?;
        cluster.write(node_id(2), order).await?;
        let refused = cosign(&cluster, culprit, None).await.is_err();
        let reasons = cluster.status(culprit).await?.reasons.concat();
        if refused && reasons.contains("ALARM: this node's audit log was rewritten") { Ok(()) } else { bail!(reasons) }
    })
    .await?;
    let named = |event| match event {
        AuditEvent::LogBroken { log, fault, .. } => Some((log.node, fault)),
        _ => None,
    };
    assert_eq!(
        Vec::from_iter(cluster.events(witness).await?.into_iter().filter_map(named)),
        [(culprit, LogFault::Rewritten)]
    );
    let (_, metrics) = cluster.page(witness, "/metrics").await?;
    assert!(metrics.contains("warifu_node_audit_log_broken{fault=\"rewritten\",peer=\"3\"} 1"), "{metrics}");
    assert!(cluster.status(witness).await?.confirmed);
    eventually(async || cosign(&cluster, witness, None).await).await.map(drop)
}
