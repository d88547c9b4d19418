//! Finished recovery plans: the node serves those of its own chain, and stops for good at one that has retired it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Mutex;
use warifu_core::recovery::{count_recoveries, judge_plan};
use warifu_core::registry::{Registry as _, applied_consents};
use warifu_protocol::finished_plan::PLANS_MAX;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{OrderCall, OrderReply};
use warifu_protocol::{FinishedPlan, Genesis, Name, NodeId, PlanProof, RosterChain};

use super::fence::stop_for_good;
use crate::base::blocking;
use crate::disk::proof_file::ProofFile;
use crate::replicated::context::NodeContext;

/// The first pause while a proof is missing. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause. No site may have the proof of a recovery that release 0.4.0 made.
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// The time for a peer's proofs. After it, the peer is asked again in the next round.
const CALL_DEADLINE: Duration = Duration::from_secs(3);

/// Serves and judges plans. Neither needs a leader, or that the node is confirmed.
pub struct PlanService {
    context: NodeContext,
    genesis: Arc<Genesis>,
    file: ProofFile,
    /// Plans are judged one at a time, so that false ones take at most one core.
    turn: Arc<Mutex<()>>,
}

impl PlanService {
    pub(crate) fn new(context: NodeContext, genesis: Arc<Genesis>, data: &Path) -> Self {
        let file = ProofFile::new(data, context.identity.node());
        Self { context, genesis, file, turn: Arc::default() }
    }

    pub(super) async fn proofs(self: &Arc<Self>) -> OrderReply {
        let service = Arc::clone(self);
        OrderReply::Plans(blocking::run(move || service.file.read()).await.unwrap_or_default())
    }

    pub(super) async fn show(self: &Arc<Self>, coordinator: Name, skipped: u64, plan: FinishedPlan) -> OrderReply {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let service = Arc::clone(self);
        let obeyed = blocking::run(move || {
            let _turn = turn;
            service.obey(&coordinator, skipped, plan).map_err(|error| format!("{error:#}"))
        });
        OrderReply::PlanShown(obeyed.await.unwrap_or_else(|error| Err(error.to_string())))
    }

    fn obey(&self, coordinator: &Name, skipped: u64, mut plan: FinishedPlan) -> anyhow::Result<()> {
        let applied = self.applied()?;
        plan.orders.splice(..0, applied.orders().iter().take(usize::try_from(skipped)?).cloned());
        judge_plan(&self.genesis, &applied, &self.context.identity.public_key(), &plan)?;
        stop_for_good(&self.context, &format!("{coordinator} showed it the finished plan {}", plan.proof.plan))
    }

    /// Gets the proofs that this site missed from its peers, and ends: no recovery enters a confirmed node's chain.
    pub(crate) async fn run(self: Arc<Self>) {
        while !self.context.gate.is_open() {
            tokio::time::sleep(PAUSE_MIN).await;
        }
        let mut fetched = Vec::new();
        let mut pause = Duration::ZERO;
        loop {
            let service = Arc::clone(&self);
            match blocking::run(move || service.keep(fetched)).await {
                Ok(Ok(true)) | Err(_) => return,
                Ok(Ok(false)) => {}
                Ok(Err(error)) => tracing::warn!("cannot keep the proofs of recovery plans: {error:#}"),
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).clamp(PAUSE_MIN, PAUSE_MAX);
            fetched = self.ask_peers().await;
        }
    }

    /// Returns true once the node has a proof of every recovery.
    fn keep(&self, proofs: Vec<PlanProof>) -> anyhow::Result<bool> {
        let applied = self.applied()?;
        Ok(self.file.add(&self.genesis, &applied, proofs)?.len() >= count_recoveries(applied.orders()))
    }

    async fn ask_peers(&self) -> Vec<PlanProof> {
        let peers = self.context.peer_ids();
        join_all(peers.into_iter().map(|node| self.ask(node))).await.into_iter().flatten().flatten().collect()
    }

    async fn ask(&self, node: NodeId) -> Option<Vec<PlanProof>> {
        let request = postcard::to_vec(&OrderCall::Plans).ok()?;
        let reply = self.context.peers.call(node, Role::Order, &request, CALL_DEADLINE).await.ok()?;
        let OrderReply::Plans(mut proofs) = postcard::from_bytes(&reply).ok()? else { return None };
        proofs.truncate(PLANS_MAX);
        Some(proofs)
    }

    fn applied(&self) -> anyhow::Result<RosterChain> {
        let view = self.context.state.view()?;
        Ok(RosterChain::verify(&self.genesis, view.roster_orders(0, usize::MAX)?, &applied_consents(&view)?)?)
    }
}
