//! State and helpers that HTTP handlers share.

use std::sync::Arc;

use tracing::Instrument as _;
use warifu_pages::forms::Forms;

use crate::error_body::{Code, ErrorBody};
use crate::guard::Guard;
use crate::sessions::Agent;

/// The state of a terminal's pages.
pub(crate) struct App {
    pub(crate) agent: Arc<Agent>,
    pub(crate) guard: Arc<Guard>,
    pub(crate) forms: Forms,
}

/// Runs `work` to completion even if the client disconnects. A document that was sent gets signed, and its result must
/// be cached when the client retries.
pub(crate) async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, ErrorBody>> + Send + 'static,
) -> Result<T, ErrorBody> {
    tokio::spawn(work.in_current_span())
        .await
        .unwrap_or_else(|error| Err(ErrorBody::with_detail(Code::Internal, error.to_string())))
}
