//! The node's status, and the reasons why it is not ready.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::task::JoinError;
use warifu_core::registry::{awaited_nodes, log_version};
use warifu_protocol::health::{Cause, LogVersion, NodeHealth, Reason, StorageFault};
use warifu_protocol::limits::LOG_AHEAD_MILLIS_MAX;
use warifu_protocol::wire::NodeStatus;
use warifu_protocol::{Checkpoint, Sha256};

use super::OrderService;
use super::stored_status::StoredStatus;
use crate::clock;
use crate::raft::RaftStatus;
use crate::store::StoreHealth;

impl OrderService {
    /// The status, for callers that run async code.
    ///
    /// # Errors
    /// When the process ends meanwhile.
    pub async fn ask_status(self: &Arc<Self>) -> Result<NodeStatus, JoinError> {
        let service = Arc::clone(self);
        crate::blocking::run(move || service.status()).await
    }

    /// The status with typed reasons and the holders of keys.
    ///
    /// # Errors
    /// When the process ends meanwhile.
    pub async fn ask_health(self: &Arc<Self>) -> Result<NodeHealth, JoinError> {
        let service = Arc::clone(self);
        crate::blocking::run(move || {
            let (status, reasons) = service.status_and_reasons();
            let (keys, refresh) = (service.context.state.key_groups(), service.context.metrics.refresh_progress());
            NodeHealth { status, reasons, keys, refresh: Some(refresh) }
        })
        .await
    }

    /// The version of the applied log, and the nodes that it waits for.
    pub(super) async fn ask_log_version(&self) -> anyhow::Result<LogVersion> {
        let state = self.context.state.clone();
        let read = move || {
            let view = state.view()?;
            Ok(LogVersion { in_use: log_version(&view)?, waits_for: awaited_nodes(&view)? })
        };
        crate::blocking::run(read).await?
    }

    pub(super) fn storage_faults(&self) -> BTreeSet<StorageFault> {
        self.context.metrics.storage_faults()
    }

    /// The reasons why this node is not ready; empty when it is.
    pub async fn ask_reasons(self: &Arc<Self>) -> Vec<String> {
        self.ask_status().await.map_or_else(|_| vec!["shutting down".to_owned()], |status| status.reasons)
    }

    /// The status. Reads the stores.
    #[must_use]
    pub fn status(&self) -> NodeStatus {
        self.status_and_reasons().0
    }

    /// Whether the node has raised an alarm.
    #[must_use]
    pub fn has_alarm(&self) -> bool {
        self.context.gate.alarm().is_some()
    }

    /// Why the node has stopped for good, if it has.
    pub(crate) fn stopped_for_good(&self) -> Option<String> {
        self.context.gate.stopped_for_good()
    }

    /// Why the node only waits, if its log is too old to serve from.
    pub(crate) fn waiting(&self) -> Option<String> {
        self.context.gate.waiting()
    }

    /// One reason for each store that takes no more writes.
    pub fn failed_stores(&self, raft: &RaftStatus) -> impl Iterator<Item = Reason> {
        let stores = [
            ("the local store", Cause::LocalStoreFailed, self.context.local.health()),
            ("the state store", Cause::LogStopped, self.context.state.health()),
            ("the raft log", Cause::LogStopped, raft.store.clone()),
        ];
        stores.into_iter().filter_map(|(what, cause, health)| match health {
            StoreHealth::Failed { reason } => Some(Reason {
                cause,
                text: format!("{what} has failed ({reason}); free or replace the disk and restart"),
            }),
            StoreHealth::Sound => None,
        })
    }

    fn status_and_reasons(&self) -> (NodeStatus, Vec<Reason>) {
        let raft = self.raft.status();
        let stored = self.stored_status.read(&self.context, &self.crls);
        let reasons = self.reasons(&raft, &stored);
        let status = NodeStatus {
            node: self.context.identity.node(),
            cluster: self.context.current.cluster().cluster,
            boot: self.context.gate.boot(),
            confirmed: self.context.gate.is_open(),
            reasons: reasons.iter().map(|reason| reason.text.clone()).collect(),
            leader: raft.leader,
            term: raft.term,
            applied: raft.applied.map_or(0, |position| position.index),
            last_log: raft.last_log_index.unwrap_or(0),
            now: clock::now(),
            audit: stored.audit.unwrap_or(Checkpoint { size: 0, root: Sha256::new([0; 32]) }),
            shares_given: self.context.metrics.shares_given.get(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        };
        (status, reasons)
    }

    fn reasons(&self, raft: &RaftStatus, stored: &StoredStatus) -> Vec<Reason> {
        let other = |text| Reason { cause: Cause::Other, text };
        // The other reasons follow from it, and would advise a restart.
        if let Some(text) = self.context.gate.stopped_for_good() {
            return vec![other(format!("ALARM: {text}"))];
        }
        let mut reasons: Vec<Reason> = self.context.gate.reasons().into_iter().map(other).collect();
        reasons.extend(raft.leaderless().map(str::to_owned).map(other));
        reasons.extend(self.context.local.kek_unwritable().map(|reason| {
            other(format!(
                "the key-encryption key is not writable, so no key can be rotated or destroyed; signing is not affected: {reason}"
            ))
        }));
        reasons.extend(self.failed_stores(raft));
        if let Some(reason) = &raft.failed {
            let text = format!("consensus has stopped ({reason}); restart the node");
            reasons.push(Reason { cause: Cause::LogStopped, text });
        }
        let applied = raft.applied.map_or(0, |position| position.index);
        reasons.extend(self.peer_watch.reasons(applied).into_iter().map(other));
        let now = clock::now();
        // By less it only puts documents off.
        if stored.log_time.is_some_and(|time| now.plus(LOG_AHEAD_MILLIS_MAX) < time) {
            reasons.push(Reason {
                cause: Cause::ClockBehindLog,
                text: "this machine's clock is behind the log".to_owned(),
            });
        }
        if let Some(known) = &stored.crls {
            let policy = &self.context.current.cluster().policy;
            reasons.extend(known.active.iter().filter_map(|of_ca| of_ca.trouble(policy, now)).map(other));
            for issuer in &known.missing {
                reasons.push(other(format!(
                    "there is no CRL of {issuer}; sessions with its certificates are refused until one is loaded"
                )));
            }
        }
        reasons
    }
}
