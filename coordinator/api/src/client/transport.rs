//! Sends requests and reads responses.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Method, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use parking_lot::Mutex;
use reqwest::{Body, Client, Request};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use warifu_agent_core::failover::Coordinators;
use warifu_protocol::Fault;

use super::error::{ApiError, NOT_CONNECTED};
use super::failover::{Failure, Outcome, ask_each, resend};
use super::proxy::Proxy;
use super::tls;
use crate::limits::ANSWER_BYTES_MAX;
use crate::revision::{ROSTER_REVISION_HEADER, check_recovery, roster_revision};
use crate::{
    API_VERSION, API_VERSION_HEADER, PROBLEM_TYPE_PREFIX, Problem, ProblemCode, StatusAnswer, lenient, version,
};

type Exchange<'a> = Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;

/// The coordinator's address and the client's TLS identity.
///
/// # Security
/// Holds the client's private key; `Debug` does not show it.
#[derive(Clone)]
pub struct ApiClientConfig {
    /// `https://host:port`, or several separated by commas.
    pub base: String,
    /// PEM of the CA certificates that the server's certificate must chain to. Public CAs are not trusted.
    pub ca_pem: Vec<u8>,
    /// PEM of the client's certificate.
    pub certificate_pem: Vec<u8>,
    /// PEM of its private key.
    pub key_pem: Vec<u8>,
    /// Timeout for one request, from its start to the end of the response.
    pub deadline: Duration,
}

impl fmt::Debug for ApiClientConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiClientConfig")
            .field("base", &self.base)
            .field("deadline", &self.deadline)
            .field("key_pem", &"<redacted>")
            .finish_non_exhaustive()
    }
}

/// A client of the coordinators of one cluster. It reuses connections and is cheap to clone.
///
/// After a [transient](ApiError::is_transient) error it sends the request to the next coordinator, and then stays with
/// the one that responded.
#[derive(Clone)]
pub struct ApiClient {
    bases: Arc<[String]>,
    /// The index of the coordinator that is tried first.
    first: Arc<AtomicUsize>,
    /// The roster's revision at the last recovery that the caller knows; 0 for none.
    recovery: Arc<AtomicU64>,
    deadline: Duration,
    resend_after: Option<Duration>,
    proxy: Proxy,
    tls: Arc<ClientConfig>,
    /// It is replaced to get rid of its connections.
    pool: Arc<Mutex<Client>>,
}

impl fmt::Debug for ApiClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiClient").field("bases", &self.bases).finish_non_exhaustive()
    }
}

impl ApiClient {
    /// Creates a client without connecting. Requests go through the [environment's proxy](Proxy::from_environment).
    ///
    /// # Errors
    /// Returns [`ApiError::Url`] for an invalid base URL, and [`ApiError::Tls`] for unusable certificates or keys.
    pub fn new(config: &ApiClientConfig) -> Result<Self, ApiError> {
        Self::with_proxy(config, None)
    }

    /// Creates a client like [`Self::new`], with a proxy that overrides the environment's.
    ///
    /// # Errors
    /// Returns [`ApiError::Url`] for an invalid base URL, and [`ApiError::Tls`] for unusable certificates or keys.
    pub fn with_proxy(config: &ApiClientConfig, proxy: Option<Proxy>) -> Result<Self, ApiError> {
        Self::build(config, proxy, true)
    }

    /// Creates a client without a certificate, for another service that asks for none, such as a gateway.
    ///
    /// # Errors
    /// As [`Self::with_proxy`].
    pub fn anonymous(
        base: String,
        ca_pem: Vec<u8>,
        deadline: Duration,
        proxy: Option<Proxy>,
    ) -> Result<Self, ApiError> {
        let config = ApiClientConfig { base, ca_pem, certificate_pem: Vec::new(), key_pem: Vec::new(), deadline };
        Self::build(&config, proxy, false)
    }

    fn build(config: &ApiClientConfig, proxy: Option<Proxy>, is_identified: bool) -> Result<Self, ApiError> {
        let bases = config.base.split(',').map(base_url).collect::<Result<_, _>>()?;
        let (proxy, tls) = (proxy.unwrap_or_else(Proxy::from_environment), tls::client_config(config, is_identified)?);
        Ok(Self {
            bases,
            first: Arc::default(),
            recovery: Arc::default(),
            deadline: config.deadline,
            resend_after: None,
            pool: Arc::new(Mutex::new(proxy.client(tls.clone()))),
            proxy,
            tls: Arc::new(tls),
        })
    }

