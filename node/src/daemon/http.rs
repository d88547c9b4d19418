//! `/metrics`, `/healthz` and `/readyz`, in plain HTTP on an address of their own.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use warifu_core::registry::{Registry as _, consent_rule, inbox_used_percent};
use warifu_core::site::DurableFile;
use warifu_core::site::gate::Drain;
use warifu_daemon::connections::Port;
use warifu_daemon::health;
use warifu_metrics::whole;
use warifu_protocol::limits::CRLS_MAX;
use warifu_protocol::wire::NodeStatus;
use warifu_protocol::{NodeId, WitnessedLog};

use crate::base::clock;
use crate::base::last_read::LastRead;
use crate::replicated::context::NodeContext;
use crate::services::crls::CrlSummary;
use crate::services::order::OrderService;
use crate::services::witness::WitnessService;

/// The maximum number of scheduled events that the pending gauges count; more are shown as this number.
const PENDING_COUNTED_MAX: usize = 10_000;

/// The time for the reads of a scrape. After it, their gauges stay as they were.
const READ_PATIENCE: Duration = Duration::from_secs(1);

/// What a scrape reads for the gauges that it resets. A field is `None` if it could not be read.
#[derive(Clone, Default)]
pub(crate) struct Stored {
    crls: Option<Arc<CrlSummary>>,
    witnessed: Option<Vec<WitnessedLog>>,
}

/// The data that the pages show.
pub(crate) struct Pages {
    pub(crate) stored: LastRead<Stored>,
    /// The port of the pages.
    pub(crate) port: Arc<Port>,
    pub(crate) context: NodeContext,
    pub(crate) orders: Arc<OrderService>,
    pub(crate) witness: Arc<WitnessService>,
    /// The directory of the stores.
    pub(crate) data: PathBuf,
    /// The directory of the audit archive.
    pub(crate) archive: PathBuf,
}

/// The three pages.
pub(crate) fn router(pages: Arc<Pages>) -> Router {
    health::pages(get(readyz), get(metrics)).with_state(pages)
}

async fn readyz(State(pages): State<Arc<Pages>>) -> Response {
    health::readiness(&pages.orders.ask_status().await.reasons, &pages.orders.remarks())
}

async fn metrics(State(pages): State<Arc<Pages>>) -> Response {
    let reader = Arc::clone(&pages);
    let stored = pages.stored.refresh(READ_PATIENCE, move || reader.read_stores());
    let (status, stored) = tokio::join!(pages.orders.ask_status(), stored);
    health::metrics(pages.context.metrics.render(|| pages.update_gauges(&status, &stored)))
}

impl Pages {
    /// Sets the gauges that need no disk.
    fn update_gauges(&self, status: &NodeStatus, stored: &Stored) {
        let raft = self.orders.raft.status();
        let metrics = &self.context.metrics;
        let cluster = self.context.current.cluster();
        metrics.cluster_nodes.set(whole(cluster.nodes.len()));
        metrics.cluster_threshold.set(cluster.threshold.0.into());
        metrics.raft_leader.set(i64::from(raft.is_leader));
        metrics.raft_leader_known.set(i64::from(raft.leader.is_some()));
        metrics.raft_term.set(whole(raft.term));
        metrics.members_changing.set(i64::from(!self.orders.work().is_settled()));
        metrics.confirmed.set(i64::from(status.confirmed));
        metrics.stores_failed.set(whole(self.orders.failed_stores(&raft).count()));
        metrics.alarm.set(i64::from(self.context.gate.alarm().is_some()));
        metrics.audit_entries.set(whole(status.audit.size));
        metrics.roster_revision.set(whole(cluster.revision()));
        metrics.clock_doubted.set(clock::doubt().is_some().into());
        metrics.log_ahead.set(whole(self.orders.log_ahead().as_secs()));
        metrics.draining.set((self.context.gate.drain() == Drain::Done).into());
        metrics.checkpoint_age.set(whole(self.witness.uncosigned_for().as_secs()));
        metrics.connections.set([("metrics", &*self.port)]);
        for file in DurableFile::ALL {
            metrics.write_wait.with_label_values(&[file.label()]).set(self.orders.disks.waited(file).as_secs_f64());
        }
        if let Some(crls) = &stored.crls {
            self.update_crl_gauges(crls);
        }
        if let Some(witnessed) = &stored.witnessed {
            self.update_witness_gauges(witnessed, status.node);
        }
        self.update_link_gauges();
    }

