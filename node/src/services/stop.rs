//! Stops: enforced immediately, acknowledged with a receipt, and proposed to the log.

use std::sync::Arc;
use std::time::Duration;

use warifu_core::site::ReceiptIssuer;
use warifu_metrics::whole;
use warifu_protocol::wire::{StopAnswer, StopReceipts};
use warifu_protocol::{PeerId, StopCommand, StopId, StopObject};

use super::journal::Journal;
use super::order::OrderService;
use super::refusals::Refusals;
use crate::base::blocking;
use crate::base::clock;
use crate::disk::local;
use crate::disk::local::{HoldEnd, HoldRecord};
use crate::replicated::context::NodeContext;
use crate::replicated::state::StateView;

/// The interval at which holds are polled: a fraction of what [`warifu_core::site::holds::Holds::due`] waits.
const TICK: Duration = Duration::from_millis(250);

/// Obeys stops.
pub struct StopService {
    pub(crate) context: NodeContext,
    pub(crate) orders: Arc<OrderService>,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) journal: Option<Arc<Journal>>,
}

impl StopService {
    /// Obeys a stop if it is valid, durably, and says so. The same stop again gets the same receipt; the audit log says
    /// what was refused.
    pub async fn obey(self: &Arc<Self>, sender: PeerId, stop: StopCommand) -> StopAnswer {
        let command = stop.clone().into_command();
        let journal = local::journalled(&stop).and(self.journal.as_ref());
        let answer = self.answer(stop).await;
        // A recovery from backups keeps only the stops that a journal has, so the receipt waits for that write.
        if let (StopAnswer::Obeyed(_), Some(journal)) = (&answer, journal) {
            journal.sync_for_receipt().await;
        }
        if let StopAnswer::Refused(refusal) = &answer {
            self.refusals.command(sender, &command, refusal).await;
        }
        answer
    }

    #[expect(clippy::result_large_err, reason = "the record that is expected is larger still")]
    async fn answer(self: &Arc<Self>, stop: StopCommand) -> StopAnswer {
        let (service, asked) = (Arc::clone(self), stop.clone());
        let judged = blocking::run(move || {
            let kept = service
                .context
                .local
                .hold(asked.id())
                .map_err(|error| StopAnswer::Failed { reason: error.to_string() })?;
            service.giver().obey(&asked, kept, || service.view(), clock::now, clock::boot_millis())
        });
        let record = match judged.await {
            Ok(Ok(record)) => record,
            Ok(Err(answer)) => return answer,
            Err(_) => return StopAnswer::Failed { reason: "the check was interrupted".to_owned() },
        };
        let is_open = record.ended.is_none();
        let kept = match self.context.local.record_hold(record).await {
            Ok(kept) => kept,
            // The object stays held in memory: a node that cannot write gives no share anyway.
            Err(error) => return StopAnswer::Failed { reason: error.to_string() },
        };
        let label = if kept.receipt.is_some() { "receipt" } else { "unconfirmed" };
        self.context.metrics.stops.with_label_values(&[label]).inc();
        if is_open {
            // The log may have taken it between the look at the state and the hold.
            self.settle(vec![(stop.id(), stop)]).await;
        }
        kept.into_answer()
    }

    /// Returns this node's receipts for a stop.
    pub async fn receipts(self: &Arc<Self>, stop: StopId) -> Option<Box<StopReceipts>> {
        let service = Arc::clone(self);
        let look = move || {
            let record = service.context.local.hold(stop).ok()??;
            let gone = match record.stop.target() {
                Some((StopObject::Credential(credential), kind)) if kind.may_destroy() => {
                    service.context.local.gone(credential).ok().flatten()
                }
                Some(_) | None => None,
            };
            Some((record, gone))
        };
        let (HoldRecord { stop, receipt, ended, .. }, gone) = blocking::run(look).await.ok()??;
        let (receipt, logged) = match ended {
            None => (receipt, None),
            Some(HoldEnd::Logged(index)) => (receipt, Some(index)),
            Some(HoldEnd::Refused(_) | HoldEnd::Expired) => (None, None),
        };
        Some(Box::new(StopReceipts { stop, receipt, logged, gone }))
    }

    /// Counts the officers' stops that a node may lack if it has applied the log up to this index.
    pub(crate) async fn count_after(&self, index: u64) -> anyhow::Result<u64> {
        let logged = self.context.local.run_blocking(move |local| local.stops_after(index)).await??;
        let open = self.context.holds.open();
        Ok((logged + open.iter().filter(|(_, stop)| local::journalled(stop).is_some()).count()) as u64)
    }

    /// Brings the held stops into the log, whoever leads.
    pub async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            let now = clock::boot_millis();
            self.context.holds.tidy(now);
            let open = self.context.holds.open();
            self.context.metrics.holds_open.set(whole(open.len()));
            if open.is_empty() {
                continue;
            }
            self.settle(open).await;
            let status = self.orders.raft.status();
            let is_behind =
                status.applied.map(|position| position.index) != status.committed.map(|position| position.index);
            // The stop may be among the missing entries, and an election would restart their transfer.
            let lacks_entries = self.orders.peer_watch.lacks_entries(status.last_log_index.unwrap_or(0), now.0);
            // A node whose clock is wrong refuses the entries of every leader, so another one would not help.
            let takes_entries = !is_behind && !lacks_entries && !self.orders.peer_watch.is_clock_wrong();
            // A node that may not believe its state ends no hold, so an open one says nothing about the leader.
            let can_judge = takes_entries && self.context.gate.is_sound();
            let due = self.context.holds.due(now, status.leader.is_some() && !status.is_leader && can_judge);
            for (object, kind) in due.stranded {
                tracing::error!(
                    %object,
                    %kind,
                    "a stop cannot be logged, because its approvals no longer suffice; this node enforces it, and the officers must order it again"
                );
            }
            for stop in due.propose {
                let orders = Arc::clone(&self.orders);
                tokio::spawn(async move { orders.propose(stop.into_command()).await });
            }
            if let (true, Some(leader)) = (due.replace_leader, status.leader) {
                tracing::warn!(%leader, term = status.term, "the leader has not logged a stop that this node enforces; replacing the leader");
                self.context.metrics.leaders_replaced.inc();
                self.orders.raft.replace_leader().await;
            }
        }
    }

    /// Ends the holds that the state says by itself.
    async fn settle(self: &Arc<Self>, stops: Vec<(StopId, StopCommand)>) {
        let service = Arc::clone(self);
        let found = blocking::run(move || {
            let (state, applied) = service.view()?;
            service.giver().settle(&stops, (&state, applied), clock::boot_millis()).map_err(|error| error.to_string())
        });
        let ended = match found.await {
            Ok(Ok(ended)) if !ended.is_empty() => ended,
            Ok(Ok(_)) | Err(_) => return,
            Ok(Err(reason)) => return tracing::error!(reason, "cannot compare the enforced stops with the state"),
        };
        if let Err(error) = self.context.local.end_holds(ended, clock::now()).await {
            tracing::error!(error = &error as &dyn std::error::Error, "cannot record the release of a stop");
        }
    }

    /// Applied state, and the index of its last entry.
    fn view(&self) -> Result<(StateView, u64), String> {
        let view = self.context.state.view().map_err(|error| error.to_string())?;
        Ok((view, self.orders.raft.status().applied.map_or(0, |position| position.index)))
    }

    fn giver(&self) -> ReceiptIssuer<'_> {
        let NodeContext { identity, local, gate, holds, .. } = &self.context;
        ReceiptIssuer { identity, store: local.meta().store, gate, holds }
    }
}
