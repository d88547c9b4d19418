//! `warifu-sign/1`: commitments and signature shares for coordinators.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rand_core::OsRng;
use warifu_core::map_items::MapItems as _;
use warifu_core::registry::Registry as _;
use warifu_core::signer::{KeyShare, NoncePools, ShareRecord};
use warifu_core::site::gate::Gate;
use warifu_core::site::holds::Holds;
use warifu_core::site::{REFUSALS_AUDITED_PER_SECOND, RateBound, ShareIssuer, unconfirmed};
use warifu_metrics::whole;
use warifu_protocol::limits::{COMMITMENTS_PER_REPLY_MAX, SIGN_BATCH_MAX};
use warifu_protocol::request_id::{RequestId, SLOW_REQUEST};
use warifu_protocol::wire::{FreshCommitments, NotYet, SignAnswer, SignCall, SignItem, SignReply, SignWork};
use warifu_protocol::{AuditEntry, AuditEvent, CredentialId, Epoch, Name, NodeId, Refusal};
use warifu_threshold::wiping_stack;

use super::probes::Probes;
use crate::base::all_cores::{AllCores, SIGNING_STACK_BYTES};
use crate::base::blocking;
use crate::base::bulk::Bulk;
use crate::base::clock;
use crate::base::metrics::NodeMetrics;
use crate::disk::local::{AuditWrite, LocalStore, LocalStoreError};
use crate::disk::store::{STALL, StoreError};
use crate::replicated::state::StateDatabase;

/// The service that answers coordinators' requests for commitments and signature shares.
pub struct SignService {
    node: NodeId,
    state: StateDatabase,
    local: Arc<LocalStore>,
    gate: Arc<Gate>,
    holds: Arc<Holds>,
    metrics: NodeMetrics,
    pools: Mutex<NoncePools>,
    /// Counts the calls of `drop_nonces`, so that pairs generated before a drop never enter a pool after it.
    drops: AtomicU64,
    refusals: RateBound,
    /// Bounds the lines about documents in the log.
    logged: RateBound,
    /// Runs the test signatures of dealt keys in the background, because no holder waits for them.
    bulk: Bulk,
    pub(super) probes: Probes,
}

impl SignService {
    /// Starts with empty pools.
    #[must_use]
    pub fn new(
        node: NodeId,
        state: StateDatabase,
        local: Arc<LocalStore>,
        gate: Arc<Gate>,
        holds: Arc<Holds>,
        metrics: NodeMetrics,
        bulk: Bulk,
    ) -> Self {
        Self {
            node,
            state,
            local,
            gate,
            holds,
            metrics,
            pools: Mutex::new(NoncePools::new(&mut OsRng)),
            drops: AtomicU64::new(0),
            refusals: RateBound::new(REFUSALS_AUDITED_PER_SECOND),
            logged: RateBound::new(REFUSALS_AUDITED_PER_SECOND),
            bulk,
            probes: Probes::default(),
        }
    }

    /// Answers one call of an authenticated coordinator.
    pub async fn handle(self: &Arc<Self>, coordinator: Name, call: SignCall) -> SignReply {
        let (items, refill) = match call {
            SignCall::Commitments { count } => (Vec::new(), count),
            SignCall::SignBatch { items, refill } => (items, refill),
            SignCall::Probe { is_serving } => {
                self.probes.note(coordinator, is_serving);
                return SignReply { answers: Vec::from_iter(self.probe().await.err()), commitments: Vec::new() };
            }
        };
        let (started, is_bulk) = (Instant::now(), is_bulk(&items));
        let request_ids = Vec::from_iter(items.iter().take(SIGN_BATCH_MAX).map(request_id));
        let (answers, commitments) = if items.is_empty() {
            let service = Arc::clone(self);
            let made = blocking::run(move || service.commitments(&coordinator, refill)).await;
            (Vec::new(), made.unwrap_or_default())
        } else if items.len() > SIGN_BATCH_MAX {
            let refusal =
                Refusal::TooLarge { what: "the number of items in a batch".to_owned(), limit: SIGN_BATCH_MAX as u64 };
            self.record_refused_batch(&coordinator, &refusal).await;
            (vec![SignAnswer::Refused(refusal); SIGN_BATCH_MAX], Vec::new())
        } else if self.local.write_wait() >= STALL {
            // The batch would only occupy a thread, while other nodes can sign it.
            (vec![busy(); items.len()], Vec::new())
        } else {
            self.answer(&coordinator, items, refill).await
        };
        if !answers.is_empty() && !is_bulk {
            let took = started.elapsed();
            self.metrics.sign_seconds.observe(took.as_secs_f64());
            self.bulk.pace.signed(clock::now(), took);
            self.log(request_ids, &answers, took);
        }
        SignReply { answers, commitments }
    }

