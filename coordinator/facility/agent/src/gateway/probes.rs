//! `/readyz`, `/healthz` and `/metrics`, which are served on a separate address.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use http::StatusCode;
use warifu_daemon::health;
use warifu_protocol::Name;

use super::state::Gateway;

pub(super) fn routes(gateway: Arc<Gateway>) -> Router {
    health::pages(get(ready), get(metrics)).route("/readyz/{facility}", get(facility_ready)).with_state(gateway)
}

/// One facility's problem is only a remark, because it must not take the others out of service.
async fn ready(State(gateway): State<Arc<Gateway>>) -> Response {
    let tenants = gateway.tenants();
    let facilities = tenants.facilities.keys().filter_map(|id| gateway.health.problem_of(id));
    let remarks = facilities.chain(tenants.common.trust.problems()).chain(tenants.common.roster.problems());
    health::readiness(&gateway.reasons(), &Vec::from_iter(remarks.chain(tenants.common.trust.remarks())))
}

async fn facility_ready(State(gateway): State<Arc<Gateway>>, Path(id): Path<Name>) -> Response {
    if gateway.facility(&id).is_err() {
        return (StatusCode::NOT_FOUND, "the settings in force have no such facility\n").into_response();
    }
    health::readiness(&Vec::from_iter(gateway.reasons().into_iter().chain(gateway.health.problem_of(&id))), &[])
}

async fn metrics(State(gateway): State<Arc<Gateway>>) -> Response {
    let tenants = gateway.tenants();
    let facilities = tenants.facilities.iter().map(|(id, one)| (&*one.agent, gateway.health.problem_of(id).is_none()));
    gateway.metrics.set_roster(&tenants.common.roster);
    health::metrics(gateway.metrics.render(
        gateway.reasons().is_empty(),
        tenants.common.trust.problems().len(),
        facilities,
    ))
}
