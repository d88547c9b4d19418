//! The gateway's configuration.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_daemon::LogSettings;
use warifu_protocol::{CredentialId, Name, SpkiHash};

use crate::shared::config::{
    ALLOWED_WITHOUT_CARDS, AgentConfig, ApplicationEntry, CoordinatorsConfig, HolderConfig, TrustConfig, directory_of,
    gateway_url, inconsistent, listen_default, origin_of, read, require_some, unique,
};
use crate::shared::error::AgentError;

/// The contents of `gateway.toml`. Relative paths are resolved against the file's directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GatewayConfig {
    /// `https://host:port`, at which browsers and agents reach the gateway.
    pub url: String,
    /// Directory of sessions, signed documents and tokens. Only the gateway's user may access it.
    pub state: PathBuf,
    /// The cluster's signed genesis.toml.
    pub genesis: PathBuf,
    /// The orders that changed the cluster since, as `warifu roster export` writes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roster: Option<PathBuf>,
    /// The address of `/metrics`, `/healthz` and `/readyz`.
    #[serde(default = "metrics_default")]
    pub metrics: SocketAddr,
    /// The directory of a sandbox, whose files switch errors on.
    #[serde(skip)]
    pub error_switches: Option<PathBuf>,
    /// The loopback port of the agent on the holders' machines.
    #[serde(default = "agent_port_default")]
    pub agent_port: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    pub log: LogSettings,
    pub https: HttpsConfig,
    /// The connection to the cluster.
    pub coordinators: CoordinatorsConfig,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust: Option<TrustConfig>,
    #[serde(default)]
    pub facilities: Vec<FacilityConfig>,
    #[serde(default)]
    pub applications: Vec<ApplicationConfig>,
}

fn is_default(log: &LogSettings) -> bool {
    *log == LogSettings::default()
}

/// The HTTPS listeners.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HttpsConfig {
    /// The address for browsers, agents, and applications with a token.
    pub listen: SocketAddr,
    /// The address for applications with a client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutual_listen: Option<SocketAddr>,
    /// PEM of the server's certificate chain.
    pub certificate: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
}

/// A facility, of which the gateway is one terminal.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FacilityConfig {
    pub id: Name,
    /// The terminal's key, as `warifu terminal new-key` wrote it.
    pub terminal_key: PathBuf,
    /// If true, anyone with a bound card can log in, under the CA's identifier of the holder.
    #[serde(default)]
    pub holders_by_card: bool,
    /// Narrows `holders_by_card` to these identifiers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_holders: Option<Vec<Name>>,
    /// If false, a document that names another signer, facility, patient or prescription only gets a warning.
    #[serde(default = "crate::shared::config::yes")]
    pub refuse_mismatch: bool,
    /// The facility's own client certificate, which has its own limits at the coordinators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientConfig>,
    /// Holders who can log in even without `holders_by_card`.
    #[serde(default)]
    pub holders: Vec<ListedHolder>,
}

/// A client certificate for the coordinators and its key, as PEM files.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientConfig {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// A holder in a facility's list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListedHolder {
    /// The name that applications use. Without `credential`, it must be the CA's identifier of the holder.
    pub name: Name,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<CredentialId>,
}

/// An application that may call the gateway.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApplicationConfig {
    pub name: Name,
    /// The facilities that it may sign for.
    pub facilities: Vec<Name>,
    /// The origins of its web pages, on which its logins begin and end.
    #[serde(default)]
    pub origins: Vec<String>,
    /// True for a desktop program. Its logins begin outside the web, like a link that was mailed or pasted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub desktop: bool,
    /// A file with its tokens, one on each line. Default: one that the gateway generates in `tokens` under the state
    /// directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// The hash of its client certificate's key, instead of a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spki: Option<SpkiHash>,
}

impl GatewayConfig {
    /// Reads and checks the file.
    pub fn load(path: &Path) -> Result<Self, AgentError> {
        let mut config: Self = read(path, "gateway's configuration")?;
        config.resolve_paths(directory_of(path));
        config.url = gateway_url(&config.url)?;
        for origin in config.applications.iter_mut().flat_map(|application| &mut application.origins) {
            *origin = origin_of(origin)?;
        }
        config.check()?;
        Ok(config)
    }