    /// Takes a signature's path through the blocking threads, the state, the sealer and the audit log's writer.
    async fn probe(self: &Arc<Self>) -> Result<(), SignAnswer> {
        let turn = tokio::time::timeout(STALL, Arc::clone(&self.probes.passed).lock_owned());
        let mut passed = turn.await.map_err(|_| busy())?;
        if Probes::is_recent(*passed) {
            return Ok(());
        }
        let (service, started) = (Arc::clone(self), Instant::now());
        let probe = move || {
            service.state.view()?.time()?;
            service.local.probe()?;
            *passed = Some(started);
            anyhow::Ok(())
        };
        let outcome = blocking::run(probe).await.map_err(anyhow::Error::from).flatten();
        outcome.inspect_err(|error| tracing::debug!("a probe failed: {error:#}")).map_err(|_| busy())
    }

    /// Logs each document. The default level has those that are refused or slow, within a bound on their rate.
    fn log(&self, request_ids: Vec<Option<RequestId>>, answers: &[SignAnswer], took: Duration) {
        for (request_id, answer) in request_ids.into_iter().zip(answers) {
            let Some(request_id) = request_id else { continue };
            let (code, is_given) = match answer {
                SignAnswer::Refused(refusal) => (refusal.code(), false),
                SignAnswer::NotYet { reason, .. } => (not_yet_label(*reason).to_owned(), false),
                _ => ("share".to_owned(), true),
            };
            let seconds = took.as_secs_f64();
            if (!is_given || took >= SLOW_REQUEST) && self.logged.admits(clock::boot_millis().0 / 1000) {
                tracing::info!(%request_id, code, seconds, "a document got no share, or got it late");
            } else {
                tracing::debug!(%request_id, code, seconds, "answered a document");
            }
        }
    }

    /// Drops every nonce: after a clock jump, a restore, or before the node is confirmed again.
    pub fn drop_nonces(&self) {
        let mut pools = self.pools.lock();
        self.drops.fetch_add(1, Ordering::SeqCst);
        pools.drop_all();
        self.metrics.nonces_dropped.inc();
    }

    /// Drops nonces past their life and counts the rest.
    pub fn tick(&self) {
        let mut pools = self.pools.lock();
        pools.drop_expired(clock::boot_millis());
        self.metrics.nonces_unused.set(whole(pools.len()));
    }

    fn commitments(&self, coordinator: &Name, count: u16) -> Vec<FreshCommitments> {
        let count = usize::from(count).min(COMMITMENTS_PER_REPLY_MAX);
        if count == 0 || !self.gate.is_open() {
            return Vec::new();
        }
        let (maker, drops) = (self.pools.lock().maker(), self.drops.load(Ordering::SeqCst));
        // The curve arithmetic is outside the lock: only admitting and taking a nonce are serial.
        let pairs = AllCores
            .map_items((0..count).collect(), |_: usize| maker.make(1, &mut OsRng))
            .into_iter()
            .flatten()
            .collect();
        let mut pools = self.pools.lock();
        // Nonces that were made before a drop may also exist in a copy of this machine, so they are never used.
        if self.drops.load(Ordering::SeqCst) != drops || !self.gate.is_open() {
            return Vec::new();
        }
        pools.admit(clock::boot_millis(), coordinator, pairs)
    }

    /// Answers a batch in a single blocking task, because each switch between threads costs about as much as computing
    /// a share.
    async fn answer(
        self: &Arc<Self>,
        coordinator: &Name,
        items: Vec<SignItem>,
        refill: u16,
    ) -> (Vec<SignAnswer>, Vec<FreshCommitments>) {
        let (service, name, is_bulk) = (Arc::clone(self), coordinator.clone(), is_bulk(&items));
        let give = move || service.give(&name, items, refill);
        let given = if is_bulk { self.bulk.thread.run(give).await } else { blocking::run(give).await.ok() };
        let (answers, commitments) = given.unwrap_or_default();
        for answer in &answers {
            match answer {
                SignAnswer::CommittedShare { .. }
                | SignAnswer::Share(_)
                | SignAnswer::Part(_)
                | SignAnswer::Proof(_) => self.metrics.shares_given.inc(),
                SignAnswer::NotYet { reason, .. } => {
                    self.metrics.items_not_yet.with_label_values(&[not_yet_label(*reason)]).inc()
                }
                SignAnswer::Refused(refusal) => {
                    self.metrics.items_refused.with_label_values(&[refusal.code().as_str()]).inc()
                }
            }
        }
        (answers, commitments)
    }

