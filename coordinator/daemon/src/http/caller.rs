//! Authentication and authorization of clients.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum_server::tls::TlsInfo;
use http::request::Parts;
use rustls::pki_types::CertificateDer;
use warifu_api::{Problem, ProblemCode};
use warifu_protocol::Fault;

use super::app::App;
use super::clients::Client;
use super::problem_response::ProblemResponse;
use crate::config::ClientRole;

/// The roles that a handler serves.
pub(crate) trait Serves {
    const ROLES: &'static [ClientRole];
}

/// Platforms.
pub(crate) struct Platform;
/// The CA.
pub(crate) struct Authority;
/// The roles that may read the registry.
pub(crate) struct Reader;
/// Every client.
pub(crate) struct Anyone;

impl Serves for Platform {
    const ROLES: &'static [ClientRole] = &[ClientRole::Platform];
}
impl Serves for Authority {
    const ROLES: &'static [ClientRole] = &[ClientRole::Ca];
}
impl Serves for Reader {
    const ROLES: &'static [ClientRole] = &[ClientRole::Ca, ClientRole::Operations, ClientRole::Auditor];
}
impl Serves for Anyone {
    const ROLES: &'static [ClientRole] =
        &[ClientRole::Platform, ClientRole::Ca, ClientRole::Operations, ClientRole::Auditor];
}

/// A client that has a role which the handler serves and is within its rate limit. As a handler's first argument it is
/// checked before the body is read.
pub(crate) struct Caller<R> {
    pub(crate) client: Arc<Client>,
    role: PhantomData<fn() -> R>,
}

impl<R: Serves> FromRequestParts<Arc<App>> for Caller<R> {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Self::Rejection> {
        let client = identify(parts, app)?;
        tracing::Span::current().record("client", client.name.as_str());
        app.check_rate(&client.key)?;
        if !R::ROLES.contains(&client.role) {
            let roles = R::ROLES.iter().map(|role| role.word()).collect::<Vec<_>>().join(", ");
            let detail = format!(
                "client {} has the role {}, but this request needs one of: {roles}; use the certificate of a client \
                 with such a role",
                client.name,
                client.role.word()
            );
            return Err(Problem::of(403, ProblemCode::WrongRole, Fault::Request, detail).into());
        }
        Ok(Self { client, role: PhantomData })
    }
}

/// Looks the client's key up again, rather than relying on the check in the TLS handshake.
fn identify(parts: &Parts, app: &App) -> Result<Arc<Client>, Problem> {
    parts
        .extensions
        .get::<Arc<TlsInfo>>()
        .and_then(|tls| tls.peer_certificates.first())
        .and_then(|certificate| app.clients.by_certificate(&CertificateDer::from(certificate.as_slice())))
        .ok_or_else(|| {
            Problem::of(
                401,
                ProblemCode::Unauthenticated,
                Fault::Request,
                "connect with the certificate of a client that the CA has admitted",
            )
        })
}
