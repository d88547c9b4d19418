//! `warifu-ceremony/1`, and the loop that carries out what the ceremonies in the registry ask of this node.

pub(crate) mod inputs;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rand_core::OsRng;
use tokio::sync::{Notify, watch};
use tokio::task::{AbortHandle, JoinSet};
use warifu_core::ceremony::{CeremonyEffect, CeremonyError, SystemKeys, bind};
use warifu_core::registry::{Registry as _, RsaRefreshReads as _};
use warifu_core::site::gate::Gate;
use warifu_core::site::{Ceremonies, CeremoniesStep, DELIVERY_MILLIS, Parcel, SHARES_REST_MILLIS, Scans, StepBudget};
use warifu_metrics::whole;
use warifu_protocol::health::KeyGroup;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CeremonySecret, OrderReply, PacketAnswer};
use warifu_protocol::{
    Blob, Command, CredentialId, Epoch, ImportPacket, KeyPacket, NodeId, OrderId, SealingKey, Sha256,
};

use self::inputs::Sweep;
use super::in_flight::InFlight;
use super::order::OrderService;
use super::outstanding::OutstandingRequest;
use super::refusals::Call;
use crate::base::all_cores::AllCores;
use crate::base::blocking;
use crate::base::bulk::Bulk;
use crate::base::bulk::thread::BulkThread;
use crate::base::clock;
use crate::replicated::adapter::Progress;
use crate::replicated::context::NodeContext;
use crate::replicated::state::StateView;

/// The interval at which ceremonies are polled when nothing is applied. Their deadlines and retries are in seconds.
const TICK: Duration = Duration::from_millis(250);
/// The same while nothing is open, missing or due, and the scans rest. Their rests are multiples of it.
const IDLE_TICK: Duration = Duration::from_secs(2);
/// Commands on their way into the log before a step waits for one of them: more than all open ceremonies ask for at
/// once.
const PROPOSING_MAX: usize = 64;
/// Shortest pause before a step that makes a beginning which was held.
const HELD_MIN: Duration = Duration::from_millis(5);

/// Pause before the step that reads stored shares back. It doubles while every step stores, as with a failing disk.
const READ_BACK_PAUSE: Duration = Duration::from_millis(1);

/// This node's part in ceremonies.
pub struct CeremonyService {
    context: NodeContext,
    orders: Arc<OrderService>,
    /// Whatever takes one of the locks in `ceremonies` waits for steps that compute for long, and so is never done on a
    /// thread of the reactor.
    bulk: Bulk,
    ceremonies: Ceremonies,
    /// Credentials in one ceremony.
    batch: usize,
    sweep: Mutex<Sweep>,
    /// Rings when the next step should not wait for its tick: a message of another node was taken, which may be the
    /// last that a ceremony waits for, or there is more to read.
    again: Notify,
    asking: OutstandingRequest,
    in_flight: InFlight,
    /// The latest request for lost shares. Only its answer counts, so an earlier one is cancelled to free the link.
    shares_request: Mutex<Option<AbortHandle>>,
}

/// The output of one step.
#[derive(Default)]
struct Step {
    effects: Vec<CeremonyEffect>,
    /// Whether any ceremony is under way.
    is_busy: bool,
    /// Whether the next step can wait for [`IDLE_TICK`].
    is_idle: bool,
    /// For how long beginnings were held that there were to make.
    held: Option<Duration>,
}

impl CeremonyService {
    /// Puts the parts together; no secret of an earlier process is left.
    #[must_use]
    pub fn new(context: NodeContext, orders: Arc<OrderService>, bulk: Bulk, batch: usize, sealing: SealingKey) -> Self {
        let ceremonies =
            Ceremonies::new(context.identity.clone(), context.gate.boot(), sealing, SystemKeys, SHARES_REST_MILLIS);
        let sweep = Mutex::new(Sweep::new(context.changes()));
        Self {
            context,
            orders,
            bulk,
            ceremonies,
            batch,
            sweep,
            again: Notify::new(),
            asking: OutstandingRequest::default(),
            in_flight: InFlight::default(),
            shares_request: Mutex::default(),
        }
    }

    /// The thread that ceremonies compute on.
    pub const fn bulk_thread(&self) -> &BulkThread {
        &self.bulk.thread
    }

