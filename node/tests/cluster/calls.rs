//! What a test asks of running nodes: as their coordinator, as a site's administrator, or as a monitoring system.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use warifu_node::base::clock;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_node::services::work::Work;
use warifu_protocol::facts::{Answer, FactQuery, Question};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{
    Applied, CredentialView, EntryVerdict, NodeStatus, OrderCall, OrderReply, PacketAnswer, Read, StopAnswer, View,
};
use warifu_protocol::{
    AuditEvent, Challenge, Command, CredentialId, NodeId, ObjectVersion, Order, OrderCommand, Refusal, StopCommand,
};
use warifu_testkit::{eventually, http, metric_value, order_body, until_some};

use crate::cluster::support::{TestCluster, name, node_id};

/// Time for one call of a test.
pub(crate) const CALL: Duration = Duration::from_secs(10);
/// Time for a call that a node answers at the lowest priority, and so only when a busy machine has time left.
pub(crate) const BULK_CALL: Duration = Duration::from_secs(120);
/// Life of an order: longer than anything that a test waits for.
const ORDER_LIFE_MILLIS: u64 = 60 * 60 * 1000;

impl TestCluster {
    pub(crate) async fn call(&self, node: NodeId, call: &OrderCall) -> anyhow::Result<OrderReply> {
        let time = match call {
            OrderCall::KeyPacket(_) | OrderCall::ImportPacket(_) => BULK_CALL,
            OrderCall::Propose(command) if matches!(**command, Command::KeyDealt(_)) => BULK_CALL,
            _ => CALL,
        };
        let reply = self.client.call(node, Role::Order, &postcard::to_vec(call)?, time).await?;
        Ok(postcard::from_bytes(&reply)?)
    }

    pub(crate) async fn status(&self, node: NodeId) -> anyhow::Result<NodeStatus> {
        match self.call(node, &OrderCall::Status).await? {
            OrderReply::Status(status) => Ok(*status),
            other => bail!("not a status: {other:?}"),
        }
    }

    pub(crate) async fn read(&self, node: NodeId, read: Read) -> anyhow::Result<Option<View>> {
        match self.call(node, &OrderCall::Read(read)).await? {
            OrderReply::View(view) => Ok(view),
            other => bail!("not a view: {other:?}"),
        }
    }

    pub(crate) async fn facts(&self, node: NodeId, questions: Vec<Question>) -> anyhow::Result<Vec<Answer>> {
        match self.read(node, Read::Facts(FactQuery { nonce: Challenge::new([1; 32]), questions })).await? {
            Some(View::Facts(signed)) => Ok(signed.body.answers),
            other => bail!("no facts: {other:?}"),
        }
    }

    pub(crate) async fn credential(&self, node: NodeId, credential: CredentialId) -> anyhow::Result<CredentialView> {
        match self.read(node, Read::Credential(credential)).await? {
            Some(View::Credential(view)) => Ok(*view),
            other => bail!("no credential: {other:?}"),
        }
    }

    pub(crate) async fn send_stop(&self, node: NodeId, stop: &StopCommand) -> anyhow::Result<StopAnswer> {
        match self.call(node, &OrderCall::Stop(Box::new(stop.clone()))).await? {
            OrderReply::Stop(answer) => Ok(answer),
            other => bail!("no answer to a stop: {other:?}"),
        }
    }

    /// Brings the packet of a key until the node has applied what it needs.
    pub(crate) async fn bring(&self, node: NodeId, packet: OrderCall) -> anyhow::Result<PacketAnswer> {
        let bring = async || match self.call(node, &packet).await? {
            OrderReply::ImportPacket(answer) => Ok((answer != PacketAnswer::NotYet).then_some(answer)),
            other => bail!("no answer to a packet: {other:?}"),
        };
        until_some("an answer to a packet", bring).await
    }

    /// Asks at a node's admin socket. A refusal is an error.
    pub(crate) async fn ask(&self, node: NodeId, request: AdminRequest) -> anyhow::Result<AdminReply> {
        admin::exchange(&self.config(node).admin_socket(), &request).await
    }

    /// Returns why a node's admin socket refuses a request.
    pub(crate) async fn refusal(&self, node: NodeId, request: AdminRequest) -> anyhow::Result<String> {
        match admin::ask(&self.config(node).admin_socket(), &request).await? {
            AdminReply::Error(reason) => Ok(reason),
            other => bail!("{request:?} is not refused: {other:?}"),
        }
    }

