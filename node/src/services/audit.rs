//! Auditors' calls: each is authorized, recorded in the audit log, and then answered under the node's signature.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rand_core::{OsRng, RngCore as _};
use tokio::sync::Semaphore;
use warifu_archive::AuditLog as _;
use warifu_archive::query::{self, Examination, IndexedLog, LogView};
use warifu_core::audit::open_cosigned;
use warifu_core::directory::{due_page, key_histories, keys_of_credentials, known_key};
use warifu_core::registry::{self, Registry as _};
use warifu_core::site::QueryGuard;
use warifu_protocol::audit_query::{
    AuditAnswer, AuditCall, AuditRefusal, AuditReply, CallBody, ExaminedLog, LogId, SignedCall, SiteFacts, Sought,
    Testimony,
};
use warifu_protocol::printable::error_chain;
use warifu_protocol::wire::OrderReply;
use warifu_protocol::{AuditEvent, Challenge, Name, NodeSigned, PeerId, chain_hash};

use super::order::OrderService;
use super::refusals::Refusals;
use super::search_index::SearchedLogs;
use super::witness::WitnessService;
use crate::base::{blocking, clock};
use crate::disk::local::LocalStore;
use crate::replicated::context::NodeContext;

/// Calls that are worked on at once. Further ones wait for [`QUEUE_DEADLINE`], and are then refused as busy.
const WORKING_MAX: usize = 4;
const QUEUE_DEADLINE: Duration = Duration::from_secs(3);
/// The time that a call spends on indexing new entries. After it the answer says how far the index reaches.
const CATCH_UP_DEADLINE: Duration = Duration::from_secs(2);

/// Answers auditors' calls.
pub struct AuditService {
    context: NodeContext,
    orders: Arc<OrderService>,
    witness: Arc<WitnessService>,
    refusals: Arc<Refusals>,
    logs: Arc<SearchedLogs>,
    /// The provider of the key-encryption key.
    kek: &'static str,
    guard: Mutex<QueryGuard>,
    working: Arc<Semaphore>,
}

impl AuditService {
    pub(crate) fn new(
        context: NodeContext,
        orders: Arc<OrderService>,
        witness: Arc<WitnessService>,
        refusals: Arc<Refusals>,
        logs: Arc<SearchedLogs>,
        kek: &'static str,
    ) -> Self {
        let mut challenge = [0; Challenge::LEN];
        OsRng.fill_bytes(&mut challenge);
        let guard = Mutex::new(QueryGuard::new(context.identity.node(), Challenge::new(challenge)));
        Self { context, orders, witness, refusals, logs, kek, guard, working: Arc::new(Semaphore::new(WORKING_MAX)) }
    }

    /// Answers a call that a coordinator relays. A node answers even while it may not sign, because that is when
    /// auditors need it.
    pub async fn answer(self: &Arc<Self>, coordinator: Name, signed: SignedCall) -> NodeSigned<AuditAnswer> {
        let digest = signed.digest();
        let result = match self.admit(coordinator, signed).await {
            Ok(call) => self.carry_out(call).await,
            Err(refusal) => Err(refusal),
        };
        self.context.identity.sign(AuditAnswer::new(digest, self.context.current.cluster().roster_version, &result))
    }

    /// Authorizes a call, and records it or its refusal durably.
    async fn admit(self: &Arc<Self>, coordinator: Name, signed: SignedCall) -> Result<AuditCall, AuditRefusal> {
        let (service, signed) = (Arc::clone(self), Arc::new(signed));
        let checked = Arc::clone(&signed);
        let admitted = blocking::run(move || {
            let state = service.context.state.view().map_err(failed)?;
            service.guard.lock().admit(&state, clock::now(), &checked)
        });
        match admitted.await.map_err(failed)? {
            Ok(call) => {
                let asker = signed.grant.grant.asker.clone();
                let event = AuditEvent::Queried { asker, what: call.to_string(), call: signed.digest(), coordinator };
                self.context.local.record_event(event).await.map_err(failed)?;
                Ok(call)
            }
            Err(refusal) => {
                // Every asker's first call only fetches the challenge.
                let is_greeting = matches!(refusal, AuditRefusal::ChallengeNeeded { .. })
                    && CallBody::decode(&signed.body)
                        .is_some_and(|body| !body.challenges.contains_key(&self.context.identity.node()));
                if !is_greeting {
                    self.refusals.query(PeerId::Coordinator(coordinator), &signed, &refusal).await;
                }
                Err(refusal)
            }
        }
    }

