//! The configuration file. Each field documents its unit, its default and its effect. Unknown fields are refused.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use warifu_daemon::LogSettings;
use warifu_daemon::connections::HEAD_DEADLINE;
use warifu_https::ocsp::ResponderSettings;
use warifu_protocol::{Name, NodeId, SpkiHash, text};

use crate::limits::OCSP_PAUSE;

/// Largest configuration file that is read: 200,000 clients with one facility each take 30 MB.
pub const CONFIG_BYTES_MAX: u64 = 80 * 1024 * 1024;

/// Configuration of one coordinator. Relative paths are resolved from the file's directory.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This coordinator's identifier in the genesis.
    pub name: Name,
    /// Path of the signed `genesis.toml`.
    pub genesis: PathBuf,
    /// The orders that changed the roster since the genesis, as `warifu roster export` writes them. Default: none.
    /// Needed when fewer than f + 1 of the genesis' nodes remain; otherwise the coordinator follows roster changes
    /// automatically.
    #[serde(default)]
    pub roster: Option<PathBuf>,
    /// The TLS identity under which the roster lists this coordinator.
    pub identity: TlsFiles,
    /// Addresses (`host:port`) by node id, for nodes whose address in the genesis does not work from here. Default:
    /// none. An address does not affect how a node is authenticated.
    #[serde(default)]
    pub node_addresses: BTreeMap<String, String>,
    /// The listener for clients.
    pub https: Https,
    /// The plain HTTP listener for `/metrics`, `/healthz` and `/readyz`. Use an address that only the operator's
    /// network can reach.
    pub metrics: SocketAddr,
    /// The clients that may connect, beside those that orders admit. Any other client is refused in the TLS handshake.
    #[serde(default)]
    pub clients: Vec<ClientEntry>,
    /// The OCSP responders for the pinned CAs of cards that go by OCSP. Default: none.
    #[serde(default)]
    pub ocsp: Vec<ResponderSettings>,
    /// Tunable limits of this coordinator.
    #[serde(default)]
    pub limits: Limits,
    /// Time that running requests get to finish at shutdown, before they are aborted. Default 10 s.
    #[serde(default = "default_shutdown", with = "humantime_serde")]
    pub shutdown_deadline: Duration,
    /// The log.
    #[serde(default)]
    pub log: LogSettings,
    /// The size of the file that this was loaded from.
    #[serde(skip)]
    pub file_bytes: u64,
}

/// A certificate and its private key, as paths of PEM files.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// The certificate, or a chain that begins with it.
    pub certificate: PathBuf,
    /// The PKCS#8 private key, which other users must not be able to read.
    pub key: PathBuf,
}

/// The HTTPS listener.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Https {
    /// Address and port. Port 0 picks a free port, which is logged.
    pub listen: SocketAddr,
    /// The server certificate, or a chain that begins with it.
    pub certificate: PathBuf,
    /// The PKCS#8 private key, which other users must not be able to read.
    pub key: PathBuf,
}

/// A client that may connect.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientEntry {
    /// For logs and metrics.
    pub name: Name,
    /// The client's role.
    pub role: ClientRole,
    /// SHA-256 of the DER SubjectPublicKeyInfo of its TLS certificate, hexadecimal. Names and dates in the certificate
    /// are ignored.
    pub spki: SpkiHash,
    /// For a platform: the facilities whose sessions it may open, see, close and sign with, and whose holders it finds.
    /// Default: none.
    #[serde(default)]
    pub facilities: BTreeSet<Name>,
}

/// The role of a client, which determines the requests that it may make.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientRole {
    /// Open, see and close sessions of its facilities and have documents signed.
    Platform,
    /// Relay orders and CRLs, fetch CSRs, read.
    Ca,
    /// Read.
    Operations,
    /// Read.
    Auditor,
}

impl ClientRole {
    /// Returns the role's name in the configuration.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Platform => "platform",
            Self::Ca => "ca",
            Self::Operations => "operations",
            Self::Auditor => "auditor",
        }
    }
}

/// Tunable limits of this coordinator.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Documents that are being signed at the same time, 128 to 65,536; default 1,024. Beyond it clients get status
    /// 503.
    pub documents_in_flight: u32,
    /// Requests per second of one client, 1 to 100,000; default 200. Beyond it, and beyond the burst, the client gets
    /// status 429.
    pub requests_per_second: u32,
    /// Requests that a client may make at once after a pause, at least 1; default 400.
    pub requests_burst: u32,
    /// Open connections of clients; default 1,024. Further ones are closed.
    pub connections: u32,
    /// See [`HEAD_DEADLINE`]. Only a program that embeds the coordinator can change it.
    #[serde(skip)]
    pub head_deadline: Duration,
    /// See [`OCSP_PAUSE`]. Only a program that embeds the coordinator can change it.
    #[serde(skip)]
    pub ocsp_pause: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            documents_in_flight: 1_024,
            requests_per_second: 200,
            requests_burst: 400,
            connections: 1_024,
            head_deadline: HEAD_DEADLINE,
            ocsp_pause: OCSP_PAUSE,
        }
    }
}

