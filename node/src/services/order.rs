//! `warifu-order/1`: proposals of commands to the log, and reads of applied state.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use warifu_core::directory;
use warifu_core::registry::{self, KeyReads as _, Outliner, Overlay, Registry as _, VerifiedLogin};
use warifu_core::site::TerminalRequests;
use warifu_protocol::request_id::{RequestId, SLOW_REQUEST};
use warifu_protocol::transport::RpcRefusal;
use warifu_protocol::wire::{Applied, EntryVerdict, OrderReply, Read, View};
use warifu_protocol::{
    CardClosing, Command, InboxPage, InboxState, LogEntry, LogEntryError, Name, Order, PeerId, Refusal, SessionClosing,
};

use super::crls::KnownCrls;
use super::disks::Disks;
use super::facts::FactSigner;
use super::refusals::Refusals;
use super::stored_status::{StoredStatus, StoredStatusCache};
use super::work::Work;
use crate::base::blocking;
use crate::base::bulk::thread::BulkThread;
use crate::base::clock;
use crate::base::last_read::LastRead;
use crate::replicated::adapter::NodeRaft;
use crate::replicated::budget::Budgets;
use crate::replicated::context::NodeContext;
use crate::replicated::departure::Departure;
use crate::replicated::intake;
use crate::replicated::peer_watch::PeerWatch;
use crate::replicated::raft::Proposed;
use crate::services::origins;

/// The time that a command may wait for a leader and its commit: several elections.
pub(super) const PROPOSE_DEADLINE: Duration = Duration::from_secs(8);
/// The time for this node to apply its administrator's command. After it, the answer shows the state before.
const OWN_APPLY_DEADLINE: Duration = Duration::from_secs(3);

/// Takes commands and answers questions.
pub struct OrderService {
    pub(crate) context: NodeContext,
    pub(crate) raft: NodeRaft,
    refusals: Arc<Refusals>,
    facts: FactSigner,
    outliner: Mutex<Outliner>,
    pub(super) terminal_requests: Mutex<TerminalRequests>,
    /// What each coordinator may bring into the log by this node.
    budgets: Budgets<Name>,
    /// What the status says of the active CRLs.
    pub crls: KnownCrls,
    pub(super) stored_status: StoredStatusCache,
    pub(super) last_status: LastRead<StoredStatus>,
    pub(crate) disks: Disks,
    /// Each call that a drain must finish holds a receiver.
    pub(crate) calls_in_hand: watch::Sender<()>,
    /// How this node's log and clock compare with its peers'.
    pub peer_watch: Arc<PeerWatch>,
}

impl OrderService {
    /// Puts the parts together.
    #[must_use]
    pub fn new(context: NodeContext, raft: NodeRaft, refusals: Arc<Refusals>, disks: Disks) -> Self {
        Self {
            last_status: LastRead::default(),
            disks,
            calls_in_hand: watch::Sender::new(()),
            stored_status: StoredStatusCache::new(&context),
            context,
            raft,
            refusals,
            facts: FactSigner::default(),
            outliner: Mutex::default(),
            terminal_requests: Mutex::default(),
            budgets: Budgets::default(),
            crls: KnownCrls::default(),
            peer_watch: Arc::default(),
        }
    }

    /// Reads applied state.
    pub async fn read(self: &Arc<Self>, read: Read) -> OrderReply {
        let service = Arc::clone(self);
        match blocking::run(move || service.look_up(&read)).await {
            Ok(Ok(view)) => OrderReply::View(view),
            Ok(Err(error)) => OrderReply::Unknown { reason: error.to_string() },
            Err(_) => OrderReply::Unknown { reason: "the read was interrupted".to_owned() },
        }
    }

