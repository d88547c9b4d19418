//! The registrar's configuration. `deploy/config/registrar.toml` is a commented sample.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use warifu_application::{GivenTerms, KeyTerms, SignerKind};
use warifu_client::connection::Connection;
use warifu_client::error::chain;
use warifu_client::files;
use warifu_daemon::LogSettings;
use warifu_facts::applications::Rules;
use warifu_https::ocsp::ResponderSettings;
use warifu_protocol::{ClusterRecord, KeyRules};
use warifu_protocol::{Name, Sha256, SpkiHash};
use warifu_threshold::Suite;

use crate::error::StartError;

/// The contents of `registrar.toml`. Relative paths are resolved against the file's directory.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The file's directory, in which commands run.
    #[serde(skip)]
    pub(crate) directory: PathBuf,
    pub(crate) genesis: PathBuf,
    pub(crate) roster_pin: Option<Sha256>,
    pub(crate) data: PathBuf,
    pub(crate) sealing_key: PathBuf,
    pub(crate) keep_years: u16,
    #[serde(default = "default_application_days")]
    pub(crate) application_days: u16,
    #[serde(default = "default_crl_hours")]
    pub(crate) crl_hours: u16,
    /// The address of `/metrics`, `/healthz` and `/readyz`. Without it, they are not served.
    pub(crate) metrics: Option<SocketAddr>,
    #[serde(default)]
    pub log: LogSettings,
    pub(crate) https: Https,
    coordinator: Coordinator,
    pub(crate) clients: Vec<Client>,
    pub(crate) issuers: Vec<Issuer>,
    #[serde(default)]
    pub(crate) ocsp: Vec<ResponderSettings>,
    #[serde(default)]
    pub(crate) licences: LicenceSettings,
    #[serde(default)]
    pub(crate) keys: GivenTerms,
    pub(crate) ca: CaSettings,
    pub(crate) notices: Option<NoticeSettings>,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoticeSettings {
    pub(crate) command: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Https {
    pub(crate) listen: SocketAddr,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Coordinator {
    url: String,
    ca: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
}

/// A client that may connect, known by its TLS key.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Client {
    pub(crate) name: Name,
    pub(crate) role: Role,
    pub(crate) spki: SpkiHash,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Role {
    /// Hands applications in, and asks for their state.
    Portal,
    /// Also reads applications and relays officers' decisions.
    Desk,
}

/// A CA whose certificates may sign applications.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Issuer {
    pub(crate) kind: SignerKind,
    pub(crate) certificate: PathBuf,
    pub(crate) policies: Vec<String>,
    /// A file or a directory. A CA that goes by OCSP needs none.
    pub(crate) crls: Option<PathBuf>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LicenceSettings {
    pub(crate) register: Option<PathBuf>,
    pub(crate) command: Option<Vec<String>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CaSettings {
    pub(crate) directory: PathBuf,
    pub(crate) command: Option<Vec<String>>,
    /// True if `command` also certifies next keys for which nobody has applied.
    #[serde(default = "default_certify_next_keys")]
    pub(crate) certify_next_keys: bool,
    pub(crate) revoke_command: Option<Vec<String>>,
    /// The number of applications whose certificates are fetched at the same time.
    #[serde(default = "default_workers")]
    pub(crate) workers: u16,
}

const fn default_certify_next_keys() -> bool {
    true
}

/// A command such as `openssl ca` damages its database if it runs twice at once.
const fn default_workers() -> u16 {
    1
}

/// A portal may take a weekend to forward an application.
const fn default_application_days() -> u16 {
    7
}

/// As in a cluster's default policy.
const fn default_crl_hours() -> u16 {
    72
}

impl Config {
    /// Reads and checks the file. The files that it names are not read yet.
    pub fn load(path: &Path) -> Result<Self, StartError> {
        let text = files::read_text(path, WHAT, CONFIG_BYTES_MAX)?;
        let malformed = |reason: &str| files::malformed(path, WHAT, reason.trim_end());
        let mut config: Self = toml::from_str(&text).map_err(|error| malformed(&error.to_string()))?;
        config.check().map_err(|reason| malformed(&reason))?;
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        config.resolve_paths(files::absolute(directory.unwrap_or_else(|| Path::new(".")))?);
        Ok(config)
    }

    /// Returns true if `new` differs in a setting that a reload does not apply.
    pub(crate) fn needs_restart_for(&self, mut new: Self) -> bool {
        (new.clients, new.log.filter) = (self.clients.clone(), self.log.filter.clone());
        new != *self
    }

    pub(crate) fn connection(&self) -> Connection {
        let Coordinator { url, ca, certificate, key } = self.coordinator.clone();
        Connection {
            url: Some(url),
            ca: Some(ca),
            certificate: Some(certificate),
            key: Some(key),
            proxy: None,
            timeout: COORDINATOR_DEADLINE,
        }
    }

    /// Returns the rules by which applications go on in this cluster.
    pub(crate) fn rules(&self, cluster: &ClusterRecord) -> Rules {
        let terms = self.keys.under(cluster.key_rules());
        let suite = terms.suite.parse().expect("the suite was checked when the file was read");
        Rules::new(cluster, suite).with_next_keys(terms.next_keys)
    }

    /// Returns true if the sites generate RSA keys, which then have a proof of origin.
    pub(crate) fn has_rsa_keys_from_sites(&self) -> bool {
        let terms = self.keys.under(KeyRules::default());
        terms.at_sites && matches!(terms.suite.parse(), Ok(Suite::Rsa(_)))
    }

    fn resolve_paths(&mut self, directory: PathBuf) {
        let Self { genesis, data, sealing_key, https, coordinator, issuers, licences, ca, .. } = self;
        let own = [genesis, data, sealing_key, &mut https.certificate, &mut https.key, &mut ca.directory];
        let cluster = [&mut coordinator.ca, &mut coordinator.certificate, &mut coordinator.key];
        let issuers = issuers.iter_mut().flat_map(|issuer| issuer.crls.iter_mut().chain([&mut issuer.certificate]));
        for path in own.into_iter().chain(cluster).chain(issuers).chain(&mut licences.register) {
            *path = directory.join(&path);
        }
        self.ocsp.iter_mut().for_each(|responder| responder.resolve(&directory));
        self.directory = directory;
    }

    fn check(&self) -> Result<(), String> {
        let within = |name: &str, value: u16, range: RangeInclusive<u16>| match range.contains(&value) {
            true => Ok(()),
            false => Err(format!("`{name}` must be {} to {}, not {value}", range.start(), range.end())),
        };
        self.log.parse_filter().map_err(|error| chain(&error))?;
        within("keep_years", self.keep_years, 1..=100)?;
        // Less than the shortest retention, so that an erased application cannot be replayed.
        within("application_days", self.application_days, 1..=90)?;
        within("crl_hours", self.crl_hours, 1..=31 * 24)?;
        within("ca.workers", self.ca.workers, 1..=WORKERS_MAX)?;
        let terms = self.keys.under(KeyRules::default());
        terms.suite.parse::<Suite>().map_err(|error| format!("`keys.suite` is invalid: {error}"))?;
        let keys: BTreeSet<SpkiHash> = self.clients.iter().map(|client| client.spki).collect();
        let lacks = |command: &Vec<String>, word: &str| !command.iter().any(|argument| argument.contains(word));
        let faults = [
            (self.clients.is_empty(), "it lists no client"),
            (terms.is_contradictory(), KeyTerms::AT_SITES_RULE),
            (keys.len() < self.clients.len(), "two clients have the same `spki`"),
            (self.issuers.is_empty(), "it lists no issuer"),
            (
                self.licences.register.is_some() && self.licences.command.is_some(),
                "[licences] may have `register` or `command`, not both",
            ),
            (self.licences.command.as_ref().is_some_and(Vec::is_empty), "`licences.command` is empty"),
            (self.notices.as_ref().is_some_and(|notices| notices.command.is_empty()), "`notices.command` is empty"),
            (
                self.ca
                    .command
                    .as_ref()
                    .is_some_and(|command| lacks(command, "{csr}") || lacks(command, "{certificate}")),
                "`ca.command` must contain {csr} and {certificate}",
            ),
            (
                self.ca.revoke_command.as_ref().is_some_and(|command| lacks(command, "{order}")),
                "`ca.revoke_command` must contain {order}, which the CA checks",
            ),
        ];
        faults.into_iter().find(|(is_found, _)| *is_found).map_or(Ok(()), |(_, fault)| Err(fault.to_owned()))
    }
}

const WHAT: &str = "registrar configuration";
/// The workers share a page of 100 applications, so more would mostly be idle.
const WORKERS_MAX: u16 = 32;
const CONFIG_BYTES_MAX: usize = 1024 * 1024;
/// Long enough for a request that must wait for a leader election.
const COORDINATOR_DEADLINE: Duration = Duration::from_secs(15);
