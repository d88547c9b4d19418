//! Network links that fail one by one, so that only some nodes can reach each other.

use warifu_protocol::NodeId;

use super::harness::{Cluster, keep_leader};
use crate::replicated::raft;
use crate::replicated::raft::RaftStatus;

/// Five nodes by what they are to the leader: itself, one that it may still reach, and the others.
async fn start_five(tune: fn(&mut raft::RaftConfig)) -> (Cluster, [NodeId; 5]) {
    let cluster = Cluster::start_of(5, tune).await;
    cluster.must_propose(cluster.leader().await, b"before").await;
    cluster.must_agree_and_have(&[b"before"]).await;
    // A busy machine may have caused an election meanwhile.
    let leader = cluster.leader().await;
    let [first, second, third, fourth] = cluster.followers_of(leader);
    (cluster, [leader, first, second, third, fourth])
}

/// Waits until these nodes follow one leader, which is not the old one.
async fn must_follow_another(cluster: &Cluster, old: NodeId, nodes: &[NodeId]) {
    let is_so = || {
        let leader = cluster.status(nodes[0]).leader.filter(|leader| *leader != old);
        leader.is_some() && nodes.iter().all(|id| cluster.status(*id).leader == leader)
    };
    cluster.eventually("another leader", is_so).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_reaching_one_node_is_replaced() {
    // Whether the two that the one sees also see each other: if not, only the one in the middle can win.
    for is_star in [true, false] {
        let (cluster, [old, middle, one, other, alone]) = start_five(|_| {}).await;
        let mut left = vec![(old, middle), (middle, one), (middle, other)];
        if !is_star {
            left.push((one, other));
        }
        cluster.lines.leave_only(&left);
        must_follow_another(&cluster, old, &[middle, one, other]).await;
        for id in [one, other, middle] {
            cluster.must_propose(id, b"meanwhile").await;
        }
        cluster.eventually("no other lights", || !cluster.status(old).is_leader).await;
        let misses_its_leader = |status: RaftStatus| status.leader.is_none() && status.leaderless().is_some();
        cluster.eventually("it hears nobody", || misses_its_leader(cluster.status(alone))).await;

        cluster.lines.mend();
        cluster.must_propose(alone, b"after").await;
        cluster.must_agree_and_have(&[b"before", b"meanwhile", b"after"]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_one_way_links_is_replaced() {
    for is_heard in [true, false] {
        let (cluster, [old, others @ ..]) = start_five(|_| {}).await;
        for other in others {
            let cut = if is_heard { (other, old) } else { (old, other) };
            cluster.lines.cut(cut.0, cut.1);
        }
        must_follow_another(&cluster, old, &others).await;
        cluster.must_propose(others[0], b"meanwhile").await;
        cluster.eventually("the old one's lights are out", || !cluster.status(old).is_leader).await;
        cluster.lines.mend();
        cluster.must_agree_and_have(&[b"before", b"meanwhile"]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_reaching_only_leader_causes_no_election() {
    let (cluster, [leader, follower, others @ ..]) = start_five(keep_leader).await;
    let term = cluster.status(leader).term;
    for other in others {
        cluster.lines.cut(follower, other);
        cluster.lines.cut(other, follower);
    }
    for _ in 0..20 {
        cluster.must_propose(follower, b"from afar").await;
    }
    cluster.must_agree_and_have(&[b"from afar"]).await;
    let status = cluster.status(follower);
    assert_eq!((status.leader, status.term), (Some(leader), term));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_leader_is_reported_without_majority() {
    let (cluster, [old, follower, one, other, alone]) = start_five(|_| {}).await;
    cluster.lines.leave_only(&[(old, follower), (one, other)]);
    cluster.eventually("nobody leads", || cluster.statuses().all(|status| status.leader.is_none())).await;
    let (lost, hears) = (cluster.status(old), cluster.status(follower));
    assert!(lost.has_lost_majority && !hears.has_lost_majority, "{lost:?} {hears:?}");
    assert_ne!(lost.leaderless(), hears.leaderless());
    cluster.lines.mend();
    cluster.must_propose(alone, b"after").await;
    cluster.must_agree_and_have(&[b"before", b"after"]).await;
}
