//! Proposing a command to the log, from any node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::error::ClientWriteError;
use openraft::raft::WriteOption;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use warifu_protocol::NodeId;
use warifu_protocol::canonical::sha256;
use warifu_protocol::transport::{CallError, PeerClient, Role, RpcRefusal, SMALL_MESSAGE_MAX, transfer_time};

use super::append_queue::AppendQueue;
use super::config::ENTRY_BYTES_MAX;
use super::inspect::InspectEntries;
use super::messages::{self, ProposeReply, RaftRequest};
use super::state::{LogPosition, ReplicatedState, node_id};
use super::state_machine::StateMachine;
use super::types::{LogPayload, TypeConfig};

/// Time for one leader to carry a proposal out, on top of its [`transfer_time`] to the followers. After it another
/// attempt is made, perhaps at another leader.
pub(super) const ATTEMPT_DEADLINE: Duration = Duration::from_secs(3);

/// Pause between attempts while there is no leader: a fraction of an election.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The position of a command that the leader has [vetoed](InspectEntries::veto).
const NOT_LOGGED: LogPosition = LogPosition { term: 0, leader: 0, index: 0 };

/// A command that is in the log and applied at the leader, or that the leader has vetoed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposed {
    /// Its place. This node may apply it a little later, see
    /// [`RaftHandle::wait_applied`](super::RaftHandle::wait_applied).
    pub position: LogPosition,
    /// What applying it gave.
    pub response: Vec<u8>,
    /// An earlier attempt ended without a word of what became of it: it may be the one that counts, and this the
    /// repetition.
    pub after_unknown: bool,
}

/// A command that is not known to be in the log.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProposeError {
    /// It is larger than an entry may be.
    #[error("the command has {size} bytes; at most {ENTRY_BYTES_MAX} fit into an entry")]
    TooLarge {
        /// Its size in bytes.
        size: usize,
    },
    /// The leader will not log it: the proposer or the command is at fault.
    #[error("the leader refused the command: {reason}")]
    Refused {
        /// Its reason.
        reason: String,
    },
    /// No answer in time. The command may be in the log or still come into it.
    #[error("no leader applied the command within {deadline:.1?} (last: {last}); it may still be applied")]
    Deadline {
        /// How long was tried.
        deadline: Duration,
        /// What the last attempt met.
        last: String,
    },
}

/// An admitted command, and who waits for it.
type Proposal = (LogPayload, watch::Sender<Option<ProposeReply>>);
/// Closes without a value if the outcome is unknown.
type Outcome = watch::Receiver<Option<ProposeReply>>;

/// The commands that a leader is logging.
pub(super) struct Proposals {
    queue: Arc<AppendQueue<Proposal>>,
    /// Large commands by their hash. A repetition waits for the first: on a slow link each further copy in the log
    /// would delay the answer, and so cause the next copy.
    large: Mutex<HashMap<[u8; 32], Outcome>>,
}

impl Proposals {
    pub(super) fn new() -> Self {
        Self { queue: AppendQueue::new(), large: Mutex::default() }
    }

    /// Queues a command, unless a large one with this hash is waiting for its commit.
    fn push<S: ReplicatedState>(
        &self,
        raft: &Raft<TypeConfig, StateMachine<S>>,
        hash: Option<[u8; 32]>,
        command: Vec<u8>,
    ) -> Outcome {
        let ((answer, outcome), raft) = (watch::channel(None), raft.clone());
        if let Some(hash) = hash {
            let mut large = self.large.lock();
            large.retain(|_, outcome| outcome.has_changed().is_ok() && outcome.borrow().is_none());
            if let Some(first) = large.get(&hash) {
                return first.clone();
            }
            large.insert(hash, outcome.clone());
        }
        self.queue.push((LogPayload(command), answer), async move |batch| {
            let bytes = batch.iter().map(|(command, _)| command.0.len()).sum();
            _ = timeout(ATTEMPT_DEADLINE + transfer_time(bytes), append(&raft, batch)).await;
        });
        outcome
    }
}

/// One attempt at this node, for a proposal of `from`.
pub(super) async fn at_leader<S: ReplicatedState, I: InspectEntries>(
    raft: &Raft<TypeConfig, StateMachine<S>>,
    proposals: &Proposals,
    inspector: &I,
    from: NodeId,
    command: Vec<u8>,
) -> ProposeReply {
    if command.len() > ENTRY_BYTES_MAX {
        return ProposeReply::Refused { reason: ProposeError::TooLarge { size: command.len() }.to_string() };
    }
    let leader = raft.metrics().borrow_watched().current_leader;
    if leader != Some(*raft.node_id()) {
        return ProposeReply::NotLeader { leader };
    }
    if let Some(response) = inspector.veto(&command).await {
        return ProposeReply::Done { position: NOT_LOGGED, response };
    }
    // Before the inspector dates it.
    let hash = (command.len() > SMALL_MESSAGE_MAX).then(|| sha256(&command));
    let command = match inspector.admit(from, command) {
        Ok(command) if command.len() <= ENTRY_BYTES_MAX => command,
        Ok(command) => {
            return ProposeReply::Refused { reason: ProposeError::TooLarge { size: command.len() }.to_string() };
        }
        Err(refusal) => return ProposeReply::Refused { reason: refusal.reason },
    };
    let mut outcome = proposals.push(raft, hash, command);
    let reply = outcome.wait_for(Option::is_some).await.ok().and_then(|reply| reply.clone());
    reply.unwrap_or(ProposeReply::NotLeader { leader: None })
}