    /// Checks the items, writes their audit entries, and then computes the shares. The public arithmetic and the new
    /// commitments are computed during the write.
    fn give(&self, coordinator: &Name, items: Vec<SignItem>, refill: u16) -> (Vec<SignAnswer>, Vec<FreshCommitments>) {
        let view = || self.state.view().map_err(|error| error.to_string());
        let (mut batch, writes) = self.giver().prepare(view, coordinator, items, clock::now(), clock::boot_millis());
        let meanwhile = || {
            self.giver().work_ahead(&mut batch);
            self.commitments(coordinator, refill)
        };
        let (outcomes, took, commitments) = self.local.record_while(writes, meanwhile);
        self.metrics.audit_seconds.observe(took.as_secs_f64());
        let outcomes = outcomes
            .inspect_err(|error| {
                // The store has logged its failure once, and the health page keeps saying it.
                if !matches!(error, LocalStoreError::Store(StoreError::Latched { .. })) {
                    let error = error as &dyn std::error::Error;
                    tracing::error!(error, "the audit log cannot be written; refusing to sign");
                }
            })
            .ok();
        let last = Mutex::new(None);
        let share = |credential, epoch| self.open_share(credential, epoch, &last);
        let answer = || self.giver().answer(batch, outcomes, clock::boot_millis, rand::random, share);
        (wiping_stack::<SIGNING_STACK_BYTES, _>(answer), commitments)
    }

    /// Records a single audit entry for a batch that was refused before any of its items was checked.
    async fn record_refused_batch(&self, coordinator: &Name, refusal: &Refusal) {
        let now = clock::now();
        if !self.refusals.admits(now.as_secs()) {
            return;
        }
        let event = AuditEvent::ShareRefused {
            request: None,
            credential: None,
            refusal: refusal.clone(),
            coordinator: coordinator.clone(),
        };
        if let Err(error) = self.local.record(vec![AuditWrite::plain(AuditEntry::new(now, event))]).await {
            tracing::error!(error = &error as &dyn std::error::Error, "a refusal cannot be recorded");
        }
    }

    /// Returns this node's share, or the answer to send instead. `last` caches the record that this batch unsealed
    /// last, because the documents of a batch mostly belong to one holder.
    fn open_share(
        &self,
        credential: CredentialId,
        epoch: Epoch,
        last: &Mutex<Option<Arc<ShareRecord>>>,
    ) -> Result<KeyShare, SignAnswer> {
        let same = last.lock().clone().filter(|record| (record.credential, record.epoch) == (credential, epoch));
        let record = same.map_or_else(|| self.unseal(credential, epoch).map(Arc::new), Ok)?;
        *last.lock() = Some(Arc::clone(&record));
        record.open().map_err(|_| SignAnswer::Refused(Refusal::ShareDamaged))
    }

    fn unseal(&self, credential: CredentialId, epoch: Epoch) -> Result<ShareRecord, SignAnswer> {
        match self.local.share_record(credential, epoch) {
            Ok(Some(record)) => Ok(record),
            Ok(None) => Err(SignAnswer::Refused(Refusal::ShareMissing)),
            Err(LocalStoreError::Locked) => Err(unconfirmed()),
            Err(error @ LocalStoreError::Share { .. }) => {
                tracing::error!(error = &error as &dyn std::error::Error, "a share is damaged");
                Err(SignAnswer::Refused(Refusal::ShareDamaged))
            }
            Err(error) => {
                tracing::error!(error = &error as &dyn std::error::Error, "cannot decrypt a share");
                Err(SignAnswer::Refused(Refusal::ShareMissing))
            }
        }
    }

    fn giver(&self) -> ShareIssuer<'_, AllCores> {
        let Self { node, gate, holds, pools, refusals, .. } = self;
        ShareIssuer { node: *node, gate, holds, pools, refusals, mapper: AllCores }
    }
}

const fn busy() -> SignAnswer {
    SignAnswer::NotYet { reason: NotYet::Busy, retry_after_millis: 1_000 }
}

fn request_id(item: &SignItem) -> Option<RequestId> {
    let SignWork::Document { request, .. } = &item.work else { return None };
    Some(RequestId::of_document(&request.request))
}

fn is_bulk(items: &[SignItem]) -> bool {
    !items.is_empty() && items.iter().all(|item| matches!(item.work, SignWork::KeyTest { .. }))
}

const fn not_yet_label(reason: NotYet) -> &'static str {
    match reason {
        NotYet::NonceUnknown => "nonce-unknown",
        NotYet::StateBehind => "state-behind",
        NotYet::Unconfirmed => "unconfirmed",
        NotYet::Busy => "busy",
        NotYet::ClockBehind => "clock-behind",
    }
}
