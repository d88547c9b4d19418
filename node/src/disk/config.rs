//! The configuration file of a node: TOML, every unknown field refused, secrets by path only.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warifu_daemon::LogSettings;
use warifu_protocol::limits::{CEREMONY_CREDENTIALS_MAX, DAY_MILLIS};
use warifu_protocol::{NodeId, Policy, Sha256, text};

/// `warifu-node --config FILE`. Relative paths are taken from the file's own directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// Who this node is and where its files are.
    pub node: NodeSection,
    /// Where it listens.
    pub listen: ListenSection,
    /// Addresses of peers that differ from those in the genesis, by node id: for NAT and proxies. Identity stays the
    /// SPKI of the genesis.
    #[serde(default)]
    pub peers: BTreeMap<String, String>,
    /// Sizes of the stores' caches.
    #[serde(default)]
    pub store: StoreSection,
    /// The audit archive.
    #[serde(default, skip_serializing_if = "ArchiveSection::is_default")]
    pub archive: ArchiveSection,
    /// The key that seals shares at rest.
    #[serde(default)]
    pub kek: KekSection,
    /// Timing of consensus.
    #[serde(default)]
    pub raft: RaftSection,
    /// Repair and refresh of shares.
    #[serde(default)]
    pub background: BackgroundSection,
    /// Logging.
    #[serde(default)]
    pub log: LogSettings,
}

/// The identity of this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSection {
    /// Identifier in the genesis, 1 to 15.
    pub id: NodeId,
    /// The signed `genesis.toml`.
    pub genesis: PathBuf,
    /// The orders that changed the roster since the genesis, as `warifu roster export` writes them: for a site that is
    /// new, replaced or was away for long. Verified from the genesis; ignored once the node's own state has come
    /// further.
    #[serde(default)]
    pub roster: Option<PathBuf>,
    /// The roster pin that t sites print alike, for a new store. The roster file and snapshots must satisfy it. Default:
    /// the genesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roster_pin: Option<Sha256>,
    /// Has no effect, because every node demands consent. Stored settings have it.
    #[serde(default, skip_serializing)]
    pub replacements_need_consent: Option<bool>,
    /// Directory with `tls.crt`, `tls.key`, `identity.key` and `sealing.key`, as `warifu-node init` made them.
    pub keys: PathBuf,
    /// A file with an id of this virtual machine's generation, where the hypervisor or kernel gives one; another id
    /// ends every nonce. Default: none. The kernel's uevents are heard in any case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vm_generation_id_file: Option<PathBuf>,
    /// Directory of the stores. Must be on a local disk that keeps what it has acknowledged; never copied while the
    /// node runs.
    pub data: PathBuf,
    /// Directory of the journal, on storage that outlives this machine. `found` needs it. A site that has none
    /// does not count for a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal: Option<PathBuf>,
    /// For trials: lets the KEK, backups, saved keys and journal be on one device with `data`, and count for a recovery.
    /// Without it, such backups count only in a legacy cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_backups_on_data_disk: Option<bool>,
    /// For trials: opens shares although they could reach swap, a core dump or a debugger. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unprotected_memory: bool,
}

/// The addresses that the node listens on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenSection {
    /// UDP address of the QUIC endpoint for peers and coordinators.
    pub quic: SocketAddr,
    /// TCP address of `/metrics`, `/healthz` and `/readyz`: plain HTTP, for the operator's network only.
    pub http: SocketAddr,
    /// Unix socket for the local administrator. Default: `admin.sock` in the data directory. Whoever may open it
    /// administers the node.
    #[serde(default)]
    pub admin: Option<PathBuf>,
}

/// Sizes of caches. The stores hold everything on disk; these bound the memory used for pages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StoreSection {
    /// Registry, in bytes. Default 128 MiB: the inner pages of 800,000 credentials.
    pub state_cache_bytes: usize,
    /// Raft log, in bytes. Default 8 MiB: what is read of it was written just before.
    pub log_cache_bytes: usize,
    /// Audit log and shares, in bytes. Default 64 MiB.
    pub local_cache_bytes: usize,
}

impl Default for StoreSection {
    fn default() -> Self {
        Self { state_cache_bytes: 128 << 20, log_cache_bytes: 8 << 20, local_cache_bytes: 64 << 20 }
    }
}

