//! Disks that hang under running nodes.

use anyhow::ensure;
use warifu_desk::orders::OrderError;
use warifu_protocol::OrderCommand;
use warifu_testkit::disk::{Disk, Fault, Occasion, Shim};
use warifu_testkit::{ensure_contains, ensure_matches, eventually, metric_value, node, until};
use warifu_trial::cluster::{LocalCluster, LocalClusterError};

use super::DOCTOR;
use super::sites::with_journals;
use crate::cluster::READY;

/// Longer than any test.
const HANG: Fault = Fault::SyncSlow(3_600_000);

#[tokio::test(flavor = "multi_thread")]
async fn hanging_disk_costs_leadership_except_for_journal() -> anyhow::Result<()> {
    let mut run = with_journals(3, 2).await?;
    let (doctor, other) = (run.holder("doctor", DOCTOR).await?, run.certified("other", DOCTOR).await?);
    let outside = tempfile::tempdir()?;
    let (shim, mut disks) = (Shim::build(outside.path())?, Vec::new());
    run.cluster.kill_all_nodes();
    for site in 1..=3 {
        let (log, control) = (format!("cluster/node-{site}/log"), outside.path().join(site.to_string()));
        let disk = Disk::new(&shim, run.directory.path(), &log, &control)?;
        run.cluster.set_node_environment(node(site), disk.environment());
        run.cluster.start_node(node(site))?;
        disks.push(disk);
    }
    run.cluster.wait_ready(READY).await?;
    let hang =
        |site: u8, file| disks[usize::from(site) - 1].arm(HANG, &Occasion { nth: 1, file: Some(file), lasting: true });

    let leader = run.leader_at(1).await?;
    hang(leader, ".journal")?;
    let stop = run.cluster.order(OrderCommand::Suspend { credential: other }, None).await;
    ensure_matches!(stop, Err(LocalClusterError::Order(OrderError::StopUnjournalled { .. })));
    let desk = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    run.until_page_says(leader, "a write to the journal has waited").await?;
    run.sign_as(&doctor, "beside-the-journal").await?;
    until("all three sites sign", async || Ok(desk.status().await?.signers_ready == 3)).await?;

    // The followers apply its entries, so that nothing but its own watch would replace it.
    let (leader, follower) = (run.leader_at(leader).await?, leader % 3 + 1);
    let follower = if follower == leader { leader % 3 + 1 } else { follower };
    hang(leader, "state.redb")?;
    eventually(async || run.sign_as(&doctor, "beside-the-leader").await).await?;
    until("the node whose store hangs has handed over", async || Ok(run.leader_at(follower).await? != leader)).await?;
    ensure_contains!(run.page(leader, "/readyz").await?, "a write to the state store has waited");
    let waited = metric_value(&run.page(leader, "/metrics").await?, r#"warifu_node_write_wait_seconds{disk="state"}"#);
    ensure!(waited >= Some(2.0), "{waited:?}");

    // No document is sent, so only a probe meets this disk.
    run.cluster.kill_node(node(leader));
    hang(follower, "local.redb")?;
    let named = format!("node {follower} reports: a write to the audit log has waited");
    until(&named, async || Ok(desk.status().await?.reasons.concat().contains(&named))).await?;
    run.cluster.kill_all_nodes();
    Ok(())
}