    /// Brings a coordinator's command into the log, within what one may bring. Whether the public part of a dealt key
    /// would be refused is found out at the priority of bulk work.
    ///
    /// # Errors
    /// [`RpcRefusal::Busy`] when the coordinator has brought too much, or too much that was refused.
    pub async fn propose_for(
        self: &Arc<Self>,
        coordinator: &Name,
        command: Command,
        bulk: &BulkThread,
    ) -> Result<OrderReply, RpcRefusal> {
        let Ok(encoded) = postcard::to_vec(&command) else {
            return Err(RpcRefusal::malformed("the command cannot be encoded"));
        };
        self.budgets.weigh(coordinator, Some(&self.context.state), &encoded).await.map_err(RpcRefusal::busy)?;
        let (peer, started) = (PeerId::Coordinator(coordinator.clone()), Instant::now());
        let login = match &command {
            Command::SessionOpened(opening) => Some(RequestId::of_login(opening.statement.session())),
            _ => None,
        };
        let reply = if matches!(command, Command::KeyDealt(_)) {
            self.propose_tried(peer, command, |trial| bulk.run(trial)).await
        } else {
            self.propose_tried(peer, command, run_blocking).await
        };
        if matches!(&reply, OrderReply::Verdict(verdict) if verdict.index > 0 && verdict.outcome.is_err()) {
            self.budgets.refused(Instant::now(), coordinator);
        }
        if let Some(request_id) = login {
            log_login(request_id, &reply, started.elapsed());
        }
        Ok(reply)
    }

    /// Brings a command of this node into the log and waits until it is applied. A command that this node, up to date
    /// with its log, would refuse is refused without filling the log, and the audit log says so; the closing of a
    /// session that is closed is answered from the state.
    pub async fn propose(self: &Arc<Self>, command: Command) -> OrderReply {
        self.propose_tried(PeerId::Node(self.context.identity.node()), command, run_blocking).await
    }

    /// As [`Self::propose`], for commands of ceremonies: whether they would be refused is found out at the priority of
    /// bulk work.
    pub async fn propose_bulk(self: &Arc<Self>, command: Command, bulk: &BulkThread) -> OrderReply {
        self.propose_tried(PeerId::Node(self.context.identity.node()), command, |trial| bulk.run(trial)).await
    }

    async fn propose_tried<F: Future<Output = Option<Option<Trial>>>>(
        self: &Arc<Self>,
        peer: PeerId,
        command: Command,
        run: impl FnOnce(BoxedTrial) -> F,
    ) -> OrderReply {
        if let Some(reason) = self.stopped_for_good() {
            return OrderReply::Unknown { reason };
        }
        let refusal = match &command {
            Command::Order(order) => self.own_veto(order),
            command => intake::refusal(&self.context, command),
        };
        if let Some(refusal) = refusal {
            self.record_refusal(peer, &command, &refusal).await;
            return refused(refusal);
        }
        let entry = LogEntry::for_log(clock::now(), command.clone(), self.context.current.log_version());
        let bytes = match entry.encode() {
            Ok(bytes) => bytes,
            Err(error) => {
                let refusal = match error {
                    LogEntryError::TooNew { needs, version } => {
                        Refusal::LogVersionUnused { found: needs, active: version }
                    }
                    error => Refusal::Malformed { what: "the command".to_owned(), reason: error.to_string() },
                };
                self.record_refusal(peer, &command, &refusal).await;
                return refused(refusal);
            }
        };
        let service = Arc::clone(self);
        let tried = command.clone();
        let nodes_stop = command.as_stop().filter(|_| matches!(peer, PeerId::Node(_)));
        match run(Box::new(move || service.try_out(&tried, &bytes))).await.flatten() {
            // Only the log's refusal ends a hold. Without it, this node would replace one leader after the other.
            Some(Trial::Refused(refusal))
                if nodes_stop.as_ref().is_some_and(|stop| self.context.holds.awaits_refusal(stop, &refusal)) => {}
            Some(Trial::Refused(refusal)) => {
                self.record_refusal(peer, &command, &refusal).await;
                return refused(refusal);
            }
            Some(Trial::Done(verdict)) => return OrderReply::Verdict(verdict),
            None => {}
        }
        let encoded = match postcard::to_vec(&command) {
            Ok(encoded) => encoded,
            Err(error) => return OrderReply::Unknown { reason: error.to_string() },
        };
        let started = Instant::now();
        match self.raft.propose(encoded, PROPOSE_DEADLINE).await {
            Ok(done) => {
                self.context.metrics.raft_proposal_seconds.observe(started.elapsed().as_secs_f64());
                let reply = said(&peer, &done);
                if let OrderReply::Verdict(EntryVerdict { index: 0, outcome: Err(vetoed) }) = &reply {
                    self.record_refusal(peer, &command, vetoed).await;
                } else if let OrderReply::Verdict(EntryVerdict { outcome: Err(refusal), .. }) = &reply
                    && matches!(command, Command::SessionOpened(_))
                {
                    self.refusals.logged_login(peer, &command, refusal).await;
                } else if let OrderReply::Verdict(EntryVerdict { outcome: Ok(Applied::CrlsTaken(taken)), .. }) = &reply
                {
                    self.refusals.crls(peer, &command, &taken.refused).await;
                }
                reply
            }
            Err(error) => OrderReply::Unknown { reason: error.to_string() },
        }
    }