    /// Returns the same client, which sends a request again if its connection is lost or stays silent for this long. It
    /// takes new connections, because pooled ones break unnoticed when a machine sleeps or changes networks, and it begins
    /// with the next coordinator.
    #[must_use]
    pub fn resending_after(&self, silence: Duration) -> Self {
        Self { resend_after: Some(silence), ..self.clone() }
    }

    /// Uses no coordinator from now on whose roster ends before this revision, at which the cluster was recovered. That holds
    /// for all clones too.
    pub fn require_recovery(&self, revision: u64) {
        self.recovery.fetch_max(revision, Ordering::Relaxed);
    }

    /// Returns the same client, which always requires the recovery that `other` requires.
    #[must_use]
    pub fn shunning_as(self, other: &Self) -> Self {
        Self { recovery: Arc::clone(&other.recovery), ..self }
    }

    /// Returns the status of the first listed coordinator that is ready, and tries that one first from now on. If none is,
    /// it returns the first status that it got.
    pub async fn prefer_ready(&self) -> Result<StatusAnswer, ApiError> {
        let (in_use, mut best) = (self.first.load(Ordering::Relaxed), None);
        for index in 0..self.bases.len() {
            let deadline = if index == in_use { self.deadline } else { self.deadline.min(OTHER_DEADLINE) };
            match (Self { deadline, ..self.only(index) }).status().await {
                Ok(status) if status.reasons.is_empty() => {
                    self.first.store(index, Ordering::Relaxed);
                    return Ok(status);
                }
                outcome if !matches!(best, Some(Ok(_))) => best = Some(outcome),
                _ => {}
            }
        }
        best.expect("a client has at least one coordinator")
    }

    /// Returns true if a coordinator other than the first listed one is in use.
    #[must_use]
    pub fn has_moved(&self) -> bool {
        self.first.load(Ordering::Relaxed) > 0
    }

