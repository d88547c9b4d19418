//! The agent's configuration.

mod adapter;
mod card_agent;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use warifu_api::Proxy;
use warifu_client::files;
use warifu_protocol::{CredentialId, DocumentKind, Name};

pub use self::adapter::AdapterConfig;
pub use self::card_agent::{AnyAgentConfig, CardAgentConfig, GatewayEntry, PortalConfig};
use self::card_agent::{cards_default, settle_cards};
use crate::shared::error::AgentError;

/// The contents of `agent.toml`. Relative paths are resolved against the file's directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgentConfig {
    /// The loopback address that the agent listens on.
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    /// Directory of sessions, signed documents and tokens. Only the agent's user may access it.
    pub state: PathBuf,
    /// The facility that this machine belongs to.
    pub facility: Name,
    /// The machine's key, as `warifu terminal new-key` wrote it.
    pub terminal_key: PathBuf,
    /// The cluster's signed genesis.toml.
    pub genesis: PathBuf,
    /// The orders that changed the cluster since, as `warifu roster export` writes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roster: Option<PathBuf>,
    /// Applications that may call the agent. Each gets a token in `tokens` under the state directory.
    #[serde(default)]
    pub applications: Vec<ApplicationEntry>,
    /// Origins of web pages that may also call the agent, such as `https://ehr.example.jp`.
    #[serde(default)]
    pub origins: Vec<String>,
    /// If true, a login request opens the PIN page in this machine's browser.
    #[serde(default = "yes")]
    pub browser: bool,
    /// The connection to the cluster.
    pub coordinators: CoordinatorsConfig,
    /// The registrar that the application page sends to. Without it, the agent has no such page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registrar: Option<RegistrarConfig>,
    /// The holders who sign on this machine.
    #[serde(default)]
    pub holders: Vec<HolderConfig>,
    /// If true, anyone with a bound card can also log in, under the CA's identifier of the holder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub holders_by_card: bool,
    /// Narrows `holders_by_card` to these identifiers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_holders: Option<Vec<Name>>,
    /// The cards to look for, in this order, for holders who are not listed and for gateways.
    #[serde(default = "cards_default")]
    pub cards: Vec<PathBuf>,
    /// The name of the only card reader to use, or a part of it. Default: all readers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<String>,
    /// The gateways at which holders may log in from this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gateways: Vec<GatewayEntry>,
    /// Folders whose files are signed.
    #[serde(default)]
    pub folders: Vec<FolderConfig>,
    /// If false, a document that names another signer, facility, patient or prescription only gets a warning.
    #[serde(default = "yes")]
    pub refuse_mismatch: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trust: Option<TrustConfig>,
    /// With this section, the agent also answers the national adapter's calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adapter: Option<AdapterConfig>,
    /// The directory of a sandbox, whose files switch errors on.
    #[serde(skip)]
    pub error_switches: Option<PathBuf>,
}

/// An application that may call the agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "an application is a name, or a table with `name` and `holder`")]
pub enum ApplicationEntry {
    ForEveryHolder(Name),
    ForOneHolder { name: Name, holder: Name },
}

impl ApplicationEntry {
    pub(crate) const fn name(&self) -> &Name {
        let (Self::ForEveryHolder(name) | Self::ForOneHolder { name, .. }) = self;
        name
    }

    pub(crate) const fn only_holder(&self) -> Option<&Name> {
        if let Self::ForOneHolder { holder, .. } = self { Some(holder) } else { None }
    }
}