    /// Proposes a command of this site's administrator, and waits until this node has applied it. A repetition succeeds.
    pub(crate) async fn log_for_administrator(self: &Arc<Self>, command: Command) -> anyhow::Result<()> {
        match self.propose(command).await {
            OrderReply::Verdict(EntryVerdict { index, outcome: Ok(_) | Err(Refusal::OrderReplayed) }) => {
                self.raft.wait_applied(index, OWN_APPLY_DEADLINE).await;
                Ok(())
            }
            OrderReply::Verdict(EntryVerdict { outcome: Err(refusal), .. }) => Err(refusal.into()),
            OrderReply::Unknown { reason } => anyhow::bail!("the outcome is unknown ({reason}); try again"),
            _ => anyhow::bail!("the log sent an unexpected response"),
        }
    }

    /// Returns the refusal that the leader would give an order, by this node's holds and the nodes that answered it lately.
    pub(crate) fn expected_veto(&self, order: &Order) -> Option<Refusal> {
        self.own_veto(order).or_else(|| Departure::of(&self.context, order)?.predict(&self.peer_watch).err())
    }

    /// Returns the refusal for which this node does not even propose an order.
    fn own_veto(&self, order: &Order) -> Option<Refusal> {
        let held = self.context.holds.refuses_handover(&order.body.command);
        held.or_else(|| intake::refusal_of_order(&self.context, order))
    }

    /// Shows the complete orders that the leader would refuse as blocked. The registry cannot know of them.
    pub(crate) fn mark_vetoed(&self, page: &mut InboxPage) {
        for entry in page.entries.iter_mut().filter(|entry| entry.state == InboxState::Submitting) {
            match entry.order.as_ref().and_then(|order| self.expected_veto(order)) {
                Some(Refusal::ConsentsMissing { .. }) => entry.state = InboxState::Waiting,
                Some(refusal) => entry.state = InboxState::Blocked { reason: refusal.to_string() },
                None => {}
            }
        }
    }