const fn default_shutdown() -> Duration {
    Duration::from_secs(10)
}

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A file cannot be read.
    #[error("cannot read {}", path.display())]
    File {
        path: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// Larger than any configuration.
    #[error("{} is larger than {CONFIG_BYTES_MAX} bytes; divide the clients among several coordinators", path.display())]
    TooLarge { path: PathBuf },
    /// Not TOML of the expected form.
    #[error("the configuration is invalid: {reason}")]
    Malformed {
        /// The parser's message.
        reason: String,
    },
    /// A value out of its range.
    #[error("configuration field `{field}` must be {allowed}")]
    OutOfRange {
        field: &'static str,
        /// The allowed values.
        allowed: &'static str,
    },
    /// Two clients with one name or one key.
    #[error("client {name} has the same name or key as another client in the configuration")]
    ClientTwice {
        /// The second one.
        name: Name,
    },
    /// A key of `node_addresses` that is not a node id.
    #[error("`{id}` in `node_addresses` is not a node id from 1 to 15")]
    NodeAddress {
        /// The invalid key.
        id: String,
    },
}

impl Config {
    /// Reads and checks a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is invalid.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let file = |source| ConfigError::File { path: path.to_owned(), source };
        let file_bytes = std::fs::metadata(path).map_err(file)?.len();
        if file_bytes > CONFIG_BYTES_MAX {
            return Err(ConfigError::TooLarge { path: path.to_owned() });
        }
        let text = text::read_file(path).map_err(file)?;
        let mut config = Self { file_bytes, ..Self::from_toml(&text)? };
        config.resolve(path.parent().unwrap_or_else(|| Path::new("")));
        Ok(config)
    }

    /// Returns true if `new` differs in a setting that SIGHUP does not reload.
    #[must_use]
    pub fn needs_restart_for(&self, mut new: Self) -> bool {
        new.clients.clone_from(&self.clients);
        new.file_bytes = self.file_bytes;
        new.log.filter.clone_from(&self.log.filter);
        new != *self
    }

    /// Reads and checks TOML; paths stay as they are written.
    ///
    /// # Errors
    /// Fails if the text is not a valid configuration.
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        let config: Self =
            toml::from_str(text).map_err(|error| ConfigError::Malformed { reason: error.to_string() })?;
        config.check()?;
        Ok(config)
    }

    /// Returns the addresses that override those in the genesis.
    #[must_use]
    pub fn addresses(&self) -> BTreeMap<NodeId, String> {
        self.node_addresses.iter().filter_map(|(id, address)| Some((parse_node(id)?, address.clone()))).collect()
    }

    fn check(&self) -> Result<(), ConfigError> {
        let limits = &self.limits;
        if !(128..=65_536).contains(&limits.documents_in_flight) {
            return Err(ConfigError::OutOfRange { field: "limits.documents_in_flight", allowed: "128 to 65536" });
        }
        if !(1..=100_000).contains(&limits.requests_per_second) {
            return Err(ConfigError::OutOfRange { field: "limits.requests_per_second", allowed: "1 to 100000" });
        }
        if limits.requests_burst == 0 {
            return Err(ConfigError::OutOfRange { field: "limits.requests_burst", allowed: "at least 1" });
        }
        if limits.connections == 0 {
            return Err(ConfigError::OutOfRange { field: "limits.connections", allowed: "at least 1" });
        }
        if let Some(id) = self.node_addresses.keys().find(|id| parse_node(id).is_none()) {
            return Err(ConfigError::NodeAddress { id: id.clone() });
        }
        let (mut names, mut keys) = (BTreeSet::new(), BTreeSet::new());
        for client in &self.clients {
            if !names.insert(&client.name) || !keys.insert(client.spki) {
                return Err(ConfigError::ClientTwice { name: client.name.clone() });
            }
        }
        Ok(())
    }

    fn resolve(&mut self, directory: &Path) {
        for path in [
            &mut self.genesis,
            &mut self.identity.certificate,
            &mut self.identity.key,
            &mut self.https.certificate,
            &mut self.https.key,
        ] {
            *path = directory.join(&*path);
        }
        if let Some(roster) = &mut self.roster {
            *roster = directory.join(&*roster);
        }
        for responder in &mut self.ocsp {
            responder.resolve(directory);
        }
    }
}

