//! The coordinators that the agent knows, asked one after another.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use warifu_api::{ApiClient, ApiClientConfig, ApiError};

use super::config::CoordinatorsConfig;
use super::error::AgentError;
use crate::files;

/// All of them; the last one that answered is asked first.
#[derive(Debug)]
pub(super) struct Coordinators {
    clients: Vec<Coordinator>,
    first: AtomicUsize,
}

impl Coordinators {
    pub(super) fn new(config: &CoordinatorsConfig) -> Result<Self, AgentError> {
        let ca_pem = files::read_as_pem(&config.ca, "CA certificate", PEM_BYTES_MAX)?;
        let certificate_pem = files::read_as_pem(&config.certificate, "client certificate", PEM_BYTES_MAX)?;
        let key_pem = files::read_secret_text(&config.key, "client key", PEM_BYTES_MAX)?;
        let client = |base: &String| {
            let (ca_pem, certificate_pem, key_pem) = (ca_pem.clone(), certificate_pem.clone(), key_pem.to_vec());
            Coordinator::new(ApiClientConfig {
                base: base.clone(),
                ca_pem,
                certificate_pem,
                key_pem,
                deadline: CALL_DEADLINE,
            })
        };
        Ok(Self { clients: config.urls.iter().map(client).collect::<Result<_, _>>()?, first: AtomicUsize::new(0) })
    }

    /// Makes a call that may be repeated, until a coordinator does it or refuses it for good. If none does, the error
    /// is one of those after which it may have been done all the same, where there is such a one.
    pub(super) async fn ask<T, F>(&self, call: impl Fn(ApiClient) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        self.ask_for(0, call).await
    }

    /// As [`Self::ask`], for a call that has so many documents signed and takes longer for each.
    pub(super) async fn ask_for<T, F>(&self, documents: usize, call: impl Fn(ApiClient) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let patience = SILENCE + SILENCE_PER_DOCUMENT * u32::try_from(documents).unwrap_or(u32::MAX);
        let (first, count) = (self.first.load(Ordering::Relaxed), self.clients.len());
        let mut worst: Option<ApiError> = None;
        for place in (0..count).map(|step| (first + step) % count) {
            match self.clients[place].call(patience, &call).await {
                Err(error) if may_pass(&error) => {
                    if worst.as_ref().is_none_or(ApiError::was_never_sent) {
                        worst = Some(error);
                    }
                }
                outcome => {
                    self.first.store(place, Ordering::Relaxed);
                    return outcome;
                }
            }
        }
        Err(worst.expect("the configuration names a coordinator"))
    }
}

/// One coordinator, with the connections that are kept to it.
#[derive(Debug)]
struct Coordinator {
    config: ApiClientConfig,
    client: Mutex<ApiClient>,
}

impl Coordinator {
    fn new(config: ApiClientConfig) -> Result<Self, ApiError> {
        Ok(Self { client: Mutex::new(ApiClient::new(&config)?), config })
    }

    /// Makes a call. Kept connections die silently when the machine sleeps or changes networks, so after `patience`
    /// without an answer they are given up, and the call is also made on a new one.
    async fn call<T, F>(&self, patience: Duration, call: &impl Fn(ApiClient) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let kept = self.client.lock().clone();
        let mut first = std::pin::pin!(call(kept));
        if let Ok(outcome) = tokio::time::timeout(patience, &mut first).await {
            return outcome;
        }
        tracing::warn!(coordinator = self.config.base, ?patience, "no answer yet; connecting again");
        let Ok(fresh) = ApiClient::new(&self.config) else { return first.await };
        *self.client.lock() = fresh.clone();
        let mut second = std::pin::pin!(call(fresh));
        // A refusal waits for the other call, which may be its cause: a login's statement is good once.
        let is_refusal = |error: &ApiError| !may_pass(error);
        tokio::select! {
            outcome = &mut first => match outcome {
                Err(error) if is_refusal(&error) => second.await.or(Err(error)),
                outcome => outcome,
            },
            outcome = &mut second => match outcome {
                Err(error) => first.await.map_err(|earlier| if is_refusal(&error) { error } else { earlier }),
                outcome => outcome,
            },
        }
    }
}

/// Whether another coordinator, or the same one later, may do what this one did not.
fn may_pass(error: &ApiError) -> bool {
    error.problem().is_none_or(|problem| problem.status >= 500 || problem.status == 429)
}

/// Longer than a coordinator tries to have a document signed.
const CALL_DEADLINE: Duration = Duration::from_secs(15);
/// A healthy coordinator answers in a fraction of this, and the status page waits longer.
const SILENCE: Duration = Duration::from_secs(3);
/// Keeps a busy cluster from getting each batch twice: a full one may take 9 s.
const SILENCE_PER_DOCUMENT: Duration = Duration::from_millis(50);
/// Largest PEM file; a chain of real certificates has under 10 KiB.
const PEM_BYTES_MAX: usize = 256 * 1024;
