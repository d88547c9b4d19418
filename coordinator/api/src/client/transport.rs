//! Sends requests and reads responses.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::connect::Connector;
use super::error::{ApiError, NOT_CONNECTED, causes};
use super::proxy::Proxy;
use super::tls;
use crate::limits::ANSWER_BYTES_MAX;
use crate::{API_VERSION, API_VERSION_HEADER, lenient};

type Exchange<'a> = Pin<Box<dyn Future<Output = Result<(StatusCode, Bytes), ApiError>> + Send + 'a>>;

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
    deadline: Duration,
    client: Client<HttpsConnector<Connector>, Full<Bytes>>,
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
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls::client_config(config, is_identified)?)
            .https_only()
            .enable_http1()
            .wrap_connector(Connector(proxy.unwrap_or_else(Proxy::from_environment)));
        Ok(Self {
            bases,
            first: Arc::default(),
            deadline: config.deadline,
            client: Client::builder(TokioExecutor::new()).build(connector),
        })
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
        let (first, count) = (self.first.load(Ordering::Relaxed), self.bases.len());
        let only =
            |index: usize| Self { bases: [self.bases[index].clone()].into(), first: Arc::default(), ..self.clone() };
        (0..count).map(|step| only((first + step) % count)).collect()
    }

    /// Tries the coordinator of one of the clients from [`Self::each`] first from now on.
    pub fn prefer(&self, one: &Self) {
        if let Some(index) = self.bases.iter().position(|base| base == one.url()) {
            self.first.store(index, Ordering::Relaxed);
        }
    }

    /// Returns the same client with its deadline multiplied by `steps`, up to `longest`.
    pub(super) fn for_steps(&self, steps: usize, longest: Duration) -> Self {
        let deadline = self.deadline.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
        Self { deadline: deadline.min(longest).max(self.deadline), ..self.clone() }
    }

    /// Reads the JSON at a path. This is for other services that speak as the coordinator does, such as the registrar.
    pub async fn get<A: DeserializeOwned>(&self, path: &str) -> Result<A, ApiError> {
        self.call(Method::GET, path, None, Bytes::new()).await
    }

    /// Posts JSON to a path and reads the response; see [`Self::get`].
    pub async fn post<B: Serialize + Sync, A: DeserializeOwned>(&self, path: &str, body: &B) -> Result<A, ApiError> {
        let bytes = serde_json::to_vec(body).expect("bodies of calls serialize to JSON");
        self.call(Method::POST, path, Some("application/json"), bytes.into()).await
    }

    /// Sends a request unchanged and reads a JSON response.
    pub(super) async fn call<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        content_type: Option<&str>,
        body: Bytes,
    ) -> Result<A, ApiError> {
        let (status, body) = self.ask_each(method, path, content_type, body).await?;
        serde_json::from_slice(&body)
            .and_then(lenient::read)
            .map_err(|error| ApiError::Unexpected { status: status.as_u16(), reason: error.to_string() })
    }

    /// Asks each coordinator until one succeeds or refuses. If none does, it prefers an error after which the request
    /// may have taken effect. That error also replaces a later refusal of a replay, which the first attempt may have
    /// caused.
    ///
    /// The future is boxed so that the HTTP stack is compiled here, and not again in every crate that awaits a request.
    fn ask_each<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        content_type: Option<&'a str>,
        body: Bytes,
    ) -> Exchange<'a> {
        Box::pin(async move {
            let (first, count) = (self.first.load(Ordering::Relaxed), self.bases.len());
            let mut worst: Option<ApiError> = None;
            for index in (0..count).map(|step| (first + step) % count) {
                let base = &self.bases[index];
                let mut request = Request::builder()
                    .method(method.clone())
                    .uri(format!("{base}{path}"))
                    .header(ACCEPT, "application/json")
                    .header(API_VERSION_HEADER, API_VERSION.number());
                if let Some(content_type) = content_type {
                    request = request.header(CONTENT_TYPE, content_type);
                }
                let request = request
                    .body(Full::new(body.clone()))
                    .map_err(|_| ApiError::Url { url: format!("{base}{path}") })?;
                let outcome = tokio::time::timeout(self.deadline, self.exchange(base, request)).await;
                match outcome.unwrap_or_else(|_| Err(ApiError::Deadline { url: base.clone(), deadline: self.deadline }))
                {
                    Err(error) if error.is_transient() => {
                        if worst.as_ref().is_none_or(ApiError::was_never_sent) {
                            worst = Some(error);
                        }
                    }
                    outcome => {
                        self.first.store(index, Ordering::Relaxed);
                        return match (outcome, worst) {
                            (Err(error), Some(earlier)) if is_replay(&error) && !earlier.was_never_sent() => {
                                Err(earlier)
                            }
                            (outcome, _) => outcome,
                        };
                    }
                }
            }
            Err(worst.expect("a client has at least one coordinator"))
        })
    }

    /// Sends one request, and returns the response if it is a success.
    async fn exchange(&self, base: &str, request: Request<Full<Bytes>>) -> Result<(StatusCode, Bytes), ApiError> {
        let unreachable = |prefix: &str, error: &(dyn std::error::Error + 'static)| ApiError::Unreachable {
            url: base.to_owned(),
            reason: format!("{prefix}{}", causes(error).replace(CA_SHOWN, CA_SHOWN_IN_WORDS)),
        };
        let response = self.client.request(request).await;
        let response =
            response.map_err(|error| unreachable(if error.is_connect() { NOT_CONNECTED } else { "" }, &error))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| unreachable("", error.as_ref()))?.to_bytes();
        if status.is_success() {
            return Ok((status, body));
        }
        Err(match serde_json::from_slice(&body) {
            Ok(problem) => ApiError::Problem(Box::new(problem)),
            Err(_) => {
                let reason =
                    "the body is not a problem document, so it may come from a proxy in front of the coordinator";
                ApiError::Unexpected { status: status.as_u16(), reason: reason.to_owned() }
            }
        })
    }
}

/// Returns true if the cluster refuses a request because it has executed it before.
fn is_replay(error: &ApiError) -> bool {
    error.problem().is_some_and(|problem| matches!(problem.code(), "order-replayed" | "statement-used"))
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

/// The message of rustls for a server that presents a CA certificate, such as `openssl req -x509` creates.
const CA_SHOWN: &str = "Other(OtherError(CaUsedAsEndEntity))";
const CA_SHOWN_IN_WORDS: &str = "it is a CA certificate; the coordinator needs a server certificate issued by a CA";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_url_is_https_and_has_no_path() {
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
