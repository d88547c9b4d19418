//! Proposal of commands to the log. Any node forwards a command to the leader, and every command is safe to send again.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};
use warifu_api::{Problem, ProblemCode};
use warifu_protocol::health::Cause;
use warifu_protocol::transport::transfer_time;
use warifu_protocol::wire::{Applied, EntryVerdict, OrderCall, OrderReply};
use warifu_protocol::{Command, Fault, LogEntry, NodeId, Refusal, UnixMillis};

use super::Nodes;
use super::call::CallFailure;
use super::fleet::encode;
use crate::limits::{
    PROPOSE_CALL_DEADLINE, PROPOSE_CALLS_MAX, PROPOSE_DEADLINE, PROPOSE_HEDGE, PROPOSE_HEDGE_DIVISOR, PROPOSE_PAUSE,
};
use crate::readiness::Probe;

/// A command's verdict.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Proposed {
    /// Place in the log.
    pub(crate) index: u64,
    /// The result of applying the command.
    pub(crate) outcome: Result<Applied, Refusal>,
    /// True if an earlier attempt got no response. That attempt may have been applied, in which case this verdict is
    /// for the duplicate.
    pub(crate) after_unknown: bool,
}

/// No verdict.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "no node committed the command to the log in time ({reason}); it may still be applied, so check the result and \
     send the same request again"
)]
pub(crate) struct ProposeError {
    /// The last node's error.
    reason: String,
}

/// The error that a node returned instead of a verdict.
struct NoVerdict {
    /// The command may be in the log, or come into it.
    may_be_applied: bool,
    reason: String,
}

impl Nodes {
    /// Brings a command into the log if an entry can hold it.
    pub(crate) async fn log(self: &Arc<Self>, command: Command) -> Result<Proposed, Problem> {
        if let Err(error) = LogEntry::new(UnixMillis(0), command.clone()).encode() {
            return Err(Problem::of(400, ProblemCode::TooLarge, Fault::Request, error.to_string()));
        }
        self.propose(command).await.map_err(|error| {
            Problem::of(503, ProblemCode::OutcomeUnknown, Fault::Cluster, error.to_string()).retry_after(1)
        })
    }

    /// Asks node after node until one gives the verdict, the leader first if one is known: the next when one fails,
    /// and, beside the last, when that takes longer than a healthy log does. A leader that has lost the others, or its
    /// disk, holds a command until its call ends.
    pub(crate) async fn propose(self: &Arc<Self>, command: Command) -> Result<Proposed, ProposeError> {
        let call = OrderCall::Propose(Box::new(command));
        // A large command, such as a piece of a CRL, may have to cross slow links to the leader and on to a majority.
        let transfer = transfer_time(encode(&call).len());
        let (call_deadline, hedge) =
            (PROPOSE_CALL_DEADLINE + transfer, PROPOSE_HEDGE + transfer / PROPOSE_HEDGE_DIVISOR);
        let end = Instant::now() + PROPOSE_DEADLINE + transfer;
        let (mut after_unknown, mut reason) = (false, "no node responds".to_owned());
        let (mut calls, mut asked, mut next) = (FuturesUnordered::new(), BTreeSet::new(), VecDeque::new());
        loop {
            let now = Instant::now();
            if now >= end {
                return Err(ProposeError { reason });
            }
            if next.is_empty() {
                next.extend(self.proposal_order());
            }
            next.retain(|node| !asked.contains(node));
            if calls.len() < PROPOSE_CALLS_MAX
                && let Some(node) = next.pop_front()
            {
                // Two may be applied, and the verdict be that of the second.
                after_unknown |= !calls.is_empty();
                asked.insert(node);
                let deadline = call_deadline.min(end - now);
                let answer = self.ask(node, &call, deadline);
                calls.push(async move { (node, answer.await) });
            }
            let wait = if calls.len() < PROPOSE_CALLS_MAX { hedge } else { call_deadline };
            let Ok(answered) = timeout_at(end.min(now + wait), calls.next()).await else { continue };
            if let Some((node, answer)) = answered {
                asked.remove(&node);
                match verdict(node, answer) {
                    Ok(EntryVerdict { index, outcome }) => return Ok(Proposed { index, outcome, after_unknown }),
                    Err(none) => {
                        after_unknown |= none.may_be_applied;
                        reason = none.reason;
                    }
                }
            }
            sleep(PROPOSE_PAUSE).await;
        }
    }

    pub(super) fn proposal_order(&self) -> Vec<NodeId> {
        let mut order = self.fleet.lock().by_health(self.clock.now());
        // A node with a wrong clock would refuse a login by it.
        let clocks = self.clocks();
        let probes = self.probes.lock();
        let leader = order.iter().find_map(|node| probes.get(node)?.status()?.leader);
        // A node whose disk hangs may never hear the verdict.
        let is_down = |node: &NodeId| match probes.get(node) {
            Some(Probe::Answered(report)) => report.health.reasons.iter().any(|reason| reason.cause != Cause::Other),
            probe => probe.is_some(),
        };
        order.sort_by_key(|node| (is_down(node), clocks.why_wrong(*node, None).is_some(), Some(*node) != leader));
        order
    }
}

fn verdict(node: NodeId, answer: Result<OrderReply, CallFailure>) -> Result<EntryVerdict, NoVerdict> {
    match answer {
        Ok(OrderReply::Verdict(verdict)) => Ok(verdict),
        Ok(OrderReply::Unknown { reason }) => {
            Err(NoVerdict { may_be_applied: true, reason: format!("node {node}: {reason}") })
        }
        Ok(_) => Err(NoVerdict {
            may_be_applied: false,
            reason: format!("node {node} sent an unexpected response to a proposal"),
        }),
        Err(CallFailure { reason }) => Err(NoVerdict { may_be_applied: true, reason }),
    }
}
