//! The set-up file. `deploy/config/setup.toml` is a commented sample.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_coordinator::config::ClientRole;
use warifu_desk::genesis::AnchorArgument;
use warifu_protocol::card_status::StatusSource;
use warifu_protocol::{
    AnchorEntry, AnchorKind, GenesisDocument, KeyApprovers, KeyRules, Name, NodeId, OfficerRole, Policy, RosterNames,
    RsaBits,
};

use crate::address::Address;
use crate::error::SetupError;
use crate::responder::ResponderEntry;

/// A commented set-up file for five sites.
pub const EXAMPLE: &str = include_str!("../../../deploy/config/setup.toml");

/// A set-up file for five sites and two coordinators on the loopback interface.
pub const TRIAL_EXAMPLE: &str = include_str!("trial.toml");

/// The kind of a set-up.
#[derive(Clone, Debug)]
pub enum Mode {
    /// Each person generates their keys on their own machine. The paths are those of the Debian package.
    Real,
    /// All files stay in one directory, with relative paths. These CAs replace those of the set-up file.
    Trial(Vec<AnchorEntry>),
}

/// The key rules that a set-up file names.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GivenRules {
    imports: Option<bool>,
    dealers: Option<bool>,
    ed25519: Option<bool>,
    rsa_bits: Option<RsaBits>,
    approvers: Option<KeyApprovers>,
}

/// A set-up file. [`crate::run()`] checks it against the rules of a genesis, or against the genesis that exists.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Setup {
    pub name: Name,
    pub threshold: u8,
    pub(crate) liars: Option<u8>,
    #[serde(default)]
    pub(crate) minority_threshold: bool,
    /// Waives the check that the sites can generate RSA keys.
    #[serde(default)]
    pub(crate) allow_no_key_generation: bool,
    /// May only be true, since every new cluster is strict.
    pub(crate) strict: Option<bool>,
    pub(crate) key_rules: Option<GivenRules>,
    /// Has no effect. The stored files of legacy clusters have it.
    #[serde(default, rename = "replacements_need_consent")]
    _replacements_need_consent: bool,
    /// The registrar's HTTPS endpoint, for the desks' connection files.
    pub(crate) registrar: Option<Address>,
    #[serde(deserialize_with = "sites")]
    pub sites: BTreeMap<NodeId, Machine>,
    pub coordinators: BTreeMap<Name, Machine>,
    pub officers: BTreeMap<Name, OfficerRole>,
    #[serde(default)]
    pub(crate) names: RosterNames,
    #[serde(default)]
    pub clients: BTreeMap<Name, Client>,
    #[serde(default)]
    pub(crate) cas: BTreeMap<Name, Ca>,
    #[serde(default)]
    pub(crate) policy: Policy,
    #[serde(skip)]
    pub(crate) file: PathBuf,
    #[serde(skip)]
    pub(crate) text: String,
    #[serde(skip)]
    pub(crate) is_trial: bool,
    /// True if the output directory has a legacy genesis. Its officers share a desk's client certificate.
    #[serde(skip)]
    pub(crate) is_legacy: bool,
    /// True if the keys come as replies to an invitation.
    #[serde(skip)]
    pub(crate) is_invited: bool,
    /// The CAs to pin, in the order of `cas` unless this is a trial.
    #[serde(skip)]
    pub(crate) anchors: Vec<AnchorEntry>,
    /// The pinned keys that do not go by their own CRLs, in the order of their hashes.
    #[serde(skip)]
    pub(crate) sources: Vec<StatusSource>,
    #[serde(skip)]
    pub(crate) responders: Vec<ResponderEntry>,
}

/// The addresses of a node or a coordinator.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `address` and `metrics`")]
pub struct Machine {
    /// A node's QUIC endpoint, or a coordinator's HTTPS endpoint.
    pub address: Address,
    /// The address that Prometheus scrapes.
    pub metrics: Address,
    /// The address at which the daemon serves its metrics, if that is another, as behind NAT.
    metrics_listen: Option<SocketAddr>,
}

