//! Three nodes together.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use warifu_protocol::SpkiHash;

use super::harness::{Cluster, PATIENCE, Stuck, keep_leader, node};
use crate::disk::store::StoreHealth;
use crate::replicated::raft;
use crate::replicated::raft::propose::ATTEMPT_DEADLINE;
use crate::replicated::raft::{ProposeError, RaftStatus};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_proposed_at_any_node_is_applied_at_every_node() {
    let cluster = Cluster::start(|_| {}).await;
    for number in 1..=3 {
        let command = format!("command {number}");
        let proposed = cluster.must_propose(node(number), command.as_bytes()).await;
        assert_eq!(proposed.response, command.bytes().rev().collect::<Vec<_>>());
        assert!(cluster.nodes[&node(number)].raft.wait_applied(proposed.position.index, PATIENCE).await);
    }
    cluster.must_agree_on(3).await;
    let status = cluster.status(node(1));
    assert_eq!((status.failed, status.store), (None, StoreHealth::Sound));
    assert_eq!(status.members.unwrap().nodes.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_leader_is_replaced_then_catches_up() {
    let mut cluster = Cluster::start(|_| {}).await;
    let old = cluster.leader().await;
    cluster.must_propose(cluster.follower_of(old), b"before").await;
    cluster.stop_node(old).await;
    let new = cluster.leader().await;
    assert_ne!(new, old);
    cluster.must_propose(new, b"while it is away").await;
    cluster.start_node(old, true).await;
    cluster.must_agree_on(2).await;
    cluster.must_propose(old, b"after").await;
    cluster.must_agree_on(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_restarts_leads_again_only_by_an_election() {
    let mut cluster = Cluster::start(|_| {}).await;
    let leader = cluster.leader().await;
    cluster.must_propose(leader, b"before").await;
    let others: [_; 2] = cluster.followers_of(leader);
    for id in others {
        cluster.stop_node(id).await;
    }
    let term = cluster.status(leader).term;
    cluster.stop_node(leader).await;
    cluster.start_node(leader, true).await;
    // Alone it can win none. Its log may lack what the others have of its old term.
    let status = cluster.status(leader);
    assert!(!status.is_leader && status.leader.is_none(), "{status:?}");
    for id in others {
        cluster.start_node(id, true).await;
    }
    let next = cluster.leader().await;
    cluster.must_propose(next, b"after").await;
    assert!(cluster.status(next).term > term);
    cluster.must_agree_on(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_away_too_long_or_lost_its_disk_is_sent_a_snapshot() {
    const COMMANDS: usize = 170;
    let mut cluster = Cluster::start(|config| {
        config.snapshot_every = 50;
        config.entries_kept = 5;
    })
    .await;
    let leader = cluster.leader().await;
    let away = cluster.follower_of(leader);
    let mut logged = 0;
    for wiped in [false, true] {
        let before = logged;
        cluster.stop_node(away).await;
        if wiped {
            cluster.wipe(away);
        }
        // Several chunks of the transport. No command ends with a node's number, which that node would not admit.
        for number in 0..COMMANDS {
            cluster.must_propose(leader, &vec![u8::try_from(100 + number % 100).unwrap(); 8 * 1024]).await;
        }
        logged += COMMANDS;
        // Any node may lead when this one is back. A leader cuts its log only between two tries to send that part of
        // it. If it steps down first, it cuts the log at its next snapshot, which needs more commands.
        let is_cut = |status: RaftStatus| status.purged.is_some_and(|at| at.index as usize > before + COMMANDS / 2);
        let start = Instant::now();
        while !cluster.statuses().all(is_cut) {
            assert!(start.elapsed() < PATIENCE, "a log is not cut: {:#?}", Vec::from_iter(cluster.statuses()));
            if cluster.statuses().any(|status| !status.is_leader && !is_cut(status)) {
                cluster.must_propose(leader, b"more").await;
                logged += 1;
            } else {
                sleep(Duration::from_millis(50)).await;
            }
        }
        // Without first members, as on a replaced disk.
        cluster.start_node(away, !wiped).await;
        cluster.must_agree_on(logged).await;
        // Raft tells of a snapshot a moment after the state has it.
        let has_snapshot = || cluster.status(away).snapshot.is_some_and(|at| at.index as usize > before);
        cluster.eventually("it came as a snapshot", has_snapshot).await;
    }
    // A restart keeps the snapshot and needs nothing from the others.
    cluster.stop_node(away).await;
    cluster.start_node(away, true).await;
    cluster.eventually("the snapshot is kept", || cluster.status(away).snapshot.is_some()).await;
    cluster.must_agree_on(logged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_regains_lost_entries_without_election() {
    let mut cluster = Cluster::start(keep_leader).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower_of(leader);
    for number in 0..10 {
        cluster.must_propose(leader, &[100 + number]).await;
    }
    cluster.must_agree_on(10).await;
    let term = cluster.status(leader).term;
    cluster.stop_node(follower).await;
    cluster.wipe(follower);
    cluster.start_node(follower, false).await;
    cluster.must_agree_on(10).await;
    assert_eq!(cluster.status(leader).term, term);
    cluster.must_propose(leader, b"after").await;
    cluster.must_agree_on(11).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_refused_by_followers_do_not_replicate() {
    let mut cluster = Cluster::start(keep_leader).await;
    let bad = cluster.leader().await;
    cluster.must_propose(bad, b"good").await;
    cluster.must_agree_on(1).await;
    let ends = |cluster: &Cluster| cluster.followers_of::<2>(bad).map(|id| cluster.status(id).last_log_index);
    let before = ends(&cluster);
    let refused = cluster.nodes[&bad].raft.propose(b"BAD command".to_vec(), Duration::from_secs(2)).await;
    assert!(matches!(refused, Err(ProposeError::Deadline { .. })), "{refused:?}");
    assert_eq!(ends(&cluster), before);
    cluster.stop_node(bad).await;
    let next = cluster.leader().await;
    cluster.must_propose(next, b"good again").await;
    cluster.start_node(bad, true).await;
    cluster.must_agree_on(2).await;
    assert!(cluster.nodes.values().all(|node| node.ledger.commands() == [b"good".to_vec(), b"good again".to_vec()]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_refusal_reaches_any_proposer() {
    let cluster = Cluster::start(|_| {}).await;
    let leader = cluster.leader().await;
    for at in [leader, cluster.follower_of(leader)] {
        let refused = cluster.nodes[&at].raft.propose(b"NO".to_vec(), PATIENCE).await;
        assert_eq!(refused, Err(ProposeError::Refused { reason: format!("not from {at}") }));
    }
    let huge = vec![0; raft::ENTRY_BYTES_MAX + 1];
    let refused = cluster.nodes[&leader].raft.propose(huge, PATIENCE).await;
    assert!(matches!(refused, Err(ProposeError::TooLarge { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_withholding_command_is_replaced() {
    let cluster = Cluster::start(|_| {}).await;
    let censor = cluster.leader().await;
    let follower = cluster.follower_of(censor);
    let command = [b"not by ".as_slice(), &[censor.get()]].concat();
    let refused = cluster.nodes[&follower].raft.propose(command.clone(), Duration::from_secs(2)).await;
    assert!(matches!(refused, Err(ProposeError::Refused { .. })), "{refused:?}");
    // The old leader may win the election; it is replaced again then.
    for attempt in 1.. {
        let term = cluster.status(follower).term;
        cluster.nodes[&follower].raft.replace_leader().await;
        cluster.eventually("a new term", || cluster.statuses().all(|status| status.term > term)).await;
        if cluster.leader().await != censor {
            break;
        }
        assert!(attempt < 20, "the same leader wins each time");
    }
    cluster.must_propose(follower, &command).await;
    cluster.must_agree_on(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_removes_itself_leaves_the_next_step_to_its_successor() {
    let mut cluster = Cluster::start(keep_leader).await;
    let replaced = cluster.leader().await;
    // Raft changes no members before the first ones are committed.
    cluster.must_propose(replaced, b"before").await;
    let voters = BTreeSet::from(cluster.followers_of::<2>(replaced));
    let mut planned = cluster.status(replaced).members.unwrap().nodes;
    planned.get_mut(&replaced).unwrap().spki = SpkiHash::new([7; 32]);

    cluster.nodes[&replaced].raft.approach(&voters, &planned, PATIENCE).await.unwrap();
    cluster.stop_node(replaced).await;
    let successor = cluster.leader().await;
    cluster.must_propose(successor, b"after").await;
    let members = || cluster.status(successor).members.unwrap();
    assert_eq!(BTreeSet::from_iter(members().nodes.into_keys()), voters, "the old leader took a second step");

    cluster.nodes[&successor].raft.approach(&voters, &planned, PATIENCE).await.unwrap();
    cluster.eventually("the replacement is a member", || members().nodes == planned).await;
    assert_eq!(members().voters, [voters]);
}

/// Elections may take the whole deadline on a busy machine.
const TRIES: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn pending_command_is_completed_by_next_leader() {
    let cluster = Cluster::start(|_| {}).await;
    assert!(!cluster.must_propose(node(1), b"before").await.after_unknown);
    for attempt in 1..=TRIES {
        let Stuck { is_one, may_go_on } = &*cluster.stuck;
        is_one.store(false, Ordering::Relaxed);
        may_go_on.store(false, Ordering::Relaxed);
        let stuck = cluster.leader().await;
        let follower = &cluster.nodes[&cluster.follower_of(stuck)];
        let command = [b"STUCK at ".as_slice(), &[stuck.get()]].concat();
        // No time for another leader is left to one who waits for the first as long as it may.
        let propose = follower.raft.propose(command, ATTEMPT_DEADLINE);
        let replace = async {
            cluster.eventually("a leader that says nothing", || is_one.load(Ordering::Relaxed)).await;
            // It may win the election; it is replaced again then.
            while follower.raft.status().leader.is_none_or(|leader| leader == stuck) {
                follower.raft.replace_leader().await;
                sleep(Duration::from_millis(400)).await;
            }
        };
        let (proposed, ()) = tokio::join!(propose, replace);
        may_go_on.store(true, Ordering::Relaxed);
        match proposed {
            Ok(proposed) => {
                assert!(proposed.after_unknown, "the first may have been logged too");
                return;
            }
            Err(error) => assert!(attempt < TRIES, "{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_follower_applies_its_backlog_in_few_transactions() {
    let mut cluster = Cluster::start(keep_leader).await;
    let leader = cluster.leader().await;
    let [slow, other] = cluster.followers_of(leader);
    // Every commit now needs the slow follower, which therefore hears of each.
    cluster.stop_node(other).await;
    let transactions = &cluster.nodes[&slow].ledger.1;
    let mut stalled = transactions.lock().await;
    for _ in 0..60 {
        cluster.must_propose(leader, b"login").await;
    }
    *stalled = 0;
    drop(stalled);
    cluster.must_agree_on(60).await;
    let count = *transactions.lock().await;
    assert!(count < 20, "{count} transactions");
}