    /// Answers another node.
    pub async fn handle(self: &Arc<Self>, from: NodeId, call: CeremonyCall) -> CeremonyReply {
        let (service, is_bulk) = (Arc::clone(self), is_bulk(&call));
        let answer = move || service.answer(from, call);
        let reply = if is_bulk { self.bulk.thread.run(answer).await } else { blocking::run(answer).await.ok() };
        let reply = reply.unwrap_or(CeremonyReply::NotYet);
        if matches!(reply, CeremonyReply::Taken) {
            self.again.notify_one();
        }
        reply
    }

    fn answer(&self, from: NodeId, call: CeremonyCall) -> CeremonyReply {
        let gives_shares = matches!(call, CeremonyCall::Shares { .. });
        let view = if gives_shares { self.context.current_view() } else { self.context.state.view().ok() };
        let Some(view) = view else { return CeremonyReply::NotYet };
        let (what, is_bulk, started) = (Call::from(&call).what, is_bulk(&call), Instant::now());
        let mark_at = |index| self.context.state.mark_at(index).ok().flatten();
        let NodeContext { gate, local, .. } = &self.context;
        let reply = self.ceremonies.answer(gate, from, call, (&view, local.as_ref()), mark_at, clock::boot_millis());
        let reply = reply.unwrap_or_else(|error| {
            tracing::error!(error = &error as &dyn std::error::Error, "cannot process {what}");
            CeremonyReply::NotYet
        });
        if is_bulk {
            self.bulk.pace.worked(clock::now(), started.elapsed());
        }
        reply
    }

    /// Takes this node's packet of a key that is imported.
    pub async fn take_packet(self: &Arc<Self>, packet: ImportPacket) -> PacketAnswer {
        self.take(packet.order, move |ceremonies, gate, view| ceremonies.take_packet(gate, &packet, view)).await
    }

    /// Takes this node's seeds of a key that is dealt.
    pub async fn take_key_packet(self: &Arc<Self>, packet: KeyPacket) -> PacketAnswer {
        self.take(packet.order, move |ceremonies, gate, view| ceremonies.take_key_packet(gate, &packet, view)).await
    }

    /// Has a packet opened by `open`, as bulk work.
    async fn take(
        self: &Arc<Self>,
        order: OrderId,
        open: impl FnOnce(&Ceremonies, &Gate, &StateView) -> Result<PacketAnswer, CeremonyError> + Send + 'static,
    ) -> PacketAnswer {
        let service = Arc::clone(self);
        let open = move || {
            let view = service.context.current_view()?;
            let opened = open(&service.ceremonies, &service.context.gate, &view);
            opened
                .inspect_err(|error| {
                    tracing::error!(error = error as &dyn std::error::Error, "cannot process a packet")
                })
                .ok()
        };
        let answer = self.bulk.thread.run(open).await.flatten().unwrap_or(PacketAnswer::NotYet);
        if let PacketAnswer::Refused(refusal) = &answer {
            tracing::warn!(%order, %refusal, "refused a packet");
        }
        if answer != PacketAnswer::NotYet {
            self.again.notify_one();
        }
        answer
    }

    /// Asks another site for shares that this one lost.
    async fn ask_shares(self: Arc<Self>, of: NodeId, keys: Vec<(CredentialId, Epoch)>, sealing: Blob) {
        let Ok(request) = postcard::to_vec(&CeremonyCall::Shares { keys, sealing }) else { return };
        let deadline = Duration::from_millis(DELIVERY_MILLIS);
        let reply = match self.context.peers.call(of, Role::Ceremony, &request, deadline).await {
            Ok(reply) => postcard::from_bytes::<CeremonyReply>(&reply),
            Err(error) => {
                return tracing::info!(%of, error = &error as &dyn std::error::Error, "cannot request lost shares from a node");
            }
        };
        if let Ok(CeremonyReply::Shares(shares)) = reply {
            let service = Arc::clone(&self);
            let take = move || -> Option<()> {
                let view = service.context.current_view()?;
                let started = Instant::now();
                service.ceremonies.take_shares(of, &shares, &view).ok()?;
                service.bulk.pace.worked(clock::now(), started.elapsed());
                Some(())
            };
            self.bulk.thread.run(take).await;
            self.again.notify_one();
        }
    }