impl Machine {
    /// Returns the socket of the metrics. They need no authentication, so a given IP address is the only one that has them.
    pub(crate) fn metrics_socket(&self) -> SocketAddr {
        let mut socket = self.metrics.listen();
        socket.set_ip(self.metrics.ip().unwrap_or_else(|| socket.ip()));
        self.metrics_listen.unwrap_or(socket)
    }
}

/// A client of the coordinators.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `role`")]
pub struct Client {
    pub role: ClientRole,
    #[serde(default)]
    pub facilities: BTreeSet<Name>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `kind`, `certificate` and `policies`")]
pub(crate) struct Ca {
    pub(crate) kind: AnchorKind,
    certificate: PathBuf,
    policies: Vec<String>,
    /// The address of its OCSP responder.
    pub(crate) ocsp: Option<String>,
    /// The certificates of responders that may sign its answers although it has not certified them.
    #[serde(default)]
    pub(crate) ocsp_responders: Vec<PathBuf>,
    /// Another generation of this CA, which signs its CRLs.
    pub(crate) crl_signer: Option<Name>,
}

impl Setup {
    /// Reads and checks a set-up file and the CA certificates that it names.
    ///
    /// # Errors
    /// [`SetupError::File`], [`SetupError::Syntax`] or [`SetupError::Field`].
    pub fn read(file: &Path, mode: Mode) -> Result<Self, SetupError> {
        Self::parse(file, files::read_text(file, "set-up file", SETUP_BYTES_MAX)?, mode)
    }

    /// As [`Self::read`], for the text of `file`.
    pub fn parse(file: &Path, text: String, mode: Mode) -> Result<Self, SetupError> {
        let mut setup = Self { is_trial: matches!(mode, Mode::Trial(_)), ..Self::from_text(file, text)? };
        setup.anchors = match mode {
            Mode::Trial(anchors) => anchors,
            Mode::Real => setup.cas.iter().map(|(name, ca)| setup.read_ca(name, ca)).collect::<Result<_, _>>()?,
        };
        setup.check()?;
        if !setup.is_trial {
            setup.read_sources()?;
        }
        Ok(setup)
    }

    /// As [`Self::parse`], on a party's machine. The invitation brings what the organiser has read from the CAs' files.
    pub(crate) fn received(
        file: &Path,
        text: String,
        anchors: Vec<AnchorEntry>,
        sources: Vec<StatusSource>,
    ) -> Result<Self, SetupError> {
        let mut setup = Self { is_invited: true, anchors, sources, ..Self::from_text(file, text)? };
        setup.check()?;
        setup.adopt_sources()?;
        Ok(setup)
    }

    fn from_text(file: &Path, text: String) -> Result<Self, SetupError> {
        let document = toml::Deserializer::parse(&text).map_err(|error| syntax_error(file, &text, &error))?;
        let setup: Self = serde_path_to_error::deserialize(document).map_err(|error| field_error(file, &error))?;
        Ok(Self { file: file.to_owned(), text, ..setup })
    }

    /// Returns this set-up for a directory that has this genesis, or none yet.
    pub(crate) fn for_genesis(&self, genesis: Option<&GenesisDocument>) -> Self {
        let is_legacy = genesis.is_some_and(|document| !document.genesis.is_strict());
        let mut setup = Self { is_legacy, ..self.clone() };
        if is_legacy && self.is_trial {
            setup.anchors.retain(|anchor| !anchor.kind.is_for_applicants());
        }
        setup
    }

    /// Returns f, the number of Byzantine nodes to tolerate. Its default is 1 with five sites or more, otherwise 0.
    pub(crate) fn liars(&self) -> u8 {
        self.liars.unwrap_or_else(|| u8::from(self.sites.len() >= 5))
    }

    /// Returns the key rules of a new cluster. A trial has the smaller keys, which are five times as quick.
    pub(crate) fn key_rules(&self) -> KeyRules {
        let rsa_bits = if self.is_trial { RsaBits::Rsa2048 } else { RsaBits::AT_FOUNDING };
        self.key_rules_or(rsa_bits, KeyApprovers::AT_FOUNDING)
    }