fn parse_node(id: &str) -> Option<NodeId> {
    id.parse().ok().and_then(NodeId::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINIMAL: &str = r#"
        name = "coordinator-1"
        genesis = "genesis.toml"
        metrics = "127.0.0.1:9100"
        identity = { certificate = "c.pem", key = "k.pem" }
        https = { listen = "127.0.0.1:8443", certificate = "s.pem", key = "sk.pem" }
    "#;

    #[test]
    fn a_minimal_file_has_safe_defaults() {
        let config = Config::from_toml(MINIMAL).expect("valid");
        assert_eq!(config.clients, []);
        assert_eq!(config.limits, Limits::default());
        assert_eq!(config.shutdown_deadline, Duration::from_secs(10));
    }

    #[test]
    fn what_is_wrong_is_named() {
        let key = "00".repeat(32);
        let other = "11".repeat(32);
        let client =
            |name: &str, key: &str| format!("[[clients]]\nname = \"{name}\"\nrole = \"platform\"\nspki = \"{key}\"\n");
        let table = [
            (format!("{MINIMAL}\nunknown = 1"), "unknown field"),
            (MINIMAL.replace("metrics", "metric"), "unknown field"),
            (MINIMAL.replace("8443", "port"), "invalid socket address"),
            (MINIMAL.replace("coordinator-1", "Coordinator 1"), "a name must be"),
            (format!("{MINIMAL}\n[limits]\ndocuments_in_flight = 1"), "documents_in_flight"),
            (format!("{MINIMAL}\n[limits]\nrequests_per_second = 0"), "requests_per_second"),
            (format!("{MINIMAL}\n[limits]\nrequests_burst = 0"), "requests_burst"),
            (format!("{MINIMAL}\n[limits]\nconnections = 0"), "connections"),
            (format!("{MINIMAL}\n[node_addresses]\n16 = \"h:1\""), "node_addresses"),
            (format!("{MINIMAL}\n[node_addresses]\nx = \"h:1\""), "node_addresses"),
            (format!("{MINIMAL}\n{}{}", client("a", &key), client("a", &other)), "client a has the same name"),
            (format!("{MINIMAL}\n{}{}", client("a", &key), client("b", &key)), "client b has the same name"),
            (format!("{MINIMAL}\n{}", client("a", &key).replace("platform", "admin")), "unknown variant"),
            (format!("{MINIMAL}\n{}", client("a", "xyz")), "hexadecimal"),
            (String::new(), "missing field"),
        ];
        for (text, wanted) in table {
            let error = Config::from_toml(&text).expect_err(&text).to_string();
            assert!(error.contains(wanted), "{wanted:?} not in {error:?}");
        }
    }

    #[test]
    fn relative_paths_count_from_the_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("coordinator.toml");
        let responder = "ocsp = [{ url = 'https://localhost', server_ca = 'ocsp.crt' }]";
        std::fs::write(&path, format!("{MINIMAL}{responder}")).expect("written");
        let config = Config::load(&path).expect("valid");
        assert_eq!(config.genesis, directory.path().join("genesis.toml"));
        assert_eq!(config.https.key, directory.path().join("sk.pem"));
        assert_eq!(config.ocsp[0].server_ca, Some(directory.path().join("ocsp.crt")));
    }

    #[test]
    fn reload_changes_only_clients_or_log_filter() {
        let needs_restart = |text: String| {
            Config::from_toml(MINIMAL).expect("valid").needs_restart_for(Config::from_toml(&text).expect("valid"))
        };
        let client = format!("[[clients]]\nname = \"sre\"\nrole = \"operations\"\nspki = \"{}\"", "1".repeat(64));
        assert!(!needs_restart(format!("{MINIMAL}\n{client}\n[log]\nfilter = \"debug\"")));
        assert!(needs_restart(MINIMAL.replace("9100", "9101")));
    }

    #[test]
    fn a_file_may_list_the_nations_facilities() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let facilities = Vec::from_iter((0..100_000).map(|number| format!("131{number:07}")));
        let text = format!(
            "{MINIMAL}\n[[clients]]\nname = 'a'\nrole = 'platform'\nspki = '{:064}'\nfacilities = {facilities:?}",
            0
        );
        std::fs::write(&file, &text).expect("it is written");
        let config = Config::load(file.path()).expect("it is valid");
        assert_eq!((config.clients[0].facilities.len(), config.file_bytes), (100_000, text.len() as u64));
        assert!(!config.needs_restart_for(Config { clients: Vec::new(), file_bytes: 1, ..config.clone() }));
    }
}
