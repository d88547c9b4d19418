//! The routing table.

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, State};
use axum::{Json, Router, middleware};
use tower_http::catch_panic::CatchPanicLayer;
use utoipa::OpenApi;
use utoipa::openapi::{Content, Ref, ResponseBuilder};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use warifu_api::description::complete;
use warifu_api::{PROBLEM_CONTENT_TYPE, Problem, ProblemCode, paths};
use warifu_protocol::Fault;

use super::app::App;
use super::caller::{Anyone, Caller};
use super::problem_response::ProblemResponse;
use super::{
    audit, crls, dealings, directory, holders, imports, orders, reads, roster, sessions, sign, status, stops, trace,
};

#[derive(OpenApi)]
#[openapi(
    components(schemas(Problem)),
    info(
        title = "Warifu coordinator",
        description = "Threshold signatures for e-prescriptions. Every request needs the TLS client certificate of an admitted \
         client."
    )
)]
struct ApiDoc;

/// The interface, with its own description at `/openapi.json`.
pub(crate) fn router(app: Arc<App>) -> Router {
    let (router, description) = described().split_for_parts();
    let description = Arc::new(description);
    router
        .route(
            paths::OPENAPI,
            axum::routing::get(move |_: Caller<Anyone>, State(_): State<Arc<App>>| {
                let description = Arc::clone(&description);
                async move { Json(description.as_ref().clone()) }
            }),
        )
        .fallback(async || {
            ProblemResponse(Problem::of(
                404,
                ProblemCode::NotFound,
                Fault::Request,
                "this path does not exist; `/openapi.json` lists all paths",
            ))
        })
        .method_not_allowed_fallback(async || {
            ProblemResponse(Problem::of(
                405,
                ProblemCode::MethodNotAllowed,
                Fault::Request,
                "this path does not support this method; the `allow` header lists the supported methods",
            ))
        })
        // Bodies have their own size limit, which responds with a problem document.
        .layer(DefaultBodyLimit::disable())
        .layer(CatchPanicLayer::custom(trace::panic_answer))
        .layer(middleware::from_fn_with_state(Arc::clone(&app), trace::trace))
        .layer(middleware::from_fn(warifu_https::drain_body))
        .with_state(app)
}

fn described() -> OpenApiRouter<Arc<App>> {
    let mut router = OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(sessions::open_session, sessions::open_sessions))
        .routes(routes!(sessions::open_sessions_by_card))
        .routes(routes!(sessions::read_session))
        .routes(routes!(sessions::close_session))
        .routes(routes!(sessions::close_session_by_card))
        .routes(routes!(super::handovers::send_handover))
        .routes(routes!(holders::credential_by_card))
        .routes(routes!(holders::credential_of_holder))
        .routes(routes!(super::checks::check_terminals))
        .routes(routes!(super::checks::check_card))
        .routes(routes!(super::checks::check_signers))
        .routes(routes!(sign::sign))
        .routes(routes!(orders::relay_order))
        .routes(routes!(super::inbox::change_inbox))
        .routes(routes!(super::inbox::read_inbox))
        .routes(routes!(super::inbox::outline_inbox))
        .routes(routes!(super::terminal_requests::request_terminal))
        .routes(routes!(super::terminal_requests::terminal_requests))
        .routes(routes!(orders::upload_crl))
        .routes(routes!(imports::bring_packets))
        .routes(routes!(dealings::dealing, dealings::deal_key))
        .routes(routes!(reads::crls))
        .routes(routes!(crls::crl_details))
        .routes(routes!(crls::upload_crl_piece))
        .routes(routes!(roster::roster))
        .routes(routes!(roster::roster_head))
        .routes(routes!(roster::roster_consents))
        .routes(routes!(roster::plans, roster::show_plan))
        .routes(routes!(status::consent_rule))
        .routes(routes!(super::facts::facts))
        .routes(routes!(super::generation::generation))
        .routes(routes!(super::generation::origin_proofs))
        .routes(routes!(reads::officers))
        .routes(routes!(reads::revocations))
        .routes(routes!(reads::credentials))
        .routes(routes!(reads::credential))
        .routes(routes!(reads::credential_history))
        .routes(routes!(reads::credential_csr))
        .routes(routes!(reads::key_receipts))
        .routes(routes!(directory::directory))
        .routes(routes!(reads::object_version))
        .routes(routes!(reads::ceremony))
        .routes(routes!(audit::relay_audit_call))
        .routes(routes!(stops::stop))
        .routes(routes!(status::status));
    add_problem_responses(router.get_openapi_mut());
    complete(router.get_openapi_mut());
    router
}

