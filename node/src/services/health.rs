//! The node's status, and the reasons why it is not ready.

use std::sync::Arc;
use std::time::Duration;

use warifu_core::registry::{awaited_nodes, log_version};
use warifu_protocol::health::{Cause, LogVersion, NodeHealth, Reason};
use warifu_protocol::limits::LOG_AHEAD_MILLIS_MAX;
use warifu_protocol::wire::NodeStatus;
use warifu_protocol::{Checkpoint, Sha256};

use super::order::OrderService;
use super::stored_status::StoredStatus;
use crate::base::blocking;
use crate::base::clock;
use crate::disk::store::StoreHealth;
use crate::replicated::clock_doubt;
use crate::replicated::raft::RaftStatus;

/// The time for a read of the stores, well within the deadline of a call for the status. After it, the last read counts.
const READ_PATIENCE: Duration = Duration::from_millis(500);

impl OrderService {
    /// The status.
    pub async fn ask_status(self: &Arc<Self>) -> NodeStatus {
        self.ask_health().await.status
    }

    /// The status with typed reasons and the nodes that have shares of its keys.
    pub async fn ask_health(self: &Arc<Self>) -> NodeHealth {
        let service = Arc::clone(self);
        let read = move || service.stored_status.read(&service.context, &service.crls);
        let stored = self.last_status.refresh(READ_PATIENCE, read).await;
        let (status, reasons) = self.status_and_reasons(&stored);
        NodeHealth { status, reasons, keys: stored.keys, refresh: Some(self.context.metrics.refresh_progress()) }
    }

    /// The version of the applied log, and the nodes that it waits for.
    pub(super) async fn ask_log_version(&self) -> anyhow::Result<LogVersion> {
        let state = self.context.state.clone();
        let read = move || {
            let view = state.view()?;
            Ok(LogVersion { in_use: log_version(&view)?, waits_for: awaited_nodes(&view)? })
        };
        blocking::run(read).await?
    }

    /// What refuses only some holders, as of the last status.
    pub(crate) fn remarks(&self) -> Vec<String> {
        self.last_status.get().crls.map(|crls| crls.refusals(clock::now()).to_some).unwrap_or_default()
    }

    /// The time by which the log is ahead of the clock, as of the last status.
    pub(crate) fn log_ahead(&self) -> Duration {
        Duration::from_millis(self.last_status.get().log_time.map_or(0, |time| time.0.saturating_sub(clock::now().0)))
    }

    /// Why the node has stopped for good, if it has.
    pub(crate) fn stopped_for_good(&self) -> Option<String> {
        self.context.gate.stopped_for_good()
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

    fn status_and_reasons(&self, stored: &StoredStatus) -> (NodeStatus, Vec<Reason>) {
        let raft = self.raft.status();
        let reasons = self.reasons(&raft, stored);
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
            now: clock::wall(),
            audit: stored.audit.clone().unwrap_or(Checkpoint { size: 0, root: Sha256::new([0; 32]) }),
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
        let mut reasons = Vec::from_iter(self.disks.reasons());
        // A node whose store is stalled does not learn who leads.
        let leaderless = raft.leaderless().filter(|_| reasons.iter().all(|reason| reason.cause == Cause::Other));
        // A doubted clock stops logins too, because the node dates no entry.
        let doubt = clock::doubt().map(clock_doubt::describe);
        reasons.extend(self.context.gate.reasons().into_iter().map(|text| Reason {
            cause: if doubt.as_ref() == Some(&text) { Cause::ClockBehindLog } else { Cause::Other },
            text,
        }));
        reasons.extend(leaderless.map(str::to_owned).map(other));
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
        // A smaller lead of the log only delays documents, so it is not reported.
        if stored.log_time.is_some_and(|time| now.plus(LOG_AHEAD_MILLIS_MAX) < time) {
            reasons.push(Reason {
                cause: Cause::ClockBehindLog,
                text: "this machine's clock is behind the log; see runbooks/clock-behind.md".to_owned(),
            });
        }
        if let Some(known) = &stored.crls {
            reasons.extend(known.refusals(now).to_all.into_iter().map(other));
        }
        reasons
    }
}