    /// Returns the status and the text of a page. The node must have been given a port by [`Self::serve_pages`].
    pub(crate) async fn page(&self, node: NodeId, path: &str) -> anyhow::Result<(u16, String)> {
        let page = http::get(self.config(node).listen.http, path).await?;
        Ok((page.status, page.body))
    }

    pub(crate) async fn metric(&self, node: NodeId, name: &str) -> anyhow::Result<u64> {
        let (status, body) = self.page(node, "/metrics").await?;
        ensure!(status == 200, "{status}: {body}");
        Ok(metric_value(&body, name).with_context(|| format!("no {name}: {body}"))? as u64)
    }

    pub(crate) async fn work(&self, node: NodeId) -> anyhow::Result<Work> {
        match self.ask(node, AdminRequest::Work).await? {
            AdminReply::Work(work) => Ok(*work),
            other => bail!("not what is under way: {other:?}"),
        }
    }

    /// Returns the events in a node's audit log.
    pub(crate) async fn events(&self, node: NodeId) -> anyhow::Result<Vec<AuditEvent>> {
        let mut events = Vec::new();
        loop {
            let request = AdminRequest::Audit { from: events.len() as u64, limit: 1000 };
            match self.ask(node, request).await? {
                AdminReply::Audit(entries) if entries.is_empty() => return Ok(events),
                AdminReply::Audit(entries) => events.extend(entries.into_iter().map(|(_, entry)| entry.event)),
                other => bail!("no entries: {other:?}"),
            }
        }
    }

    /// Returns the log index of a node's latest confirmed start.
    pub(crate) async fn confirmed_start(&self, node: NodeId) -> anyhow::Result<u64> {
        let start = self.events(node).await?.into_iter().rev().find_map(|event| match event {
            AuditEvent::Confirmed { index, .. } => Some(index),
            _ => None,
        });
        start.with_context(|| format!("node {node} has audited no confirmed start"))
    }

    /// Waits until a node sees every member vote, in this plan of the membership or a later one. Whoever only looks at
    /// the voters may see those of long before: of an earlier plan, or of the part of the log that the node has read so
    /// far.
    pub(crate) async fn until_settled(&self, node: NodeId, plan: u64) -> anyhow::Result<()> {
        self.until_work(node, "the members are settled", |work| work.plan >= plan && work.is_settled()).await
    }

    /// Waits until a node sees consensus have this plan of the membership, or a later one.
    pub(crate) async fn until_reached(&self, node: NodeId, plan: u64) -> anyhow::Result<()> {
        self.until_work(node, "the plan is reached", |work| work.plan >= plan && work.plan_reached).await
    }

    async fn until_work(&self, node: NodeId, what: &str, reached: impl Fn(&Work) -> bool) -> anyhow::Result<()> {
        let judge = |work| if reached(&work) { Ok(()) } else { bail!("{work:?}") };
        self.wait_at(node, what, async || judge(self.work(node).await?)).await
    }

    pub(crate) async fn propose(&self, node: NodeId, command: Command) -> anyhow::Result<EntryVerdict> {
        match self.call(node, &OrderCall::Propose(Box::new(command))).await? {
            OrderReply::Verdict(verdict) => Ok(verdict),
            other => bail!("no verdict: {other:?}"),
        }
    }

    /// Proposes again until there is a verdict, since a new leader may have to be found first, and waits until the node
    /// has applied what was logged: as long as it has not heard of it, it refuses what builds on it.
    pub(crate) async fn until_proposed(&self, node: NodeId, command: Command) -> anyhow::Result<EntryVerdict> {
        let mut after_unknown = false;
        let propose = async || self.propose(node, command.clone()).await.inspect_err(|_| after_unknown = true);
        let mut verdict = eventually(propose).await?;
        if after_unknown && verdict.outcome.as_ref().is_err_and(says_applied_before) {
            let applied = self.until(node, "there", |_| true).await?.applied;
            verdict = EntryVerdict { index: verdict.index.max(applied), outcome: Ok(Applied::Done) };
        }
        if verdict.outcome.is_ok() {
            self.until_applied(&[node], verdict.index).await?;
        }
        Ok(verdict)
    }

    /// Has a command logged, and applied at this node. Returns its index; a refusal is an error.
    pub(crate) async fn apply(&self, node: NodeId, command: Command) -> anyhow::Result<u64> {
        let verdict = self.until_proposed(node, command).await?;
        Ok(verdict.outcome.map(|_| verdict.index)?)
    }