/// The CAs whose prescriptions are dispensed, besides those that the cluster pins.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TrustConfig {
    /// Files or directories with the CAs' certificates.
    pub anchors: Vec<PathBuf>,
    /// The OIDs of the certificate policies that are accepted under `anchors`. Default: any but HPKI's test policy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<String>,
    /// If true, prescriptions from HPKI's test cards are dispensed where no policy is given.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_test_policy: bool,
    /// Files or directories with the certificates of timestamp CAs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub timestamp_anchors: Vec<PathBuf>,
    /// URLs, files or directories with CRLs that cannot be fetched from the addresses in the certificates.
    pub crls: Vec<String>,
    /// Files with the certificates of those keys whose CRLs also cover what a linked key of their CA has issued.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub crl_signers: Vec<PathBuf>,
    /// The HTTP proxy that leads to those URLs, or `none`. Default: the environment's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
}

pub(crate) fn is_url(source: &str) -> bool {
    source.contains("://")
}

impl TrustConfig {
    pub(crate) fn resolve_paths(&mut self, directory: &Path) {
        for path in self.anchors.iter_mut().chain(&mut self.timestamp_anchors).chain(&mut self.crl_signers) {
            *path = directory.join(&path);
        }
        for source in self.crls.iter_mut().filter(|source| !is_url(source)) {
            *source = directory.join(&source).display().to_string();
        }
    }
}

/// The coordinators, and the client certificate of this clinic or pharmacy.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CoordinatorsConfig {
    /// `https://host:port` of each coordinator. The agent skips one that does not respond.
    pub urls: Vec<String>,
    /// PEM of the CA that certified them.
    pub ca: PathBuf,
    /// PEM of the client certificate.
    pub certificate: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// The HTTP proxy that leads to them, or `none`. Default: the environment's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
}

/// A registrar, which knows this machine by the client certificate of [`CoordinatorsConfig`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegistrarConfig {
    /// `https://host:port`.
    pub url: String,
    /// PEM of the CA that certified it.
    pub ca: PathBuf,
}

/// A physician, dentist or pharmacist.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HolderConfig {
    /// The name that applications use for this holder.
    pub name: Name,
    /// The name that the agent's pages show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Their credential. Without it, `name` must be the CA's identifier of the holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<CredentialId>,
    /// `mnc`, `hpki`, a PKCS#11 module, or a trial card's file.
    pub card: PathBuf,
    /// A file with a trial card's PIN, for unattended trials. A real card's PIN must be typed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_pin_file: Option<PathBuf>,
}

impl HolderConfig {
    /// Returns the settings of a holder who has no card of her own in this machine's settings.
    pub(crate) const fn without_card(name: Name, credential: Option<CredentialId>) -> Self {
        Self { name, label: None, credential, card: PathBuf::new(), trial_pin_file: None }
    }
}

/// A folder with `req` and `res` in it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FolderConfig {
    pub path: PathBuf,
    /// The holder who signs the folder's files.
    pub holder: Name,
    #[serde(default = "prescription")]
    pub kind: DocumentKind,
    /// With an extension such as `done`, the agent picks up `NAME.csv` only once `NAME.done` exists. Default: a
    /// rename that the agent sees, or `NAME.ready`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marker: Option<String>,
    /// If true, the software renames each file into place, so the agent need not see that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub software_renames: bool,
}

impl AgentConfig {
    /// Reads and checks the file.
    pub fn load(path: &Path) -> Result<Self, AgentError> {
        read::<Self>(path, WHAT)?.settle(directory_of(path))
    }

    /// Resolves the paths of a file in `directory`, and checks the settings.
    fn settle(mut self, directory: &Path) -> Result<Self, AgentError> {
        self.resolve_paths(directory);
        settle_cards(directory, &mut self.cards, &mut self.gateways)?;
        self.origins = self.origins.iter().map(|address| origin_of(address)).collect::<Result<_, _>>()?;
        self.check()?;
        Ok(self)
    }

    /// Returns true if the holder with this identifier may log in without being listed.
    pub(crate) fn admits_by_card(&self, holder: &Name) -> bool {
        self.holders_by_card && self.allowed_holders.as_ref().is_none_or(|allowed| allowed.contains(holder))
    }

