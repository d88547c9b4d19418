//! A Byzantine member.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use openraft::{SnapshotMeta, Vote};
use warifu_protocol::Sha256;
use warifu_protocol::transport::{CallError, PeerId, Role, RpcHandler, RpcRefusal};

use super::harness::{Cluster, PATIENCE, keep_leader, node, roster_hash};
use super::{id, normal};
use crate::replicated::raft::config::TERM_LEAD_MAX;
use crate::replicated::raft::messages::{self, AppendReply, RaftRequest, SnapshotHead, VoteReply};
use crate::replicated::raft::types;
use crate::replicated::raft::types::{LeaderId, LogId, Membership, RosterNode, StoredMembership, TypeConfig};

fn append(vote: openraft::alias::VoteOf<TypeConfig>) -> RaftRequest {
    RaftRequest::Append(AppendEntriesRequest {
        vote,
        prev_log_id: Some(id(1, 1)),
        entries: vec![normal(1, 2, 1)],
        leader_commit: None,
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_cannot_impersonate_or_inflate_the_term() {
    let cluster = Cluster::start(keep_leader).await;
    cluster.must_propose(node(1), b"command").await;
    cluster.must_agree_on(1).await;
    let leader = cluster.leader().await;
    let [liar, victim] = cluster.followers_of(leader);
    let (other, own) = (u64::from(leader.get()), u64::from(liar.get()));
    let before = cluster.status(victim);
    let (term, far) = (before.term, before.term + (1 << 21));

    let candidacy = |vote| VoteRequest::new(vote, Some(id(9, 99))).into();
    let transfer =
        |from, to| RaftRequest::TransferLeader(TransferLeaderRequest::new(Vote::new_committed(term, from), to, None));
    let table = [
        ("an append in the leader's name", append(Vote::new_committed(term, other))),
        ("an append in a later leader's name", append(Vote::new_committed(term + 1, other))),
        ("an append without a granted vote", append(Vote::new(term + 1, own))),
        ("an append of a far term", append(Vote::new_committed(far, own))),
        ("a candidate's vote for another", RaftRequest::Vote(candidacy(Vote::new(term + 1, other)))),
        ("a granted vote as a candidate's", RaftRequest::Vote(candidacy(Vote::new_committed(term + 1, own)))),
        ("a vote of a far term", RaftRequest::Vote(candidacy(Vote::new(far, own)))),
        ("a pre-vote for another", RaftRequest::PreVote(candidacy(Vote::new(term + 1, other)))),
        ("a transfer in the leader's name", transfer(other, u64::from(victim.get()))),
        ("a transfer to another node", transfer(own, other)),
    ];
    let client = &cluster.nodes[&liar].client;
    let refusal_of = async |what: &str, request: &[u8]| match client.call(victim, Role::Raft, request, PATIENCE).await {
        Err(CallError::Refused { refusal, .. }) => refusal,
        answer => panic!("{what}: {answer:?}"),
    };
    for (what, request) in table {
        let refusal = refusal_of(what, &messages::encode(&request)).await;
        assert!(matches!(refusal, RpcRefusal::Denied { .. }), "{what}: {refusal:?}");
    }
    for (what, bytes) in [("nothing", vec![]), ("an unknown request", vec![99]), ("a cut request", vec![0, 1])] {
        let refusal = refusal_of(what, &bytes).await;
        assert!(matches!(refusal, RpcRefusal::Malformed { .. }), "{what}: {refusal:?}");
    }
    let after = cluster.status(victim);
    assert_eq!((after.term, after.last_log_index, after.leader), (before.term, before.last_log_index, before.leader));
    cluster.must_propose(victim, b"another").await;
    cluster.must_agree_on(2).await;
}

/// A term that no election comes to, though it is near enough to be followed.
const FALSE_TERM: u64 = TERM_LEAD_MAX / 2;

/// Answers every request with a later vote than its own: in turn one of the last term, and one that says that the asker
/// leads.
#[derive(Default)]
struct ForgedVotes(AtomicUsize);

impl RpcHandler for ForgedVotes {
    async fn handle(&self, peer: PeerId, _: Role, request: Bytes) -> Result<Vec<u8>, RpcRefusal> {
        let PeerId::Node(asker) = peer else { return Err(RpcRefusal::unsupported("only nodes")) };
        let asker = u64::from(asker.get());
        let lies = [Vote::new_committed(u64::MAX, asker % 3 + 1), Vote::new_committed(FALSE_TERM, asker)];
        let lie = lies[self.0.fetch_add(1, Ordering::Relaxed) % lies.len()];
        Ok(match postcard::from_bytes_exact(&request) {
            Ok(RaftRequest::Vote(_) | RaftRequest::PreVote(_)) => messages::encode(&VoteReply::new(lie, None, false)),
            _ => messages::encode(&AppendReply::HigherVote(lie)),
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_cannot_run_away_with_the_term_by_its_answers() {
    let mut cluster = Cluster::start(|_| {}).await;
    let leader = cluster.leader().await;
    let liar = cluster.follower_of(leader);
    cluster.stop_node(liar).await;
    let answers = Arc::new(ForgedVotes::default());
    let server = cluster.server(liar, &answers).await;
    let asked = || answers.0.load(Ordering::Relaxed);
    cluster.eventually("the leader asks it", || asked() >= 4).await;
    cluster.must_propose(leader, b"to a leader").await;

    // The other one asks for votes now, and so does this one when it is back.
    let before = asked();
    cluster.stop_node(leader).await;
    cluster.eventually("a candidate asks it", || asked() >= before + 2).await;
    cluster.start_node(leader, true).await;
    cluster.must_propose(leader, b"to an elected one").await;
    cluster.must_agree_on(2).await;
    assert!(cluster.statuses().all(|status| status.term < FALSE_TERM));
    server.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_snapshot_is_refused_without_stopping_nodes() {
    let cluster = Cluster::start(keep_leader).await;
    cluster.must_propose(node(1), b"command").await;
    cluster.must_agree_on(1).await;
    let leader = cluster.leader().await;
    let [liar, victim] = cluster.followers_of(leader);
    let committed = cluster.status(victim).committed.unwrap();
    let (term, own) = (committed.term + 1, u64::from(liar.get()));
    let at = |term, index| LogId::new(LeaderId { term, node_id: own }, index);
    let members = |roster| {
        let known = RosterNode { roster, ..RosterNode::default() };
        let nodes: std::collections::BTreeMap<_, _> = [(own, known)].into();
        StoredMembership::new(Some(at(term, 1)), Membership::new(vec![[own].into()], nodes).unwrap())
    };
    let head = |vote, last_log_id, last_membership, bytes| SnapshotHead {
        vote,
        meta: SnapshotMeta { last_log_id, last_membership },
        bytes,
    };
    let vote = Vote::new_committed(term, own);
    let ours = members(roster_hash());
    let leaders = Vote::new_committed(term, u64::from(leader.get()));
    let table = [
        ("in the name of node", head(leaders, Some(at(term, 99)), ours.clone(), 4)),
        ("from a later leader than its sender", head(vote, Some(at(term + 1, 99)), ours.clone(), 4)),
        ("conflicts with this node's committed log", head(vote, Some(at(term, committed.index)), ours.clone(), 4)),
        ("has no log position", head(vote, None, ours.clone(), 4)),
        ("invalid membership", head(vote, Some(at(term, 99)), StoredMembership::default(), 4)),
        ("members of another roster", head(vote, Some(at(term, 99)), members(Sha256::new([1; 32])), 4)),
        ("is larger than", head(vote, Some(at(term, 99)), ours.clone(), u64::MAX)),
        ("body is larger", head(vote, Some(at(term, 99)), ours.clone(), 3)),
        ("4 bytes of a snapshot of 5", head(vote, Some(at(term, 99)), ours.clone(), 5)),
        ("failed to fill whole buffer", head(vote, Some(at(term, 99)), ours, 4)),
    ];
    let client = &cluster.nodes[&liar].client;
    for (reason, head) in table {
        let answer = client
            .call_streaming(victim, Role::Raft, &messages::encode(&head), &mut b"junk".as_slice(), PATIENCE)
            .await;
        let Err(CallError::Refused { refusal, .. }) = &answer else { panic!("{reason}: {answer:?}") };
        assert!(refusal.to_string().contains(reason), "{reason}: {refusal}");
    }
    let status = cluster.status(victim);
    assert_eq!((status.failed, status.term), (None, committed.term));
    tokio::time::sleep(Duration::from_millis(100)).await;
    cluster.must_propose(victim, b"another").await;
    cluster.must_agree_on(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_probe_beyond_the_log_gets_a_conflict_whatever_its_entries_are() {
    let cluster = Cluster::start(keep_leader).await;
    let leader = cluster.leader().await;
    let ([follower, _], term) = (cluster.followers_of(leader), cluster.status(leader).term);
    let vote = Vote::new_committed(term, u64::from(leader.get()));
    let mut entry = normal(term, 100, 0);
    entry.payload = openraft::EntryPayload::Normal(types::LogPayload(b"BAD".to_vec()));
    let probe =
        AppendEntriesRequest { vote, prev_log_id: Some(id(term, 99)), entries: vec![entry], leader_commit: None };
    let request = messages::encode(&RaftRequest::Append(probe));
    let reply = cluster.nodes[&leader].client.call(follower, Role::Raft, &request, PATIENCE).await.expect("an answer");
    assert_eq!(postcard::from_bytes_exact(&reply), Ok(AppendReply::Conflict));
}

#[test]
fn a_follower_can_respond_only_for_entries_that_it_was_sent() {
    let sent = [5, 6, 7].map(|index| Some(id(1, index)));
    assert_eq!(AppendReply::Success.at_leader(&sent), Some(Ok(sent[2])));
    for taken in sent {
        assert_eq!(AppendReply::PartialSuccess(taken).at_leader(&sent), Some(Ok(taken)));
    }
    for taken in [None, Some(id(1, 4)), Some(id(1, 8)), Some(id(2, 6))] {
        assert_eq!(AppendReply::PartialSuccess(taken).at_leader(&sent), None, "{taken:?}");
    }
    assert!(matches!(AppendReply::Conflict.at_leader(&sent), Some(Err(_))));
    assert_eq!(AppendReply::Conflict.at_leader(&[None, Some(id(1, 0))]), None, "nothing comes before the first entry");
}
