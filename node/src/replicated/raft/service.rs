//! The server side: other nodes' requests to this node's Raft.

use std::io::Write;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use openraft::LogIdOptionExt as _;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::entry::RaftEntry;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use warifu_protocol::NodeId;
use warifu_protocol::transport::{BodyError, BodyStream, RpcRefusal};

use super::config::{TERM_LEAD_MAX, UNAPPLIED_MAX};
use super::inspect::{InspectEntries, InspectRefusal, InspectedEntry, InspectedPayload, examine};
use super::liveness::LeaderLiveness;
use super::messages::{self, AppendReply, Candidacy, ProposeReply, RaftRequest, SnapshotHead};
use super::propose;
use super::snapshot::{SnapshotDirectory, SnapshotFile};
use super::state::{AppliedState, LogPosition, MembershipView, ReplicatedState, encode_membership};
use super::state_machine::StateMachine;
use super::types::{Entry, LeaderId, Membership, TypeConfig, Vote};
use crate::base::blocking;

/// Answers the role `warifu-raft/1`. A node speaks for itself only: a vote, an append or a snapshot in another node's
/// name is refused, and so is whatever [`InspectEntries`] or the form of raft's messages does not allow, before raft
/// hears of it.
pub struct RaftService<S: ReplicatedState, I> {
    pub(super) me: NodeId,
    pub(super) raft: Raft<TypeConfig, StateMachine<S>>,
    pub(super) proposals: Arc<propose::Proposals>,
    pub(super) inspector: Arc<I>,
    pub(super) snapshots: Arc<SnapshotDirectory>,
    pub(super) snapshot_bytes_max: u64,
    pub(super) state: Arc<S>,
    pub(super) liveness: Arc<LeaderLiveness>,
}

impl<S: ReplicatedState, I> std::fmt::Debug for RaftService<S, I> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftService").field("me", &self.me).finish_non_exhaustive()
    }
}

impl<S: ReplicatedState, I: InspectEntries> RaftService<S, I> {
    /// Answers a unary request of the node `from`.
    ///
    /// # Errors
    /// [`RpcRefusal`].
    pub async fn handle(&self, from: NodeId, request: Bytes) -> Result<Vec<u8>, RpcRefusal> {
        let request = postcard::from_bytes_exact(&request).map_err(|error| RpcRefusal::malformed(error.to_string()))?;
        // Raft would log an error for each of the leader's many attempts.
        self.raft.metrics().borrow_watched().running_state.as_ref().map_err(stopped)?;
        match request {
            RaftRequest::Append(request) => {
                let (mut request, cut) = self.check_append(from, request)?;
                let last = request.entries.last().map(RaftEntry::log_id).or(request.prev_log_id);
                // Before it is followed, which waits for the disk.
                self.liveness.heard(
                    request.vote.leader_id,
                    request.leader_commit.map(|committed| committed.index),
                    Instant::now(),
                );
                if request.leader_commit <= last {
                    self.defer_commit(&mut request);
                }
                let reply = match self.raft.append_entries(request).await.map_err(stopped)? {
                    // The leader hears how far it was followed, and sends the rest again.
                    Ok(_) if cut => AppendReply::PartialSuccess(last),
                    Ok(_) => AppendReply::Success,
                    Err(AppendError::Conflict { .. }) => AppendReply::Conflict,
                    Err(AppendError::HigherVote(vote)) => AppendReply::HigherVote(vote),
                };
                Ok(messages::encode(&reply))
            }
            RaftRequest::Vote(candidacy) => {
                let request = self.check_candidacy(from, candidacy)?;
                self.raft.vote(request).await.map(|reply| messages::encode(&reply)).map_err(stopped)
            }
            RaftRequest::PreVote(candidacy) => {
                let request = self.check_candidacy(from, candidacy)?;
                self.raft.pre_vote(request).await.map(|reply| messages::encode(&reply)).map_err(stopped)
            }
            RaftRequest::TransferLeader(request) => {
                self.check_transfer(from, &request)?;
                self.raft.handle_transfer_leader(request).await.map(|reply| messages::encode(&reply)).map_err(stopped)
            }
            RaftRequest::Propose(command) => {
                let leads = self.raft.metrics().borrow_watched().current_leader == Some(u64::from(self.me.get()));
                if leads {
                    self.inspector.weigh(from, &command.0).await.map_err(RpcRefusal::busy)?;
                }
                let reply =
                    propose::at_leader(&self.raft, &self.proposals, self.inspector.as_ref(), from, command.0).await;
                if let ProposeReply::Done { response, .. } = &reply {
                    self.inspector.weighed(from, response);
                }
                Ok(messages::encode(&reply))
            }
        }
    }

