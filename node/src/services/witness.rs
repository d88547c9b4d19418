//! Witnessing, as [`warifu_core::audit`] describes it: this node has its own log cosigned, and cosigns those of others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use parking_lot::Mutex;
use warifu_core::audit::{Judgement, Round, judge};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{
    AuditEntry, AuditEvent, CheckpointOffer, ClusterRecord, CosignedCheckpoint, NodeId, WitnessAnswer, WitnessedLog,
};

use crate::base::clock;
use crate::disk::local::{LocalStore, LocalStoreError};
use crate::replicated::context::NodeContext;

/// The interval between rounds. A node could drop entries that are younger than this without being named.
const ROUND_INTERVAL: Duration = Duration::from_secs(60);
/// The pause before a round that failed is repeated, for example while the cluster starts.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The time for one witness in one round: two round trips and a disk write. A slower one is left out of the round.
const WITNESS_DEADLINE: Duration = Duration::from_secs(2);

/// Why this node has no cosigned checkpoint of its log.
#[derive(Debug, thiserror::Error)]
pub enum Unwitnessed {
    /// The node is starting, is shutting down or has raised an alarm.
    #[error("this node is not confirmed, so it does not sign checkpoints")]
    Unconfirmed,
    /// Too few witnesses have cosigned.
    #[error("fewer than {needed} other nodes cosigned the checkpoint; check that they are running and confirmed")]
    TooFew { needed: usize },
    /// The log is shorter than the requested size.
    #[error("the audit log has only {size} entries")]
    TooShort { size: u64 },
    /// The log cannot be read.
    #[error(transparent)]
    Store(#[from] LocalStoreError),
}

/// Collects and gives cosignatures.
pub struct WitnessService {
    context: NodeContext,
    latest: Mutex<Option<CosignedCheckpoint>>,
    /// The time of the latest cosigned checkpoint, or of the start.
    cosigned_at: Mutex<Instant>,
    /// Held during a round, because an older checkpoint that is offered after a newer one looks like a cut log.
    offering: tokio::sync::Mutex<()>,
    /// For each other node, a lock that is held from reading its record until the successor is stored.
    judging: Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>,
}

impl WitnessService {
    /// Creates the service of a node.
    #[must_use]
    pub fn new(context: NodeContext) -> Self {
        let (offering, judging) = Default::default();
        Self { context, latest: Mutex::new(None), cosigned_at: Mutex::new(Instant::now()), offering, judging }
    }

    /// Has the log cosigned at intervals. An unchanged log is offered too, so that witnesses can
    /// tell an idle node from one that avoids them.
    pub async fn run(self: Arc<Self>) {
        loop {
            let round = {
                let _turn = self.offering.lock().await;
                self.round().await
            };
            if let Err(error) = &round {
                tracing::debug!(error = error as &dyn std::error::Error, "the audit log was not cosigned");
            }
            tokio::time::sleep(if round.is_ok() { ROUND_INTERVAL } else { RETRY_INTERVAL }).await;
        }
    }

    /// Returns the latest cosigned checkpoint of this node's log since the node started.
    #[must_use]
    pub fn latest(&self) -> Option<CosignedCheckpoint> {
        self.latest.lock().clone()
    }

    /// Returns the time since the log was last cosigned, or since the node started.
    #[must_use]
    pub fn uncosigned_for(&self) -> Duration {
        self.cosigned_at.lock().elapsed()
    }

    /// Returns a cosigned checkpoint of at least `size` entries. Asks the witnesses if the latest one is smaller.
    ///
    /// # Errors
    /// When there is no such checkpoint and none can be made now.
    pub async fn cosigned(&self, size: u64) -> Result<CosignedCheckpoint, Unwitnessed> {
        let covering = || self.latest().filter(|latest| latest.checkpoint.size >= size);
        if let Some(latest) = covering() {
            return Ok(latest);
        }
        let _turn = self.offering.lock().await;
        let latest = match covering() {
            Some(latest) => latest,
            None => self.round().await?,
        };
        if latest.checkpoint.size < size {
            Err(Unwitnessed::TooShort { size: latest.checkpoint.size })
        } else {
            Ok(latest)
        }
    }

    /// Returns what this node knows of the logs that it has witnessed, including those of replaced stores. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn witnessed(&self) -> Result<Vec<WitnessedLog>, LocalStoreError> {
        Ok(self.context.local.witness_records()?.iter().map(|(log, record)| record.summary(*log)).collect())
    }