    /// Whether this node leads.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.raft.status().is_leader
    }

    /// Whether another node leads.
    pub(crate) fn follows(&self) -> bool {
        self.raft.status().leader.is_some_and(|leader| leader != self.context.identity.node())
    }

    /// Returns this node's view of the background work.
    #[must_use]
    pub fn work(&self) -> Work {
        let (plans, members) = (self.context.current.plans(), self.raft.status().members);
        let (voters, nodes) =
            members.map_or_else(Default::default, |members| (members.voters, members.nodes.into_keys().collect()));
        let count = |gauge: &warifu_metrics::IntGauge| u64::try_from(gauge.get()).unwrap_or(0);
        Work {
            shares_missing: count(&self.context.metrics.shares_missing).max((!self.context.gate.is_open()).into()),
            refreshes_due: count(&self.context.metrics.refreshes_due),
            plan: plans.current.number,
            plan_reached: plans.reached,
            planned_voters: plans.current.voters.iter().copied().collect(),
            voters: voters.into_iter().map(|set| set.into_iter().collect()).collect(),
            members: nodes,
        }
    }

    /// Returns the result of a command that need not be logged: a refusal that holds now, if this node has applied all
    /// of its log, and a closing that changes nothing.
    fn try_out(&self, command: &Command, bytes: &[u8]) -> Option<Trial> {
        // By a wrong clock every login would be refused, and the clinic told to set its own.
        if !self.context.gate.is_open() || self.peer_watch.is_clock_wrong() {
            return None;
        }
        let raft = self.raft.status();
        let applied = raft.applied.map(|position| position.index);
        let view = self.context.state.view().ok()?;
        let is_closed = match command {
            Command::SessionClosed(SessionClosing { session, .. })
            | Command::SessionClosedByCard(CardClosing { session, .. }) => {
                view.session(*session).ok()?.is_some_and(|session| session.closed)
            }
            _ => false,
        };
        let up_to_date = raft.leader.is_some() && !raft.is_behind && applied == raft.last_log_index;
        if !up_to_date && !is_closed {
            return None;
        }
        let login = VerifiedLogin::of(bytes);
        let tried = registry::try_entry(&Overlay::new(&view), u64::MAX, bytes, login.as_ref()).ok()?;
        if let Some(login) = login.filter(|_| tried.outcome.is_ok()) {
            self.context.state.tried_logins.keep(login);
        }
        // An answer needs no signature of its sender, who could otherwise fill the archive with one.
        let is_repeated = is_closed || (matches!(command, Command::CardStatus(_)) && !tried.changes_an_answer());
        match tried.outcome {
            // The piece before it may be on its way here over a slow link; only the leader knows.
            Err(Refusal::CrlChunkUnexpected { index, next: Some(next) }) if next < index && !raft.is_leader => None,
            Err(refusal) => (up_to_date && !tried.ends_something).then_some(Trial::Refused(refusal)),
            done @ Ok(_) => is_repeated.then_some(Trial::Done(EntryVerdict { index: applied?, outcome: done })),
        }
    }

    async fn record_refusal(&self, peer: PeerId, command: &Command, refusal: &Refusal) {
        self.context.metrics.entries_applied.with_label_values(&[command.kind(), "not-logged"]).inc();
        self.refusals.command(peer, command, refusal).await;
    }

    /// Answers the reads that need more than the replicated state, and leaves the others to the core.
    fn look_up(&self, read: &Read) -> anyhow::Result<Option<View>> {
        let context = &self.context;
        let mut found = match read {
            Read::RsaKeys => Some(View::RsaKeys(context.metrics.rsa_keys_by_sites())),
            Read::Generation => context.metrics.generation().map(View::Generation),
            Read::OriginProofs(keys) => Some(View::OriginProofs(origins::read_proofs(context, keys)?)),
            Read::Facts(query) => Some(View::Facts(Box::new(self.facts.sign(context, query)?))),
            Read::Directory(query) => context.state.query_directory(query)?.map(View::Directory),
            Read::CardsToAsk(query) => Some(View::CardsToAsk(context.state.cards_to_ask(query, clock::now())?)),
            Read::InboxOutline(query) => {
                Some(View::InboxOutline(self.outliner.lock().outline(&context.state.view()?, query)?))
            }
            Read::KeyReceipt(key) => {
                let credential = context.state.view()?.owner_of_key(*key)?;
                context.local.key_gone(credential, *key)?.map(|signed| View::KeyReceipt(Box::new(signed)))
            }
            read => directory::view(&context.state.view()?, read)?,
        };
        if let Some(View::Inbox(page)) = &mut found {
            self.mark_vetoed(page);
        }
        Ok(found)
    }
}