    /// Resolves relative paths against `directory`.
    fn resolve_paths(&mut self, directory: &Path) {
        let CoordinatorsConfig { ca, certificate, key, .. } = &mut self.coordinators;
        let own = [&mut self.state, &mut self.terminal_key, &mut self.genesis, ca, certificate, key];
        for path in
            own.into_iter().chain(&mut self.roster).chain(self.folders.iter_mut().map(|folder| &mut folder.path))
        {
            *path = directory.join(&path);
        }
        self.trust.iter_mut().for_each(|trust| trust.resolve_paths(directory));
        self.adapter.iter_mut().for_each(|adapter| adapter.directory = directory.to_owned());
        if let Some(registrar) = &mut self.registrar {
            registrar.ca = directory.join(&registrar.ca);
        }
        for holder in &mut self.holders {
            resolve_card(directory, &mut holder.card);
            holder.trial_pin_file = holder.trial_pin_file.take().map(|path| directory.join(path));
        }
    }

    fn check(&self) -> Result<(), AgentError> {
        check_loopback(self.listen)?;
        require_some("coordinator", &self.coordinators.urls)?;
        if !self.holders_by_card {
            require_some("holder", &self.holders)?;
        }
        if self.allowed_holders.is_some() && !self.holders_by_card {
            return Err(inconsistent(ALLOWED_WITHOUT_CARDS));
        }
        let names = unique("holder", self.holders.iter().map(|holder| &holder.name))?;
        // Windows drops the dots at the end of a directory's name, so these two would share their sessions.
        let mut directories = BTreeSet::new();
        if let Some(twin) =
            names.iter().find(|name| cfg!(windows) && !directories.insert(name.as_str().trim_end_matches('.')))
        {
            let problem = format!("lists the holder {twin}, whose name differs from another only by trailing dots");
            return Err(inconsistent(problem));
        }
        let of_adapter = self.adapter.iter().flat_map(|adapter| adapter.holders.values());
        let mut named = (self.folders.iter().map(|folder| ("a folder", &folder.holder)))
            .chain(self.applications.iter().filter_map(|one| Some(("an application", one.only_holder()?))))
            .chain(of_adapter.map(|holder| ("a `secondarycert-id`", holder)));
        if let Some((what, holder)) = named.find(|(_, holder)| !names.contains(holder) && !self.admits_by_card(holder))
        {
            return Err(inconsistent(format!("has {what} for {holder}, who is not listed in `holders`")));
        }
        if self.adapter.as_ref().is_some_and(|adapter| adapter.holders.is_empty()) {
            return Err(AgentError::Missing { what: "holder in [adapter]" });
        }
        self.check_folders()?;
        let with_pin = self.holders.iter().find(|holder| holder.trial_pin_file.is_some() && !holder.card.exists());
        if let Some(holder) = with_pin {
            return Err(inconsistent(format!(
                "sets `trial_pin_file` for {}, whose card is not a trial card",
                holder.name
            )));
        }
        Ok(())
    }

    fn check_folders(&self) -> Result<(), AgentError> {
        let mut holders = BTreeMap::new();
        for FolderConfig { path, holder, marker, software_renames, .. } in &self.folders {
            if marker.is_some() && *software_renames {
                return Err(inconsistent("gives a folder both `marker` and `software_renames`; keep one"));
            }
            let resolved = path.canonicalize().or_else(|_| std::path::absolute(path)).unwrap_or_else(|_| path.clone());
            if let Some(other) = holders.insert(resolved, holder).filter(|other| *other != holder) {
                let path = path.display();
                let problem =
                    format!("uses the folder `{path}` for both {other} and {holder}; each needs a separate folder");
                return Err(inconsistent(problem));
            }
            let is_ending = |marker: &String| {
                let is_taken = ["", "csv", "xml", "tmp"].iter().any(|taken| marker.eq_ignore_ascii_case(taken));
                !is_taken && marker.bytes().all(|byte| byte.is_ascii_alphanumeric())
            };
            if let Some(marker) = marker.as_ref().filter(|marker| !is_ending(marker)) {
                let problem = format!(
                    "has the invalid marker {marker:?}; use a file extension of letters and digits without a dot, such \
                     as \"done\", other than csv, xml and tmp"
                );
                return Err(inconsistent(problem));
            }
        }
        Ok(())
    }
}