    /// Answers another node's offer.
    pub async fn handle(self: &Arc<Self>, from: NodeId, offer: CheckpointOffer) -> CeremonyReply {
        // Offers do not queue, so that a node that floods this one delays no other node's checkpoint.
        let lock = Arc::clone(self.judging.lock().entry(from).or_default());
        let Ok(turn) = lock.try_lock_owned() else { return CeremonyReply::NotYet };
        let service = Arc::clone(self);
        let judged = async move {
            let _turn = turn;
            service.witness(from, offer).await
        };
        // In a task of its own, so that a caller who hangs up cannot release the lock before the record is stored.
        match tokio::spawn(judged).await {
            Ok(Ok(Some(answer))) => CeremonyReply::Witness(answer),
            Ok(Err(error)) => {
                tracing::error!(%from, error = &error as &dyn std::error::Error, "cannot witness an audit log");
                CeremonyReply::NotYet
            }
            Ok(Ok(None)) | Err(_) => CeremonyReply::NotYet,
        }
    }

    async fn witness(&self, from: NodeId, offer: CheckpointOffer) -> Result<Option<WitnessAnswer>, Unwitnessed> {
        // An unconfirmed store may be an old copy, which has forgotten what it cosigned.
        if !self.context.gate.is_open() {
            return Ok(None);
        }
        let (cluster, now) = (self.context.current.cluster(), clock::now());
        let log = cluster.log_of(from);
        let records = self.read(LocalStore::witness_records).await?;
        let kept = records.iter().find(|(known, _)| *known == log).map(|(_, record)| record);
        let Some(Judgement { record, event, answer }) =
            judge(&self.context.identity, &cluster, (log, kept), offer, now)
        else {
            return Ok(None);
        };
        if let Some(AuditEvent::LogBroken { fault, .. }) = &event {
            tracing::error!(peer = %from, "ALARM: the audit log of {log} was {fault}; this node keeps signing");
        }
        if let Some(record) = record {
            self.context.local.keep_witnessed(log, &record, event.map(|event| AuditEntry::new(now, event))).await?;
        }
        Ok(Some(answer))
    }

    /// Offers the current checkpoint to all other nodes. The caller holds `offering`.
    async fn round(&self) -> Result<CosignedCheckpoint, Unwitnessed> {
        let NodeContext { identity, current, gate, .. } = &self.context;
        if !gate.is_open() {
            return Err(Unwitnessed::Unconfirmed);
        }
        let cluster = current.cluster();
        let round = Round::begin(identity, &cluster, self.read(LocalStore::checkpoint).await?);
        let round = Arc::new(Mutex::new(round.ok_or(Unwitnessed::Unconfirmed)?));
        let others = cluster.node_ids().into_iter().filter(|node| *node != identity.node());
        let asked = others.map(|node| tokio::time::timeout(WITNESS_DEADLINE, self.ask(node, &round, &cluster)));
        let outcomes: Result<(), Unwitnessed> = join_all(asked).await.into_iter().flatten().collect();
        let (alarm, cosigned) = {
            let round = round.lock();
            (round.alarm(), round.cosigned(&cluster))
        };
        if let Some(text) = alarm {
            tracing::error!(text, "ALARM: this node has stopped signing");
            gate.raise_alarm(text.clone());
            self.context.local.record_event(AuditEvent::Alarm { text }).await?;
            return Err(Unwitnessed::Unconfirmed);
        }
        let Some(cosigned) = cosigned else {
            outcomes?;
            return Err(Unwitnessed::TooFew { needed: cluster.witnesses_needed() });
        };
        *self.latest.lock() = Some(cosigned.clone());
        *self.cosigned_at.lock() = Instant::now();
        Ok(cosigned)
    }

    async fn ask(
        &self,
        witness: NodeId,
        round: &Arc<Mutex<Round>>,
        cluster: &Arc<ClusterRecord>,
    ) -> Result<(), Unwitnessed> {
        let mut next = Some(round.lock().offer());
        while let Some(offer) = next {
            let reply = self.context.ask_peer(witness, CeremonyCall::Witness(offer), WITNESS_DEADLINE).await;
            let Ok(CeremonyReply::Witness(answer)) = reply else { break };
            let (round, cluster) = (Arc::clone(round), Arc::clone(cluster));
            let hear = move |local: &LocalStore| {
                round.lock().hear(witness, answer, &cluster, |size, old| local.consistency_proof(size, old))
            };
            next = self.read(hear).await?;
        }
        Ok(())
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&LocalStore) -> Result<T, LocalStoreError> + Send + 'static,
    ) -> Result<T, Unwitnessed> {
        // The task fails only while the process ends.
        Ok(self.context.local.run_blocking(read).await.map_err(|_| Unwitnessed::Unconfirmed)??)
    }
}