/// Every operation may fail with a problem document.
fn add_problem_responses(description: &mut utoipa::openapi::OpenApi) {
    let content = Content::new(Some(Ref::from_schema_name("Problem")));
    let problem = ResponseBuilder::new().content(PROBLEM_CONTENT_TYPE, content).build();
    for item in description.paths.paths.values_mut() {
        for operation in [&mut item.get, &mut item.post].into_iter().flatten() {
            operation.responses.responses.insert("default".to_owned(), problem.clone().into());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_openapi_file_is_current() {
        let description = described().into_openapi();
        expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../api/openapi/coordinator.json")]
            .assert_eq(&(description.to_pretty_json().expect("serializes") + "\n"));
    }

    #[test]
    fn every_answer_is_described() {
        let description = described().into_openapi();
        let description = serde_json::to_value(description).expect("serializes");
        let items = description["paths"].as_object().expect("paths").values();
        let operations: Vec<_> = items.flat_map(|item| item.as_object().expect("operations").values()).collect();
        assert!(operations.len() >= 17);
        for operation in operations {
            let responses = operation["responses"].as_object().expect("responses");
            assert!(
                responses.len() >= 2 && responses.values().all(|response| response["description"].is_string()),
                "{operation}"
            );
        }
    }

    #[test]
    fn the_description_names_every_path_of_the_interface() {
        let described: BTreeSet<String> = described().into_openapi().paths.paths.into_keys().collect();
        let expected = [
            paths::SESSIONS,
            paths::HANDOVERS,
            paths::SESSIONS_BY_CARD,
            paths::SESSION,
            paths::SESSION_CLOSE,
            paths::SESSION_CLOSE_BY_CARD,
            paths::CREDENTIAL_BY_CARD,
            paths::CHECK_TERMINALS,
            paths::CHECK_CARD,
            paths::CHECK_SIGNERS,
            paths::CREDENTIAL_OF_HOLDER,
            paths::SIGN,
            paths::ORDERS,
            paths::INBOX,
            paths::INBOX_LOOKUP,
            paths::INBOX_OUTLINE,
            paths::TERMINAL_REQUESTS,
            paths::TERMINAL_REQUESTS_OF,
            paths::CRL,
            paths::IMPORT,
            paths::DEALING,
            paths::CRLS,
            paths::CRL_DETAILS,
            paths::CRL_PIECE,
            paths::ROSTER,
            paths::ROSTER_HEAD,
            paths::ROSTER_PLANS,
            paths::ROSTER_CONSENTS,
            paths::CONSENT_RULE,
            paths::FACTS,
            paths::GENERATION,
            paths::ORIGINS,
            paths::OFFICERS,
            paths::REVOCATIONS,
            paths::CREDENTIALS,
            paths::CREDENTIAL,
            paths::HISTORY,
            paths::CSR,
            paths::KEY_RECEIPTS,
            paths::DIRECTORY,
            paths::OBJECT_VERSION,
            paths::CEREMONY,
            paths::AUDIT,
            paths::STOP,
            paths::STATUS,
        ];
        assert_eq!(described, expected.into_iter().map(str::to_owned).collect());
    }
}
