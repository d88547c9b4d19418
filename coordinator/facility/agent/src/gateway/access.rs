//! The applications, and the facilities and pages that belong to each.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use http::HeaderMap;
use http::header::REFERER;
use tokio::sync::Semaphore;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Name, SpkiHash};

use super::config::ApplicationConfig;
use crate::shared::config::inconsistent;
use crate::shared::description::FACILITY_HEADER;
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::tokens::{is_at, issue_token, read_token, token_digest, token_path};

/// An application that may call the gateway.
pub(super) struct Application {
    pub(super) name: Name,
    origins: Vec<String>,
    desktop: bool,
    /// Its facilities, each with the permits for its requests there.
    facilities: BTreeMap<Name, Semaphore>,
}

/// All applications, by the proofs that they show. A token has the number of its line, and a key has 0.
pub(super) struct Applications(BTreeMap<Proof, (Arc<Application>, usize)>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Proof {
    /// The SHA-256 of a token.
    Token([u8; 32]),
    Key(SpkiHash),
}

impl Applications {
    /// Reads the tokens. If it `generates`, it writes those that `directory` lacks.
    pub(super) fn open(configs: &[ApplicationConfig], directory: &Path, generates: bool) -> Result<Self, AgentError> {
        let mut all = BTreeMap::new();
        for ApplicationConfig { name, facilities, origins, desktop, token_file, spki } in configs {
            let text = match token_file {
                _ if spki.is_some() => String::new(),
                Some(file) => read_token(file)?,
                None if generates || token_path(directory, name).exists() => issue_token(directory, name)?,
                None => continue,
            };
            let mut proofs = Vec::from_iter(spki.map(|spki| (Proof::Key(spki), 0)));
            for (token, line) in text.lines().map(str::trim).zip(1..).filter(|(token, _)| !token.is_empty()) {
                // A note that somebody adds must not become a token.
                let fault = if token.len() < TOKEN_LENGTH_MIN {
                    format!("of fewer than {TOKEN_LENGTH_MIN} characters")
                } else if text.contains('\n') && (token.starts_with('#') || token.contains(' ')) {
                    "that looks like a comment".to_owned()
                } else {
                    proofs.push((Proof::Token(sha256(token.as_bytes())), line));
                    continue;
                };
                return Err(inconsistent(format!(
                    "gives the application {name} a token {fault}; each line of its file must be a long, random token"
                )));
            }
            let facilities = facilities.iter().map(|id| (id.clone(), Semaphore::new(REQUESTS_MAX))).collect();
            let application =
                Arc::new(Application { name: name.clone(), origins: origins.clone(), desktop: *desktop, facilities });
            for (proof, line) in proofs {
                if let Some((other, _)) =
                    all.insert(proof, (Arc::clone(&application), line)).filter(|(other, _)| other.name != *name)
                {
                    let other = &other.name;
                    return Err(inconsistent(format!(
                        "gives {other} and {name} the same token or key; each needs its own"
                    )));
                }
            }
        }
        Ok(Self(all))
    }

    /// Finds the caller by its client certificate's key or, if it showed none, by its token.
    pub(super) fn caller(
        &self,
        key: Option<SpkiHash>,
        headers: &HeaderMap,
    ) -> Result<&(Arc<Application>, usize), ErrorBody> {
        let proof = key.map(Proof::Key).or_else(|| token_digest(headers).map(Proof::Token));
        proof.and_then(|proof| self.0.get(&proof)).ok_or_else(|| ErrorBody::new(Code::ApplicationUnknown))
    }

    pub(super) fn named(&self, name: &Name) -> Option<&Application> {
        self.0.values().map(|(application, _)| &**application).find(|application| application.name == *name)
    }

    pub(super) fn have_page(&self, url: &str) -> bool {
        self.0.values().any(|(application, _)| application.has_page(url))
    }

    pub(super) fn knows(&self, spki: &SpkiHash) -> bool {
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

    pub(super) fn serves(&self, facility: &Name) -> bool {
        self.facilities.contains_key(facility)
    }

    pub(super) fn has_page(&self, url: &str) -> bool {
        self.origins.iter().any(|origin| is_at(url, origin))
    }

    /// Checks that the application itself sent the browser here, and not a link in a message or on another page.
    pub(super) fn check_sender(&self, headers: &HeaderMap) -> Result<(), ErrorBody> {
        let value = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let (is_own, rule) = if self.desktop {
            let is_outside_the_web =
                value(REFERER.as_str()).is_none() && value("sec-fetch-site").is_none_or(|site| site == "none");
            (is_outside_the_web, "this application is a desktop program, so no web page may open its `login_url`")
        } else if self.origins.is_empty() {
            (false, "the gateway's administrator must give this application `origins`, or `desktop = true`")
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
    fn only_a_desktop_program_takes_a_link_from_outside_the_web() {
        for desktop in [false, true] {
            let name = "ehr".parse().expect("a name");
            let application = Application { name, origins: Vec::new(), desktop, facilities: BTreeMap::new() };
            assert_eq!(application.check_sender(&HeaderMap::new()).is_ok(), desktop);
        }
    }

    #[test]
    fn short_or_shared_token_is_refused() {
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
                    desktop: false,
                    token_file: Some(file),
                    spki: None,
                }
            };
            let configs: Vec<_> = tokens.iter().enumerate().map(config).collect();
            Applications::open(&configs, directory.path(), false).map(drop).map_err(|error| error.to_string())
        };
        let (one, two) = ("1".repeat(TOKEN_LENGTH_MIN), "2".repeat(TOKEN_LENGTH_MIN));
        assert_eq!(open(&[&one, &two]), Ok(()));
        assert_eq!(open(&[&format!("\u{feff}{one}\r\n\r\n{two}\r\n")]), Ok(()));
        assert!(open(&[&format!("# {one}\n{two}")]).is_err_and(|error| error.contains("a comment")));
        assert!(open(&[&one[1..]]).is_err_and(|error| error.contains("fewer than 32")));
        assert!(open(&[&one, &format!("{one}\r\n")]).is_err_and(|error| error.contains("the same token")));
    }
}