    async fn carry_out(self: &Arc<Self>, call: AuditCall) -> Result<AuditReply, AuditRefusal> {
        match call {
            AuditCall::Search { filter, records, limit, after } => {
                self.with_logs(move |logs| Ok(query::search(logs, &filter, records, limit, &after))).await
            }
            AuditCall::Count { from, to, bucket_millis } => {
                self.with_logs(move |logs| query::count(logs, from, to, bucket_millis)).await
            }
            AuditCall::Prove { log, positions } => self.prove(log, positions).await,
            AuditCall::State(read) => match self.orders.read(read).await {
                OrderReply::View(view) => Ok(AuditReply::View(view)),
                _ => Err(AuditRefusal::Failed { reason: "the registry cannot be read".to_owned() }),
            },
            AuditCall::Facts => self.work(Self::facts).await,
            AuditCall::Examine { sought, margin_millis } => self.examine(sought, margin_millis).await,
            AuditCall::LastSignatures(credentials) => {
                self.with_logs(move |logs| query::last_signatures(logs, &credentials)).await
            }
            AuditCall::Keys { after } => {
                self.work(move |service| {
                    let state = service.context.state.view().map_err(failed)?;
                    keys_of_credentials(&state, after).map(AuditReply::Keys).map_err(failed)
                })
                .await
            }
            AuditCall::Due(asked) => {
                self.work(move |service| {
                    let read = service.context.state.with_index(|state, index| due_page(state, index, &asked));
                    let indexing =
                        || AuditRefusal::Failed { reason: "it is still building its search index".to_owned() };
                    read.map_err(failed)?.map_err(failed)?.map(AuditReply::Due).ok_or_else(indexing)
                })
                .await
            }
            AuditCall::Histories { after } => {
                self.work(move |service| {
                    key_histories(&service.context.state.view().map_err(failed)?, after)
                        .map(AuditReply::Histories)
                        .map_err(failed)
                })
                .await
            }
        }
    }

    async fn prove(self: &Arc<Self>, id: LogId, positions: Vec<u64>) -> Result<AuditReply, AuditRefusal> {
        let size = positions.iter().max().map_or(0, |last| last.saturating_add(1));
        let is_own = id == self.context.current.cluster().log_of(self.context.identity.node());
        let fresh = if is_own { Some(self.witness.cosigned(size).await) } else { None };
        self.work(move |service| {
            let found = service.logs.all().into_iter().find(|(log, _)| log.id() == id);
            let (log, archive) =
                found.ok_or_else(|| AuditRefusal::Failed { reason: format!("it has no log of {id}") })?;
            let stored = || archive.latest_checkpoint().map_err(failed);
            let cosigned = match fresh {
                Some(Ok(cosigned)) => Some((cosigned.checkpoint.size, cosigned.note)),
                Some(Err(error)) => Some(stored()?.filter(|(stored, _)| *stored >= size).ok_or_else(|| failed(error))?),
                None => stored()?,
            };
            query::prove(&log, cosigned, &positions)
        })
        .await
    }