/// The location of the audit archive, and when its segments are closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ArchiveSection {
    /// The directory of the archive. Default: `archive` in the data directory.
    pub directory: Option<PathBuf>,
    /// The directory of the archive keys, outside the archive. Default: `archive-keys` in the data directory.
    pub keys: Option<PathBuf>,
    /// The number of entries after which a segment is closed, 16 to 1,000,000. Default 32,768, which a start reads in
    /// some tens of milliseconds.
    pub segment_entries: u64,
    /// The age of the oldest entry at which a segment is closed, at least 1 s. Default 1 h.
    #[serde(with = "humantime_serde")]
    pub segment_age: Duration,
}

impl Default for ArchiveSection {
    fn default() -> Self {
        Self { directory: None, keys: None, segment_entries: 32_768, segment_age: Duration::from_secs(3600) }
    }
}

impl ArchiveSection {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The source of the key-encryption key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct KekSection {
    /// `file`, `pkcs11` or `tpm`, which has the settings of `pkcs11`. Default `file`. A store that has shares changes from
    /// `file` only with `move_from`.
    pub provider: KekProviderName,
    /// `file`: the directory of the key files. Default: `kek` in the keys directory.
    pub directory: Option<PathBuf>,
    /// `pkcs11`: the module, a shared library.
    pub module: Option<PathBuf>,
    /// `pkcs11`: label of the token.
    pub token: Option<String>,
    /// `pkcs11`: file with the user's PIN, mode 600.
    pub pin_file: Option<PathBuf>,
    /// `pkcs11`: the directory of the file KEK that the store had before. The next rotation moves it into the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub move_from: Option<PathBuf>,
    /// `pkcs11`: the administrator's statement that the token stores its keys only inside itself, and has no backup.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stores_keys_inside: bool,
    /// Days after which a new generation is made, everything is sealed again and the old generations are destroyed,
    /// backups sealed under them with them. The node also rotates as often as the cluster refreshes shares, and by
    /// default (0) only then.
    pub rotate_every_days: u32,
}

/// The kind of KEK provider.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KekProviderName {
    /// Key files in a directory, readable by the node's user only. Cannot prove that a key was destroyed.
    #[default]
    File,
    /// Keys in a PKCS#11 token, made there and never outside of it.
    Pkcs11,
    /// Keys that only this machine's TPM can use, through tpm2-pkcs11.
    Tpm,
}

/// A KEK as it is to be reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KekSource {
    /// In this directory.
    File(PathBuf),
    /// In this token.
    Pkcs11(Pkcs11Settings),
    /// Old generations in this directory, and new ones in this token.
    Moving(PathBuf, Pkcs11Settings),
}

impl KekSource {
    /// Returns the directory of the generations that are files.
    pub(crate) fn directory(&self) -> Option<&Path> {
        match self {
            Self::File(directory) | Self::Moving(directory, _) => Some(directory),
            Self::Pkcs11(_) => None,
        }
    }
}

/// Timing of consensus. Must be equal on all nodes of a cluster to be of use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RaftSection {
    /// How often the leader shows itself. Default 150 ms. A round trip between sites may be longer.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Duration,
    /// Shortest silence after which a follower stands for election. Default 600 ms.
    #[serde(with = "humantime_serde")]
    pub election_min: Duration,
    /// Longest such silence. Default 1200 ms.
    #[serde(with = "humantime_serde")]
    pub election_max: Duration,
    /// Entries after which a snapshot is taken and the log before it may be dropped, but for a quarter as many. Default
    /// 20,000, at most 32,768. With a large registry, the node raises both numbers itself.
    pub snapshot_entries: u64,
    /// The largest snapshot that this node accepts, in bytes, at least 1 MiB. Default 16 GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_bytes_max: Option<u64>,
}

impl Default for RaftSection {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(150),
            election_min: Duration::from_millis(600),
            election_max: Duration::from_millis(1200),
            snapshot_entries: 20_000,
            snapshot_bytes_max: None,
        }
    }
}

/// The limits on repair and refresh work while the node signs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackgroundSection {
    /// Credentials in one ceremony, 1 to 256. Default 64: larger ones are a little quicker as a whole and hold up the
    /// log for longer.
    pub batch: usize,
    /// Ceremonies and repairs take less time when signature shares take longer than this here. Default 30 ms. It counts
    /// only until the node has timed some dozens of shares without such work; from then on the limit is a third more
    /// than the slowest hundredth of those.
    #[serde(with = "humantime_serde")]
    pub sign_latency_max: Duration,
    /// Runs background work at the priority of signing, so that other programs on the machine cannot starve it. Default:
    /// false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub normal_priority: bool,
}

impl Default for BackgroundSection {
    fn default() -> Self {
        Self { batch: 64, sign_latency_max: Duration::from_millis(30), normal_priority: false }
    }
}