/// Finds out what a command would come to.
type BoxedTrial = Box<dyn FnOnce() -> Option<Trial> + Send>;

async fn run_blocking(trial: BoxedTrial) -> Option<Option<Trial>> {
    blocking::run(trial).await.ok()
}

/// The result of a command that is not logged.
enum Trial {
    Refused(Refusal),
    Done(EntryVerdict),
}

/// Returns the response to the peer whose command was applied.
fn said(peer: &PeerId, done: &Proposed) -> OrderReply {
    match postcard::from_bytes::<EntryVerdict>(&done.response) {
        // A replay shows that the state has the change. Only a coordinator's client cares which attempt made it.
        Ok(verdict @ EntryVerdict { outcome: Err(Refusal::OrderReplayed), .. }) if matches!(peer, PeerId::Node(_)) => {
            OrderReply::Verdict(verdict)
        }
        Ok(EntryVerdict { outcome: Err(refusal), .. }) if done.after_unknown => OrderReply::Unknown {
            reason: format!("an earlier attempt may have been applied, and the retry was refused: {refusal}"),
        },
        Ok(verdict) => OrderReply::Verdict(verdict),
        Err(error) => OrderReply::Unknown { reason: format!("the verdict cannot be decoded: {error}") },
    }
}

fn log_login(request_id: RequestId, reply: &OrderReply, took: Duration) {
    let seconds = took.as_secs_f64();
    let code = match reply {
        OrderReply::Verdict(EntryVerdict { outcome: Ok(_), .. }) if took < SLOW_REQUEST => {
            return tracing::debug!(%request_id, seconds, "logged a login");
        }
        OrderReply::Verdict(EntryVerdict { outcome: Ok(_), .. }) => "opened".to_owned(),
        OrderReply::Verdict(EntryVerdict { outcome: Err(refusal), .. }) => refusal.code(),
        _ => "outcome-unknown".to_owned(),
    };
    tracing::info!(%request_id, code, seconds, "a login failed or was slow");
}

const fn refused(refusal: Refusal) -> OrderReply {
    OrderReply::Verdict(EntryVerdict { index: 0, outcome: Err(refusal) })
}

#[cfg(test)]
mod tests {
    use warifu_protocol::NodeId;

    use super::*;
    use crate::replicated::raft::LogPosition;

    fn reply(peer: &PeerId, outcome: Result<Applied, Refusal>, after_unknown: bool) -> OrderReply {
        let response = postcard::to_vec(&EntryVerdict { index: 7, outcome }).expect("verdicts can be encoded");
        said(peer, &Proposed { position: LogPosition { term: 1, leader: 1, index: 7 }, response, after_unknown })
    }

    #[test]
    fn what_a_second_try_is_refused_for_is_no_verdict_on_the_first() {
        let coordinator = PeerId::Coordinator("front".parse().expect("it is a name"));
        let done = |outcome, after_unknown| reply(&coordinator, outcome, after_unknown);
        let is_verdict = |reply: &OrderReply| matches!(reply, OrderReply::Verdict(_));
        assert!(is_verdict(&done(Ok(Applied::Done), false)) && is_verdict(&done(Ok(Applied::Done), true)));
        assert!(is_verdict(&done(Err(Refusal::OrderReplayed), false)));
        assert!(
            matches!(done(Err(Refusal::OrderReplayed), true), OrderReply::Unknown { reason } if reason.contains("refused"))
        );
    }

    #[test]
    fn a_nodes_own_retry_has_a_verdict_only_if_it_is_refused_as_a_replay() {
        let node = PeerId::Node(NodeId::new(1).expect("it is a node's number"));
        let retry = |refusal| reply(&node, Err(refusal), true);
        assert!(matches!(retry(Refusal::OrderReplayed), OrderReply::Verdict(EntryVerdict { index: 7, .. })));
        assert!(matches!(retry(Refusal::ConsentUnneeded), OrderReply::Unknown { .. }));
    }
}
