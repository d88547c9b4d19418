//! Dispatches authenticated requests by role.

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_core::site::JumpWatch;
use warifu_protocol::transport::{BodyStream, PeerId, Role, RpcHandler, RpcRefusal};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, NodeStatus, OrderCall, OrderReply, PacketAnswer};
use warifu_protocol::{Name, NodeId};

use super::audit::AuditService;
use super::backfill::Backfill;
use super::ceremony::CeremonyService;
use super::generation::GenerationService;
use super::journal_watch::JournalWatch;
use super::order::OrderService;
use super::origins::OriginProofs;
use super::plans::PlanService;
use super::refusals::{Call, Refusals};
use super::sign::SignService;
use super::stop::StopService;
use super::submission::answer_node;
use super::witness::WitnessService;
use crate::base::clock;
use crate::replicated::adapter::{Inspector, NodeState};
use crate::replicated::raft::RaftService;

/// The node's QUIC interface.
pub struct NodeRpc {
    /// Consensus.
    pub raft: RaftService<NodeState, Inspector>,
    /// Signature shares.
    pub signing: Arc<SignService>,
    /// Commands, reads, status.
    pub orders: Arc<OrderService>,
    /// Stops.
    pub stops: Arc<StopService>,
    /// Ceremonies.
    pub ceremonies: Arc<CeremonyService>,
    /// The generation of RSA keys.
    pub generation: Arc<GenerationService>,
    /// Proofs of origin for nodes that lack them.
    pub origins: Arc<OriginProofs>,
    /// The journal, for nodes that lack theirs.
    pub journal: Arc<JournalWatch>,
    /// Cosignatures.
    pub witness: Arc<WitnessService>,
    /// Records for nodes that skipped them.
    pub backfill: Arc<Backfill>,
    /// Queries of the audit log.
    pub audit: Arc<AuditService>,
    /// Finished recovery plans.
    pub plans: Arc<PlanService>,
    /// What is refused.
    pub refusals: Arc<Refusals>,
}

impl NodeRpc {
    async fn ceremony(&self, node: NodeId, request: &[u8]) -> Result<CeremonyReply, RpcRefusal> {
        let call: CeremonyCall = decode(request)?;
        let what = Call::from(&call);
        let reply = match call {
            _ if self.orders.stopped_for_good().is_some() => CeremonyReply::NotYet,
            _ if self.orders.context.gate.waiting().is_some() && !helps_to_start(&call) => CeremonyReply::NotYet,
            CeremonyCall::FindJournal(question) => self.journal.vouch(question).await,
            CeremonyCall::Witness(offer) => self.witness.handle(node, offer).await,
            CeremonyCall::Records { from, through } => self.backfill.handle(from, through).await,
            CeremonyCall::Generation(message) => self.generation.handle(node, message),
            CeremonyCall::OriginProofs(credentials) => self.origins.handle(credentials).await,
            call => self.ceremonies.handle(node, call).await,
        };
        if let CeremonyReply::Refused(refusal) = &reply {
            self.refusals.call(PeerId::Node(node), &what, request, refusal.clone()).await;
        }
        Ok(reply)
    }

    /// Decodes a call. A node that only waits still says how it is, and learns that a recovery has replaced its store.
    fn order_call(&self, request: &[u8]) -> Result<OrderCall, RpcRefusal> {
        match decode(request)? {
            call @ (OrderCall::Status
            | OrderCall::Health
            | OrderCall::Clock
            | OrderCall::ServingCoordinators
            | OrderCall::LogVersion
            | OrderCall::Plans
            | OrderCall::ShowPlan { .. }) => Ok(call),
            call => self.orders.context.gate.waiting().map_or(Ok(call), |reason| Err(RpcRefusal::failed(reason))),
        }
    }

