//! Links that deliver everything, but late.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::RPCError;
use openraft::network::RPCOption;
use openraft::raft::AppendEntriesRequest;
use openraft::{RaftNetworkFactory as _, RaftNetworkV2 as _, Vote};
use tokio::time::sleep;
use warifu_protocol::NodeId;

use super::harness::{Cluster, keep_leader};
use crate::replicated::raft::network::Network;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn round_trip_longer_than_heartbeat_keeps_leader() {
    let cluster = Cluster::start(keep_leader).await;
    let leader = cluster.leader().await;
    let term = cluster.status(leader).term;
    cluster.lines.delay(|_, bytes| Duration::from_millis(if bytes > 10_000 { 1_200 } else { 250 }));
    // Longer than the leader's lease, which only answered heartbeats renew.
    sleep(Duration::from_millis(3_500)).await;
    let command = vec![0; 20_000];
    let [one, other] = cluster.followers_of(leader);
    let (first, second) = tokio::join!(cluster.must_propose(one, &command), cluster.must_propose(other, &command));
    assert_eq!(first.position, second.position);
    assert_eq!(first.position.term, term);
    cluster.must_agree_on(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_reaches_everybody_slowly_hands_over() {
    let cluster = Cluster::start(keep_leader).await;
    let slow = cluster.leader().await;
    cluster.lines.delay(move |from, bytes| Duration::from_micros(if from == slow { 17 * bytes as u64 } else { 0 }));
    for number in 0.. {
        if cluster.status(slow).leader.is_some_and(|leader| leader != slow) {
            break;
        }
        assert!(number < 20, "the slow node still leads");
        let mut command = vec![0; 50_000];
        command[0] = number;
        cluster.must_propose(slow, &command).await;
    }
    cluster.must_propose(slow, b"after").await;
    cluster.must_agree_and_have(&[b"after"]).await;
}

/// Gives the leader a large entry that reaches nobody, while its heartbeats and votes still arrive.
async fn stall_leader(cluster: &Cluster) -> NodeId {
    let slow = cluster.leader().await;
    let last = Some(cluster.must_propose(slow, b"before").await.position.index);
    cluster.must_agree_and_have(&[b"before"]).await;
    cluster.lines.delay(|_, bytes| Duration::from_secs(if bytes > 10_000 { 600 } else { 0 }));
    tokio::select! {
        _ = cluster.must_propose(slow, &[0; 11_000]) => panic!("the entry has reached a follower"),
        () = cluster.eventually("the longest log", || cluster.status(slow).last_log_index > last) => slow,
    }
}

async fn leader_after(cluster: &Cluster, term: u64) -> NodeId {
    cluster.eventually("a new term", || cluster.statuses().all(|status| status.term > term)).await;
    cluster.leader().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_leader_is_not_elected_again_for_its_longer_log() {
    let cluster = Cluster::start(keep_leader).await;
    let slow = stall_leader(&cluster).await;
    let term = cluster.status(slow).term;
    cluster.nodes[&cluster.follower_of(slow)].raft.replace_leader().await;
    assert_ne!(leader_after(&cluster, term).await, slow);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_successor_lacks_an_entry_is_not_elected_again() {
    let cluster = Cluster::start(keep_leader).await;
    let slow = stall_leader(&cluster).await;
    let term = cluster.status(slow).term;
    cluster.nodes[&slow].raft.transfer_leadership(cluster.follower_of(slow));
    assert_ne!(leader_after(&cluster, term).await, slow);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_leader_is_elected_again_if_no_other_node_can_win() {
    let mut cluster = Cluster::start(keep_leader).await;
    let lost = cluster.follower_of(cluster.leader().await);
    cluster.stop_node(lost).await;
    let slow = stall_leader(&cluster).await;
    let term = cluster.status(slow).term;
    cluster.nodes[&cluster.follower_of(slow)].raft.replace_leader().await;
    assert_eq!(leader_after(&cluster, term).await, slow);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unanswered_heartbeat_does_not_hold_up_the_next() {
    let cluster = Cluster::start(keep_leader).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower_of(leader);
    let status = cluster.status(leader);
    let members = status.members.expect("a leader has members");
    let client = cluster.nodes[&leader].client.clone();
    let mut network = Network { me: leader, client, slow_appends: Arc::default(), renewal: Arc::default() };
    let mut caller = network.new_heartbeat_client(follower.get().into(), &members.nodes[&follower]).await;

    cluster.lines.delay(|_, _| Duration::from_secs(600));
    let vote = Vote::new_committed(status.term, leader.get().into());
    let heartbeat = AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let interval = Duration::from_millis(10);
    let outcome = caller.append_entries(heartbeat, RPCOption::new(interval)).await;
    assert!(matches!(&outcome, Err(RPCError::Timeout(late)) if late.timeout == interval), "{outcome:?}");
}