/// Reads a configuration file; `what` names it in messages.
pub(crate) fn read<T: DeserializeOwned>(path: &Path, what: &'static str) -> Result<T, AgentError> {
    parse(&files::read_text(path, what, CONFIG_BYTES_MAX)?, path, what)
}

fn parse<T: DeserializeOwned>(text: &str, path: &Path, what: &'static str) -> Result<T, AgentError> {
    if let Some(index) = text.lines().position(has_single_backslashes) {
        let reason = format!(
            "line {} has a path with single backslashes, which TOML reads as escapes; use `/`, or put the path in \
             single quotes",
            index + 1
        );
        return Err(files::malformed(path, what, &reason).into());
    }
    Ok(toml::from_str(text).map_err(|error| files::malformed(path, what, &error.to_string()))?)
}

pub(crate) fn directory_of(path: &Path) -> &Path {
    path.parent().unwrap_or_else(|| Path::new("."))
}

pub(crate) fn inconsistent(problem: impl Into<String>) -> AgentError {
    AgentError::Inconsistent { problem: problem.into() }
}

pub(crate) const fn require_some<T>(what: &'static str, list: &[T]) -> Result<(), AgentError> {
    if list.is_empty() { Err(AgentError::Missing { what }) } else { Ok(()) }
}

pub(crate) fn unique<'a>(
    what: &str,
    mut names: impl Iterator<Item = &'a Name>,
) -> Result<BTreeSet<&'a Name>, AgentError> {
    let mut seen = BTreeSet::new();
    match names.find(|name| !seen.insert(*name)) {
        Some(twice) => Err(inconsistent(format!("lists the {what} {twice} twice"))),
        None => Ok(seen),
    }
}

const fn check_loopback(address: SocketAddr) -> Result<(), AgentError> {
    if address.ip().is_loopback() { Ok(()) } else { Err(AgentError::NotLoopback { address }) }
}

/// Resolves the path of a trial card, and leaves the name of a kind of card alone.
fn resolve_card(directory: &Path, card: &mut PathBuf) {
    let file = directory.join(&card);
    if file.exists() || !["mnc", "hpki"].iter().any(|kind| card.as_os_str() == *kind) {
        *card = file;
    }
}

pub(crate) fn proxy_of(setting: Option<&str>) -> Result<Option<Proxy>, AgentError> {
    setting
        .map(str::parse::<Proxy>)
        .transpose()
        .map_err(|error| inconsistent(format!("has an invalid `proxy`: {error}")))
}

/// Returns a gateway's URL in the one form in which agents and gateways compare it.
pub(crate) fn gateway_url(url: &str) -> Result<String, AgentError> {
    let has_path = url.trim().trim_end_matches('/').matches('/').count() > 2;
    origin_of(url).ok().filter(|origin| origin.starts_with("https://") && !has_path).ok_or_else(|| {
        inconsistent(format!(
            "has the gateway URL {url:?}; write it like \"https://gateway.example.jp:8445\", without a path"
        ))
    })
}

/// The origin that browsers send for a page at this address, which may be copied from the address bar.
pub(crate) fn origin_of(address: &str) -> Result<String, AgentError> {
    let text = address.trim().to_ascii_lowercase();
    // Browsers send this origin for a page that is loaded from a file.
    if text == "null" {
        return Ok(text);
    }
    let origin = text.split_once("://").and_then(|(scheme, rest)| {
        let authority: http::uri::Authority = rest.split(['/', '?', '#']).next()?.parse().ok()?;
        let is_default_port = matches!((scheme, authority.port_u16()), ("https", Some(443)) | ("http", Some(80)));
        let authority = if is_default_port { authority.host() } else { authority.as_str() };
        (!authority.contains(['*', '@'])).then(|| format!("{scheme}://{authority}"))
    });
    origin.ok_or_else(|| {
        inconsistent(format!(
            "has the origin {address:?}, which no browser sends; write it like \"https://ehr.example.jp\", in ASCII \
             and without wildcards"
        ))
    })
}

