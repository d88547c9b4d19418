//! Access control. The agent serves local applications that have a token, and its own pages. Other web pages must be
//! able neither to sign nor to learn who the holders are.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use warifu_client::files;
use warifu_pages::loopback::{OwnNames, protect_page, protect_response};
use warifu_protocol::Name;
use warifu_protocol::canonical::sha256;

use crate::shared::activity::RefusalLog;
use crate::shared::api::{OnlyHolder, WARNINGS_HEADER};
use crate::shared::config::{AgentConfig, ApplicationEntry, inconsistent};
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::tokens::{TOKENS_DIRECTORY, is_at, issue_token, token_digest};

/// The hosts, origins and tokens that the agent accepts.
#[derive(Debug)]
pub(crate) struct Guard {
    names: OwnNames,
    /// Origins of web pages that may call.
    origins: Vec<String>,
    /// The applications by the SHA-256 of their tokens, so that the timing of a comparison reveals nothing.
    tokens: BTreeMap<[u8; 32], ApplicationEntry>,
    log: RefusalLog,
}

impl Guard {
    /// Reads the applications' tokens, and generates those that are missing.
    pub(crate) fn open(config: &AgentConfig) -> Result<Self, AgentError> {
        let directory = config.state.join(TOKENS_DIRECTORY);
        files::make_directory(&directory)?;
        let (command, mut tokens) =
            (ApplicationEntry::ForEveryHolder(COMMAND.parse().expect("a name")), BTreeMap::new());
        for application in config.applications.iter().chain([&command]) {
            let digest = sha256(issue_token(&directory, application.name())?.as_bytes());
            let other = tokens.insert(digest, application.clone());
            if let Some(other) = other.filter(|other| other.only_holder() != application.only_holder()) {
                let (one, other) = (application.name(), other.name());
                return Err(inconsistent(format!(
                    "gives {other} and {one} one token for different holders; each needs a name and a token of its own"
                )));
            }
        }
        Ok(Self { origins: config.origins.clone(), tokens, ..Self::for_pages(config.listen) })
    }

    /// Returns a guard that accepts no application.
    pub(crate) fn for_pages(listen: SocketAddr) -> Self {
        Self { names: OwnNames::of(listen), origins: Vec::new(), tokens: BTreeMap::new(), log: RefusalLog::default() }
    }

    /// Returns true if a page of this origin may send requests to this path and read the responses.
    fn allows(&self, origin: &HeaderValue, path: &str) -> bool {
        self.names.has_origin(origin)
            || (path.starts_with(API_PREFIX) && self.origins.iter().any(|allowed| allowed == origin))
    }

    /// Returns the holder to whom the request's token is limited.
    fn check(&self, method: &Method, path: &str, headers: &HeaderMap) -> Result<Option<&Name>, ErrorBody> {
        let is_foreign_page = headers.get(ORIGIN).is_some_and(|origin| !self.allows(origin, path));
        if !self.names.has_host_of(headers) || is_foreign_page {
            return Err(ErrorBody::new(Code::PageRefused));
        }
        // A CORS preflight request has no token.
        if !path.starts_with(API_PREFIX) || method == Method::OPTIONS {
            return Ok(None);
        }
        let application = token_digest(headers).and_then(|token| self.tokens.get(&token));
        application.map(ApplicationEntry::only_holder).ok_or_else(|| ErrorBody::new(Code::ApplicationUnknown))
    }

    /// Returns true if the PIN page may redirect to this URL after a login.
    pub(crate) fn may_return_to(&self, url: &str) -> bool {
        self.names.origins().chain(self.origins.iter().cloned()).any(|origin| is_at(url, &origin))
    }
}

/// Passes a request to its handler or refuses it, and adds the CORS and security headers to the response.
pub(crate) async fn guard(State(guard): State<Arc<Guard>>, mut request: Request, next: Next) -> Response {
    let (method, origin) = (request.method().clone(), request.headers().get(ORIGIN).cloned());
    let is_api = request.uri().path().starts_with(API_PREFIX);
    let reader = origin.clone().filter(|origin| guard.allows(origin, request.uri().path()));
    let mut response = match guard.check(&method, request.uri().path(), request.headers()) {
        Err(failure) => {
            guard.log.add(&failure, origin.as_ref().and_then(|origin| origin.to_str().ok()));
            failure.into_response()
        }
        Ok(_) if is_api && method == Method::OPTIONS => StatusCode::NO_CONTENT.into_response(),
        Ok(only_holder) => {
            if let Some(holder) = only_holder {
                request.extensions_mut().insert(OnlyHolder(holder.clone()));
            }
            next.run(request).await
        }
    };
    let headers = response.headers_mut();
    protect_response(headers);
    if is_api {
        allow_reader(headers, reader, method == Method::OPTIONS);
    } else {
        protect_page(headers);
    }
    response
}