    /// Keeps a new commit index from Raft while earlier entries wait to be applied; a later append or heartbeat repeats it.
    ///
    /// Raft applies each advance in a transaction of its own, however many wait. A follower whose disk is slower than the
    /// leader's would therefore fall ever further behind.
    fn defer_commit(&self, request: &mut AppendEntriesRequest<TypeConfig>) {
        let metrics = self.raft.data_metrics();
        let now = metrics.borrow_watched();
        if now.local_committed.next_index() >= now.last_applied.next_index() + UNAPPLIED_MAX {
            request.leader_commit = request.leader_commit.min(now.local_committed);
        }
    }

    /// Receives a snapshot of the leader `from`, has it judged, and installs it. One of each sender at a time, so that
    /// a liar can fill no more of the disk than one snapshot.
    ///
    /// # Errors
    /// [`RpcRefusal`].
    pub async fn handle_snapshot(
        &self,
        from: NodeId,
        head: Bytes,
        mut body: BodyStream,
    ) -> Result<Vec<u8>, RpcRefusal> {
        let head: SnapshotHead =
            postcard::from_bytes_exact(&head).map_err(|error| RpcRefusal::malformed(error.to_string()))?;
        self.check_snapshot(from, &head)?;
        let limit = self.snapshot_bytes_max;
        if head.bytes > limit {
            tracing::error!(%from, bytes = head.bytes, limit, "refused a snapshot that is too large; raise `raft.snapshot_bytes_max` and restart this node");
            return Err(RpcRefusal::TooLarge { limit });
        }
        let Some(_receiving) = self.snapshots.receive(from) else {
            return Err(RpcRefusal::denied("a snapshot from this sender is already being received"));
        };
        body.allow(head.bytes);
        let snapshot = self.receive(&head, body).await?;
        let (stated, content) = snapshot.open().map_err(|error| RpcRefusal::malformed(error.to_string()))?;
        if stated != head.meta {
            return Err(RpcRefusal::malformed("the snapshot file is for a different log position than announced"));
        }
        let applied = AppliedState {
            position: head.meta.last_log_id.as_ref().map(LogPosition::of),
            membership: encode_membership(&head.meta.last_membership),
        };
        self.state.judge(from, applied, Box::new(content)).await.map_err(denied)?;
        // Again, for time has passed: raft stops the node for good over a snapshot that contradicts what it knows to be
        // committed.
        self.check_snapshot(from, &head)?;
        let reply = self.raft.install_full_snapshot(head.vote, openraft::Snapshot { meta: head.meta, snapshot }).await;
        reply.map(|reply| messages::encode(&reply)).map_err(stopped)
    }

    async fn receive(&self, head: &SnapshotHead, mut body: BodyStream) -> Result<Arc<SnapshotFile>, RpcRefusal> {
        let disk = |error: std::io::Error| RpcRefusal::failed(format!("storing the snapshot: {error}"));
        let mut file = self.snapshots.temporary().map_err(disk)?;
        let mut received = 0;
        while let Some(chunk) = body.next().await.map_err(body_refused)? {
            received += chunk.len() as u64;
            file = blocking::run(move || file.write_all(&chunk).map(|()| file))
                .await
                .map_err(|error| RpcRefusal::failed(error.to_string()))?
                .map_err(disk)?;
        }
        if received != head.bytes {
            return Err(RpcRefusal::malformed(format!(
                "received {received} bytes of a snapshot of {} bytes",
                head.bytes
            )));
        }
        let snapshots = Arc::clone(&self.snapshots);
        blocking::run(move || snapshots.adopt(file))
            .await
            .map_err(|error| RpcRefusal::failed(error.to_string()))?
            .map_err(disk)
    }