/// Returns true if a line has an unescaped Windows path. Between double quotes, TOML reads a tab in `C:\temp`.
fn has_single_backslashes(line: &str) -> bool {
    let path = if line.trim_start().starts_with('#') { "" } else { line.split_once('"').map_or("", |(_, path)| path) };
    let after_drive = path.strip_prefix(|drive: char| drive.is_ascii_alphabetic());
    after_drive.and_then(|rest| rest.strip_prefix(":\\")).is_some_and(|rest| !rest.starts_with('\\'))
}

pub(crate) const fn yes() -> bool {
    true
}

pub(crate) const fn prescription() -> DocumentKind {
    DocumentKind::Prescription
}

/// A port that software of clinics does not use.
pub(crate) const fn listen_default() -> SocketAddr {
    SocketAddr::V4(std::net::SocketAddrV4::new(std::net::Ipv4Addr::LOCALHOST, 18750))
}

pub(crate) const ALLOWED_WITHOUT_CARDS: &str =
    "sets `allowed_holders`, which only narrows `holders_by_card`; set that to true, or remove the list";
pub(crate) const MISMATCH_ALLOWED: &str = "`refuse_mismatch` is false, so a document that names another signer, facility, \
    patient or prescription is signed; remove that line";
/// Largest PEM file; a chain of real certificates has under 10 KiB.
pub(crate) const PEM_BYTES_MAX: usize = 256 * 1024;
const WHAT: &str = "agent's configuration";
/// Enough for a gateway with 20,000 facilities.
const CONFIG_BYTES_MAX: usize = 16 * 1024 * 1024;

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const GOOD: &str = r#"
state = "agent"
facility = "1310000001"
terminal_key = "terminal.key"
genesis = "genesis.toml"

[coordinators]
urls = ["https://localhost:1"]
ca = "ca.pem"
certificate = "clinic.pem"
key = "/keys/clinic.key"

