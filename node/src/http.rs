//! `/metrics`, `/healthz` and `/readyz`, in plain HTTP on an address of their own.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use warifu_core::registry::{Registry as _, crls_missing};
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
}

/// The three pages.
pub fn router(pages: Arc<Pages>) -> Router {
    Router::new()
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(pages)
}

async fn healthz() -> &'static str {
    "ok\n"
}

async fn readyz(State(pages): State<Arc<Pages>>) -> Response {
    let reasons = pages.orders.ask_reasons().await;
    if reasons.is_empty() {
        (StatusCode::OK, "ready\n".to_owned()).into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, reasons.join("\n") + "\n").into_response()
    }
}

async fn metrics(State(pages): State<Arc<Pages>>) -> Response {
    let rendered = crate::blocking::run(move || {
        pages.update_gauges();
        pages.metrics.render()
    });
    match rendered.await {
        Ok(Ok(text)) => ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response(),
        Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

impl Pages {
    fn update_gauges(&self) {
        let raft = self.raft.status();
        let metrics = &self.metrics;
        let gauge = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        metrics.raft_leader.set(i64::from(raft.is_leader));
        metrics.raft_leader_known.set(i64::from(raft.leader.is_some()));
        metrics.raft_term.set(gauge(raft.term));
        metrics.members_changing.set(i64::from(!self.orders.work().is_settled()));
        let status = self.orders.status();
        metrics.confirmed.set(i64::from(status.confirmed));
        metrics.stores_failed.set(gauge(self.orders.failed_stores().count() as u64));
        metrics.alarm.set(i64::from(self.orders.has_alarm()));
        metrics.audit_entries.set(gauge(status.audit.size));
        if let Ok(count) = self.local.share_count() {
            metrics.shares_stored.set(gauge(count));
        }
        if let Ok(damaged) = self.local.damaged_shares() {
            metrics.shares_damaged.set(gauge(damaged.len() as u64));
        }
        if let Ok(lacks_backup) = self.local.lacks_backup() {
            metrics.backup_missing.set(lacks_backup.into());
        }
        if let Ok(kek) = self.local.kek_status() {
            metrics.kek_unlocked.set(i64::from(kek.unlocked));
            metrics.kek_writable.set(i64::from(kek.unlocked && kek.unwritable.is_none()));
            metrics.kek_generation.set(kek.current.map_or(0, |generation| i64::from(generation.0)));
            metrics.kek_records_left.set(gauge(kek.records_left));
            metrics.kek_retired.set(gauge(kek.retired.len() as u64));
        }
        if let Ok(view) = self.state.view() {
            let counted = |pending: Result<usize, _>| i64::try_from(pending.unwrap_or(0)).unwrap_or(i64::MAX);
            metrics.bindings_pending.set(counted(view.pending_bindings(PENDING_COUNTED_MAX)));
            metrics.destructions_pending.set(counted(view.pending_destructions(PENDING_COUNTED_MAX)));
        }
        if let Some(missing) = self.state.view().ok().and_then(|view| crls_missing(&view).ok()) {
            metrics.crl_missing.reset();
            missing.iter().for_each(|issuer| metrics.crl_missing.with_label_values(&[issuer]).set(1));
        }
        if let Some(crls) = self.state.view().ok().and_then(|view| self.orders.crls.look(&view).ok()) {
            self.update_crl_gauges(&crls);
        }
        if let Ok(witnessed) = self.witness.witnessed() {
            self.update_witness_gauges(&witnessed, status.node);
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
        let whole = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        for of_ca in crls {
            let Freshness { count, stale, until } = of_ca.look(policy, now);
            let left = whole(until.0).saturating_sub(whole(now.0)) / 1000;
            let values = [left, whole(count as u64), whole(stale as u64)];
            gauges.iter().zip(values).for_each(|(gauge, value)| gauge.with_label_values(&[&of_ca.issuer]).set(value));
        }
    }
}
