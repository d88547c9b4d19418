//! The loop that generates RSA keys with the other nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand_core::OsRng;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use warifu_core::ceremony::{GenerationEffect, GenerationInputs, RsaGenerations, SystemKeys};
use warifu_core::registry::{GenerationReads as _, log_version};
use warifu_core::site::DELIVERY_MILLIS;
use warifu_protocol::generation::{GENERATION_SINCE, GenerationStatus, RoundMessage};
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, EntryVerdict, OrderReply};
use warifu_protocol::{Command, Epoch, Genesis, NodeId};

use super::in_flight::InFlight;
use super::long_messages::LongMessages;
use super::order::OrderService;
use super::origins::OriginProofs;
use crate::base::bulk::pace::Pace;
use crate::base::bulk::spare_cores::SpareCores;
use crate::base::bulk::thread::BulkThread;
use crate::base::{blocking, clock};
use crate::disk::local::Mark;
use crate::disk::store::QUIET_MAX;
use crate::replicated::adapter::Progress;
use crate::replicated::context::NodeContext;

/// The interval of steps while nothing arrives. Deadlines and retries are in seconds.
const TICK: Duration = Duration::from_millis(250);
/// The same while the queue is empty.
const IDLE_TICK: Duration = Duration::from_secs(1);
/// The pause after a failure of the disk, so that it does not fill the log.
const FAILURE_REST: Duration = Duration::from_secs(5);
/// Longer messages may have to wait for their turn among the [`LongMessages`].
const SHORT_MESSAGE_BYTES: usize = 12_000;
/// The time for a longer message. It may share a link of 1 Mbit/s with those of ten other senders.
const LONG_DELIVERY_MILLIS: u64 = 20_000;

/// This node's part in the generation of RSA keys.
pub struct GenerationService {
    context: NodeContext,
    orders: Arc<OrderService>,
    origins: Arc<OriginProofs>,
    generations: RsaGenerations,
    /// Its priority is not the lowest, because the other nodes wait only a minute for a round.
    thread: BulkThread,
    cores: SpareCores,
    pace: Arc<Pace>,
    /// Rings when the next step should not wait for its tick.
    again: Notify,
    in_flight: InFlight,
    long_messages: LongMessages,
}

impl GenerationService {
    /// Starts the thread.
    pub fn new(
        context: NodeContext,
        genesis: Arc<Genesis>,
        orders: Arc<OrderService>,
        origins: Arc<OriginProofs>,
        pace: Arc<Pace>,
    ) -> std::io::Result<Self> {
        Ok(Self {
            generations: RsaGenerations::new(context.identity.clone(), genesis, SystemKeys),
            thread: BulkThread::start_at(blocking::BEHIND_SIGNING)?,
            cores: SpareCores::all(),
            context,
            orders,
            origins,
            pace,
            again: Notify::new(),
            in_flight: InFlight::default(),
            long_messages: LongMessages::default(),
        })
    }

    /// Takes another node's message.
    pub fn handle(&self, from: NodeId, message: RoundMessage) -> CeremonyReply {
        let reply = self.generations.handle(from, self.context.current.cluster().roster_version, message);
        if reply == CeremonyReply::Taken {
            self.again.notify_one();
        }
        reply
    }

    /// Wipes the seeds of the open attempts, which this node then aborts.
    pub async fn forget(self: Arc<Self>) {
        let service = Arc::clone(&self);
        self.thread.run(move || service.generations.forget()).await;
    }

    pub async fn run(self: Arc<Self>, mut progress: watch::Receiver<Progress>) {
        let mut calls = JoinSet::new();
        let mut changes = self.context.changes();
        let mut quiet_until = Instant::now();
        loop {
            let status = self.context.metrics.generation();
            let tick = if status.as_ref().is_some_and(|status| status.queued == 0) { IDLE_TICK } else { TICK };
            let is_busy = status.is_some_and(|status| status.batches.is_some());
            let held = Some(self.pace.held(clock::now())).filter(|held| is_busy && !held.is_zero());
            tokio::select! {
                Ok(()) = progress.changed(), if is_busy => {}
                () = self.again.notified() => quiet_until = Instant::now(),
                () = tokio::time::sleep(held.unwrap_or(tick).min(tick)) => {}
            }
            while calls.try_join_next().is_some() {}
            let NodeContext { gate, metrics, .. } = &self.context;
            let quiet_left = quiet_until.saturating_duration_since(Instant::now());
            let away = self.orders.peer_watch.away();
            if may_skip(metrics.generation(), changes.take(), quiet_left, gate.is_open(), away) {
                continue;
            }
            quiet_until = Instant::now() + QUIET_MAX;
            if let Err(error) = self.step_and_perform(&mut calls).await {
                quiet_until = Instant::now();
                tracing::error!("this node cannot generate RSA keys: {error:#}");
                tokio::time::sleep(FAILURE_REST).await;
            }
        }
    }

    async fn step_and_perform(self: &Arc<Self>, calls: &mut JoinSet<()>) -> anyhow::Result<()> {
        let service = Arc::clone(self);
        let stepped = self.thread.run(move || service.step()).await;
        let (effects, kept) = stepped.ok_or_else(|| anyhow::anyhow!("a step panicked"))??;
        for effect in effects {
            let local = &self.context.local;
            match effect {
                GenerationEffect::Propose(command) => drop(calls.spawn(Arc::clone(self).propose(command))),
                GenerationEffect::Send { to, message } => drop(calls.spawn(Arc::clone(self).send(to, message))),
                GenerationEffect::RecordEpoch(epoch) => {
                    local.run_blocking(move |local| local.set_mark(Mark::GenerationEpoch, epoch.0.into())).await??;
                }
                GenerationEffect::Store(shares) => local.store_shares(&[shares]).await?,
                GenerationEffect::Erase(credential, epoch) => {
                    self.context.metrics.shares_superseded.inc_by(local.erase_shares(vec![(credential, epoch)]).await?);
                }
            }
            self.again.notify_one();
        }
        kept
    }

