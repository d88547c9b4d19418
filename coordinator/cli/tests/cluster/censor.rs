//! A leader that keeps stops out of the log, as a process that does nothing else wrong.

use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{NodeId, OrderCommand};
use warifu_testkit::{Wait, node};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::{READY, Running};

/// Time for the censor to be elected.
const ELECTED: Duration = Duration::from_secs(90);
/// How long it is alone: by then it asks for votes.
const ALONE: Duration = Duration::from_secs(2);
/// Time for the stop to be logged: a leader is given 5 s, and an election follows, on a busy machine.
const LOGGED: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
const CALL: Duration = Duration::from_secs(20);

/// The leader as a node sees it.
async fn leader(cluster: &LocalCluster, node: NodeId) -> Option<NodeId> {
    cluster.node_status(node).await?.leader
}

/// Makes this node the leader: every other one starts anew while it asks for votes already.
async fn elect(run: &mut Running, censor: NodeId) -> anyhow::Result<()> {
    let end = Instant::now() + ELECTED;
    let others: Vec<NodeId> =
        run.cluster.genesis().body().nodes.iter().map(|node| node.id).filter(|node| *node != censor).collect();
    loop {
        run.cluster.wait_ready(READY).await?;
        match leader(&run.cluster, censor).await {
            Some(leader) if leader == censor => return Ok(()),
            Some(_) => {
                others.iter().for_each(|node| run.cluster.kill_node(*node));
                tokio::time::sleep(ALONE).await;
                for node in &others {
                    run.cluster.start_node(*node)?;
                }
            }
            None => tokio::time::sleep(POLL).await,
        }
        ensure!(Instant::now() < end, "node {censor} is never elected");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the weakened programs that `mutants` builds"]
async fn leader_censoring_stop_is_replaced() -> anyhow::Result<()> {
    ensure!(
        option_env!("WARIFU_WEAKENED").is_some(),
        "only `mutants` builds a program that keeps stops out of the log"
    );
    let censor = node(1);
    let (directory, options) = Running::options(5, 3)?;
    let mut cluster = LocalCluster::found(&options)?;
    cluster.set_node_environment(censor, vec![("WARIFU_MUTANT".into(), "censor-stops".into())]);
    let mut run = Running::start(cluster, directory).await?;
    let credential = run.certified("doctor", "Medical Doctor").await?;
    let colleague = run.certified("colleague", "Medical Doctor").await?;
    run.cluster.order(OrderCommand::Suspend { credential: colleague }, None).await.context("the first stop")?;
    // A stop is answered on its receipts, and the censor may be leading already.
    let (client, wait) = (run.cluster.client(LocalCluster::CLIENT_CA, CALL)?, Wait::at_most(LOGGED).every(POLL));
    while client.credential(colleague).await?.state != CredentialState::Suspended {
        wait.pause().await.context("the first stop is not logged")?;
    }
    elect(&mut run, censor).await?;

    let wait = Wait::at_most(LOGGED).every(POLL);
    // Whatever the answer is, every node holds the key from here on.
    let answer = run.cluster.order(OrderCommand::Suspend { credential }, None).await;
    while client.credential(credential).await?.state != CredentialState::Suspended {
        wait.pause().await.with_context(|| format!("the stop is not logged; the order's answer was {answer:?}"))?;
    }
    let leads = leader(&run.cluster, node(2)).await;
    ensure!(leads != Some(censor), "the censor leads still, and has logged the stop");
    Ok(writeln!(std::io::stdout(), "the stop was logged {:.1} s after it was ordered", wait.elapsed().as_secs_f64())?)
}
