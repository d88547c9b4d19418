//! Handlers with which a terminal asks to be enrolled, and the desk finds that request.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use warifu_api::{TerminalRequested, TerminalRequests, TerminalShown};
use warifu_protocol::Name;

use super::app::App;
use super::body::{Received, UnreadBody};
use super::caller::{Authority, Caller, Platform};
use super::problem_response::Reply;
use super::sessions::check_facility;

/// Asks for a terminal to be enrolled at one of the client's facilities. An officer then needs the code that the terminal
/// shows. It is safe to repeat.
#[utoipa::path(post, path = "/v1/terminal-requests", tag = "platform", request_body = TerminalShown,
    responses((status = 200, body = TerminalRequested)))]
pub(super) async fn request_terminal(
    State(app): State<Arc<App>>,
    caller: Caller<Platform>,
    body: UnreadBody,
) -> Reply<TerminalRequested> {
    let Received { value: terminal, .. } = body.json::<TerminalShown>(&app, &caller.client).await?;
    check_facility(&caller.client, &terminal.facility)?;
    let nodes = app.nodes.keep_terminal_request(caller.client.name.clone(), terminal).await?;
    Ok(Json(TerminalRequested { nodes }))
}

/// Lists the terminals of a facility that have asked to be enrolled.
#[utoipa::path(get, path = "/v1/terminal-requests/{facility}", tag = "ca", params(("facility" = Name, Path)),
    responses((status = 200, body = TerminalRequests)))]
pub(super) async fn terminal_requests(
    State(app): State<Arc<App>>,
    _: Caller<Authority>,
    Path(facility): Path<Name>,
) -> Reply<TerminalRequests> {
    Ok(Json(TerminalRequests { terminals: app.nodes.terminal_requests(facility).await? }))
}