    fn resolve_paths(&mut self, directory: &Path) {
        let CoordinatorsConfig { ca, certificate, key, .. } = &mut self.coordinators;
        let mut paths = vec![&mut self.state, &mut self.genesis, ca, certificate, key];
        paths.extend([&mut self.https.certificate, &mut self.https.key].into_iter().chain(&mut self.roster));
        for facility in &mut self.facilities {
            paths.push(&mut facility.terminal_key);
            paths.extend(facility.client.iter_mut().flat_map(|client| [&mut client.certificate, &mut client.key]));
        }
        paths.extend(self.applications.iter_mut().filter_map(|application| application.token_file.as_mut()));
        self.trust.iter_mut().for_each(|trust| trust.resolve_paths(directory));
        paths.into_iter().for_each(|path| *path = directory.join(&path));
    }

    fn check(&self) -> Result<(), AgentError> {
        require_some("coordinator", &self.coordinators.urls)?;
        require_some("facility", &self.facilities)?;
        require_some("application", &self.applications)?;
        let ids = unique("facility", self.facilities.iter().map(|facility| &facility.id))?;
        unique("application", self.applications.iter().map(|application| &application.name))?;
        for FacilityConfig { id, holders_by_card, allowed_holders, holders, .. } in &self.facilities {
            unique("holder", holders.iter().map(|holder| &holder.name))?;
            if !holders_by_card && allowed_holders.is_some() {
                return Err(inconsistent(format!("of facility {id} {ALLOWED_WITHOUT_CARDS}")));
            }
            if !holders_by_card && holders.is_empty() {
                return Err(inconsistent(format!(
                    "gives facility {id} no holder; list some, or set `holders_by_card`"
                )));
            }
        }
        for ApplicationConfig { name, facilities, origins, desktop, token_file, spki } in &self.applications {
            let problem = if let Some(unknown) = facilities.iter().find(|facility| !ids.contains(facility)) {
                &format!("the facility {unknown}, which is not listed in `facilities`")
            } else if facilities.is_empty() {
                "no facility"
            } else if origins.iter().any(|origin| !origin.starts_with("http://") && !origin.starts_with("https://")) {
                "an origin that is neither http nor https"
            } else if *desktop && !origins.is_empty() {
                "both `origins` and `desktop`; keep one"
            } else if spki.is_some() && token_file.is_some() {
                "both `spki` and `token_file`; keep one"
            } else if spki.is_some() && self.https.mutual_listen.is_none() {
                "a client certificate, which needs `mutual_listen` in [https]"
            } else {
                continue;
            };
            return Err(inconsistent(format!("gives the application {name} {problem}")));
        }
        Ok(())
    }

    /// Returns the configuration of the agent that is this facility's terminal.
    pub(super) fn terminal(&self, facility: &FacilityConfig) -> AgentConfig {
        let mut coordinators = self.coordinators.clone();
        if let Some(ClientConfig { certificate, key }) = facility.client.clone() {
            (coordinators.certificate, coordinators.key) = (certificate, key);
        }
        // A name without a credential is the CA's identifier.
        let (tied, by_identifier): (Vec<_>, Vec<_>) =
            facility.holders.iter().cloned().partition(|holder| holder.credential.is_some());
        let allowed = if facility.holders_by_card { facility.allowed_holders.clone() } else { Some(Vec::new()) };
        let holder = |ListedHolder { name, credential }| HolderConfig::without_card(name, credential);
        let applications = self.applications.iter().filter(|application| application.facilities.contains(&facility.id));
        AgentConfig {
            listen: self.https.listen,
            state: self.state.join(FACILITIES_DIRECTORY).join(format!("of-{}", facility.id)),
            facility: facility.id.clone(),
            terminal_key: facility.terminal_key.clone(),
            genesis: self.genesis.clone(),
            roster: self.roster.clone(),
            applications: applications.map(|one| ApplicationEntry::ForEveryHolder(one.name.clone())).collect(),
            origins: Vec::new(),
            browser: false,
            coordinators,
            registrar: None,
            holders: tied.into_iter().map(holder).collect(),
            holders_by_card: true,
            allowed_holders: allowed
                .map(|names| names.into_iter().chain(by_identifier.into_iter().map(|holder| holder.name)).collect()),
            cards: Vec::new(),
            gateways: Vec::new(),
            folders: Vec::new(),
            reader: None,
            refuse_mismatch: facility.refuse_mismatch,
            trust: self.trust.clone(),
            adapter: None,
            error_switches: self.error_switches.clone(),
        }
    }
}

