//! Orders that this site's administrator submits, when no coordinator can.
//!
//! The node does a coordinator's part, and has no more authority than one: every node verifies the order itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};
use warifu_core::recovery::JournalEntry;
use warifu_core::registry::Registry as _;
use warifu_protocol::facts::{Answer, FactQuery, Question};
use warifu_protocol::stop_progress::{StopProgress, StopRules, StopState};
use warifu_protocol::transport::{Role, RpcRefusal};
use warifu_protocol::wire::{EntryVerdict, OrderCall, OrderReply, Read, View};
use warifu_protocol::{
    Challenge, Command, NodeId, NodeSigned, Order, OrderCommand, OrderId, PeerId, Receipt, Refusal, Sha256,
    StopCommand, UnixMillis,
};

use super::order::OrderService;
use super::stop::StopService;
use crate::base::{blocking, clock};

/// The time for one node's answer. After it, the node counts as missing.
const CALL_DEADLINE: Duration = Duration::from_secs(5);
/// The time for this node to apply a logged order, and then for the journals to have it. After it, that is unknown.
const SETTLE_DEADLINE: Duration = Duration::from_secs(5);
/// The pause between two looks during that time.
const SETTLE_PAUSE: Duration = Duration::from_millis(100);

/// What this node knows of an order that it has submitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmittedOrder {
    pub order: OrderId,
    pub log: LogOutcome,
    /// The number of receipts, and of journals, that make the order certain: n − t + 1 + max(1, f).
    pub needed: usize,
    /// Absent unless the order is a stop.
    pub stop: Option<StopOutcome>,
    /// The nodes that confirm the order in their journals. Absent if a recovery would not apply it again.
    pub journalled_by: Option<Vec<NodeId>>,
}

/// What the log has done with an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogOutcome {
    /// This node's confirmed state has it, from this submission or an earlier one.
    Applied,
    Refused {
        code: String,
        reason: String,
    },
    Unknown {
        reason: String,
    },
}

/// The nodes' answers to a stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopOutcome {
    /// The receipts that verify.
    pub receipts: Vec<NodeSigned<Receipt>>,
    /// The nodes without one, and why.
    pub missing: BTreeMap<u8, String>,
    /// The time from which no signature can be completed. Absent while the receipts are too few.
    pub over_at: Option<UnixMillis>,
}

