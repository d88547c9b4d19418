//! A plain HTTP server.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tracing::Instrument as _;
use warifu_daemon::connections::{Port, serve_plain};

use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};

/// Binds an address, and returns it with the port that the system chose.
pub(crate) async fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), AgentError> {
    let failed = |source| AgentError::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}

/// Serves plain HTTP until the returned tasks are dropped.
pub(crate) fn serve(listener: TcpListener, port: Arc<Port>, router: Router) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        // It ends only with the process.
        let _ = serve_plain(listener, port, router).await;
    });
    tasks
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