/// Directory of the facilities' states, in the state directory.
pub(super) const FACILITIES_DIRECTORY: &str = "facilities";

fn metrics_default() -> SocketAddr {
    ([127, 0, 0, 1], 9401).into()
}

const fn agent_port_default() -> u16 {
    listen_default().port()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::config::tests::{load_with, must_refuse};

    const SAMPLE: &str = include_str!("../../../../../deploy/config/gateway.toml");

    /// Turns the sample's optional settings on that begin with these words.
    fn with(settings: &[&str]) -> String {
        settings.iter().fold(SAMPLE.to_owned(), |text, name| text.replace(&format!("\n#{name}"), &format!("\n{name}")))
    }

    #[test]
    fn sample_config_shows_defaults_with_working_options() {
        let config =
            load_with(&format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n")), GatewayConfig::load).expect("the sample");
        assert_eq!((config.metrics, config.agent_port), (metrics_default(), agent_port_default()));
        let all = ["roster", "mutual", "proxy", "allowed", "client", "[[", "name", "credential", "spki"];
        let config = load_with(&with(&all), GatewayConfig::load).expect("every setting");
        let terminal = config.terminal(&config.facilities[0]);
        assert!(
            terminal.coordinators.key.is_absolute() && terminal.coordinators.key.ends_with("1310000001-client.key")
        );
        assert_eq!(terminal.holders.len(), 1);
    }

    #[test]
    fn lists_restrict_admitted_holders() {
        let admitted = |text: &str| {
            let config = load_with(text, GatewayConfig::load).expect("valid");
            let terminal = config.terminal(&config.facilities[0]);
            assert!(terminal.holders.is_empty(), "no name goes to the first card");
            ["dr-1", "director", "dr-9"].map(|name| terminal.admits_by_card(&name.parse().expect("a name")))
        };
        assert_eq!(admitted(SAMPLE), [true, true, true]);
        assert_eq!(admitted(&with(&["allowed"])), [true, false, false]);
        assert_eq!(admitted(&with(&["allowed", "[[", "name"])), [true, true, false]);
        assert_eq!(admitted(&with(&["[[", "name"]).replace("card = true", "card = false")), [false, true, false]);
    }

    #[test]
    fn invalid_settings_are_refused_with_their_cause() {
        let application = &SAMPLE[SAMPLE.find("[[applications]]").expect("an application")..];
        let rows = [
            (String::new(), "missing field"),
            (SAMPLE.replace("https://gateway", "http://gateway"), "write it like"),
            (SAMPLE.replace(application, ""), "no application"),
            (format!("{SAMPLE}{application}"), "application ehr twice"),
            (format!("{SAMPLE}[[facilities]]\nid = \"1310000001\"\nterminal_key = \"k\""), "facility 1310000001 twice"),
            (SAMPLE.replace("[\"1310000001\"]", "[\"1\"]"), "the facility 1, which is not listed"),
            (SAMPLE.replace("[\"1310000001\"]", "[]"), "ehr no facility"),
            (SAMPLE.replace("https://ehr.example.jp", "null"), "neither http nor https"),
            (SAMPLE.replace("card = true", "card = false"), "no holder"),
            (with(&["allowed"]).replace("card = true", "card = false"), "only narrows"),
            (with(&["spki"]), "needs `mutual_listen`"),
            (with(&["spki", "mutual", "token_file"]), "keep one"),
        ];
        must_refuse(&rows, GatewayConfig::load);
    }
}