    pub async fn run(self: Arc<Self>, mut progress: watch::Receiver<Progress>) {
        let (mut proposing, mut pause, mut read_back_pause) = (JoinSet::new(), TICK, READ_BACK_PAUSE);
        loop {
            tokio::select! {
                changed = progress.changed() => if changed.is_err() { return },
                () = self.again.notified() => {}
                () = tokio::time::sleep(pause) => {}
            }
            while proposing.try_join_next().is_some() {}
            while proposing.len() >= PROPOSING_MAX {
                proposing.join_next().await;
            }
            self.bulk.pace.step_begins();
            let service = Arc::clone(&self);
            let Step { effects, is_busy, is_idle, held } =
                self.bulk.thread.run(move || service.step()).await.unwrap_or_default();
            let stores = effects.iter().any(|effect| matches!(effect, CeremonyEffect::StorePending { .. }));
            self.perform_all(effects, &mut proposing).await;
            self.bulk.pace.step_ended(clock::now(), is_busy);
            self.context.metrics.background_percent.set(self.bulk.pace.percent());
            pause = held.map_or(if is_idle { IDLE_TICK } else { TICK }, |held| held.clamp(HELD_MIN, TICK));
            if stores {
                pause = pause.min(read_back_pause);
            }
            read_back_pause = if stores { TICK.min(2 * read_back_pause) } else { READ_BACK_PAUSE };
        }
    }

    /// Runs one step. New ceremonies wait while signing leaves no room for them, and then start one at a time.
    fn step(&self) -> Step {
        let Some(view) = self.context.current_view() else { return Step::default() };
        let (NodeContext { gate, metrics, local, .. }, pace) = (&self.context, &self.bulk.pace);
        let (started, now) = (Instant::now(), clock::now());
        let held = pace.held(now);
        let starts = usize::from(held.is_zero());
        let may_ask = starts > 0 && !self.asking.is_under_way();
        // A state that is not confirmed may lack any number of keys.
        let groups = gate.is_open().then(|| self.context.state.key_groups()).flatten();
        let scans = Scans::of(groups.as_deref(), self.context.identity.node());
        let budget = StepBudget { starts, may_ask, leads: self.orders.leads(), batch: self.batch, scans };
        let CeremoniesStep { effects, starts_wait, is_scanning, failures } =
            self.ceremonies.step(gate, now, &view, local.as_ref(), &mut OsRng, budget, &AllCores);
        let is_well = failures.is_empty();
        if is_scanning && is_well {
            self.again.notify_one();
        }
        for (what, cause) in failures {
            tracing::error!(error = &*cause as &dyn std::error::Error, "{what}");
        }
        if gate.is_open() {
            self.sweep_shares(clock::now());
        }

        let (missing, due) = self.ceremonies.missing_and_due();
        if let Some(groups) = &groups {
            metrics.set_rsa_keys(groups);
        }
        let lacked =
            |group: &KeyGroup| if group.holders.contains(&self.context.identity.node()) { 0 } else { group.keys };
        let missing = missing.max(groups.map_or(1, |groups| groups.iter().map(lacked).sum()));
        metrics.shares_missing.set(whole(missing));
        if let Ok(rsa) = self.ceremonies.rsa_refresh(now, &view) {
            metrics.refreshes_due.set(whole(due + rsa.due));
            metrics.set_rsa_refresh(rsa);
        }

        let is_open = |open: Result<bool, _>| open.unwrap_or_default();
        let is_busy = !effects.is_empty()
            || is_open(view.open_ceremonies(1).map(|open| !open.is_empty()))
            || is_open(view.rsa_refresh().map(|open| open.is_some()))
            || is_open(view.open_repairs().map(|open| !open.is_empty()))
            || is_open(view.open_imports(1).map(|open| !open.is_empty()));
        if starts_wait && starts == 0 {
            metrics.background_held.inc();
        }
        // Looking whether there is something to do is no work to rest from: rests would feed themselves.
        if !effects.is_empty() {
            pace.worked(clock::now(), started.elapsed());
        }
        let is_idle = is_well
            && !is_busy
            && missing == 0
            && metrics.refreshes_due.get() == 0
            && view.open_dealings(1).is_ok_and(|open| open.is_empty())
            && self.ceremonies.is_share_check_resting(now)
            && self.sweep.lock().is_resting(clock::now());
        Step { effects, is_busy, is_idle, held: starts_wait.then_some(held) }
    }

