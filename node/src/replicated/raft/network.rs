//! The client side: openraft's requests to other nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::alias::{SnapshotOf, VoteOf};
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult, TransferLeaderRequest, VoteRequest};
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use warifu_protocol::transport::{CallError, PeerClient, Role, RpcRefusal};
use warifu_protocol::{NodeId, SpkiHash};

use super::config::{APPEND_DEADLINE, SNAPSHOT_DEADLINE, TERM_LEAD_MAX};
use super::heartbeats::Heartbeats;
use super::messages::{self, AppendReply, RaftRequest, SnapshotHead, SnapshotReply, TransferLeaderReply, VoteReply};
use super::renewal::Renewal;
use super::slow_leader::SlowAppends;
use super::snapshot::SnapshotFile;
use super::state::node_id;
use super::types::{LeaderId, LogId, RosterNode, TypeConfig, Vote};

/// Makes the callers of all nodes. Addresses come from the client's directory; of what the log says of a node only its
/// key is used.
pub(super) struct Network {
    pub(super) me: NodeId,
    pub(super) client: PeerClient,
    pub(super) slow_appends: Arc<SlowAppends>,
    pub(super) renewal: Arc<Renewal>,
}

/// Calls one node.
pub(super) struct PeerCaller {
    me: NodeId,
    target: u64,
    spki: SpkiHash,
    client: PeerClient,
    /// True for the caller of the periodic heartbeats. Replication sends empty appends too, and waits for their responses.
    sends_heartbeats: bool,
    heartbeats: Heartbeats<(Vote, Option<LogId>), Result<Vec<u8>, CallError>>,
    slow_appends: Arc<SlowAppends>,
    renewal: Arc<Renewal>,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerCaller;

    async fn new_client(&mut self, target: u64, node: &RosterNode) -> PeerCaller {
        PeerCaller {
            me: self.me,
            target,
            spki: node.spki,
            client: self.client.clone(),
            sends_heartbeats: false,
            heartbeats: Heartbeats::default(),
            slow_appends: Arc::clone(&self.slow_appends),
            renewal: Arc::clone(&self.renewal),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &RosterNode) -> PeerCaller {
        PeerCaller { sends_heartbeats: true, ..self.new_client(target, node).await }
    }
}

impl PeerCaller {
    async fn call<T: DeserializeOwned>(
        &self,
        kind: RPCTypes,
        request: &RaftRequest,
        deadline: Duration,
    ) -> Result<T, RPCError<TypeConfig>> {
        let target = self.target()?;
        let reply = self.client.call(target, Role::Raft, &messages::encode(request), deadline).await;
        self.read(reply.map_err(|error| self.translate(kind, &error))?)
    }

    /// Whom the membership means. A node that came back on a new store has a new key, and is not who the membership
    /// meant until an entry names it so: its empty log must not be taken for the old one.
    fn target(&self) -> Result<NodeId, RPCError<TypeConfig>> {
        let target = node_id(self.target)
            .ok_or_else(|| Unreachable::from_string(format!("{} is not a valid node id", self.target)))?;
        if self.client.spki_of(target).is_some_and(|spki| spki != self.spki) {
            return Err(
                Unreachable::from_string(format!("the key of node {target} does not match the membership")).into()
            );
        }
        Ok(target)
    }

    fn read<T: DeserializeOwned>(&self, reply: Vec<u8>) -> Result<T, RPCError<TypeConfig>> {
        postcard::from_bytes_exact(&reply).map_err(|error| {
            NetworkError::from_string(format!("node {} sent an invalid response: {error}", self.target)).into()
        })
    }

    /// Raft takes over whatever later vote an answer names. One that is far ahead would leave no terms for elections,
    /// and one for this node, which has given itself none, would have it lead unelected.
    fn check_vote(&self, asked: &Vote, answered: &Vote) -> Result<(), RPCError<TypeConfig>> {
        let (asked, LeaderId { term, node_id }) = (asked.leader_id.term, answered.leader_id);
        if term > asked.saturating_add(TERM_LEAD_MAX) || (term > asked && node_id == u64::from(self.me.get())) {
            let text =
                format!("node {} responded in term {asked} with a vote for node {node_id} in term {term}", self.target);
            return Err(NetworkError::from_string(text).into());
        }
        Ok(())
    }