    /// Returns the key rules, with this size and these approvers if the file names none.
    pub(crate) fn key_rules_or(&self, rsa_bits: RsaBits, approvers: KeyApprovers) -> KeyRules {
        let (given, usual) = (self.key_rules.unwrap_or_default(), KeyRules::default());
        KeyRules {
            imports: given.imports.unwrap_or(usual.imports),
            dealers: given.dealers.unwrap_or(usual.dealers),
            ed25519: given.ed25519.unwrap_or(usual.ed25519),
            rsa_bits: given.rsa_bits.unwrap_or(rsa_bits),
            approvers: given.approvers.unwrap_or(approvers),
        }
    }

    /// Returns the coordinators' base URLs.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        self.coordinators.values().map(|machine| format!("https://{}", machine.address)).collect()
    }

    /// Builds a [`SetupError::Field`] for this file.
    pub fn refuse(
        &self,
        field: impl Into<String>,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) -> SetupError {
        SetupError::Field {
            file: self.file.clone(),
            field: field.into(),
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }

    fn read_ca(&self, name: &Name, ca: &Ca) -> Result<AnchorEntry, SetupError> {
        let file = self.file.with_file_name("").join(&ca.certificate);
        let anchor = AnchorArgument::new(ca.kind, ca.policies.clone(), file).map_err(|problem| {
            self.refuse(format!("cas.{name}.policies"), problem, "list the OIDs of the CA's certificate policy")
        })?;
        anchor.read().map_err(|error| {
            let remedy = "name the certificate of the issuing CA, relative to the set-up file";
            self.refuse(format!("cas.{name}.certificate"), chain(&error), remedy)
        })
    }
}

/// The keys of a TOML table are text, even if they are digits.
fn sites<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<NodeId, Machine>, D::Error> {
    let with_id = |(key, machine): (String, Machine)| {
        let id = key.parse().ok().and_then(NodeId::new).filter(|id| id.to_string() == key);
        Ok((id.ok_or_else(|| D::Error::custom(format!("`{key}` is not a node id from 1 to 15")))?, machine))
    };
    BTreeMap::deserialize(deserializer)?.into_iter().map(with_id).collect()
}

/// The error does not quote the line, because the file may be a key that was passed by mistake.
fn syntax_error(file: &Path, text: &str, error: &toml::de::Error) -> SetupError {
    let span = error.span().unwrap_or_default();
    let line = text.bytes().take(span.start).filter(|byte| *byte == b'\n').count() + 1;
    // Input methods and word processors insert spaces and quotes that look like the right ones.
    let code = text.lines().nth(line - 1).and_then(|whole| whole.split('#').next()).unwrap_or_default();
    let problem = match (text.get(span), code.chars().find(|letter| !letter.is_ascii())) {
        (Some(key), _) if error.message() == "duplicate key" => format!("the field `{key}` appears twice"),
        (_, Some(letter)) => format!("{}, and its character U+{:04X} is not ASCII", error.message(), u32::from(letter)),
        _ => error.message().to_owned(),
    };
    SetupError::Syntax { file: file.to_owned(), line, problem }
}

fn field_error(file: &Path, error: &serde_path_to_error::Error<toml::de::Error>) -> SetupError {
    let (path, message) = (error.path().to_string(), error.inner().message());
    let (field, problem, remedy) = if let Some(name) = message.strip_prefix("missing field ") {
        let field = format!("{path}.{}", name.trim_matches('`'));
        (field.trim_start_matches('.').to_owned(), "it is missing", "add it")
    } else if message.starts_with("unknown field ") {
        (path, message, "correct its name, or remove it")
    } else {
        (path, message, "correct it")
    };
    let problem = problem.replace("expected u8", "expected a small whole number without quotes");
    SetupError::Field { file: file.to_owned(), field, problem, remedy: remedy.to_owned() }
}

/// The largest set-up file. A thousand clients with their facilities fit.
const SETUP_BYTES_MAX: usize = 256 * 1024;