    /// Carries effects out: shares are stored before anything that follows them, in order; what is proposed goes on
    /// beside the steps that follow, so that one ceremony does not wait for the log on behalf of another, and entries
    /// that wait together cost one write.
    async fn perform_all(self: &Arc<Self>, effects: Vec<CeremonyEffect>, proposing: &mut JoinSet<()>) {
        let (mut effects, mut stored) = (effects.into_iter(), 0);
        while let Some(effect) = effects.next() {
            match effect {
                CeremonyEffect::StorePending { ceremony, attempt, shares } => {
                    let started = Instant::now();
                    stored = shares.len() as u64;
                    if let Err(error) = self.context.local.store_shares(&shares).await {
                        tracing::error!(%ceremony, attempt, error = &error as &dyn std::error::Error, "shares cannot be stored");
                        // The next effect would tell the log that they are stored, so it is skipped.
                        effects.next();
                    }
                    self.bulk.pace.worked(clock::now(), started.elapsed());
                }
                CeremonyEffect::Propose(command) => {
                    let (service, asking, stored) =
                        (Arc::clone(self), self.asking.begin(&command), std::mem::take(&mut stored));
                    proposing.spawn(async move {
                        service.propose(command, stored).await;
                        drop(asking);
                    });
                }
                CeremonyEffect::SendRound2 { to, message, terms } => {
                    drop(tokio::spawn(Arc::clone(self).send(to, CeremonySecret::Round2(message), terms)))
                }
                CeremonyEffect::SendRepair { to, message, terms } => {
                    drop(tokio::spawn(Arc::clone(self).send(to, CeremonySecret::Repair(message), terms)))
                }
                CeremonyEffect::SendSeeds { to, epoch, sealed, terms } => {
                    drop(tokio::spawn(Arc::clone(self).send(to, CeremonySecret::Seeds { epoch, sealed }, terms)))
                }
                CeremonyEffect::Erase(shares) => match self.context.local.erase_shares(shares).await {
                    Ok(erased) => self.context.metrics.shares_superseded.inc_by(erased),
                    Err(error) => {
                        tracing::error!(error = &error as &dyn std::error::Error, "old shares cannot be deleted");
                    }
                },
                CeremonyEffect::AskShares { of, keys, sealing } => {
                    let request = tokio::spawn(Arc::clone(self).ask_shares(of, keys, sealing));
                    if let Some(earlier) = self.shares_request.lock().replace(request.abort_handle()) {
                        earlier.abort();
                    }
                }
            }
        }
    }

    /// Has a command logged, before which so many shares were stored.
    async fn propose(self: &Arc<Self>, command: Command, stored: u64) {
        let Some(_in_flight) = self.in_flight.begin(&command) else { return };
        let kind = command.kind();
        match self.orders.propose_bulk(command.clone(), &self.bulk.thread).await {
            OrderReply::Verdict(verdict) => {
                if let Err(refusal) = verdict.outcome {
                    return tracing::info!(kind, %refusal, "ceremony step refused");
                }
                self.count(&command, stored);
                let service = Arc::clone(self);
                self.bulk.thread.run(move || service.ceremonies.applied(&command, stored)).await;
                tracing::debug!(kind, "ceremony step logged");
            }
            OrderReply::Unknown { reason } => tracing::warn!(kind, reason, "ceremony step not logged yet"),
            _ => {}
        }
    }

    /// Brings secret parts of a ceremony to another node.
    async fn send(self: Arc<Self>, to: NodeId, secret: CeremonySecret, terms: Sha256) {
        let (service, parcel) = (Arc::clone(&self), Parcel::of(&secret));
        let bound = move || bind(&service.context.identity, &service.context.current_view()?, to, secret, terms).ok();
        let Ok(Some(call)) = blocking::run(bound).await else { return };
        let Some(_in_flight) = self.in_flight.begin(&(to, &call)) else { return };
        let what = Call::from(&call).what;
        let Ok(request) = postcard::to_vec(&call).map(zeroize::Zeroizing::new) else {
            return;
        };
        match self.context.peers.call(to, Role::Ceremony, &request, Duration::from_millis(DELIVERY_MILLIS)).await {
            Ok(reply) => match postcard::from_bytes::<CeremonyReply>(&reply) {
                Ok(CeremonyReply::Taken) => {
                    let service = Arc::clone(&self);
                    self.bulk.thread.run(move || service.ceremonies.delivered(to, parcel)).await;
                }
                Ok(CeremonyReply::Refused(refusal)) => tracing::info!(%to, %refusal, "{what} refused"),
                Ok(_) | Err(_) => tracing::debug!(%to, "{what} not accepted yet"),
            },
            Err(error) => tracing::info!(%to, error = &error as &dyn std::error::Error, "{what} not delivered"),
        }
    }
}

/// Whether answering takes as long as a step of a ceremony.
fn is_bulk(call: &CeremonyCall) -> bool {
    matches!(call, CeremonyCall::Shares { .. })
        || matches!(call, CeremonyCall::Bound(bound) if matches!(bound.secret, CeremonySecret::Repair(_)))
}