    async fn order(&self, coordinator: Name, request: &[u8]) -> Result<OrderReply, RpcRefusal> {
        Ok(match self.order_call(request)? {
            OrderCall::Stop(stop) => OrderReply::Stop(self.stops.obey(PeerId::Coordinator(coordinator), *stop).await),
            OrderCall::Receipts(stop) => OrderReply::Receipts(self.stops.receipts(stop).await),
            OrderCall::StopsAfter(index) => OrderReply::StopsAfter(
                self.stops.count_after(index).await.map_err(|error| RpcRefusal::failed(error.to_string()))?,
            ),
            OrderCall::ImportPacket(packet) => {
                self.packet(coordinator, Call::from(&*packet), request, self.ceremonies.take_packet(*packet)).await
            }
            OrderCall::KeyPacket(packet) => {
                self.packet(coordinator, Call::from(&*packet), request, self.ceremonies.take_key_packet(*packet)).await
            }
            OrderCall::Propose(command) => {
                let _in_hand = self.orders.calls_in_hand.subscribe();
                self.orders.propose_for(&coordinator, *command, self.ceremonies.bulk_thread()).await?
            }
            OrderCall::Health => OrderReply::Health(Box::new(self.orders.ask_health().await)),
            OrderCall::LogVersion => OrderReply::LogVersion(
                self.orders.ask_log_version().await.map_err(|error| RpcRefusal::failed(error.to_string()))?,
            ),
            OrderCall::StorageFaults => OrderReply::StorageFaults(self.orders.context.metrics.storage_faults()),
            OrderCall::Audit(call) => OrderReply::Audit(Box::new(self.audit.answer(coordinator, *call).await)),
            OrderCall::Plans => self.plans.proofs().await,
            OrderCall::ShowPlan { skipped, plan } => self.plans.show(coordinator, skipped, *plan).await,
            OrderCall::Read(read) => self.orders.read(read).await,
            OrderCall::Status => OrderReply::Status(Box::new(self.orders.ask_status().await)),
            OrderCall::Clock => steady_clock(),
            OrderCall::ServingCoordinators => OrderReply::ServingCoordinators(self.signing.probes.serving().await),
            OrderCall::KeepTerminalRequest { platform, terminal } => {
                self.orders.terminal_requests.lock().keep(platform, *terminal);
                OrderReply::TerminalRequestKept
            }
            OrderCall::TerminalRequests(facility) => {
                OrderReply::TerminalRequests(self.orders.terminal_requests.lock().of(&facility))
            }
        })
    }

    /// Records a packet that is refused.
    async fn packet(
        &self,
        coordinator: Name,
        what: Call,
        request: &[u8],
        answer: impl Future<Output = PacketAnswer>,
    ) -> OrderReply {
        let answer = answer.await;
        if let PacketAnswer::Refused(refusal) = &answer {
            self.refusals.call(PeerId::Coordinator(coordinator), &what, request, refusal.clone()).await;
        }
        OrderReply::ImportPacket(answer)
    }
}

impl RpcHandler for NodeRpc {
    async fn handle(&self, peer: PeerId, role: Role, request: Bytes) -> Result<Vec<u8>, RpcRefusal> {
        if let (Role::Order, PeerId::Node(node)) = (role, &peer) {
            self.orders.peer_watch.note_call(*node);
        }
        match (role, peer) {
            (Role::Raft, PeerId::Node(node)) => self.raft.handle(node, request).await,
            (Role::Sign, PeerId::Coordinator(name)) => {
                let _in_hand = self.orders.calls_in_hand.subscribe();
                encode(&self.signing.handle(name, decode(&request)?).await)
            }
            (Role::Ceremony, PeerId::Node(node)) => encode(&self.ceremony(node, &request).await?),
            (Role::Order, PeerId::Coordinator(name)) => encode(&self.order(name, &request).await?),
            (Role::Order, PeerId::Node(node)) => match self.order_call(&request)? {
                OrderCall::Status => {
                    let status = self.orders.ask_status().await;
                    // A doubted clock must not make a peer whose clock is right give up its leadership.
                    encode(&OrderReply::Status(Box::new(NodeStatus { now: clock::now(), ..status })))
                }
                OrderCall::Health => encode(&OrderReply::Health(Box::new(self.orders.ask_health().await))),
                OrderCall::Clock => encode(&steady_clock()),
                OrderCall::Plans => encode(&self.plans.proofs().await),
                call => encode(&answer_node(&self.orders, &self.stops, node, call).await?),
            },
            (role, peer) => Err(RpcRefusal::denied(format!("{peer} may not use {role}"))),
        }
    }

    async fn handle_stream(
        &self,
        peer: PeerId,
        role: Role,
        head: Bytes,
        body: BodyStream,
    ) -> Result<Vec<u8>, RpcRefusal> {
        match (role, peer) {
            (Role::Raft, PeerId::Node(node)) => self.raft.handle_snapshot(node, head, body).await,
            (role, _) => Err(RpcRefusal::unsupported(format!("a streamed {role} request"))),
        }
    }

    async fn refused(&self, peer: PeerId, role: Role, request: Option<Bytes>, refusal: RpcRefusal) {
        self.refusals.frame(peer, role, request, refusal).await;
    }
}

fn steady_clock() -> OrderReply {
    OrderReply::Clock(clock::with_jump_watch(JumpWatch::steady).flatten())
}

/// Whether a node that only waits answers this: its peers need it to start or to catch up.
const fn helps_to_start(call: &CeremonyCall) -> bool {
    matches!(
        call,
        CeremonyCall::Starting { .. }
            | CeremonyCall::Remembered
            | CeremonyCall::StateRoot { .. }
            | CeremonyCall::StateMark { .. }
            | CeremonyCall::FindJournal(_)
    )
}

fn decode<T: DeserializeOwned>(request: &[u8]) -> Result<T, RpcRefusal> {
    postcard::from_bytes_exact(request).map_err(|error| RpcRefusal::malformed(error.to_string()))
}

fn encode<T: Serialize>(reply: &T) -> Result<Vec<u8>, RpcRefusal> {
    postcard::to_vec(reply).map_err(|error| RpcRefusal::failed(error.to_string()))
}
