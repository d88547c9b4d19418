//! State and helpers that all HTTP handlers share.

use std::sync::Arc;

use tokio::sync::Semaphore;
use warifu_client::clock::now;

use crate::body::Bodies;
use crate::error_body::{Code, ErrorBody};
use crate::forms::Forms;
use crate::guard::Guard;
use crate::sessions::Agent;

/// The state that handlers share.
pub(crate) struct App {
    pub(crate) agent: Arc<Agent>,
    pub(crate) guard: Arc<Guard>,
    pub(crate) forms: Forms,
    pub(crate) bodies: Bodies,
    /// Permits for requests that wait for a login.
    pub(crate) waits: Semaphore,
}

impl App {
    /// Records a signing request that could not be parsed.
    pub(crate) fn record_unreadable(&self, failure: &ErrorBody) {
        self.agent.refusals.add(None, None, failure, now());
    }
}

/// Runs `work` to completion even if the client disconnects. A document that was sent gets signed, and its result must
/// be cached when the client retries.
pub(crate) async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, ErrorBody>> + Send + 'static,
) -> Result<T, ErrorBody> {
    tokio::spawn(work).await.unwrap_or_else(|error| Err(ErrorBody::with_detail(Code::Internal, error.to_string())))
}
