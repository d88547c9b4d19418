//! Shares are refreshed while documents keep coming, and the leader is killed in the middle of it.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::Instant;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{Epoch, OrderCommand, Policy};
use warifu_testkit::{for_both_algorithms, until, until_some};
use warifu_trial::cluster::Load;
use warifu_trial::cluster::LocalCluster;

use crate::cluster::{ALONE, running_under};

/// Longer than several elections, shorter than an attempt at the refresh.
const DOWN: Duration = Duration::from_secs(4);

for_both_algorithms!(a_leader_that_is_killed_during_a_refresh_costs_no_request_and_the_refresh_ends);
async fn a_leader_that_is_killed_during_a_refresh_costs_no_request_and_the_refresh_ends(
    algorithm: KeyAlgorithm,
) -> anyhow::Result<()> {
    let _alone = ALONE.lock().await;
    // A step of an RSA refresh computes at the lowest priority, which takes long under load. The restarted node aborts
    // the attempt, so nothing waits for this deadline.
    let ceremony_millis_max = if algorithm == KeyAlgorithm::Rsa { 60_000 } else { 5_000 };
    let mut run = running_under(Policy { ceremony_millis_max, ..Policy::default() }).await?;
    run.algorithm = algorithm;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let other = run.certified("doctor-2", "Dentist").await?;
    let client = run.cluster.client(LocalCluster::CLIENT_OPERATIONS, Duration::from_secs(10))?;
    let session = run.log_in(&doctor, "doctor.json", 2_000).await?;
    let load = Load::start(session)?;
    until("the load runs", async || Ok(load.ended() >= 10)).await?;

    let mut credentials = vec![doctor.credential, other];
    credentials.sort_unstable();
    // RSA keys take their epochs from one counter, which a void attempt also advances.
    let newest_epoch = client.credential(other).await?.epoch;
    run.cluster.order(OrderCommand::Refresh { credentials: credentials.clone() }, None).await?;
    // During an election, the newest term has no leader.
    let leader = until_some("a leader", async || {
        let status = client.status().await?;
        let newest = status.nodes.iter().filter_map(|report| report.status.as_ref()).max_by_key(|node| node.term);
        Ok(newest.and_then(|node| node.leader))
    })
    .await?;
    let killed_at = Instant::now();
    run.cluster.kill_node(leader);
    tokio::time::sleep(DOWN).await;
    let back_at = Instant::now();
    run.cluster.start_node(leader)?;

    // The refresh needs all its participants, so it may take another attempt or two.
    let is_refreshed = |epoch| if algorithm == KeyAlgorithm::Rsa { epoch > newest_epoch } else { epoch == Epoch(2) };
    for credential in credentials {
        until("refreshed", async || Ok(is_refreshed(client.credential(credential).await?.epoch))).await?;
    }
    until("enough documents", async || Ok(load.ended() > 200)).await?;
    let summary = load.stop((killed_at, back_at)).await;
    ensure!(summary.attempted > 200 && summary.signed_during_outage > 0, "{summary:?}");
    ensure!(summary.failed == 0, "{summary:?}");
    Ok(())
}
