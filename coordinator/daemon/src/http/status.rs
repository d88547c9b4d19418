//! The handler for the cluster's status.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use warifu_api::{ConsentRuleAnswer, NodeReport, RsaKeysAtSites, StatusAnswer};
use warifu_protocol::health::RefreshProgress;
use warifu_protocol::wire::Read;

use super::app::App;
use super::caller::{Anyone, Caller};
use crate::readiness::Probe;

/// Returns the cluster's status as this coordinator sees it. The data is about one second old.
#[utoipa::path(get, path = "/v1/status", tag = "status", responses((status = 200, body = StatusAnswer)))]
pub(super) async fn status(State(app): State<Arc<App>>, _: Caller<Anyone>) -> Json<StatusAnswer> {
    let readiness = app.readiness();
    let facts = &app.nodes.facts;
    let now = app.nodes.clock.now();
    let probes = app.nodes.probes.lock().clone();
    let rsa_keys = app.nodes.rsa_keys.lock().clone();
    let members = app.nodes.cluster().node_ids();
    let mut nodes = Vec::with_capacity(members.len());
    for node in &members {
        let view = app.nodes.fleet.lock().view(*node, now);
        let (status, unreachable) = match probes.get(node) {
            Some(Probe::Answered(report)) => (Some(report.health.status.clone()), None),
            Some(Probe::Failed(reason)) => (None, Some(reason.clone())),
            None => (None, Some("not asked yet".to_owned())),
        };
        let report = probes.get(node).and_then(Probe::report);
        nodes.push(NodeReport {
            node: *node,
            status,
            unreachable,
            usable: readiness.signers.contains(node),
            excluded: view.as_ref().is_some_and(|view| view.excluded),
            commitments: view.as_ref().map_or(0, |view| view.commitments as u64),
            latency_micros: view.as_ref().and_then(|view| view.latency_micros),
            clock_wrong: report.map(|_| readiness.wrong_clocks.contains(node)),
            lag_millis: report.map(|report| report.lag_millis),
            missed_stops: app.nodes.missed_stops.lock().get(node).copied().filter(|count| *count > 0),
        });
    }
    let refreshes = members.iter().filter_map(|node| probes.get(node)?.report()?.health.refresh.as_ref());
    Json(StatusAnswer {
        cluster: facts.cluster,
        coordinator: facts.coordinator.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        threshold: facts.threshold.0,
        signers_ready: readiness.signers.len() as u64,
        reasons: readiness.no_signature,
        login_reasons: readiness.no_login,
        refused_to_some: readiness.refused_to_some,
        rsa_keys: rsa_keys.map(|keys| keys.into_iter().map(|(sites, keys)| RsaKeysAtSites { sites, keys }).collect()),
        tree_signatures: true,
        suites: readiness.suites,
        warnings: readiness.warnings,
        refresh: RefreshProgress::attested(refreshes, facts.liars).cloned(),
        nodes,
    })
}

/// Returns whether replacing a store needs the consent of t sites.
#[utoipa::path(get, path = "/v1/consent-rule", tag = "status", responses((status = 200, body = ConsentRuleAnswer)))]
pub(super) async fn consent_rule(State(app): State<Arc<App>>, _: Caller<Anyone>) -> Json<ConsentRuleAnswer> {
    Json(ConsentRuleAnswer { rule: app.nodes.read(Read::ConsentRule).await.ok().flatten() })
}
