//! Peers that try to flood the log.

use std::time::Instant;

use anyhow::Context as _;
use warifu_node::replicated::budget::{REFUSED_BURST, REFUSED_FORGIVEN_AFTER};
use warifu_protocol::transport::{CallError, Role, RpcRefusal};
use warifu_protocol::{Blob, Command, Order, Policy};

use crate::cluster::calls::CALL;
use crate::cluster::support::{TestCluster, node_id};

/// Commands beyond the budget.
const BEYOND: u64 = 60;

#[tokio::test(flavor = "multi_thread")]
async fn flooding_member_alone_is_held_to_budget() -> anyhow::Result<()> {
    let mut cluster = TestCluster::found(3, 2, Policy::default())?;
    cluster.keep_leader();
    cluster.start_all().await?;
    let leader = cluster.status(node_id(1)).await?.leader.context("a leader")?;
    let [liar, honest] = [1, 2, 3].map(node_id).into_iter().filter(|node| *node != leader).collect::<Vec<_>>()[..]
    else {
        anyhow::bail!("three nodes, one of them leads")
    };
    let peer = cluster.client_of(liar)?;
    let unsigned = postcard::to_vec(&Command::Order(Order { approvals: Vec::new(), ..cluster.new_clinic(1) }))?;
    // As a member sends it to the leader: past every check of an honest node.
    const PROPOSE: u8 = 4;
    let request = [vec![PROPOSE], postcard::to_vec(&Blob(unsigned))?].concat();
    let (started, mut logged, mut held) = (Instant::now(), 0, 0);
    for _ in 0..REFUSED_BURST + BEYOND {
        match peer.call(leader, Role::Raft, &request, CALL).await {
            Ok(_) => logged += 1,
            Err(CallError::Refused { refusal: RpcRefusal::Busy { retry_after_ms }, .. }) if retry_after_ms > 0 => {
                held += 1
            }
            Err(other) => return Err(other.into()),
        }
    }
    let forgiven = started.elapsed().as_secs() / REFUSED_FORGIVEN_AFTER.as_secs() + 1;
    assert!(
        (REFUSED_BURST..=REFUSED_BURST + forgiven).contains(&logged),
        "{logged} logged, {held} held back, {forgiven} forgiven"
    );

    let before = cluster.status(leader).await?.last_log;
    let verdict = cluster.propose(honest, Command::Order(cluster.new_clinic(2))).await?;
    assert!(verdict.outcome.is_ok(), "others are not disturbed: {verdict:?}");
    let verdict = cluster.propose(liar, Command::Order(cluster.new_clinic(3))).await?;
    assert!(verdict.outcome.is_ok(), "what is sound is logged, whoever brings it: {verdict:?}");
    assert!(verdict.index > before, "{verdict:?} after {before}");
    cluster.status(honest).await.map(drop)
}
