//! The adapter's routes. They carry no secret of the application, so only the list of origins keeps web pages out.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Query, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::header::ORIGIN;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::json;
use warifu_client::files::FileError;
use warifu_pages::loopback::protect_response;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{DocumentKind, Name};
use zeroize::Zeroizing;

use crate::agent::guard::allow_reader;
use crate::shared::activity::RefusalLog;
use crate::shared::api::{limited, with_fallbacks};
use crate::shared::body::{BODY_BYTES_MAX, Bodies};
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::messages::{DocumentRequest, SignedResponse, SigningOutcome, decode_base64};
use crate::shared::server::run_to_completion;
use crate::shared::sessions::Agent;
use crate::shared::tokens::issue_token;

/// The name of the secret's file in the state directory. It is stored, so that a token outlasts a restart as its session does.
const SECRET: &str = "adapter-secret";

struct Calls {
    agent: Arc<Agent>,
    holders: BTreeMap<String, Name>,
    secret: Zeroizing<String>,
    bodies: Bodies,
    log: RefusalLog,
}

#[derive(Deserialize)]
struct HolderQuery {
    #[serde(rename = "secondarycert-id", default)]
    id: String,
}

/// Software may send fields that no public source shows, so those are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SignCall {
    token: Zeroizing<String>,
    csv_data: String,
}

/// The form of the adapter's errors is not public. This one has both of its flags, and the fields of the agent's own errors.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Failure {
    result: bool,
    is_success: bool,
    #[serde(flatten)]
    error: ErrorBody,
}

/// Returns the routers of the token's port and of the signature's.
pub(super) fn routers(agent: Arc<Agent>, holders: BTreeMap<String, Name>) -> Result<[Router; 2], FileError> {
    let secret = Zeroizing::new(issue_token(&agent.config.state, &SECRET.parse().expect("a name"))?);
    let calls = Arc::new(Calls { agent, holders, secret, bodies: Bodies::new(), log: RefusalLog::default() });
    let routes = [
        Router::new().route("/token", get(token)).route("/auth/login", get(log_in)),
        Router::new().route("/signature/prescription/sign", post(sign)),
    ];
    Ok(routes.map(|routes| {
        let routes = with_fallbacks(limited(routes).with_state(Arc::clone(&calls)));
        routes.layer(middleware::from_fn_with_state(Arc::clone(&calls), guard))
    }))
}

/// Refuses pages of other origins. A foreign name that resolves to this machine fails in the TLS handshake.
async fn guard(State(calls): State<Arc<Calls>>, request: Request, next: Next) -> Response {
    let (origin, is_preflight) = (request.headers().get(ORIGIN).cloned(), request.method() == Method::OPTIONS);
    let reader = origin.clone().filter(|origin| calls.agent.config.origins.iter().any(|listed| listed == origin));
    let mut response = if origin != reader {
        let refusal = ErrorBody::new(Code::PageRefused);
        calls.log.add(&refusal, origin.as_ref().and_then(|origin| origin.to_str().ok()));
        failure(refusal.status_code(), refusal)
    } else if is_preflight {
        StatusCode::NO_CONTENT.into_response()
    } else {
        next.run(request).await
    };
    protect_response(response.headers_mut());
    allow_reader(response.headers_mut(), reader, is_preflight);
    response
}

impl Calls {
    /// Returns the token of the holder's present session.
    fn token_of(&self, holder: &Name) -> Option<String> {
        let session = self.agent.holder(holder).ok()?.session(|session| session.id)?;
        let input = Zeroizing::new([self.secret.as_str(), &session.to_string(), holder.as_str()].concat());
        // The second hash keeps anybody from extending a token to that of a longer name.
        Some(hex::encode(sha256(&sha256(input.as_bytes()))))
    }

    async fn issue(&self, id: &str) -> Result<String, ErrorBody> {
        let unknown =
            || ErrorBody::with_detail(Code::HolderUnknown, "`holders` in [adapter] lacks this `secondarycert-id`");
        let holder = self.holders.get(id).ok_or_else(unknown)?;
        self.agent.check_holder_status(&*self.agent.holder(holder)?).await?;
        self.agent.session(holder)?;
        self.token_of(holder).ok_or_else(|| self.agent.login_needed(holder))
    }

    /// It compares hashes, so that the time of a comparison reveals nothing.
    fn holder_of(&self, token: &str) -> Result<Name, ErrorBody> {
        let is_hers = |holder: &&Name| {
            self.token_of(holder).is_some_and(|own| sha256(own.as_bytes()) == sha256(token.as_bytes()))
        };
        let ended =
            || ErrorBody::with_detail(Code::LoginNeeded, "the token belongs to no open session; ask for a new one");
        self.holders.values().find(is_hers).cloned().ok_or_else(ended)
    }

    async fn sign(self: Arc<Self>, body: Body) -> Result<SignedResponse, ErrorBody> {
        let mut body = self.bodies.receive(body, BODY_BYTES_MAX).await?;
        let SignCall { token, csv_data } = body.json()?;
        let holder = self.holder_of(&token)?;
        let csv = decode_base64(&csv_data).map_err(|_| ErrorBody::new(Code::CsvNotBase64))?;
        let document = DocumentRequest { csv: Some(csv), ..DocumentRequest::new(holder, DocumentKind::Prescription) };
        run_to_completion(async move {
            let _permit = body;
            SigningOutcome::only(self.agent.sign(vec![Ok(document)]).await)
        })
        .await
    }
}

/// A missing login is the usual course of this call, so every answer has status 200.
async fn token(State(calls): State<Arc<Calls>>, Query(HolderQuery { id }): Query<HolderQuery>) -> Response {
    match calls.issue(&id).await {
        Ok(token) => Json(json!({ "result": true, "source": token })).into_response(),
        Err(error) => failure(StatusCode::OK, error),
    }
}

/// Leads to the agent's own PIN page, which also words the refusal of an unknown holder.
async fn log_in(State(calls): State<Arc<Calls>>, Query(HolderQuery { id }): Query<HolderQuery>) -> Redirect {
    let holder = calls.holders.get(&id).map(Name::as_str).unwrap_or_default();
    Redirect::to(&calls.agent.login_url(holder))
}

async fn sign(State(calls): State<Arc<Calls>>, body: Body) -> Response {
    match calls.sign(body).await {
        Ok(SignedResponse { xml, warnings, .. }) => {
            Json(json!({ "isSuccess": true, "signedXmlData": xml, "warnings": warnings })).into_response()
        }
        Err(error) => failure(error.status_code(), error),
    }
}

fn failure(status: StatusCode, error: ErrorBody) -> Response {
    (status, Json(Failure { result: false, is_success: false, error })).into_response()
}
