//! The applications, and the facilities and pages that belong to each.

use std::collections::BTreeMap;
use std::path::Path;

use http::HeaderMap;
use http::header::REFERER;
use tokio::sync::Semaphore;
use warifu_protocol::canonical::sha256;
use warifu_protocol::transport::KnownKeys;
use warifu_protocol::{Name, SpkiHash};

use super::config::ApplicationConfig;
use crate::shared::config::inconsistent;
use crate::shared::description::FACILITY_HEADER;
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::tokens::{is_at, issue_token, read_token, token_digest};

/// An application that may call the gateway.
pub(super) struct Application {
    pub(super) name: Name,
    origins: Vec<String>,
    /// Its facilities, each with the permits for its requests there.
    facilities: BTreeMap<Name, Semaphore>,
}

/// All applications, by the proof that they show.
pub(super) struct Applications(BTreeMap<Proof, Application>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Proof {
    /// The SHA-256 of a token.
    Token([u8; 32]),
    Key(SpkiHash),
}

impl Applications {
    /// Reads the tokens, and generates those that have no file in `directory`. Without it, those are left out.
    pub(super) fn open(configs: &[ApplicationConfig], directory: Option<&Path>) -> Result<Self, AgentError> {
        let mut all = BTreeMap::new();
        for ApplicationConfig { name, facilities, origins, token_file, spki } in configs {
            let of_token = |token: String| match token.len() {
                TOKEN_LENGTH_MIN.. => Ok(Proof::Token(sha256(token.as_bytes()))),
                _ => Err(inconsistent(format!(
                    "gives the application {name} a token of fewer than {TOKEN_LENGTH_MIN} characters; use a longer, random one"
                ))),
            };
            let proof = match (spki, token_file, directory) {
                (Some(spki), _, _) => Proof::Key(*spki),
                (None, Some(file), _) => of_token(read_token(file)?)?,
                (None, None, Some(directory)) => of_token(issue_token(directory, name)?)?,
                (None, None, None) => continue,
            };
            let facilities = facilities.iter().map(|id| (id.clone(), Semaphore::new(REQUESTS_MAX))).collect();
            let application = Application { name: name.clone(), origins: origins.clone(), facilities };
            if let Some(other) = all.insert(proof, application) {
                let other = &other.name;
                return Err(inconsistent(format!(
                    "gives {other} and {name} the same token or key; each needs its own"
                )));
            }
        }
        Ok(Self(all))
    }

    /// Finds the caller by its client certificate's key or, if it showed none, by its token.
    pub(super) fn caller(&self, key: Option<SpkiHash>, headers: &HeaderMap) -> Result<&Application, ErrorBody> {
        let proof = key.map(Proof::Key).or_else(|| token_digest(headers).map(Proof::Token));
        proof.and_then(|proof| self.0.get(&proof)).ok_or_else(|| ErrorBody::new(Code::ApplicationUnknown))
    }

    pub(super) fn named(&self, name: &Name) -> Option<&Application> {
        self.0.values().find(|application| application.name == *name)
    }
}

impl KnownKeys for Applications {
    fn knows(&self, spki: &SpkiHash) -> bool {
        self.0.contains_key(&Proof::Key(*spki))
    }
}

impl Application {
    /// Returns the facility that a request is for. One that does not exist gets the same error as another's.
    pub(super) fn facility(&self, headers: &HeaderMap) -> Result<(&Name, &Semaphore), ErrorBody> {
        let found = match headers.get(FACILITY_HEADER) {
            Some(id) => self
                .facilities
                .get_key_value(&id.to_str().ok().and_then(|id| id.parse::<Name>().ok()).ok_or_else(refused)?),
            None if self.facilities.len() == 1 => self.facilities.first_key_value(),
            None => {
                let detail = "this application has several facilities; name one in the header `Warifu-Facility`";
                return Err(ErrorBody::with_detail(Code::Malformed, detail));
            }
        };
        found.ok_or_else(refused)
    }

    pub(super) fn has_page(&self, url: &str) -> bool {
        self.origins.iter().any(|origin| is_at(url, origin))
    }

    /// Checks that the application itself sent the browser here, and not a link in a message or on another page.
    pub(super) fn check_sender(&self, headers: &HeaderMap) -> Result<(), ErrorBody> {
        let value = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let (is_own, rule) = if self.origins.is_empty() {
            let is_outside_the_web =
                value(REFERER.as_str()).is_none() && value("sec-fetch-site").is_none_or(|site| site == "none");
            (is_outside_the_web, "this application has no `origins`, so no web page may open its `login_url`")
        } else {
            let rule =
                "a page at one of the application's `origins` must open `login_url`, and must send its `Referer`";
            (value(REFERER.as_str()).is_some_and(|page| self.has_page(page)), rule)
        };
        if is_own { Ok(()) } else { Err(ErrorBody::with_detail(Code::BrowserRefused, rule)) }
    }
}

fn refused() -> ErrorBody {
    ErrorBody::new(Code::FacilityRefused)
}

/// Anybody on the network can try tokens. This many hexadecimal digits are 128 bits.
const TOKEN_LENGTH_MIN: usize = 32;
/// Concurrent requests of one application for one facility, far more than one holder can have. Further ones get `busy`.
const REQUESTS_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_must_be_long_and_belong_to_one_application() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let open = |tokens: &[&str]| {
            let config = |(number, token): (usize, &&str)| {
                let file = directory.path().join(format!("{number}.token"));
                warifu_client::files::replace(&file, token.as_bytes(), warifu_client::files::MODE_SECRET)
                    .expect("writes");
                let name = format!("ehr-{number}").parse().expect("a name");
                ApplicationConfig {
                    name,
                    facilities: Vec::new(),
                    origins: Vec::new(),
                    token_file: Some(file),
                    spki: None,
                }
            };
            let configs: Vec<_> = tokens.iter().enumerate().map(config).collect();
            Applications::open(&configs, None).map(drop).map_err(|error| error.to_string())
        };
        let (one, two) = ("1".repeat(TOKEN_LENGTH_MIN), "2".repeat(TOKEN_LENGTH_MIN));
        assert_eq!(open(&[&one, &two]), Ok(()));
        assert!(open(&[&one[1..]]).is_err_and(|error| error.contains("fewer than 32")));
        assert!(open(&[&one, &format!("{one}\r\n")]).is_err_and(|error| error.contains("the same token")));
    }
}