    fn translate(&self, action: RPCTypes, error: &CallError) -> RPCError<TypeConfig> {
        match error {
            CallError::Deadline { deadline, .. } => {
                Timeout { action, id: u64::from(self.me.get()), target: self.target, timeout: *deadline }.into()
            }
            CallError::UnknownPeer { .. }
            | CallError::Unreachable { .. }
            | CallError::NotAdmitted { .. }
            | CallError::OtherCluster { .. }
            | CallError::OtherKey { .. }
            | CallError::WrongVersion { .. } => Unreachable::new(error).into(),
            _ => NetworkError::new(error).into(),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for PeerCaller {
    type SnapshotData = Arc<SnapshotFile>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let target = self.target()?;
        let (asked, previous) = (rpc.vote, rpc.prev_log_id);
        let is_heartbeat = rpc.entries.is_empty();
        let mut sent = vec![previous];
        sent.extend(rpc.entries.iter().map(|entry| Some(entry.log_id)));
        let (client, request) = (self.client.clone(), messages::encode(&RaftRequest::Append(rpc)));
        let (bytes, started) = (request.len(), Instant::now());
        // Boxed, because each future around it would copy it.
        let call = Box::pin(async move { client.call(target, Role::Raft, &request, APPEND_DEADLINE).await });
        let reply = if is_heartbeat {
            let reply = self.heartbeats.send((asked, previous), call);
            let deadline = if self.sends_heartbeats { option.hard_ttl() } else { APPEND_DEADLINE };
            let reply = tokio::time::timeout(deadline, reply).await.ok().flatten();
            reply.unwrap_or(Err(CallError::Deadline { node: target, deadline }))
        } else {
            call.await.inspect(|_| self.slow_appends.note(self.target, bytes, started.elapsed()))
        };
        let reply: AppendReply = self.read(reply.map_err(|error| self.translate(RPCTypes::AppendEntries, &error))?)?;
        if let AppendReply::HigherVote(vote) = &reply {
            self.check_vote(&asked, vote)?;
        }
        reply.at_leader(&sent).ok_or_else(|| {
            NetworkError::from_string(format!("node {target} responded for an entry that it was not sent")).into()
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteReply, RPCError<TypeConfig>> {
        let asked = rpc.vote;
        let reply: VoteReply = self.call(RPCTypes::Vote, &RaftRequest::Vote(rpc.into()), option.hard_ttl()).await?;
        self.check_vote(&asked, &reply.vote).map(|()| reply)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteReply, RPCError<TypeConfig>> {
        let asked = rpc.vote;
        let reply: VoteReply =
            self.call(RPCTypes::PreVote, &RaftRequest::PreVote(rpc.into()), option.hard_ttl()).await?;
        self.check_vote(&asked, &reply.vote).map(|()| reply)
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderReply, RPCError<TypeConfig>> {
        self.call(RPCTypes::TransferLeader, &RaftRequest::TransferLeader(req), option.hard_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, Self::SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotReply, StreamingError<TypeConfig>> {
        let send = async {
            let target = self.target()?;
            let (mut file, bytes) = snapshot
                .snapshot
                .open_raw()
                .await
                .map_err(|error| RPCError::from(NetworkError::from_string(format!("snapshot file: {error}"))))?;
            let head = messages::encode(&SnapshotHead { vote, meta: snapshot.meta.clone(), bytes });
            let deadline = option.hard_ttl().max(SNAPSHOT_DEADLINE * (1 + (bytes >> 30) as u32));
            let reply = self.client.call_streaming(target, Role::Raft, &head, &mut file, deadline).await;
            if matches!(reply, Err(CallError::Refused { refusal: RpcRefusal::Denied { .. }, .. })) {
                self.renewal.refused(&vote, &snapshot.meta);
            }
            let reply: SnapshotReply =
                self.read(reply.map_err(|error| self.translate(RPCTypes::InstallSnapshot, &error))?)?;
            self.check_vote(&vote, &reply.vote).map(|()| reply)
        };
        tokio::select! {
            sent = send => sent.map_err(|error: RPCError<TypeConfig>| match error {
                RPCError::Timeout(error) => StreamingError::Timeout(error),
                RPCError::Unreachable(error) => StreamingError::Unreachable(error),
                RPCError::Network(error) => StreamingError::Network(error),
                RPCError::RemoteError(never) => match never.source {},
            }),
            closed = cancel => Err(closed.into()),
        }
    }
}
