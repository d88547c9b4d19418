//! Access control. The console serves one browser: the one that opened its one-time address.
//!
//! Other web pages in that browser are stopped three times over: the cookie is not sent with their requests, their
//! origin is refused, and they cannot read the token that every form needs.
//!
//! Browsers do not separate cookies by port. All addresses therefore begin with a secret root, to which the cookie is
//! limited, so that other servers on this machine never get it.

use std::net::SocketAddr;

use http::header::{COOKIE, ORIGIN};
use http::{HeaderMap, HeaderValue, Method};
use parking_lot::Mutex;
use warifu_pages::forms::{is_same_secret, secret};
use warifu_pages::loopback::OwnNames;

/// The secrets that admit a browser.
pub(crate) struct Access {
    address: SocketAddr,
    names: OwnNames,
    /// A slash and a secret.
    pub(crate) root: String,
    /// The secret in the one-time address, until it is used.
    invitation: Mutex<Option<String>>,
    session: Mutex<Option<Session>>,
}

struct Session {
    cookie: String,
    form_token: String,
}

impl Access {
    pub(crate) fn new(address: SocketAddr) -> Self {
        let root = format!("/{}", secret());
        Self { address, names: OwnNames::of(address), root, invitation: Mutex::default(), session: Mutex::default() }
    }

    /// Returns a new one-time address, which replaces an unused one.
    pub(crate) fn invite(&self) -> String {
        let mut invitation = self.invitation.lock();
        format!("http://{}{}{ENTRANCE}{}", self.address, self.root, invitation.insert(secret()))
    }

    /// Uses up the one-time address, ends the previous browser's session, and returns the `Set-Cookie` of the new one.
    pub(crate) fn enter(&self, invitation: &str) -> Option<HeaderValue> {
        self.invitation.lock().take_if(|expected| is_same_secret(expected, invitation))?;
        let session = Session { cookie: secret(), form_token: secret() };
        let cookie = set_cookie(&self.cookie_name(), &session.cookie, &self.root);
        *self.session.lock() = Some(session);
        Some(cookie)
    }

    /// Splits an address into the root, or nothing if it lacks that, and the rest.
    pub(crate) fn split_root<'a>(&self, address: &'a str) -> (&'a str, &'a str) {
        let parts = address.split_at_checked(self.root.len());
        parts.filter(|(root, rest)| is_same_secret(&self.root, root) && rest.starts_with('/')).unwrap_or(("", address))
    }

    /// Ends the browser's session.
    pub(crate) fn leave(&self) {
        *self.session.lock() = None;
    }

    /// Returns true if a request names this server, and comes from its own pages or from the address bar.
    pub(crate) fn is_own_request(&self, method: &Method, headers: &HeaderMap) -> bool {
        let has_own_origin = match headers.get(ORIGIN) {
            Some(origin) => self.names.has_origin(origin),
            None => method.is_safe(),
        };
        // A page on another port of this machine is the same site, so its requests carry the cookie.
        let has_own_source = headers.get("sec-fetch-site").is_none_or(|site| site == "same-origin" || site == "none");
        self.names.has_host_of(headers) && has_own_origin && has_own_source
    }

    /// Returns the token for forms if the request has the session's cookie.
    pub(crate) fn form_token(&self, headers: &HeaderMap) -> Option<String> {
        let (name, session) = (self.cookie_name(), self.session.lock());
        let session = session.as_ref()?;
        cookies(headers, &name).any(|given| is_same_secret(&session.cookie, given)).then(|| session.form_token.clone())
    }

    /// Two consoles may run on one machine.
    fn cookie_name(&self) -> String {
        format!("warifu-console-{}", self.address.port())
    }
}

/// Returns the values of the cookies with this name.
pub(crate) fn cookies<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a str> {
    // Another program's cookie in the same header need not be ASCII.
    let pairs = headers.get_all(COOKIE).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(move |pair| str::from_utf8(pair).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns the `Set-Cookie` of a cookie that lasts until the browser closes.
pub(crate) fn set_cookie(name: &str, value: &str, root: &str) -> HeaderValue {
    HeaderValue::try_from(format!("{name}={value}; Path={root}/; HttpOnly; SameSite=Strict"))
        .expect("the console's cookies are ASCII")
}

/// The path of the one-time address, before its secret.
pub(crate) const ENTRANCE: &str = "/enter/";