[[holders]]
name = "dr-1"
card = "mnc"
"#;

    /// Loads a text from a directory that also has a trial card.
    pub(crate) fn load_with<T>(text: &str, load: impl Fn(&Path) -> T) -> T {
        let directory = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(directory.path().join("trial.json"), "{}").expect("writes");
        let path = directory.path().join("settings.toml");
        std::fs::write(&path, text).expect("writes");
        load(&path)
    }

    /// Each row has a text, and a part of the message with which it is refused.
    pub(crate) fn must_refuse<T: std::fmt::Debug>(rows: &[(String, &str)], load: fn(&Path) -> Result<T, AgentError>) {
        for (text, expected) in rows {
            let message = warifu_client::error::chain(&load_with(text, load).expect_err(expected));
            assert!(message.contains(expected), "{message}");
        }
    }

    fn load(text: &str) -> Result<AgentConfig, AgentError> {
        load_with(text, |path| {
            let config = AgentConfig::load(path)?;
            assert_eq!(config.state, path.with_file_name("agent"), "a relative path");
            assert_eq!(config.coordinators.key, path.with_file_name("/keys/clinic.key"), "on the same drive");
            Ok(config)
        })
    }

    #[test]
    fn paths_resolve_relative_to_config_file() {
        let config = load(GOOD).expect("good");
        assert_eq!((config.listen, config.holders[0].card.as_path()), (listen_default(), Path::new("mnc")));
        let named = load(&format!("{GOOD}credential = \"00112233445566778899aabbccddeeff\"\n")).expect("good");
        assert!(named.holders[0].credential.is_some() && config.holders[0].credential.is_none());
        for path in [r"'C:\keys\clinic.key'", r#""C:\\keys\\clinic.key""#, "\"C:/keys/clinic.key\""] {
            let text = GOOD.replace("\"/keys/clinic.key\"", path);
            let path = toml::from_str::<AgentConfig>(&text).expect("TOML").coordinators.key;
            assert!(
                path.to_string_lossy().replace('\\', "/") == "C:/keys/clinic.key"
                    && !text.lines().any(has_single_backslashes)
            );
        }
        assert!(load(&format!("\u{feff}{}", GOOD.replace('\n', "\r\n"))).is_ok(), "as Windows saves it");
    }

    #[test]
    fn an_address_from_the_address_bar_gives_its_origin() {
        for address in ["https://ehr.example.jp/", "HTTPS://EHR.example.jp:443", "https://ehr.example.jp/day?x=1#top"] {
            let config = load(&format!("origins = [{address:?}, \"http://[::1]:3000/\"]{GOOD}")).expect(address);
            assert_eq!(config.origins, ["https://ehr.example.jp", "http://[::1]:3000"]);
        }
    }

    #[test]
    fn invalid_settings_are_refused_with_their_cause() {
        let folder = "[[folders]]\npath = \"x\"\nholder = \"dr-2\"";
        let own = folder.replace("dr-2", "dr-1");
        let twice = GOOD.split_once("[[holders]]").expect("a holder").1;
        let rows = [
            (format!("listen = \"0.0.0.0:1\"{GOOD}"), "must be a loopback address"),
            (GOOD.replace("[\"https://localhost:1\"]", "[]"), "no coordinator"),
            (format!("{GOOD}{folder}"), "dr-2, who is not listed"),
            (format!("{GOOD}[[holders]]{twice}"), "dr-1 twice"),
            (format!("{GOOD}trial_pin_file = \"pin\""), "not a trial card"),
            (format!("origins = [\"ehr.example.jp\"]{GOOD}"), "which no browser sends"),
            (format!("origins = [\"https://*.example.jp\"]{GOOD}"), "which no browser sends"),
            (format!("{GOOD}{own}\nmarker = \".done\""), "without a dot"),
            (format!("{GOOD}{own}\nmarker = \"done\"\nsoftware_renames = true"), "keep one"),
            (format!("{GOOD}{own}\nmarker = \"XML\""), "other than csv, xml and tmp"),
            (format!("{GOOD}[[holders]]{}{own}\n{folder}", twice.replace("dr-1", "dr-2")), "for both dr-1 and dr-2"),
            (format!("allowed_holders = []{GOOD}"), "only narrows `holders_by_card`"),
            (format!("holders_by_card = true\nallowed_holders = [\"dr-3\"]{GOOD}{folder}"), "dr-2, who is not listed"),
            (format!("applications = [{{ name = 'room', holder = 'dr-2' }}]{GOOD}"), "an application for dr-2"),
            (format!("applications = [{{ name = 'room', holders = 'dr-1' }}]{GOOD}"), "with `name` and `holder`"),
            (format!("{GOOD}[adapter]\nholders = {{ main = 'dr-2' }}"), "`secondarycert-id` for dr-2"),
            (format!("{GOOD}[adapter]\nholders = {{}}"), "no holder in [adapter]"),
            (format!("error_switches = '.'{GOOD}"), "unknown field"),
            (GOOD.replace("facility", "facilty"), "facilty"),
            (GOOD.replace("\"agent\"", "\"C:\\temp\""), "line 2 has a path with single backslashes"),
        ];
        must_refuse(&rows, AgentConfig::load);
        assert!(load(&format!("{}trial_pin_file = \"pin\"", GOOD.replace("\"mnc\"", "\"trial.json\""))).is_ok());
    }
}
