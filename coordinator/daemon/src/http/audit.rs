//! Handler that relays queries of the audit logs.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures::future::join_all;
use tokio::time::timeout;
use warifu_api::{AuditAnswers, AuditBody, AuditFailure};
use warifu_protocol::audit_query::AuditAnswer;
use warifu_protocol::wire::OrderCall;
use warifu_protocol::{NodeId, NodeSigned};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Anyone, Caller};
use super::problem_response::{Reply, malformed};
use crate::limits::{AUDIT_CALL_BYTES_MAX, AUDIT_CALL_DEADLINE, OCSP_AUDIT_WAIT};

/// Relays a signed query of the audit logs to the nodes, and returns their signed answers. The client's role grants
/// nothing here: each node checks the signature of an officer or of a holder's card.
#[utoipa::path(post, path = "/v1/audit", tag = "registry", request_body = AuditBody,
    responses((status = 200, body = AuditAnswers)))]
pub(super) async fn relay_audit_call(
    State(app): State<Arc<App>>,
    caller: Caller<Anyone>,
    body: UnreadBody,
) -> Reply<AuditAnswers> {
    // The permits limit the answers that one client has in memory.
    let Received { value: AuditBody { call, nodes }, permits: _permits } = body.json(&app, &caller.client).await?;
    let grant = call.grant.clone();
    let call = OrderCall::Audit(Box::new(call));
    if !postcard::to_vec(&call).is_ok_and(|bytes| bytes.len() <= AUDIT_CALL_BYTES_MAX) {
        return Err(malformed("the call exceeds the size limit").into());
    }
    // The nodes answer without a leader too, and judge the card by their stored answer then.
    let _ = timeout(OCSP_AUDIT_WAIT, app.ocsp.before_audit_call(&grant)).await;
    let mut relayed = AuditAnswers { answers: Vec::new(), failures: Vec::new() };
    for result in join_all(BTreeSet::from_iter(nodes).into_iter().map(|node| ask(&app, node, &call))).await {
        match result {
            Ok(answer) => relayed.answers.push(*answer),
            Err(failure) => relayed.failures.push(failure),
        }
    }
    Ok(Json(relayed))
}

async fn ask(app: &App, node: NodeId, call: &OrderCall) -> Result<Box<NodeSigned<AuditAnswer>>, AuditFailure> {
    if app.nodes.cluster().node(node).is_none() {
        return Err(AuditFailure { node, reason: "it is not in the coordinator's roster".to_owned() });
    }
    app.nodes.ask_for(node, call, AUDIT_CALL_DEADLINE).await.map_err(|reason| AuditFailure { node, reason })
}
