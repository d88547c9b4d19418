//! `/metrics`, `/healthz` and `/readyz`, in plain HTTP on an address of their own.

use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use warifu_core::registry::{Registry as _, consent_rule, inbox_used_percent};
use warifu_daemon::health;
use warifu_metrics::whole;
use warifu_protocol::limits::CRLS_MAX;
use warifu_protocol::transport::PeerClient;
use warifu_protocol::{NodeId, WitnessedLog};

use crate::clock;
use crate::cluster::current::CurrentCluster;
use crate::local::LocalStore;
use crate::metrics::NodeMetrics;
use crate::replicated::NodeRaft;
use crate::service::{CrlsOfCa, Freshness, OrderService, WitnessService};
use crate::state::StateDatabase;

/// The maximum number of scheduled events that the pending gauges count; more are shown as this number.
const PENDING_COUNTED_MAX: usize = 10_000;

/// The data that the pages show.
pub struct Pages {
    /// Metrics to render.
    pub metrics: NodeMetrics,
    /// For readiness.
    pub orders: Arc<OrderService>,
    /// For gauges.
    pub local: Arc<LocalStore>,
    /// For gauges.
    pub state: StateDatabase,
    /// For gauges.
    pub raft: NodeRaft,
    /// Tells how old a CRL may be.
    pub current: Arc<CurrentCluster>,
    /// For gauges.
    pub witness: Arc<WitnessService>,
    /// Measures the links.
    pub peers: PeerClient,
    /// The directory of the stores.
    pub data: PathBuf,
    /// The directory of the audit archive.
    pub archive: PathBuf,
}

/// The three pages.
pub fn router(pages: Arc<Pages>) -> Router {
    health::pages(get(readyz), get(metrics)).with_state(pages)
}

async fn readyz(State(pages): State<Arc<Pages>>) -> Response {
    health::readiness(&pages.orders.ask_reasons().await, &[])
}

async fn metrics(State(pages): State<Arc<Pages>>) -> Response {
    match crate::blocking::run(move || pages.metrics.render(|| pages.update_gauges())).await {
        Ok(text) => health::metrics(text),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

impl Pages {
    fn update_gauges(&self) {
        let raft = self.raft.status();
        let metrics = &self.metrics;
        let cluster = self.current.cluster();
        metrics.cluster_nodes.set(whole(cluster.nodes.len()));
        metrics.cluster_threshold.set(cluster.threshold.0.into());
        metrics.raft_leader.set(i64::from(raft.is_leader));
        metrics.raft_leader_known.set(i64::from(raft.leader.is_some()));
        metrics.raft_term.set(whole(raft.term));
        metrics.limit_used.with_label_values(&["snapshot"]).set(whole(self.raft.snapshot_used_percent()));
        metrics.members_changing.set(i64::from(!self.orders.work().is_settled()));
        let status = self.orders.status();
        metrics.confirmed.set(i64::from(status.confirmed));
        metrics.stores_failed.set(whole(self.orders.failed_stores(&raft).count()));
        metrics.alarm.set(i64::from(self.orders.has_alarm()));
        metrics.audit_entries.set(whole(status.audit.size));
        if let Ok(count) = self.local.share_count() {
            metrics.shares_stored.set(whole(count));
        }
        if let Ok(damaged) = self.local.damaged_shares() {
            metrics.shares_damaged.set(whole(damaged.len()));
        }
        if let Ok(lacks_backup) = self.local.lacks_backup() {
            metrics.backup_missing.set(lacks_backup.into());
        }
        if let Ok(Some(time)) = self.local.backup_time() {
            let seconds = clock::now().0.saturating_sub(time.0) / 1000;
            metrics.backup_age.with_label_values::<&str>(&[]).set(whole(seconds));
        }
        metrics.checkpoint_age.set(whole(self.witness.uncosigned_for().as_secs()));
        if let Ok(kek) = self.local.kek_status() {
            metrics.kek_unlocked.set(i64::from(kek.unlocked));
            metrics.kek_writable.set(i64::from(kek.unlocked && kek.unwritable.is_none()));
            metrics.kek_generation.set(kek.current.map_or(0, |generation| i64::from(generation.0)));
            metrics.kek_records_left.set(whole(kek.records_left));
            metrics.kek_retired.set(whole(kek.retired.len()));
            metrics.kek_awaits_daily_point.set(self.local.awaits_daily_point(clock::now()).unwrap_or(false).into());
        }
        if let Ok(view) = self.state.view() {
            metrics.replacements_need_consent.set(consent_rule(&view).is_ok_and(|rule| rule.holds).into());
            metrics.strict.set(view.cluster().is_ok_and(|applied| applied.is_strict()).into());
            let inbox = cluster.officers.iter().filter_map(|officer| inbox_used_percent(&view, &officer.id).ok());
            metrics.limit_used.with_label_values(&["inbox"]).set(whole(inbox.max().unwrap_or(0)));
            let counted = |pending: Result<usize, _>| whole(pending.unwrap_or(0));
            metrics.bindings_pending.set(counted(view.pending_bindings(PENDING_COUNTED_MAX)));
            metrics.destructions_pending.set(counted(view.pending_destructions(PENDING_COUNTED_MAX)));
        }
        if let Some(crls) = self.state.view().ok().and_then(|view| self.orders.crls.look(&view).ok()) {
            metrics.crl_missing.reset();
            crls.missing.iter().for_each(|issuer| metrics.crl_missing.with_label_values(&[issuer]).set(1));
            self.update_crl_gauges(&crls.active);
        }
        if let Ok(witnessed) = self.witness.witnessed() {
            self.update_witness_gauges(&witnessed, status.node);
        }
        self.update_link_gauges();
        self.update_disk_gauges();
    }

    fn update_link_gauges(&self) {
        let (comparisons, metrics) = (self.orders.peer_watch.comparisons(), &self.metrics);
        metrics.links.set(comparisons.iter().map(|(node, _)| (*node, self.peers.link(*node))));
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
        let metrics = &self.metrics;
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
        let (cluster, now, metrics) = (self.current.cluster(), clock::now(), &self.metrics);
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
    fn update_crl_gauges(&self, crls: &[CrlsOfCa]) {
        let now = clock::now();
        let policy = &self.current.cluster().policy;
        let metrics = &self.metrics;
        let gauges = [&metrics.crl_fresh_seconds, &metrics.crls, &metrics.crls_stale];
        gauges.iter().for_each(|gauge| gauge.reset());
        let mut all = 0;
        for of_ca in crls {
            let Freshness { count, stale, until } = of_ca.look(policy, now);
            let left = whole(until.0).saturating_sub(whole(now.0)) / 1000;
            let values = [left, whole(count), whole(stale)];
            gauges.iter().zip(values).for_each(|(gauge, value)| gauge.with_label_values(&[&of_ca.issuer]).set(value));
            all += whole(count);
        }
        metrics.limit_used.with_label_values(&["crls"]).set(100 * all / i64::from(CRLS_MAX));
    }
}
