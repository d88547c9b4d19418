//! The handler that signs documents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use warifu_api::limits::DOCUMENTS_MAX;
use warifu_api::{Problem, ProblemCode, SignAnswerBody, SignBody, SignDocument, SignResult};
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{Blob, Fault};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Caller, Platform};
use super::clients::Client;
use super::problem_response::{Reply, malformed};
use super::trace::log_outcome;
use crate::signing::sign_document;

/// Signs documents. Each document succeeds or fails independently, and the results are in the order of the request.
#[utoipa::path(post, path = "/v1/sign", tag = "platform", request_body = SignBody,
    responses((status = 200, body = SignAnswerBody)))]
pub(super) async fn sign(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<SignAnswerBody> {
    let Received { value: SignBody { documents }, permits: of_body } = body.json(&app, &caller.client).await?;
    let count = documents.len();
    if count == 0 || count > DOCUMENTS_MAX {
        let detail = format!("a request must have 1 to {DOCUMENTS_MAX} documents, not {count}");
        return Err(malformed(detail).into());
    }
    let started = Instant::now();
    let ids = Vec::from_iter(documents.iter().map(|document| RequestId::of_document(&document.request.request)));
    let answer = app.serve(sign_all(&app, &caller.client, documents, of_body)).await;
    for (place, id) in ids.into_iter().enumerate() {
        let problem = match answer.as_ref().map(|answer| &answer.results[place]) {
            Ok(SignResult::Signed { .. }) => None,
            Ok(SignResult::Failed { problem, .. }) | Err(problem) => Some(problem),
        };
        log_outcome(id, problem, started.elapsed());
    }
    // Documents that were begun count themselves.
    if let Some(problem) = answer.as_ref().err().filter(|problem| !problem.is(ProblemCode::OutcomeUnknown)) {
        app.nodes.metrics.count_unsigned_documents(problem, count);
    }
    Ok(Json(answer?))
}

async fn sign_all(
    app: &App,
    client: &Arc<Client>,
    documents: Vec<SignDocument>,
    of_body: [OwnedSemaphorePermit; 2],
) -> Result<SignAnswerBody, Problem> {
    let count = documents.len();
    let permits = u32::try_from(count)
        .ok()
        .and_then(|count| Arc::<Semaphore>::clone(&app.documents).try_acquire_many_owned(count).ok());
    let Some(of_documents) = permits else {
        let detail =
            "this coordinator has reached its limit of documents in flight; try again, or use another coordinator";
        return Err(Problem::of(503, ProblemCode::Busy, Fault::Cluster, detail).retry_after(1));
    };
    if count > 1 {
        app.nodes.fleet.lock().announce(count, app.nodes.facts.threshold, app.nodes.clock.now());
        app.nodes.pools_used.notify_waiters();
    }
    // If the client disconnects, this future is dropped but the documents' tasks continue. They hold the permits until
    // the last one finishes.
    let permits = Arc::new((of_body, of_documents));
    let mut tasks = Vec::with_capacity(count);
    let mut addresses = Vec::with_capacity(count);
    let mut reads = BTreeMap::<_, Arc<OnceCell<()>>>::new();
    for document in documents {
        let session = document.request.request.session;
        let read = Arc::clone(reads.entry(session).or_default());
        addresses.push((session, document.request.request.seq));
        let (nodes, views, client) = (Arc::clone(&app.nodes), Arc::clone(&app.views), Arc::clone(client));
        let permits = Arc::clone(&permits);
        let signing = async move {
            let since = Instant::now();
            let result = sign_document(&nodes, &views, document, &read, |facility| client.has_facility(facility)).await;
            client.window.document_took(since.elapsed());
            drop(permits);
            result
        };
        tasks.push(tokio::spawn(signing));
    }
    let mut results = Vec::with_capacity(count);
    let mut certificates = BTreeSet::new();
    for (task, (session, seq)) in tasks.into_iter().zip(addresses) {
        let (result, certificate) = task.await.unwrap_or_else(|_| {
            let problem = Problem::of(
                500,
                ProblemCode::Internal,
                Fault::Coordinator,
                "an internal error occurred; see the coordinator's log",
            );
            app.nodes.metrics.count_unsigned_documents(&problem, 1);
            (SignResult::Failed { session, seq, problem }, None)
        });
        results.push(result);
        certificates.extend(certificate.map(|der| der.0));
    }
    Ok(SignAnswerBody { results, intermediates: intermediates(app, certificates).await })
}

async fn intermediates(app: &App, certificates: BTreeSet<Vec<u8>>) -> Option<Vec<Blob>> {
    let mut all = BTreeSet::new();
    for certificate in certificates {
        // The documents are signed, and a client that lacks an intermediate sends its request again.
        let Ok(found) = app.views.intermediates(&Blob(certificate)).await else { break };
        all.extend(found.into_iter().map(|der| der.0));
    }
    (!all.is_empty()).then(|| all.into_iter().map(Blob).collect())
}
