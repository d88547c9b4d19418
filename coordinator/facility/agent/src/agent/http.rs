//! The routers of an agent.

use std::sync::Arc;

use axum::extract::DefaultBodyLimit;
use axum::routing::{get, post};
use axum::{Router, middleware};
use warifu_pages::forms::Forms;

use crate::agent::app::App;
use crate::agent::folder::{FileIds, link};
use crate::agent::guard::{Guard, guard};
use crate::agent::home::home;
use crate::agent::pin_forms::{PinForms, Repeat};
use crate::agent::relay::Relay;
use crate::agent::{apply, folder_page, handover, pages, relay};
use crate::shared::api::{limited, with_fallbacks};
use crate::shared::body::SMALL_BYTES_MAX;
use crate::shared::description::OPENAPI_PATH;
use crate::shared::layout::style;
use crate::shared::sessions::Agent;
use crate::shared::{api, description};

/// Builds the router of a terminal's agent: the API and all pages.
pub(crate) fn router(agent: Arc<Agent>, relay: Relay, own: Guard, file_ids: Option<Arc<FileIds>>) -> Router {
    let own = Arc::new(own);
    let forms = Router::new()
        .route("/login", get(pages::ask_for_pin).post(pages::log_in))
        .route("/logout", post(pages::log_out));
    let portal = apply::Portal::of_terminal(&agent.config, agent.roster.configured().cluster, &relay.readers);
    let logins = PinForms::new(&relay.readers, Repeat::WhileRunning);
    let app = App { agent: Arc::clone(&agent), guard: Arc::clone(&own), file_ids, logins, logouts: Forms::default() };
    let status =
        Router::new().route("/", get(home)).route(link::PATH, get(folder_page::show).post(folder_page::release));
    let routes = limited(forms)
        .merge(limited(status))
        .with_state(Arc::new(app))
        .route(OPENAPI_PATH, description::route(&format!("http://{}", agent.config.listen), false))
        .merge(api::routes(Arc::clone(&agent)));
    guarded(routes, Some(agent), portal, Arc::new(relay), own)
}

/// Builds the router of an agent that only serves gateways.
pub(crate) fn card_router(relay: Relay, portal: apply::Portal, own: Guard) -> Router {
    let relay = Arc::new(relay);
    let routes = Router::new().route("/", get(relay::home)).with_state(Arc::clone(&relay));
    guarded(routes, None, portal, relay, Arc::new(own))
}

/// Adds the pages that every agent has, and the access control.
fn guarded(
    routes: Router,
    agent: Option<Arc<Agent>>,
    portal: apply::Portal,
    relay: Arc<Relay>,
    own: Arc<Guard>,
) -> Router {
    let handovers = limited(handover::routes(agent, Arc::clone(&relay)));
    let routes = routes.merge(limited(portal.routes())).merge(limited(relay::routes(relay))).merge(handovers);
    with_fallbacks(routes.route("/style.css", get(style)))
        .layer(DefaultBodyLimit::max(SMALL_BYTES_MAX))
        .layer(middleware::from_fn_with_state(own, guard))
}
