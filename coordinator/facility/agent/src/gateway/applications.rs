//! Passes an application's request to the API of its facility.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use axum_server::tls::TlsInfo;
use http::header::ORIGIN;
use tower::ServiceExt as _;
use tracing::Instrument as _;
use warifu_protocol::transport::spki_hash;
use warifu_protocol::{Name, SpkiHash};

use super::state::Gateway;
use crate::shared::api::Tenant;
use crate::shared::error_body::{Code, ErrorBody};

/// An application at one of its facilities.
struct Caller {
    gateway: Arc<Gateway>,
    application: Name,
    facility: Name,
}

impl Tenant for Caller {
    fn login_url(&self, holder: &Name, hours: u64) -> String {
        self.gateway.login_url(&self.application, &self.facility, holder, hours)
    }

    fn count(&self, outcome: &str) {
        self.gateway.metrics.count_document(&self.facility, outcome);
    }
}

/// Serves every path under `/v1`.
pub(super) async fn dispatch(State(gateway): State<Arc<Gateway>>, request: Request) -> Response {
    forward(&gateway, request).await.unwrap_or_else(|failure| {
        gateway.record_refusal(&failure);
        failure.into_response()
    })
}

async fn forward(gateway: &Arc<Gateway>, request: Request) -> Result<Response, ErrorBody> {
    if request.headers().contains_key(ORIGIN) {
        return Err(ErrorBody::with_detail(Code::PageRefused, "call a gateway from a server, not from a web page"));
    }
    let tenants = gateway.tenants();
    let (application, line) = tenants.applications.caller(client_key(&request), request.headers())?.clone();
    drop(tenants);
    gateway.metrics.count_request(&application.name, line);
    let (id, permits) = application.facility(request.headers())?;
    let busy = |_| ErrorBody::with_detail(Code::Busy, "this application has too many requests in progress");
    let _permit = permits.try_acquire().map_err(busy)?;
    let facility = gateway.facility(id)?;
    // The facility's router must not see the path parameters of this one.
    let (mut head, body) = request.into_parts();
    let caller = Caller { gateway: Arc::clone(gateway), application: application.name.clone(), facility: id.clone() };
    head.extensions.clear();
    head.extensions.insert::<Arc<dyn Tenant>>(Arc::new(caller));
    let (is_signing, start) = (head.uri.path().starts_with("/v1/sign"), Instant::now());
    let span = tracing::error_span!(parent: &facility.span, "application", name = %application.name);
    let may_wait = head.uri.path() == "/v1/sessions";
    let Ok(response) = tokio::select! {
        response = facility.api.oneshot(Request::from_parts(head, body)).instrument(span) => response,
        () = gateway.stopping.cancelled(), if may_wait => {
            return Err(ErrorBody::with_detail(Code::GatewayUnreachable, "the gateway is stopping"));
        }
    };
    if is_signing && response.status().is_success() {
        gateway.metrics.time_signing(id, start.elapsed());
    }
    Ok(response)
}

fn client_key(request: &Request) -> Option<SpkiHash> {
    let certificate = request.extensions().get::<Arc<TlsInfo>>()?.peer_certificates.first()?;
    spki_hash(&certificate.as_slice().into()).ok()
}
