//! What an officer's own machine knows about applications, apart from the registrar.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use warifu_application::{KeyTerms, SignerAnchor, SignerKind};
use warifu_client::cluster::read_toml;
use warifu_client::files::{self, FileError};
use warifu_threshold::Suite;

/// The CAs of applicants' signature certificates, and the keys that new holders get. In a strict cluster, they can only
/// narrow what the roster allows.
#[derive(Clone, Debug)]
pub struct Anchors {
    pub(super) issuers: Vec<SignerAnchor>,
    pub(super) keys: Option<KeyTerms>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AnchorsFile {
    #[serde(default)]
    issuers: Vec<Issuer>,
    keys: Option<KeyTerms>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Issuer {
    kind: SignerKind,
    certificate: PathBuf,
    policies: Vec<String>,
}

const WHAT: &str = "list of application anchors";

impl Anchors {
    /// Reads the TOML file and the certificates that it names. Relative paths start from its directory.
    pub fn load(path: &Path) -> Result<Self, FileError> {
        let AnchorsFile { issuers, keys } = read_toml(path, WHAT)?;
        if issuers.is_empty() && keys.is_none() {
            return Err(files::malformed(path, WHAT, "it lists no issuer"));
        }
        if let Some(Err(error)) = keys.as_ref().map(|keys| keys.suite.parse::<Suite>()) {
            return Err(files::malformed(path, WHAT, &format!("`keys.suite` is invalid: {error}")));
        }
        if keys.as_ref().is_some_and(KeyTerms::is_contradictory) {
            return Err(files::malformed(path, WHAT, KeyTerms::AT_SITES_RULE));
        }
        let load = |one: &Issuer| SignerAnchor::load(one.kind, &path.with_file_name(&one.certificate), &one.policies);
        Ok(Self { issuers: issuers.iter().map(load).collect::<Result<_, _>>()?, keys })
    }
}