    async fn examine(self: &Arc<Self>, sought: Vec<Sought>, margin_millis: u64) -> Result<AuditReply, AuditRefusal> {
        let now = clock::now();
        let size = self.context.local.run_blocking(LocalStore::positions).await.map_err(failed)?.map_err(failed)?.end;
        let fresh = self.witness.cosigned(size).await.ok().map(|cosigned| cosigned.note);
        self.work(move |service| {
            let NodeContext { identity, state, gate, .. } = &service.context;
            let (state, start) = (state.view().map_err(failed)?, Instant::now());
            let cluster = state.cluster().map_err(failed)?;
            let erased_through = registry::retention(&state).map_err(failed)?.log_erased_through;
            let mut logs = Vec::new();
            for (log, archive) in service.logs.all() {
                let is_own = log.id() == cluster.log_of(identity.node());
                let checkpoint = if is_own {
                    fresh.clone()
                } else {
                    archive.latest_checkpoint().ok().flatten().map(|(_, note)| note)
                };
                let cosigned = checkpoint
                    .as_ref()
                    .and_then(|note| open_cosigned(note, &cluster).ok())
                    .filter(|opened| opened.log == log.id());
                let erased_through = erased_through.max(archive.retention().map_err(failed)?.log_erased_through);
                let asked = Examination {
                    sought: &sought,
                    margin_millis,
                    now,
                    cosigned: cosigned.as_ref(),
                    erased_through,
                    is_confirmed: gate.is_open(),
                };
                log.catch_up(&state, || start.elapsed() < CATCH_UP_DEADLINE / 2);
                let findings = log.examine(&asked, || start.elapsed() < CATCH_UP_DEADLINE);
                let erased = log.log().positions().map_or(0, |positions| positions.start);
                logs.push(ExaminedLog { log: log.id(), checkpoint: cosigned.and(checkpoint), erased, findings });
            }
            let keys = sought.iter().map(|one| known_key(&state, one.key)).collect::<Result<_, _>>().map_err(failed)?;
            let chain = chain_hash(cluster.cluster, &state.roster_orders(0, usize::MAX).map_err(failed)?);
            Ok(AuditReply::Testimony(
                identity.sign(Testimony { chain, at: now, margin_millis, sought, keys, logs }).into(),
            ))
        })
        .await
    }

    fn facts(&self) -> Result<AuditReply, AuditRefusal> {
        let NodeContext { identity, current, state, local, gate, .. } = &self.context;
        let log = current.cluster().log_of(identity.node());
        let own = self.logs.all().into_iter().find(|(own, _)| own.id() == log);
        Ok(AuditReply::Facts(Box::new(SiteFacts {
            log,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            now: clock::now(),
            kek: self.kek.to_owned(),
            alarm: gate.alarm(),
            indexed: own.and_then(|(own, _)| own.indexed().ok()).unwrap_or_default(),
            retention: registry::retention(&state.view().map_err(failed)?).map_err(failed)?,
            archive: local.archive_status().map_err(failed)?,
            cosigned: self.witness.latest(),
            witnessed: self.witness.witnessed().map_err(failed)?,
        })))
    }

    /// Brings the indexes up to date, and runs `answer` on them.
    async fn with_logs(
        self: &Arc<Self>,
        answer: impl FnOnce(&[LogView<'_>]) -> Result<AuditReply, AuditRefusal> + Send + 'static,
    ) -> Result<AuditReply, AuditRefusal> {
        self.work(move |service| {
            let (state, start) = (service.context.state.view().map_err(failed)?, Instant::now());
            let logs: Vec<Arc<IndexedLog>> = service.logs.all().into_iter().map(|(log, _)| log).collect();
            let views: Vec<_> =
                logs.iter().map(|log| log.catch_up(&state, || start.elapsed() < CATCH_UP_DEADLINE)).collect();
            answer(&views)
        })
        .await
    }

    /// Runs `work` at a lower priority than signing.
    async fn work(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<AuditReply, AuditRefusal> + Send + 'static,
    ) -> Result<AuditReply, AuditRefusal> {
        let waited = tokio::time::timeout(QUEUE_DEADLINE, Arc::clone(&self.working).acquire_owned()).await;
        let (Ok(Ok(permit)), service) = (waited, Arc::clone(self)) else { return Err(AuditRefusal::Busy) };
        let working = blocking::run_behind_signing(move || {
            let _permit = permit;
            work(&service)
        });
        working.await.map_err(failed)?
    }
}

fn failed(error: impl std::error::Error) -> AuditRefusal {
    AuditRefusal::Failed { reason: error_chain(&error) }
}
