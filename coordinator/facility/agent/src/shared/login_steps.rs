//! The steps of a login at a gateway with the card on another machine, and the messages between agent and gateway.
//!
//! | step | the browser is at | which checks |
//! |---|---|---|
//! | 1 | the gateway's [`BEGIN`] | the link and the page that it came from; sets a cookie, and issues the ticket |
//! | 2 | the agent's [`ARRIVE`] | gateway and facility; sets a cookie, from which it derives a verifier |
//! | 3 | the gateway's [`CONFIRM`] | its cookie; uses the ticket up, and binds it to the verifier's hash |
//! | 4 | the agent's [`PIN`] | the [`FIELDS`] that the verifier gets; has the card sign, for a code from [`SIGNATURE`] |
//! | 5 | the gateway's [`FINISH`] | its cookie and the code; opens the session |
//!
//! Steps 2 and 3 prove, before the card signs, that the browser at the card is the one that began the login. A URL of
//! any step is useless in another browser, and its own browser may repeat it.

use std::fmt;

use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, Name, SessionId, Sha256, Statement, UnixMillis};

use crate::shared::signer::Signer;

#[cfg(any(feature = "gateway", doc))]
pub(crate) const BEGIN: &str = "/login";
pub(crate) const ARRIVE: &str = "/gateway/login";
pub(crate) const CONFIRM: &str = "/login/confirm";
pub(crate) const PIN: &str = "/gateway/pin";
pub(crate) const FINISH: &str = "/login/finish";
/// Ends a login, and leads back to the application.
pub(crate) const CANCEL: &str = "/login/cancel";

// An agent posts to these paths. The response is a `Result` with status 200, whose error is an `ErrorBody`.
/// Takes a [`FieldsRequest`], and returns a [`Next`].
pub(crate) const FIELDS: &str = "/agent/fields";
/// Takes a [`SignatureRequest`], and returns the code.
pub(crate) const SIGNATURE: &str = "/agent/signature";
/// Takes a [`SessionsRequest`], and returns each [`CardSession`].
pub(crate) const SESSIONS: &str = "/agent/sessions";
/// Takes a `CardClosing`.
pub(crate) const CLOSING: &str = "/agent/closing";
/// Takes `null`, and returns a [`GatewayStatus`].
pub(crate) const STATUS: &str = "/agent/status";

/// A value that nobody can guess: a ticket, a code, a verifier or a browser's cookie.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Nonce(pub(crate) Sha256);

impl Nonce {
    pub(crate) fn random() -> Self {
        Self(Sha256::new(rand::random()))
    }

    /// Returns the hash by which it is compared, so that the timing of a comparison reveals nothing.
    pub(crate) fn digest(self) -> Sha256 {
        Sha256::new(sha256(self.text().as_bytes()))
    }

    pub(crate) fn text(self) -> String {
        self.0.to_string()
    }

    pub(crate) fn of_cookie(headers: &HeaderMap, name: &str) -> Option<Self> {
        cookie(headers, name)?.parse().ok().map(Self)
    }

    /// Returns the value of a `Set-Cookie` header. `Lax` lets the cookie follow a redirect from another site.
    pub(crate) fn cookie(self, name: &str, is_https: bool) -> HeaderValue {
        let secure = if is_https { "; Secure" } else { "" };
        let cookie = format!("{name}={}; Path=/; HttpOnly; SameSite=Lax{secure}", self.text());
        cookie.try_into().expect("a cookie's name and hexadecimal digits are a header value")
    }
}

impl fmt::Debug for Nonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = headers.get_all(COOKIE).into_iter().filter_map(|line| str::from_utf8(line.as_bytes()).ok());
    let mut cookies = lines.flat_map(|line| line.split(';')).filter_map(|cookie| cookie.trim().split_once('='));
    Some(cookies.find(|(own, _)| *own == name)?.1)
}

/// Returns the URL of a path with a query.
pub(crate) fn url(origin: &str, path: &str, query: &[(&str, &str)]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    let pair = |(name, value): &(&str, &str)| format!("{name}={}", utf8_percent_encode(value, ESCAPED));
    format!("{origin}{path}?{}", query.iter().map(pair).collect::<Vec<_>>().join("&"))
}

/// An agent's request for the statement that a card is to sign. The same card gets the same statement again.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FieldsRequest {
    pub(crate) ticket: Nonce,
    pub(crate) verifier: Nonce,
    pub(crate) facility: Name,
    pub(crate) card_certificate: Blob,
}

/// The agent's next step.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Next {
    Sign(Fields),
    /// The card has signed already, and this is the code.
    Finish(Nonce),
}

/// A statement's fields, and the names that the PIN page shows with them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Fields {
    pub(crate) statement: Statement,
    pub(crate) signer: Signer,
    pub(crate) application: Name,
    /// True if the card has a handover code, so that its holder needs no reminder.
    #[serde(default)]
    pub(crate) has_handover: bool,
    #[serde(default)]
    pub(crate) waiting_cards: Vec<warifu_api::WaitingCard>,
}

/// The card's signature over the statement.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SignatureRequest {
    pub(crate) ticket: Nonce,
    pub(crate) verifier: Nonce,
    pub(crate) card_signature: Blob,
}

/// An agent's request for the sessions that a card has opened at the machine's facilities.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SessionsRequest {
    /// The hash of the card's certificate.
    pub(crate) card: Sha256,
    pub(crate) facilities: Vec<Name>,
}

/// A session that a card can end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CardSession {
    pub(crate) session: SessionId,
    pub(crate) facility: Name,
    pub(crate) not_after: UnixMillis,
}

/// What a gateway tells anybody who checks a machine.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct GatewayStatus {
    pub(crate) is_ready: bool,
    pub(crate) now: UnixMillis,
}