    /// Sets the gauges that need a disk and no reset, and returns what the others need. Blocks.
    fn read_stores(&self) -> Stored {
        let (NodeContext { metrics, local, state, .. }, cluster) = (&self.context, self.context.current.cluster());
        metrics.limit_used.with_label_values(&["snapshot"]).set(whole(self.orders.raft.snapshot_used_percent()));
        if let Ok(count) = local.share_count() {
            metrics.shares_stored.set(whole(count));
        }
        if let Ok(damaged) = local.damaged_shares() {
            metrics.shares_damaged.set(whole(damaged.len()));
        }
        if let Ok(lacks_backup) = local.lacks_backup() {
            metrics.backup_missing.set(lacks_backup.into());
        }
        if let Ok(Some(time)) = local.backup_time() {
            let seconds = clock::now().0.saturating_sub(time.0) / 1000;
            metrics.backup_age.with_label_values::<&str>(&[]).set(whole(seconds));
        }
        if let Ok(kek) = local.kek_status() {
            metrics.kek_unlocked.set(i64::from(kek.unlocked));
            metrics.kek_writable.set(i64::from(kek.unlocked && kek.unwritable.is_none()));
            metrics.kek_generation.set(kek.current.map_or(0, |generation| i64::from(generation.0)));
            metrics.kek_records_left.set(whole(kek.records_left));
            metrics.kek_retired.set(whole(kek.retired.len()));
            metrics.kek_awaits_daily_point.set(local.awaits_daily_point(local.moment()).unwrap_or(false).into());
        }
        if let Ok(view) = state.view() {
            metrics.replacements_need_consent.set(consent_rule(&view).is_ok_and(|rule| rule.holds).into());
            metrics.strict.set(view.cluster().is_ok_and(|applied| applied.is_strict()).into());
            let inbox = cluster.officers.iter().filter_map(|officer| inbox_used_percent(&view, &officer.id).ok());
            metrics.limit_used.with_label_values(&["inbox"]).set(whole(inbox.max().unwrap_or(0)));
            let counted = |pending: Result<usize, _>| whole(pending.unwrap_or(0));
            metrics.bindings_pending.set(counted(view.pending_bindings(PENDING_COUNTED_MAX)));
            metrics.destructions_pending.set(counted(view.pending_destructions(PENDING_COUNTED_MAX)));
        }
        self.update_disk_gauges();
        let crls = state.view().ok().and_then(|view| self.orders.crls.look(&view).ok());
        Stored { crls, witnessed: self.witness.witnessed().ok() }
    }

    fn update_link_gauges(&self) {
        let (comparisons, metrics) = (self.orders.peer_watch.comparisons(), &self.context.metrics);
        metrics.links.set(comparisons.iter().map(|(node, _)| (*node, self.context.peers.link(*node))));
        metrics.link_up.reset();
        metrics.link_lag.reset();
        metrics.link_clock_offset.reset();
        for (node, comparison) in comparisons {
            let peer = [node.to_string()];
            metrics.link_up.with_label_values(&peer).set(comparison.is_some().into());
            if let Some(comparison) = comparison {
                metrics.link_lag.with_label_values(&peer).set(comparison.lag_millis as f64 / 1000.0);
                metrics.link_clock_offset.with_label_values(&peer).set(comparison.clock_offset_millis as f64 / 1000.0);
            }
        }
    }

    fn update_disk_gauges(&self) {
        let metrics = &self.context.metrics;
        for (directory, path) in [("data", &self.data), ("archive", &self.archive)] {
            // The archive's directory is created with its first segment.
            if let Some(disk) = path.ancestors().find_map(|path| rustix::fs::statvfs(path).ok()) {
                let bytes = |blocks: u64| whole(blocks.saturating_mul(disk.f_frsize));
                metrics.disk_available.with_label_values(&[directory]).set(bytes(disk.f_bavail));
                metrics.disk_size.with_label_values(&[directory]).set(bytes(disk.f_blocks));
            }
        }
        for (store, file) in [("local", "local.redb"), ("state", "state.redb"), ("raft", "raft/raft.redb")] {
            if let Ok(file) = self.data.join(file).metadata() {
                metrics.store_bytes.with_label_values(&[store]).set(whole(file.len()));
            }
        }
    }

    /// Shows only the logs of the other nodes' current stores, so that replacing a store ends its alerts.
    fn update_witness_gauges(&self, witnessed: &[WitnessedLog], own: NodeId) {
        let (cluster, now, metrics) = (self.context.current.cluster(), clock::now(), &self.context.metrics);
        metrics.log_broken.reset();
        metrics.log_witnessed_seconds.reset();
        for node in cluster.node_ids().into_iter().filter(|node| *node != own) {
            let (known, peer) = (witnessed.iter().find(|known| known.log == cluster.log_of(node)), node.to_string());
            let age = known.and_then(|known| i64::try_from(now.0.saturating_sub(known.at.0) / 1000).ok());
            metrics.log_witnessed_seconds.with_label_values(&[&peer]).set(age.unwrap_or(-1));
            if let Some(fault) = known.and_then(|known| known.broken) {
                metrics.log_broken.with_label_values(&[peer.as_str(), fault.label()]).set(1);
            }
        }
    }

    /// A CA with several lists is as fresh as the first of them that goes stale; one whose lists were dropped shows no
    /// more.
    fn update_crl_gauges(&self, crls: &CrlSummary) {
        let now = clock::now();
        let metrics = &self.context.metrics;
        let gauges = [&metrics.crl_fresh_seconds, &metrics.crls, &metrics.crls_stale];
        gauges.iter().for_each(|gauge| gauge.reset());
        metrics.crl_missing.reset();
        for (_, of_key) in crls.issuers.keys() {
            let Some(first) = of_key.first_to_end() else {
                metrics.crl_missing.with_label_values(&[&of_key.name]).set(1);
                continue;
            };
            let left = whole(first.fresh_until.0).saturating_sub(whole(now.0)) / 1000;
            let values = [left, whole(of_key.lists.len()), whole(of_key.stale(now))];
            gauges.iter().zip(values).for_each(|(gauge, value)| gauge.with_label_values(&[&of_key.name]).set(value));
        }
        metrics.limit_used.with_label_values(&["crls"]).set(100 * whole(crls.active) / i64::from(CRLS_MAX));
    }
}