/// The largest `raft.snapshot_entries`. Nodes keep the marks of many more entries, so that they can vouch for a snapshot.
const SNAPSHOT_ENTRIES_MAX: u64 = 32_768;

/// Largest configuration file that is read.
const CONFIG_BYTES_MAX: u64 = 256 * 1024;

/// Why a configuration is refused.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is not a configuration's size.
    #[error("the configuration {path} has more than {CONFIG_BYTES_MAX} bytes")]
    TooLarge { path: PathBuf },
    /// The file is not a configuration.
    #[error("the configuration {path} is invalid: {reason}")]
    Parse {
        path: PathBuf,
        /// Line and reason.
        reason: String,
    },
    /// A field has a value that cannot work.
    #[error("configuration field `{field}` is invalid: {reason}")]
    Field {
        field: &'static str,
        /// What it must be.
        reason: String,
    },
}

impl NodeConfig {
    /// Reads and checks a file.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let read = |source| ConfigError::Read { path: path.to_owned(), source };
        if std::fs::metadata(path).map_err(read)?.len() > CONFIG_BYTES_MAX {
            return Err(ConfigError::TooLarge { path: path.to_owned() });
        }
        let text = text::read_file(path).map_err(read)?;
        let mut config = Self::from_toml(&text).map_err(|error| match error {
            ConfigError::Parse { reason, .. } => ConfigError::Parse { path: path.to_owned(), reason },
            other => other,
        })?;
        config.resolve(path.parent().unwrap_or_else(|| Path::new(".")));
        Ok(config)
    }

    /// Returns true if `new` differs in a setting that SIGHUP does not reload.
    #[must_use]
    pub fn needs_restart_for(&self, mut new: Self) -> bool {
        new.log.filter.clone_from(&self.log.filter);
        new != *self
    }

    /// Parses and checks text; paths stay as they are written.
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        let config: Self = toml::from_str(text)
            .map_err(|error| ConfigError::Parse { path: PathBuf::new(), reason: error.to_string() })?;
        config.check()?;
        Ok(config)
    }

    /// Returns the path of the admin socket.
    #[must_use]
    pub fn admin_socket(&self) -> PathBuf {
        self.listen.admin.clone().unwrap_or_else(|| self.node.data.join("admin.sock"))
    }

    /// Returns the path of the local store. A node has been founded if it exists.
    #[must_use]
    pub fn local_store(&self) -> PathBuf {
        self.node.data.join("local.redb")
    }

    /// Returns the directory of the audit archive.
    #[must_use]
    pub fn archive_directory(&self) -> PathBuf {
        self.archive.directory.clone().unwrap_or_else(|| self.node.data.join("archive"))
    }

    /// Returns the directory of the archive keys.
    #[must_use]
    pub fn archive_keys(&self) -> PathBuf {
        self.archive.keys.clone().unwrap_or_else(|| self.node.data.join("archive-keys"))
    }

    /// Returns the directory of the KEK, if it is a file KEK.
    #[must_use]
    pub fn kek_directory(&self) -> PathBuf {
        self.kek.directory.clone().or_else(|| self.kek.move_from.clone()).unwrap_or_else(|| self.node.keys.join("kek"))
    }

    /// Returns the age at which the KEK is rotated. Old shares stay readable until then, so it is no longer than the
    /// interval of refreshes. It is a day at least, because a rotation ends the older backups.
    #[must_use]
    pub fn kek_age_millis_max(&self, policy: &Policy) -> u64 {
        let own = Some(u64::from(self.kek.rotate_every_days) * DAY_MILLIS).filter(|millis| *millis > 0);
        own.unwrap_or(u64::MAX).min(policy.refresh_interval_millis()).max(DAY_MILLIS)
    }

    /// Returns the source of the KEK.
    ///
    /// # Errors
    /// [`ConfigError::Field`] if a field of the provider is missing, or one of another provider is given.
    pub fn kek_source(&self) -> Result<KekSource, ConfigError> {
        let kek = &self.kek;
        let missing =
            |field| ConfigError::Field { field, reason: "is required by the providers `pkcs11` and `tpm`".into() };
        let foreign = |field, value: bool| {
            if value { Err(ConfigError::Field { field, reason: "belongs to another provider".into() }) } else { Ok(()) }
        };
        foreign("kek.stores_keys_inside", kek.stores_keys_inside && kek.provider != KekProviderName::Pkcs11)?;
        match kek.provider {
            KekProviderName::File => {
                foreign("kek.module", kek.module.is_some())?;
                foreign("kek.token", kek.token.is_some())?;
                foreign("kek.pin_file", kek.pin_file.is_some())?;
                foreign("kek.move_from", kek.move_from.is_some())?;
                Ok(KekSource::File(self.kek_directory()))
            }
            KekProviderName::Pkcs11 | KekProviderName::Tpm => {
                foreign("kek.directory", kek.directory.is_some())?;
                let token = Pkcs11Settings {
                    module: kek.module.clone().ok_or_else(|| missing("kek.module"))?,
                    token: kek.token.clone().filter(|token| !token.is_empty()).ok_or_else(|| missing("kek.token"))?,
                    pin_file: kek.pin_file.clone().ok_or_else(|| missing("kek.pin_file"))?,
                    storage: match kek.provider {
                        KekProviderName::Tpm => KeyStorage::Tpm,
                        _ if kek.stores_keys_inside => KeyStorage::Inside,
                        _ => KeyStorage::Unstated,
                    },
                };
                Ok(match kek.move_from.clone() {
                    Some(directory) => KekSource::Moving(directory, token),
                    None => KekSource::Pkcs11(token),
                })
            }
        }
    }

    /// Overridden addresses by node.
    #[must_use]
    pub fn peer_addresses(&self) -> BTreeMap<NodeId, String> {
        self.peers.iter().filter_map(|(id, address)| Some((NodeId::new(id.parse().ok()?)?, address.clone()))).collect()
    }

    fn check(&self) -> Result<(), ConfigError> {
        let wrong = |field, reason: &str| Err(ConfigError::Field { field, reason: reason.to_owned() });
        if self.peers.keys().any(|id| id.parse().ok().and_then(NodeId::new).is_none()) {
            return wrong("peers", "keys must be node ids, 1 to 15");
        }
        let raft = &self.raft;
        if raft.heartbeat.is_zero() || raft.election_min < raft.heartbeat * 2 {
            return wrong(
                "raft.election_min",
                "must be at least twice raft.heartbeat, or every delay causes an election",
            );
        }
        if raft.election_max <= raft.election_min {
            return wrong("raft.election_max", "must be greater than raft.election_min, or votes split");
        }
        if self.background.batch == 0 || self.background.batch > CEREMONY_CREDENTIALS_MAX {
            return wrong("background.batch", "must be 1 to 256, the maximum number of credentials in one ceremony");
        }
        if raft.snapshot_bytes_max.is_some_and(|bytes| bytes < 1 << 20) {
            return wrong("raft.snapshot_bytes_max", "must be at least 1048576 bytes");
        }
        if raft.snapshot_entries == 0 {
            return wrong("raft.snapshot_entries", "must be greater than 0");
        }
        if !(16..=1_000_000).contains(&self.archive.segment_entries) {
            return wrong("archive.segment_entries", "must be 16 to 1000000");
        }
        if self.archive.segment_age < Duration::from_secs(1) {
            return wrong("archive.segment_age", "must be at least 1s");
        }
        if self.archive_keys().starts_with(self.archive_directory()) {
            return wrong(
                "archive.keys",
                "must be outside archive.directory, or every copy of the archive has its keys",
            );
        }
        if self.node.journal.as_ref().is_some_and(|journal| journal.starts_with(&self.node.data)) {
            return wrong("node.journal", "must be outside node.data, or it is lost with the stores");
        }
        self.kek_source()?;
        if raft.snapshot_entries > SNAPSHOT_ENTRIES_MAX {
            return wrong("raft.snapshot_entries", "must be at most 32768, or other nodes cannot vouch for a snapshot");
        }
        Ok(())
    }

    fn resolve(&mut self, base: &Path) {
        let resolve = |path: &mut PathBuf| *path = base.join(&*path);
        resolve(&mut self.node.genesis);
        self.node.roster.as_mut().map(resolve);
        self.node.journal.as_mut().map(resolve);
        self.node.vm_generation_id_file.as_mut().map(resolve);
        resolve(&mut self.node.keys);
        resolve(&mut self.node.data);
        self.listen.admin.as_mut().map(resolve);
        self.archive.directory.as_mut().map(resolve);
        self.archive.keys.as_mut().map(resolve);
        for path in [&mut self.kek.directory, &mut self.kek.module, &mut self.kek.pin_file, &mut self.kek.move_from] {
            path.as_mut().map(resolve);
        }
    }
}