/// An order that would wait in vain for its attachment.
#[derive(Debug, thiserror::Error)]
#[error(
    "nothing was submitted: this order needs its {0}, which only a coordinator delivers; if none is left, follow \
     runbooks/new-coordinator.md first"
)]
pub(crate) struct NeedsCoordinator(&'static str);

/// Submits the administrator's orders.
pub struct SubmissionService {
    pub(crate) orders: Arc<OrderService>,
    pub(crate) stops: Arc<StopService>,
}

impl SubmissionService {
    /// Submits an order. A repetition changes nothing, and reports how far the order has come.
    pub(crate) async fn submit(&self, order: Order) -> Result<SubmittedOrder, NeedsCoordinator> {
        if let Some(attachment) = attachment(&order.body.command) {
            return Err(NeedsCoordinator(attachment));
        }
        let rules = StopRules::of(&self.orders.context.current.cluster());
        let (log, stop) = match StopProgress::new(rules, StopCommand::Order(order.clone())) {
            Some(mut progress) => (self.stop(&order, &mut progress).await, Some(StopOutcome::of(&progress))),
            None => (self.log(&order).await, None),
        };
        // The order may have changed the number of nodes.
        let needed = self.orders.context.current.cluster().stop_quorum();
        let lasts = JournalEntry::outlasts_recovery(&order.body.command) && !matches!(log, LogOutcome::Refused { .. });
        let journalled_by = if lasts { self.journalled_by(order.body.digest(), needed).await } else { None };
        Ok(SubmittedOrder { order: order.body.id, log, needed, stop, journalled_by })
    }

    /// The holds come first, because they need no leader.
    async fn stop(&self, order: &Order, progress: &mut StopProgress) -> LogOutcome {
        self.collect_receipts(progress).await;
        if let Some(refusal) = progress.refused() {
            return LogOutcome::refused(&refusal);
        }
        self.log(order).await
    }

    async fn collect_receipts(&self, progress: &mut StopProgress) {
        for (node, reply) in self.ask_all(&OrderCall::Stop(Box::new(progress.stop().clone()))).await {
            match reply {
                Ok(OrderReply::Stop(answer)) => progress.answered(clock::now(), node, answer),
                Ok(_) => progress.failed(node, "it sent an unexpected response to the stop".to_owned()),
                Err(reason) => progress.failed(node, reason),
            }
        }
    }

    async fn log(&self, order: &Order) -> LogOutcome {
        let reason = match self.orders.propose(Command::Order(order.clone())).await {
            OrderReply::Verdict(EntryVerdict { outcome: Ok(_) | Err(Refusal::OrderReplayed), .. }) => {
                // A verdict is only the leader's word.
                if timeout(SETTLE_DEADLINE, self.until_applied(order.body.digest())).await.is_ok() {
                    return LogOutcome::Applied;
                }
                "the leader reports it as applied, but this node is not confirmed or has not applied it".to_owned()
            }
            OrderReply::Verdict(EntryVerdict { outcome: Err(refusal), .. }) => return LogOutcome::refused(&refusal),
            OrderReply::Unknown { reason } => reason,
            _ => "the log sent an unexpected response".to_owned(),
        };
        LogOutcome::Unknown { reason }
    }

    async fn until_applied(&self, order: Sha256) {
        loop {
            let context = self.orders.context.clone();
            let look = move || anyhow::Ok(context.state.view()?.order_applied(order)? && context.gate.is_open());
            if matches!(blocking::run(look).await, Ok(Ok(true))) {
                return;
            }
            sleep(SETTLE_PAUSE).await;
        }
    }

    /// Returns `None` in a cluster that keeps no journals.
    async fn journalled_by(&self, order: Sha256, needed: usize) -> Option<Vec<NodeId>> {
        let query = FactQuery { nonce: Challenge::new(rand::random()), questions: vec![Question::Journalled(order)] };
        let call = OrderCall::Read(Read::Facts(query));
        let deadline = Instant::now() + SETTLE_DEADLINE;
        loop {
            let replies = self.ask_all(&call).await.into_iter();
            let answers = Vec::from_iter(replies.filter_map(|(node, reply)| match facts_of(reply.ok()?)[..] {
                [Answer::Journalled(has)] => Some((node, has)),
                _ => None,
            }));
            if !answers.is_empty() && answers.iter().all(|(_, has)| has.is_none()) {
                return None;
            }
            let nodes = Vec::from_iter(answers.iter().filter(|(_, has)| *has == Some(true)).map(|(node, _)| *node));
            if nodes.len() >= needed || nodes.len() == answers.len() || Instant::now() >= deadline {
                return Some(nodes);
            }
            sleep(SETTLE_PAUSE).await;
        }
    }

    /// Asks every node of the roster, this one included.
    async fn ask_all(&self, call: &OrderCall) -> Vec<(NodeId, Result<OrderReply, String>)> {
        let nodes = self.orders.context.current.cluster().node_ids();
        let replies = join_all(nodes.iter().map(|node| self.ask(*node, call))).await;
        nodes.into_iter().zip(replies).collect()
    }

    async fn ask(&self, node: NodeId, call: &OrderCall) -> Result<OrderReply, String> {
        let context = &self.orders.context;
        if node == context.identity.node() {
            let reply = answer_node(&self.orders, &self.stops, node, call.clone()).await;
            return reply.map_err(|refusal| refusal.to_string());
        }
        let request = postcard::to_vec(call).map_err(|error| error.to_string())?;
        let reply = timeout(2 * CALL_DEADLINE, context.peers.call(node, Role::Order, &request, CALL_DEADLINE)).await;
        let reply = reply.map_err(|_| "it responds too slowly")?.map_err(|error| error.to_string())?;
        postcard::from_bytes(&reply).map_err(|error| format!("its response cannot be read: {error}"))
    }
}

/// Answers the two calls of a node that submits an order. It needs no other, because it reads its own state and proposes
/// through consensus.
pub(super) async fn answer_node(
    orders: &Arc<OrderService>,
    stops: &Arc<StopService>,
    node: NodeId,
    call: OrderCall,
) -> Result<OrderReply, RpcRefusal> {
    match call {
        OrderCall::Stop(stop) if matches!(*stop, StopCommand::Order(_)) => {
            Ok(OrderReply::Stop(stops.obey(PeerId::Node(node), *stop).await))
        }
        OrderCall::Read(Read::Facts(query)) if matches!(query.questions[..], [Question::Journalled(_)]) => {
            Ok(orders.read(Read::Facts(query)).await)
        }
        _ => Err(RpcRefusal::denied(
            "nodes may only relay stop orders, and ask for the status, clock, plans and journals",
        )),
    }
}

const fn attachment(command: &OrderCommand) -> Option<&'static str> {
    match command {
        OrderCommand::UpdateCrl { .. } | OrderCommand::UpdateCrls { .. } => Some("CRLs"),
        OrderCommand::Import { .. } | OrderCommand::DealKeys { .. } | OrderCommand::DealNewKeys { .. } => {
            Some("key shares")
        }
        _ => None,
    }
}

/// The connection has authenticated the node, so its signature adds nothing.
fn facts_of(reply: OrderReply) -> Vec<Answer> {
    if let OrderReply::View(Some(View::Facts(signed))) = reply { signed.body.answers } else { Vec::new() }
}

impl LogOutcome {
    fn refused(refusal: &Refusal) -> Self {
        Self::Refused { code: refusal.code(), reason: refusal.to_string() }
    }
}

impl StopOutcome {
    fn of(progress: &StopProgress) -> Self {
        let over_at = match progress.state(clock::now()) {
            StopState::Incomplete => None,
            StopState::Draining { until: at } | StopState::Done { since: at } => Some(at),
        };
        let missing = progress.missing().into_iter().map(|(node, reason)| (node.get(), reason)).collect();
        Self { receipts: progress.receipts(), missing, over_at }
    }
}