    /// Returns the URL of the coordinator that is tried first.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.bases[self.first.load(Ordering::Relaxed)]
    }

    /// Returns one client for each coordinator, in the sequence in which they are tried. This is for a caller who verifies
    /// responses, and must go on to the next coordinator after a false one.
    #[must_use]
    pub fn each(&self) -> Vec<Self> {
        self.coordinators().in_order().map(|index| self.only(index)).collect()
    }

    /// Returns the order of the coordinators, for a caller who chooses among them with [`Self::once_at`].
    #[must_use]
    pub fn coordinators(&self) -> Coordinators {
        Coordinators { first: self.first.load(Ordering::Relaxed), count: self.bases.len() }
    }

    /// Returns a client that sends each request once, to the coordinator with this index.
    #[must_use]
    pub fn once_at(&self, index: usize) -> Self {
        Self { resend_after: None, ..self.only(index) }
    }

    fn only(&self, index: usize) -> Self {
        Self { bases: [self.bases[index].clone()].into(), first: Arc::default(), ..self.clone() }
    }

    /// Tries the coordinator with this index first from now on.
    pub fn prefer_index(&self, index: usize) {
        self.first.store(index, Ordering::Relaxed);
    }

    /// Tries the coordinator of one of the clients from [`Self::each`] first from now on.
    pub fn prefer(&self, one: &Self) {
        if let Some(index) = self.bases.iter().position(|base| base == one.url()) {
            self.prefer_index(index);
        }
    }

    /// Returns the same client with its deadline multiplied by `steps`, up to `longest`.
    pub(super) fn for_steps(&self, steps: usize, longest: Duration) -> Self {
        let deadline = self.deadline.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
        Self { deadline: deadline.min(longest).max(self.deadline), ..self.clone() }
    }

    /// Reads the JSON at a path. This is for other services that speak as the coordinator does, such as the registrar.
    pub async fn get<A: DeserializeOwned + Send>(&self, path: &str) -> Result<A, ApiError> {
        self.call(Method::GET, path, None, Bytes::new()).await
    }

    /// Posts JSON to a path and reads the response; see [`Self::get`].
    pub async fn post<B: Serialize + Sync, A: DeserializeOwned + Send>(
        &self,
        path: &str,
        body: &B,
    ) -> Result<A, ApiError> {
        self.post_for_problem(path, body).await.map_err(|(error, _)| error)
    }

    /// As [`Self::post`]. An error comes with its whole problem document, or with `null`, so that the caller can read
    /// extension members.
    pub async fn post_for_problem<B: Serialize + Sync, A: DeserializeOwned + Send>(
        &self,
        path: &str,
        body: &B,
    ) -> Result<A, (ApiError, Value)> {
        let bytes = serde_json::to_vec(body).expect("bodies of calls serialize to JSON");
        self.send(Method::POST, path, Some("application/json"), bytes.into(), |_| false).await
    }

    /// As [`Self::post`], for a response that can report the coordinator's failure in a part of the work. The next request
    /// then goes to the next coordinator first.
    pub(super) async fn post_or_move_on<B: Serialize + Sync, A: DeserializeOwned + Send>(
        &self,
        path: &str,
        body: &B,
        has_failed: fn(&A) -> bool,
    ) -> Result<A, ApiError> {
        let bytes = serde_json::to_vec(body).expect("bodies of calls serialize to JSON");
        self.send(Method::POST, path, Some("application/json"), bytes.into(), has_failed)
            .await
            .map_err(|(error, _)| error)
    }

    /// Sends a request unchanged and reads a JSON response.
    pub(super) async fn call<A: DeserializeOwned + Send>(
        &self,
        method: Method,
        path: &str,
        content_type: Option<&str>,
        body: Bytes,
    ) -> Result<A, ApiError> {
        self.send(method, path, content_type, body, |_| false).await.map_err(|(error, _)| error)
    }

    async fn send<A: DeserializeOwned + Send>(
        &self,
        method: Method,
        path: &str,
        content_type: Option<&str>,
        body: Bytes,
        has_failed: fn(&A) -> bool,
    ) -> Result<A, Failure> {
        let ask = |index: usize| self.send_to(&self.bases[index], method.clone(), path, content_type, body.clone());
        let ask_from = |start: usize| async move {
            let coordinators = Coordinators { first: start, count: self.bases.len() };
            let (responder, outcome) = ask_each(coordinators.in_order(), ask, read).await;
            if let Some(index) = responder {
                self.prefer_index(coordinators.first_after(index, outcome.as_ref().is_ok_and(has_failed)));
            }
            outcome
        };
        let first = self.first.load(Ordering::Relaxed);
        let Some(silence) = self.resend_after else { return ask_from(first).await };
        let again = async {
            self.give_up_connections();
            ask_from(first + 1).await
        };
        resend(ask_from(first), silence, again).await
    }

    /// The future is boxed so that the HTTP stack is compiled here, and not again in every crate that awaits a request.
    fn send_to<'a>(
        &'a self,
        base: &'a str,
        method: Method,
        path: &'a str,
        content_type: Option<&'a str>,
        body: Bytes,
    ) -> Exchange<'a> {
        Box::pin(async move {
            let url = format!("{base}{path}");
            let request = self.pool.lock().request(method, &url);
            let mut request = request.header(ACCEPT, "application/json").header(API_VERSION_HEADER, API_VERSION);
            if let Some(content_type) = content_type {
                request = request.header(CONTENT_TYPE, content_type);
            }
            let recovery = self.recovery.load(Ordering::Relaxed);
            if recovery > 0 {
                request = request.header(ROSTER_REVISION_HEADER, recovery);
            }
            let request = request.body(body).build().map_err(|_| (ApiError::Url { url }, Value::Null));
            self.attempt(base, request?).await
        })
    }

    /// Sends a request once, and returns the response if it is a success.
    async fn attempt(&self, base: &str, request: Request) -> Outcome {
        let late = |_| Err(ApiError::Deadline { url: base.to_owned(), deadline: self.deadline });
        let response = tokio::time::timeout(self.deadline, self.exchange(base, request)).await.unwrap_or_else(late);
        if response.as_ref().is_err_and(ApiError::is_outcome_unknown) {
            self.drop_connections();
        }
        let (status, body) = response.map_err(|error| (error, Value::Null))?;
        let unexpected = |reason| (ApiError::Unexpected { status: status.as_u16(), reason }, Value::Null);
        let body = serde_json::from_slice::<Value>(&body);
        if status.is_success() {
            return Ok((status, body.map_err(|error| unexpected(error.to_string()))?));
        }
        let body = body.unwrap_or_default();
        Err(match Problem::deserialize(&body) {
            Ok(mut problem) => {
                let is_of_path = problem.is(ProblemCode::NotFound) || !problem.kind.starts_with(PROBLEM_TYPE_PREFIX);
                if status == StatusCode::NOT_FOUND && is_of_path {
                    problem.detail = format!(
                        "the server at {base} does not know this request: check that address, and have its operator \
                         upgrade it if it is older than 0.5.0"
                    );
                }
                (ApiError::Problem(Box::new(problem)), body)
            }
            Err(_) => unexpected(NO_PROBLEM.to_owned()),
        })
    }

    async fn exchange(&self, base: &str, request: Request) -> Result<(StatusCode, Bytes), ApiError> {
        let unreachable = |prefix: &str, reason: String| ApiError::Unreachable {
            url: base.to_owned(),
            reason: format!("{prefix}{}", reason.replace(CA_SHOWN, CA_SHOWN_IN_WORDS)),
        };
        let recovery = roster_revision(request.headers());
        let response = self.pool.lock().execute(request);
        let response = response.await.map_err(|error| {
            unreachable(if error.is_connect() { NOT_CONNECTED } else { "" }, self.proxy.describe_failure(&error))
        })?;
        if response.headers().get(API_VERSION_HEADER).is_some_and(version::is_outdated) {
            let detail = format!("the coordinator at {base} is older than 0.5.0: have its operator upgrade it");
            // The status makes the client try the next coordinator.
            let problem = Problem::of(502, ProblemCode::ApiVersion, Fault::Coordinator, detail);
            return Err(ApiError::Problem(Box::new(problem)));
        }
        let (status, served) = (response.status(), roster_revision(response.headers()));
        let body = Limited::new(Body::from(response), ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| unreachable("", error.to_string()))?.to_bytes();
        if let Some(recovery) = recovery.filter(|_| served.is_none()) {
            // The retired machines may still run 0.5.0, which ignores the header.
            let unchecked = Self { bases: [base.to_owned()].into(), recovery: Arc::default(), ..self.only(0) };
            let served = unchecked.roster_head().await?.revision;
            check_recovery(served, recovery).map_err(|problem| ApiError::Problem(Box::new(problem)))?;
        }
        Ok((status, body))
    }

    /// Has further requests take new connections, after one was lost or stayed silent.
    pub fn give_up_connections(&self) {
        tracing::warn!(coordinator = self.url(), "the connection was lost or is not responding; reconnecting");
        self.drop_connections();
    }

    /// Whatever broke one pooled connection has probably broken the others. Running requests keep theirs.
    fn drop_connections(&self) {
        *self.pool.lock() = self.proxy.client(ClientConfig::clone(&self.tls));
    }
}