    /// Gives the part of an append that may be followed, and whether that is less than all of it.
    fn check_append(
        &self,
        from: NodeId,
        mut request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<(AppendEntriesRequest<TypeConfig>, bool), RpcRefusal> {
        self.check_vote(from, &request.vote, true)?;
        let leader = &request.vote.leader_id;
        let entries = examine(leader, request.prev_log_id.as_ref(), &request.entries, request.leader_commit.as_ref())
            .map_err(denied)?;
        if entries.is_empty() {
            return Ok((request, false));
        }
        // A new leader finds out what a follower has by sending it again. What is committed here was judged when it
        // came, and raft neither reads nor writes it again; judged now, by a plan that has gone on since, it would be
        // refused, and the leader never be followed.
        let committed = self.raft.metrics().borrow_watched().local_committed;
        let contradicts = |entry: &&Entry| {
            committed.is_some_and(|committed| entry.log_id > committed && entry.log_id.index <= committed.index)
        };
        if let Some(entry) = request.entries.iter().find(contradicts) {
            return Err(RpcRefusal::denied(format!(
                "entry {} conflicts with this node's committed log",
                entry.log_id.index
            )));
        }
        let known =
            entries.partition_point(|entry| committed.is_some_and(|committed| entry.position.index <= committed.index));
        let inspect = |end: usize| self.inspector.inspect(from, entries.get(known..end).unwrap_or_default());
        let Err(refusal) = inspect(entries.len()) else { return Ok((request, false)) };
        let may_end_before = |entry: &InspectedEntry<'_>| {
            matches!(entry.payload, InspectedPayload::Membership(_)) || refusal.index == Some(entry.position.index)
        };
        let ends: Vec<usize> = entries
            .iter()
            .enumerate()
            .filter(|(place, entry)| *place > 0 && may_end_before(entry))
            .map(|(place, _)| place)
            .collect();
        let passes = |end: &&usize| inspect(**end).is_ok();
        // A probe beyond this log's end must get Raft's conflict, or the leader never sends the orders that explain it.
        let is_beyond = request.prev_log_id.map(|id| id.index) > self.raft.metrics().borrow_watched().last_log_index;
        let Some(end) = ends.iter().rev().find(passes).copied().or_else(|| is_beyond.then_some(0)) else {
            tracing::warn!(%from, %refusal, "refused a leader's entries");
            return Err(denied(refusal));
        };
        tracing::info!(%from, %refusal, taken = end, "accepted a leader's entries up to one that cannot be accepted yet");
        drop(entries);
        request.entries.truncate(end);
        Ok((request, true))
    }

    fn check_candidacy(&self, from: NodeId, candidacy: Candidacy) -> Result<VoteRequest<TypeConfig>, RpcRefusal> {
        self.check_vote(from, &candidacy.vote, false)?;
        self.inspector.may_vote(from).map_err(denied)?;
        Ok(candidacy.at_voter(self.raft.metrics().borrow_watched().vote))
    }

    fn check_vote(&self, from: NodeId, vote: &Vote, committed: bool) -> Result<(), RpcRefusal> {
        let LeaderId { term, node_id } = vote.leader_id;
        if node_id != u64::from(from.get()) {
            tracing::warn!(%from, claimed = node_id, "refused a Raft message sent in another node's name");
            return Err(RpcRefusal::denied(format!("node {from} sent a message in the name of node {node_id}")));
        }
        if vote.committed != committed {
            return Err(RpcRefusal::denied("a leader's vote must be committed, and a candidate's must not be"));
        }
        let own = self.raft.metrics().borrow_watched().current_term;
        if term > own.saturating_add(TERM_LEAD_MAX) {
            return Err(RpcRefusal::denied(format!("term {term} is too far ahead of term {own}")));
        }
        Ok(())
    }

    fn check_transfer(&self, from: NodeId, request: &TransferLeaderRequest<TypeConfig>) -> Result<(), RpcRefusal> {
        self.check_vote(from, request.from_leader(), true)?;
        if *request.to_node_id() == u64::from(self.me.get()) {
            Ok(())
        } else {
            Err(RpcRefusal::denied("this node is not the target of the leadership transfer"))
        }
    }

    fn check_snapshot(&self, from: NodeId, head: &SnapshotHead) -> Result<(), RpcRefusal> {
        self.check_vote(from, &head.vote, true)?;
        let Some(last) = head.meta.last_log_id else {
            return Err(RpcRefusal::denied("the snapshot has no log position"));
        };
        if last.leader_id > head.vote.leader_id {
            return Err(RpcRefusal::denied("the snapshot is from a later leader than its sender"));
        }
        let committed = self.raft.metrics().borrow_watched().local_committed;
        if committed.is_some_and(|committed| last > committed && last.index <= committed.index) {
            return Err(RpcRefusal::denied("the snapshot conflicts with this node's committed log"));
        }
        let view = |membership: &Membership| MembershipView::of(membership).filter(|view| !view.voters.is_empty());
        let Some(members) = view(head.meta.last_membership.membership()) else {
            return Err(RpcRefusal::denied("the snapshot contains an invalid membership"));
        };
        let position =
            head.meta.last_membership.log_id().as_ref().map_or_else(|| LogPosition::of(&last), LogPosition::of);
        self.inspector.receive(from, position, members).map_err(denied)
    }
}

/// A body that is too large is its sender's fault; of one that does not arrive nobody knows whose it is.
fn body_refused(error: BodyError) -> RpcRefusal {
    match error {
        BodyError::TooLarge => RpcRefusal::malformed(error.to_string()),
        BodyError::TooSlow | BodyError::BrokenOff => RpcRefusal::failed(error.to_string()),
    }
}

fn denied(refusal: InspectRefusal) -> RpcRefusal {
    RpcRefusal::denied(refusal.reason)
}

fn stopped(error: impl std::fmt::Display) -> RpcRefusal {
    RpcRefusal::failed(format!("Raft has stopped on this node: {error}"))
}