/// The location of a KEK's token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pkcs11Settings {
    /// The PKCS#11 module, a shared library.
    pub module: PathBuf,
    /// Label of a KEK's token.
    pub token: String,
    /// File with the user's PIN, readable by the node's user only.
    pub pin_file: PathBuf,
    /// Where the token stores its keys.
    pub storage: KeyStorage,
}

/// Where a token stores its keys, as the site's administrator states it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyStorage {
    /// A copy of a destroyed key may exist.
    Unstated,
    /// Only inside the token, so a destroyed key is gone.
    Inside,
    /// In files that only this machine's TPM can open.
    Tpm,
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINIMAL: &str = r#"
        [node]
        id = 3
        genesis = "genesis.toml"
        keys = "keys"
        data = "data"
        [listen]
        quic = "127.0.0.1:7403"
        http = "127.0.0.1:7503"
    "#;

    #[test]
    fn a_minimal_configuration_gets_the_defaults() {
        let config = NodeConfig::from_toml(MINIMAL).expect("parses");
        assert_eq!(config.raft, RaftSection::default());
        assert_eq!(config.admin_socket(), Path::new("data/admin.sock"));
    }

    #[test]
    fn the_kek_rotates_at_least_as_often_as_shares_are_refreshed() {
        let mut config = NodeConfig::from_toml(MINIMAL).expect("parses");
        for (own_days, refresh_after_millis, days) in
            [(0, 0, 90), (0, 200 * DAY_MILLIS, 200), (30, 0, 30), (365, 60 * DAY_MILLIS, 60), (0, 1000, 1)]
        {
            config.kek.rotate_every_days = own_days;
            let policy = Policy { refresh_after_millis, ..Policy::default() };
            assert_eq!(config.kek_age_millis_max(&policy), days * DAY_MILLIS);
        }
    }

    #[test]
    fn only_the_log_filter_changes_without_a_restart() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("node.toml");
        let write = |text: String| std::fs::write(&path, text).expect("written");
        write(format!("\u{feff}{MINIMAL}"));
        let running = NodeConfig::load(&path).expect("valid");
        for (setting, needs_restart) in [("", false), ("filter = \"debug\"", false), ("format = \"json\"", true)] {
            write(format!("{MINIMAL}\n[log]\n{setting}"));
            assert_eq!(running.needs_restart_for(NodeConfig::load(&path).expect("valid")), needs_restart, "{setting}");
        }
    }

    #[test]
    fn wrong_configurations_are_refused_with_the_field_that_is_wrong() {
        for (change, named) in [
            ("[node]\nid = 0", "id"),
            ("", "missing field"),
            ("[node", "TOML"),
            ("PLUS [surprise]", "surprise"),
            ("PLUS [peers]\n\"sixteen\" = \"h:1\"", "peers"),
            ("PLUS [raft]\nheartbeat = \"500ms\"", "raft.election_min"),
            ("PLUS [raft]\nelection_max = \"600ms\"", "raft.election_max"),
            ("PLUS [raft]\nsnapshot_entries = 0", "raft.snapshot_entries"),
            ("PLUS [raft]\nsnapshot_bytes_max = 16", "raft.snapshot_bytes_max"),
            ("PLUS [archive]\nsegment_entries = 0", "archive.segment_entries"),
            ("PLUS [archive]\nsegment_age = \"0s\"", "archive.segment_age"),
            ("PLUS [archive]\nkeys = \"data/archive/keys\"", "archive.keys"),
            ("PLUS [background]\nbatch = 0", "background.batch"),
            ("PLUS [background]\nbatch = 257", "background.batch"),
            ("PLUS [raft]\nsnapshot_entries = 32769", "raft.snapshot_entries"),
            ("PLUS [kek]\nprovider = \"paper\"", "paper"),
            ("PLUS [kek]\nprovider = \"pkcs11\"\ntoken = \"t\"\npin_file = \"p\"", "kek.module"),
            ("PLUS [kek]\nprovider = \"pkcs11\"\nmodule = \"m\"\npin_file = \"p\"", "kek.token"),
            ("PLUS [kek]\nprovider = \"pkcs11\"\nmodule = \"m\"\ntoken = \"t\"", "kek.pin_file"),
            ("PLUS [kek]\nprovider = \"pkcs11\"\ndirectory = \"d\"", "kek.directory"),
            ("PLUS [kek]\ntoken = \"t\"", "kek.token"),
            ("PLUS [kek]\npin = \"4711\"", "pin"),
            ("PLUS [log]\nformat = \"xml\"", "xml"),
        ] {
            let text =
                change.strip_prefix("PLUS").map_or_else(|| change.to_owned(), |more| format!("{MINIMAL}\n{more}"));
            let error = NodeConfig::from_toml(&text).expect_err(change).to_string();
            assert!(error.contains(named), "{change}: {error}");
        }
    }
}