fn read<A: DeserializeOwned>((status, body): (StatusCode, Value)) -> Result<A, (ApiError, Value)> {
    lenient::read(body)
        .map_err(|error| (ApiError::Unexpected { status: status.as_u16(), reason: error.to_string() }, Value::Null))
}

/// Checks that `text` is `https://host[:port]`, and removes surrounding spaces and a trailing slash.
fn base_url(text: &str) -> Result<String, ApiError> {
    let is_base = |uri: Uri| {
        uri.scheme_str() == Some("https")
            && uri.host().is_some()
            && matches!(uri.path(), "" | "/")
            && uri.query().is_none()
    };
    if text.trim().parse().is_ok_and(is_base) {
        Ok(text.trim().trim_end_matches('/').to_owned())
    } else {
        Err(ApiError::Url { url: text.to_owned() })
    }
}

/// The time for the status of a coordinator that is not in use.
const OTHER_DEADLINE: Duration = Duration::from_secs(2);
const NO_PROBLEM: &str = "the body is not a problem document, so it may come from a proxy in front of the coordinator";
/// The message of rustls for a server that presents a CA certificate, such as `openssl req -x509` creates.
const CA_SHOWN: &str = "Other(OtherError(CaUsedAsEndEntity))";
const CA_SHOWN_IN_WORDS: &str = "it is a CA certificate; the coordinator needs a server certificate issued by a CA";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_url_must_be_https_without_path() {
        for base in [
            "",
            "localhost",
            "http://localhost",
            "https://localhost/v1",
            "https://",
            "https://localhost?x=1",
            "https://a,b",
        ] {
            let config = ApiClientConfig {
                base: base.to_owned(),
                ca_pem: Vec::new(),
                certificate_pem: Vec::new(),
                key_pem: b"secret".to_vec(),
                deadline: Duration::from_secs(1),
            };
            assert!(matches!(ApiClient::new(&config), Err(ApiError::Url { .. })), "{base}");
            assert!(!format!("{config:?}").contains("115"), "the key is not shown");
        }
    }
}
