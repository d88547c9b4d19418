//! Failover between the configured coordinators.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use warifu_api::{ApiClient, ApiClientConfig, ApiError, Proxy};
use warifu_client::files;

use crate::config::{CoordinatorsConfig, PEM_BYTES_MAX, proxy_of};
use crate::error::AgentError;

/// The configured coordinators. The last one that responded is tried first.
#[derive(Debug)]
pub(crate) struct Coordinators {
    clients: Vec<Coordinator>,
    first: AtomicUsize,
}

impl Coordinators {
    pub(crate) fn new(config: &CoordinatorsConfig) -> Result<Self, AgentError> {
        let ca_pem = files::read_as_pem(&config.ca, "CA certificate", PEM_BYTES_MAX)?;
        let certificate_pem = files::read_as_pem(&config.certificate, "client certificate", PEM_BYTES_MAX)?;
        let key_pem = files::read_secret_text(&config.key, "client key", PEM_BYTES_MAX)?;
        let proxy = proxy_of(config.proxy.as_deref())?;
        let client = |base: &String| {
            let (ca_pem, certificate_pem, key_pem) = (ca_pem.clone(), certificate_pem.clone(), key_pem.to_vec());
            Coordinator::new(
                ApiClientConfig { base: base.clone(), ca_pem, certificate_pem, key_pem, deadline: REQUEST_DEADLINE },
                proxy.clone(),
            )
        };
        Ok(Self { clients: config.urls.iter().map(client).collect::<Result<_, _>>()?, first: AtomicUsize::new(0) })
    }

    /// Sends an idempotent request to each coordinator until one completes it or definitely refuses it. If none does,
    /// it prefers to return an error after which the request may still have taken effect.
    pub(crate) async fn ask<T, F>(&self, call: impl Fn(ApiClient) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        self.ask_for(Duration::ZERO, call).await
    }

    /// Like [`Self::ask`], for a request that needs the additional time `work`.
    pub(crate) async fn ask_for<T, F>(&self, work: Duration, call: impl Fn(ApiClient) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let (first, count) = (self.first.load(Ordering::Relaxed), self.clients.len());
        let mut worst: Option<ApiError> = None;
        for index in (0..count).map(|step| (first + step) % count) {
            match self.clients[index].call(RECONNECT_AFTER + work, &call).await {
                Err(error) if error.is_transient() => {
                    if worst.as_ref().is_none_or(ApiError::was_never_sent) {
                        worst = Some(error);
                    }
                }
                outcome => {
                    self.first.store(index, Ordering::Relaxed);
                    return outcome;
                }
            }
        }
        Err(worst.expect("the configuration names a coordinator"))
    }
}

/// One coordinator and its connection pool.
#[derive(Debug)]
struct Coordinator {
    config: ApiClientConfig,
    proxy: Option<Proxy>,
    client: Mutex<ApiClient>,
}

impl Coordinator {
    fn new(config: ApiClientConfig, proxy: Option<Proxy>) -> Result<Self, ApiError> {
        Ok(Self { client: Mutex::new(ApiClient::with_proxy(&config, proxy.clone())?), config, proxy })
    }

    /// Sends a request. Pooled connections break unnoticed when the machine sleeps or changes networks, so that the
    /// next request is reset or gets no response. In both cases the pool is dropped and the request is also sent on a
    /// new connection.
    async fn call<T, F>(&self, timeout: Duration, call: &impl Fn(ApiClient) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let pooled = self.client.lock().clone();
        let mut first = std::pin::pin!(call(pooled));
        match tokio::time::timeout(timeout, &mut first).await {
            Ok(Err(lost @ ApiError::Unreachable { .. })) if !lost.was_never_sent() => {
                return call(self.reconnect()).await.map_err(|error| more_informative(lost, error));
            }
            Ok(outcome) => return outcome,
            Err(_) => {}
        }
        let mut second = std::pin::pin!(call(self.reconnect()));
        // Even a refusal waits for the other request, which may have caused it: a login statement is valid only once.
        tokio::select! {
            outcome = &mut first => match outcome {
                Err(ApiError::Deadline { .. }) | Ok(_) => outcome,
                Err(earlier) => second.await.map_err(|error| more_informative(earlier, error)),
            },
            outcome = &mut second => match outcome {
                Ok(_) => outcome,
                Err(error) => first.await.map_err(|earlier| more_informative(earlier, error)),
            },
        }
    }

    /// Replaces the client with one that has no connections, and returns it.
    fn reconnect(&self) -> ApiClient {
        tracing::warn!(coordinator = self.config.base, "the connection was lost or is not responding; reconnecting");
        let mut client = self.client.lock();
        if let Ok(fresh) = ApiClient::with_proxy(&self.config, self.proxy.clone()) {
            *client = fresh;
        }
        client.clone()
    }
}

/// Chooses between the errors of a request and its retry: a definite refusal, or else the first if it may have taken
/// effect.
fn more_informative(first: ApiError, second: ApiError) -> ApiError {
    if !second.is_transient() || first.was_never_sent() { second } else { first }
}

/// Longer than a coordinator's own deadline for signing.
const REQUEST_DEADLINE: Duration = Duration::from_secs(15);
/// A healthy coordinator responds in a fraction of this time, and the status page waits longer.
const RECONNECT_AFTER: Duration = Duration::from_secs(3);
