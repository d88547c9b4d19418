//! Raft messages between nodes, encoded with postcard.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use super::state::LogPosition;
use super::types::{LogId, LogPayload, SnapshotMeta, TypeConfig, Vote};

/// A unary request. The order of the variants is the wire format.
#[derive(Serialize, Deserialize)]
pub(super) enum RaftRequest {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader(TransferLeaderRequest<TypeConfig>),
    Propose(LogPayload),
}

/// The head of a streamed snapshot; the file follows.
#[derive(Serialize, Deserialize)]
pub(super) struct SnapshotHead {
    pub(super) vote: Vote,
    pub(super) meta: SnapshotMeta,
    pub(super) bytes: u64,
}

/// A request for a vote.
#[derive(Serialize, Deserialize)]
pub(super) struct Candidacy {
    pub(super) vote: Vote,
    pub(super) last_log_id: Option<LogId>,
    /// The candidate says that the leader has handed over to it.
    pub(super) is_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Self { vote, last_log_id, is_transfer: leadership_transfer_from.is_some() }
    }
}

impl Candidacy {
    /// Converts it for a voter whose vote is `own`. The wire does not name the leader that handed over, so the voter
    /// assumes its own. That may end another leader's lease early, and nothing is read under a lease.
    pub(super) fn at_voter(self, own: Vote) -> VoteRequest<TypeConfig> {
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: self.is_transfer.then_some(own),
        }
    }
}

/// A follower's response to an append. The order of the variants is the wire format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum AppendReply {
    Success,
    /// The follower has taken the entries up to this one.
    PartialSuccess(Option<LogId>),
    /// The follower lacks the previous entry.
    Conflict,
    HigherVote(Vote),
}

impl AppendReply {
    /// Converts it for the leader. `sent` has the ids of the request's previous entry and of its entries.
    ///
    /// Returns `None` if no honest follower responds so to that request; openraft would panic or count wrongly.
    pub(super) fn at_leader(self, sent: &[Option<LogId>]) -> Option<AppendResult<TypeConfig>> {
        match self {
            Self::Success => sent.last().copied().map(Ok),
            Self::PartialSuccess(taken) => sent.contains(&taken).then_some(Ok(taken)),
            Self::Conflict => sent.first()?.map(|log_id| Err(AppendError::Conflict { log_id, hint: None })),
            Self::HigherVote(vote) => Some(Err(AppendError::HigherVote(vote))),
        }
    }
}

pub(super) type VoteReply = VoteResponse<TypeConfig>;
pub(super) type TransferLeaderReply = TransferLeaderResponse<TypeConfig>;
pub(super) type SnapshotReply = SnapshotResponse<TypeConfig>;

/// The outcome of a proposal.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum ProposeReply {
    /// Committed and applied.
    Done { position: LogPosition, response: Vec<u8> },
    /// Not carried out here; perhaps by this node.
    NotLeader { leader: Option<u64> },
    /// The leader will not log it.
    Refused { reason: String },
}

pub(super) fn encode<T: Serialize>(message: &T) -> Vec<u8> {
    postcard::to_vec(message).expect("raft messages have neither sequences of unknown length nor floats")
}