    /// Returns the effects of one step, and the result of archiving the latest proofs.
    fn step(&self) -> anyhow::Result<(Vec<GenerationEffect>, anyhow::Result<()>)> {
        let NodeContext { gate, local, metrics, .. } = &self.context;
        let Some(view) = self.context.current_view().filter(|_| gate.is_open()) else {
            self.generations.forget();
            metrics.set_generation(None);
            metrics.rsa_generation_unapproved.set(0);
            metrics.rsa_generation_awaiting_upgrade.set(0);
            return Ok((Vec::new(), Ok(())));
        };
        let (kept, away, now) = (self.origins.keep_latest(&view), self.orders.peer_watch.away(), clock::now());
        let inputs = GenerationInputs {
            now,
            recorded_epoch: Epoch(local.mark(Mark::GenerationEpoch)?.try_into()?),
            has_latest_proofs: kept.is_ok(),
            leads: self.orders.leads() && away.is_some(),
            away: away.unwrap_or_default(),
            has_room: self.long_messages.leave_side_by_side(&self.context.peer_ids(), !self.pace.is_idle(now)),
            are_refreshes_due: metrics.refreshes_due.get() > 0,
            may_compute: self.pace.held(now).is_zero(),
            workers: Arc::new(if self.pace.is_idle(now) { self.cores } else { self.cores.beside_signing() }),
        };
        let started = Instant::now();
        let (effects, status) = self.generations.step(&inputs, &view, local.as_ref(), &mut OsRng)?;
        if inputs.may_compute && status.batches.is_some() {
            self.pace.busy(clock::now());
            // Looking whether there is something to do is no work to rest from.
            if !effects.is_empty() {
                self.pace.worked(clock::now(), started.elapsed());
            }
        }
        let awaiting_upgrade = if log_version(&view)? < GENERATION_SINCE { status.queued } else { 0 };
        metrics.rsa_generation_awaiting_upgrade.set(awaiting_upgrade.into());
        metrics.rsa_generation_batches.inc_by(self.generations.take_new_batches().into());
        metrics.set_generation(Some(status));
        metrics.rsa_generation_unapproved.set(view.waiting_keys()?.count.into());
        Ok((effects, kept))
    }

    async fn propose(self: Arc<Self>, command: Command) {
        let Some(_in_flight) = self.in_flight.begin(&command) else { return };
        let kind = command.kind();
        if let OrderReply::Verdict(EntryVerdict { outcome: Err(refusal), .. }) = self.orders.propose(command).await {
            tracing::info!(kind, %refusal, "ceremony step refused");
        }
    }

    async fn send(self: Arc<Self>, to: NodeId, message: RoundMessage) {
        let (epoch, round) = (message.epoch, message.round);
        let Some(_in_flight) = self.in_flight.begin(&(to, epoch, round)) else { return };
        let Ok(request) = postcard::to_vec(&CeremonyCall::Generation(message)) else { return };
        let (_turn, millis) = if request.len() > SHORT_MESSAGE_BYTES {
            let is_signing = !self.pace.is_idle(clock::now());
            (self.long_messages.take_turn(to, is_signing).await, LONG_DELIVERY_MILLIS)
        } else {
            (None, DELIVERY_MILLIS)
        };
        self.context.metrics.rsa_generation_sent_bytes.inc_by(request.len() as u64);
        let started = Instant::now();
        let outcome = self.context.peers.call(to, Role::Ceremony, &request, Duration::from_millis(millis)).await;
        self.long_messages.note(to, request.len(), outcome.is_ok().then(|| started.elapsed()));
        match outcome {
            Ok(reply) if postcard::from_bytes(&reply) == Ok(CeremonyReply::Taken) => {
                self.generations.acknowledged(to, epoch, round)
            }
            Ok(_) => tracing::debug!(%to, round, "a message of a key generation was not taken"),
            Err(error) => {
                tracing::info!(%to, round, error = &error as &dyn std::error::Error, "a message of a key generation was not delivered")
            }
        }
    }
}

/// Returns true if the last step is recent, found no key to generate, and its inputs still hold.
fn may_skip(
    last: Option<GenerationStatus>,
    has_changed: bool,
    quiet_left: Duration,
    is_confirmed: bool,
    away: Option<Vec<NodeId>>,
) -> bool {
    let Some(last) = last else { return false };
    !has_changed
        && !quiet_left.is_zero()
        && last.queued == 0
        && last.batches.is_none()
        && is_confirmed
        && Some(last.away) == away
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_skipped_only_while_nothing_is_queued_or_has_changed() {
        let status = |queued, batches| Some(GenerationStatus { queued, batches, ..GenerationStatus::default() });
        let nobody = || Some(Vec::new());
        assert!(may_skip(status(0, None), false, QUIET_MAX, true, nobody()));
        for last in [None, status(1, None), status(0, Some(0))] {
            assert!(!may_skip(last.clone(), false, QUIET_MAX, true, nobody()), "{last:?}");
        }
        assert!(!may_skip(status(0, None), true, QUIET_MAX, true, nobody()), "a store has committed");
        assert!(!may_skip(status(0, None), false, Duration::ZERO, true, nobody()), "the last step is old");
        assert!(!may_skip(status(0, None), false, QUIET_MAX, false, nobody()), "the node is not confirmed");
        for away in [None, NodeId::new(2).map(|node| vec![node])] {
            assert!(!may_skip(status(0, None), false, QUIET_MAX, true, away.clone()), "{away:?}");
        }
    }
}