/// Adds the CORS headers. Only a page at the origin `reader` can read the response.
pub(crate) fn allow_reader(headers: &mut HeaderMap, reader: Option<HeaderValue>, is_preflight: bool) {
    let mut set = |name, value: &'static str| headers.insert(name, HeaderValue::from_static(value));
    set(ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, DELETE");
    set(ACCESS_CONTROL_ALLOW_HEADERS, "authorization, content-type, warifu-api-version");
    set(ACCESS_CONTROL_EXPOSE_HEADERS, WARNINGS_HEADER);
    set(VARY, "origin");
    if let Some(origin) = reader {
        if is_preflight {
            set(ALLOW_PRIVATE_NETWORK, "true");
        }
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
}

/// Chromium asks for it before a page on the internet may call this machine (Private Network Access).
const ALLOW_PRIVATE_NETWORK: HeaderName = HeaderName::from_static("access-control-allow-private-network");
/// Prefix of the API's paths.
const API_PREFIX: &str = "/v1/";
/// The application name of `warifu terminal sign`.
pub(crate) const COMMAND: &str = "command";

#[cfg(test)]
mod tests {
    use http::header::{AUTHORIZATION, HOST};

    use super::*;

    #[test]
    fn only_local_applications_or_own_pages_are_accepted() {
        let application = ApplicationEntry::ForEveryHolder(warifu_testkit::name("ehr"));
        let (origins, tokens) = (vec!["https://ehr.example".to_owned()], [(sha256(b"good"), application)].into());
        let guard = Guard { origins, tokens, ..Guard::for_pages(([127, 0, 0, 1], 1).into()) };
        let check = |path: &str, headers: &[(HeaderName, &'static str)]| {
            let headers = headers.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value))).collect();
            guard.check(&Method::POST, path, &headers).map(drop).map_err(|failure| failure.code)
        };
        let (here, good) = ((HOST, "127.0.0.1:1"), (AUTHORIZATION, "Bearer good"));
        assert_eq!(check("/v1/sign", &[here.clone(), good.clone()]), Ok(()));
        assert_eq!(check("/v1/sign", &[here.clone(), good.clone(), (ORIGIN, "https://ehr.example")]), Ok(()));
        assert_eq!(check("/login", &[here.clone(), (ORIGIN, "http://localhost:1")]), Ok(()), "its own page");
        assert_eq!(check("/v1/sign", &[(HOST, "LOCALHOST:1"), (AUTHORIZATION, "bearer good")]), Ok(()));
        let [unknown, refused] = ["application-unknown", "page-refused"].map(|code| Err(code.to_owned()));
        for token in ["Bearer bad", "Bearer ", "Basic good", "good", ""] {
            assert_eq!(check("/v1/sign", &[here.clone(), (AUTHORIZATION, token)]), unknown, "{token}");
        }
        for origin in ["https://evil.example", "null", "http://127.0.0.1:2", "https://ehr.example.evil"] {
            assert_eq!(check("/v1/sign", &[here.clone(), good.clone(), (ORIGIN, origin)]), refused, "{origin}");
            assert_eq!(check("/login", &[here.clone(), (ORIGIN, origin)]), refused, "{origin}");
        }
        assert_eq!(check("/login", &[here, (ORIGIN, "https://ehr.example")]), refused, "only its own page takes a PIN");
        for host in ["evil.example", "127.0.0.1", "127.0.0.1:2", ""] {
            assert_eq!(check("/v1/sign", &[(HOST, host), good.clone()]), refused, "{host}");
        }
        assert_eq!(check("/", &[]), refused);
        for (url, may) in [
            ("https://ehr.example/day?x=1", true),
            ("http://localhost:1", true),
            ("https://ehr.example.evil/", false),
            ("https://ehr.example@evil/", false),
            ("javascript:alert(1)", false),
        ] {
            assert_eq!(guard.may_return_to(url), may, "{url}");
        }
    }
}
