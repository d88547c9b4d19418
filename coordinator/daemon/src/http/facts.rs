//! The handler for signed facts, which a client verifies itself.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use tokio::time::timeout;
use warifu_api::{FactsAnswer, Problem, ProblemCode};
use warifu_protocol::Fault;
use warifu_protocol::facts::{FactQuery, QUESTIONS_MAX, Question};
use warifu_protocol::limits::{CERTIFICATE_BYTES_MAX, REVOCATION_QUERIES_MAX};

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Anyone, Caller};
use super::clients::Client;
use super::problem_response::{Reply, malformed};
use crate::config::ClientRole;
use crate::limits::PLATFORM_FACTS_WAIT;

/// Relays questions to every node, and returns their signed answers. An answer is a fact once t nodes of the client's own
/// roster have signed it for the client's nonce. A platform learns which roster chain the nodes
/// have applied, and may ask only for one credential's handovers.
#[utoipa::path(post, path = "/v1/facts", tag = "registry", request_body = FactQuery,
    responses((status = 200, body = FactsAnswer)))]
pub(super) async fn facts(State(app): State<Arc<App>>, caller: Caller<Anyone>, body: UnreadBody) -> Reply<FactsAnswer> {
    // The permits limit the answers that one client has in memory.
    let Received { value: query, permits } = body.json::<FactQuery>(&app, &caller.client).await?;
    let _turn = if caller.client.role == ClientRole::Platform {
        if !matches!(query.questions[..], [] | [Question::Handovers(_)]) {
            let detail = "a platform may ask only for one credential's handovers; use the certificate of another role";
            return Err(Problem::of(403, ProblemCode::WrongRole, Fault::Request, detail).into());
        }
        // Documents must not wait behind this query.
        drop(permits);
        Some(platform_turn(&app, &caller.client).await?)
    } else {
        None
    };
    if !query.is_within_limits() {
        let detail = format!(
            "a query may have at most {QUESTIONS_MAX} questions, each with a short key, or {REVOCATION_QUERIES_MAX} \
             certificates of at most {CERTIFICATE_BYTES_MAX} bytes"
        );
        return Err(malformed(detail).into());
    }
    Ok(Json(app.nodes.gather_facts(&query).await))
}

/// Returns the guards under which a platform's query may go to the nodes.
async fn platform_turn<'a>(app: &'a App, client: &'a Client) -> Result<impl Send + 'a, Problem> {
    let turn = async { (client.facts_turn.lock().await, app.platform_facts.acquire().await) };
    timeout(PLATFORM_FACTS_WAIT, turn).await.map_err(|_| {
        let detail = "many platforms are asking the nodes about the roster; send the same request again later";
        Problem::of(429, ProblemCode::Busy, Fault::Coordinator, detail)
    })
}