/// Logs commands by one append. Whoever gets no answer does not know what became of theirs.
async fn append<S: ReplicatedState>(raft: &Raft<TypeConfig, StateMachine<S>>, batch: Vec<Proposal>) {
    let (commands, answers): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
    let Ok(mut results) = raft.client_write_many(commands, WriteOption::default()).await else { return };
    for answer in answers {
        let reply = match results.next().await {
            Some(Ok(Ok(written))) => {
                ProposeReply::Done { position: LogPosition::of(&written.log_id), response: written.response }
            }
            Some(Ok(Err(ClientWriteError::ForwardToLeader(forward)))) => {
                ProposeReply::NotLeader { leader: forward.leader_id }
            }
            Some(Ok(Err(_))) => continue,
            Some(Err(_)) | None => return,
        };
        // A proposer that has gone away does not want it.
        let _ = answer.send(Some(reply));
    }
}

/// Tries until a leader carries it out.
pub(super) async fn anywhere<S: ReplicatedState, I: InspectEntries>(
    raft: &Raft<TypeConfig, StateMachine<S>>,
    proposals: &Proposals,
    inspector: &I,
    client: &PeerClient,
    me: NodeId,
    command: Vec<u8>,
    deadline: Duration,
) -> Result<Proposed, ProposeError> {
    if command.len() > ENTRY_BYTES_MAX {
        return Err(ProposeError::TooLarge { size: command.len() });
    }
    let (end, transfer) = (Instant::now() + deadline, transfer_time(command.len()));
    let (mut last, mut after_unknown) = ("no leader".to_owned(), false);
    loop {
        let remaining = end.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Err(ProposeError::Deadline { deadline, last });
        }
        // Whoever does not lead when it is asked did nothing; one that did may have.
        let mut may_be_done = raft.metrics().borrow_watched().current_leader == Some(u64::from(me.get()));
        let here = timeout(remaining + transfer, at_leader(raft, proposals, inspector, me, command.clone())).await;
        let reply = match here {
            Ok(ProposeReply::NotLeader { leader: Some(leader) }) if leader != u64::from(me.get()) => {
                let remaining = end.saturating_duration_since(Instant::now());
                after_unknown |= std::mem::replace(&mut may_be_done, true);
                tokio::select! {
                    reply = forward(client, leader, &command, remaining.min(ATTEMPT_DEADLINE) + transfer) => reply,
                    // One that has lost the others says nothing, and would be waited for.
                    () = led_by_another_than(raft, leader) => Err(Failure::Passing(format!("node {leader} is no longer the leader"))),
                }
            }
            Ok(reply) => Ok(reply),
            Err(_) => Err(Failure::Passing("this node is the leader but cannot commit".to_owned())),
        };
        match reply {
            Ok(ProposeReply::Done { position, response }) => return Ok(Proposed { position, response, after_unknown }),
            Ok(ProposeReply::Refused { reason }) | Err(Failure::Final(reason)) => {
                return Err(ProposeError::Refused { reason });
            }
            Ok(ProposeReply::NotLeader { .. }) => "no leader".clone_into(&mut last),
            Err(Failure::Passing(reason)) => last = reason,
        }
        after_unknown |= may_be_done;
        sleep(RETRY_PAUSE.min(end.saturating_duration_since(Instant::now()))).await;
    }
}

/// Waits until this node knows of another leader.
pub(super) async fn led_by_another_than<S: ReplicatedState>(raft: &Raft<TypeConfig, StateMachine<S>>, leader: u64) {
    let mut metrics = raft.metrics();
    loop {
        if metrics.borrow_watched().current_leader.is_some_and(|now| now != leader) {
            return;
        }
        if metrics.changed().await.is_err() {
            // Raft has stopped; the call's deadline says so.
            return std::future::pending().await;
        }
    }
}

enum Failure {
    Passing(String),
    Final(String),
}

async fn forward(
    client: &PeerClient,
    leader: u64,
    command: &[u8],
    deadline: Duration,
) -> Result<ProposeReply, Failure> {
    let leader = node_id(leader).ok_or_else(|| Failure::Passing(format!("leader {leader} is not a valid node id")))?;
    let request = messages::encode(&RaftRequest::Propose(LogPayload(command.to_vec())));
    match client.call(leader, Role::Raft, &request, deadline).await {
        Ok(reply) => postcard::from_bytes_exact(&reply)
            .map_err(|error| Failure::Passing(format!("node {leader} sent an invalid response: {error}"))),
        Err(CallError::Refused { refusal: refusal @ RpcRefusal::Malformed { .. }, .. }) => {
            Err(Failure::Final(refusal.to_string()))
        }
        Err(error) => Err(Failure::Passing(error.to_string())),
    }
}