    pub(crate) async fn apply_order(&self, node: NodeId, order: Order) -> anyhow::Result<u64> {
        self.apply(node, Command::Order(order)).await
    }

    /// Has one more entry logged, and applied at this node. Returns its index.
    pub(crate) async fn write(&self, node: NodeId, id: u8) -> anyhow::Result<u64> {
        self.apply_order(node, self.new_clinic(id)).await
    }

    /// Returns an approved order that enrols a facility of its own.
    pub(crate) fn new_clinic(&self, id: u8) -> Order {
        self.order(id, OrderCommand::EnrolFacility { facility: name(&format!("clinic-{id}")) }, 1)
    }

    pub(crate) async fn until_credential(
        &self,
        node: NodeId,
        credential: CredentialId,
        what: &str,
        reached: impl Fn(&CredentialView) -> bool,
    ) -> anyhow::Result<CredentialView> {
        let look = async || match self.credential(node, credential).await? {
            view if reached(&view) => Ok(view),
            other => bail!("{other:?}"),
        };
        self.wait_at(node, &format!("the credential is {what}"), look).await
    }

    /// An order that changes the cluster: approved by the security officers and with the consents of these sites, each
    /// given at the site's own admin socket.
    pub(crate) async fn change(
        &self,
        id: u8,
        version: u64,
        command: OrderCommand,
        sites: &[u8],
    ) -> anyhow::Result<Order> {
        let mut order = self.order_at(id, version, command, 2);
        for site in sites {
            match self.ask(node_id(*site), AdminRequest::Consent { order: Box::new(order.clone()) }).await? {
                AdminReply::Consent(consent) => order.consents.push(*consent),
                AdminReply::ConsentLogged => {}
                other => bail!("no consent: {other:?}"),
            }
        }
        Ok(order)
    }

    /// An order for a new object, approved by the first `approvals` officers of the role that it needs.
    pub(crate) fn order(&self, id: u8, command: OrderCommand, approvals: usize) -> Order {
        self.order_at(id, 0, command, approvals)
    }

    pub(crate) fn order_at(&self, id: u8, version: u64, command: OrderCommand, approvals: usize) -> Order {
        let mut body = order_body(self.genesis.cluster(), id, clock::now().plus(ORDER_LIFE_MILLIS), command);
        body.object_version = ObjectVersion(version);
        let approvals = self.officers.approvals(&body, body.command.class().default_approvals().role, approvals);
        Order { body, approvals, consents: Vec::new() }
    }

    pub(crate) async fn until_confirmed(&self, nodes: &[NodeId]) -> anyhow::Result<()> {
        for node in nodes {
            self.until(*node, "confirmed", |status| status.confirmed).await?;
        }
        Ok(())
    }

    pub(crate) async fn until_applied(&self, nodes: &[NodeId], index: u64) -> anyhow::Result<()> {
        for node in nodes {
            self.until(*node, &format!("past entry {index}"), |status| status.applied >= index).await?;
        }
        Ok(())
    }

    /// Waits until a node knows of a leader, and returns that.
    pub(crate) async fn until_led(&self, node: NodeId) -> anyhow::Result<NodeId> {
        self.until(node, "led", |status| status.leader.is_some()).await?.leader.context("a leader")
    }

    pub(crate) async fn until(
        &self,
        node: NodeId,
        what: &str,
        reached: impl Fn(&NodeStatus) -> bool,
    ) -> anyhow::Result<NodeStatus> {
        let look = async || match self.status(node).await? {
            seen if reached(&seen) => Ok(seen),
            seen => bail!("{seen:?}"),
        };
        self.wait_at(node, &format!("it is {what}"), look).await
    }

    /// Repeats a look at a node until it succeeds, and fails at once if the node has ended.
    async fn wait_at<T>(
        &self,
        node: NodeId,
        what: &str,
        mut look: impl AsyncFnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let look = async || match look().await {
            Err(_) if self.has_ended(node) => Ok(None),
            seen => seen.map(Some),
        };
        let seen = eventually(look).await.and_then(|seen| seen.context("the node has ended"));
        seen.with_context(|| format!("waiting at node {node} until {what}"))
    }
}

/// Whether a command is refused because it was applied already.
fn says_applied_before(refusal: &Refusal) -> bool {
    match refusal {
        Refusal::OrderReplayed | Refusal::StatementUsed | Refusal::CeremonyStep => true,
        // Nothing more is expected after the last piece.
        Refusal::CrlChunkUnexpected { index, next } => next.is_none_or(|next| next > *index),
        _ => false,
    }
}
