//! The genesis and roster files, from which a client knows its cluster.

mod memory;

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use warifu_pages::{Text, text};
use warifu_protocol::cluster::{ROSTER_FILE_BYTES_MAX, RosterFileError};
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{
    ClusterRecord, ConsentsFile, Genesis, GenesisError, Order, PinError, RosterChain, RosterChainError, RosterFile,
    Sha256, UnconsentedReplacement, chain_hash,
};

pub use self::memory::{ChainMemory, user_state_directory};
use crate::files::{self, FileError};

/// A genesis or roster file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ClusterFileError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The genesis.
    #[error("the genesis `{}` is invalid", path.display())]
    Genesis {
        path: PathBuf,
        #[source]
        source: GenesisError,
    },
    /// The roster file.
    #[error("the roster `{}` is invalid", path.display())]
    Roster {
        path: PathBuf,
        #[source]
        source: RosterFileError,
    },
    #[error(
        "the roster that this machine remembers in `{}` cannot be read; restore that file, or have the machine forget it",
        path.display()
    )]
    MemoryDamaged {
        path: PathBuf,
        #[source]
        source: Box<Self>,
    },
    #[error(
        "the roster has other orders than the one that this machine remembers in `{}`; ask the sites which is theirs",
        path.display()
    )]
    MemoryDiverges { path: PathBuf },
}

/// What an officer, an auditor or the registrar believes before asking anybody.
#[derive(Clone, Debug)]
pub struct Trust {
    pub genesis: Genesis,
    /// The chain of the local roster file or of the memory, or else the genesis alone. It may be older than the pin.
    pub roster: RosterChain,
    /// The roster pin, which t sites have printed alike. A strict genesis is its own first pin.
    pub pin: Option<Sha256>,
}

/// A roster from somebody else is not believed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RosterError {
    #[error("its orders do not verify against the genesis")]
    Chain(#[from] RosterChainError),
    #[error("it and the local roster file have different orders; export the roster again")]
    Fork,
    #[error(transparent)]
    Pin(#[from] PinError),
}

impl Trust {
    /// The genesis alone.
    #[must_use]
    pub fn founded(genesis: Genesis) -> Self {
        let roster = RosterChain::founded(&genesis);
        let pin = roster.cluster().is_strict().then(|| roster.hash());
        Self { genesis, roster, pin }
    }

    /// Reads a genesis, and a roster file with the consents in it or beside it.
    pub fn load(genesis: &Path, roster: Option<&Path>, pin: Option<Sha256>) -> Result<Self, ClusterFileError> {
        Self::of(load_genesis(genesis)?, roster, pin)
    }

    /// As [`Self::load`], with a genesis that was read before.
    pub fn of(genesis: Genesis, roster: Option<&Path>, pin: Option<Sha256>) -> Result<Self, ClusterFileError> {
        let mut trust = Self::founded(genesis);
        trust.pin = pin.or(trust.pin);
        let Some(path) = roster else { return Ok(trust) };
        let mut file = read_roster(path)?;
        let beside = ConsentsFile::beside(path);
        if file.consents.is_empty() && beside.exists() {
            match files::read_json(&beside, "consents", ROSTER_FILE_BYTES_MAX) {
                Ok(ConsentsFile { consents }) => file.consents = consents,
                Err(error) if pin.is_some() => return Err(error.into()),
                // Without a pin, that file only spares the reader a warning.
                Err(_) => {}
            }
        }
        trust.roster = verify_roster(&trust.genesis, file, path)?;
        Ok(trust)
    }

    /// Takes the chain that this user's commands remember, if that is newer.
    pub fn with_user_memory(mut self) -> Result<Self, ClusterFileError> {
        if let Some(memory) = ChainMemory::of_user(self.genesis.cluster())
            && let Some(newer) = memory.newer_than(&self.genesis, &self.roster)?
        {
            self.roster = newer;
        }
        Ok(self)
    }

    /// Returns true if the genesis or the local chain shows that the cluster is strict.
    #[must_use]
    pub const fn is_strict(&self) -> bool {
        self.roster.cluster().is_strict()
    }

    /// Returns what the reader of a chain must be told: each replacement that neither t sites nor the pin vouch for, and
    /// that a converted cluster needs a pin.
    #[must_use]
    pub fn warnings(&self, chain: &RosterChain) -> Vec<Text> {
        let is_pin = |count: usize| self.pin == Some(chain_hash(self.genesis.cluster(), &chain.orders()[..count]));
        let is_pinned = |one: &UnconsentedReplacement| {
            self.pin.is_some_and(|pin| {
                chain.check_pin(pin).is_ok() || (one.revision as usize..=chain.orders().len()).any(is_pin)
            })
        };
        let unvouched = chain.unconsented().iter().filter(|one| !is_pinned(one));
        let mut warnings: Vec<Text> = unvouched.map(UnconsentedReplacement::describe).collect();
        if self.pin.is_none() && chain.cluster().is_converted() {
            warnings.push(text!(
                "このクラスターは設立後に厳格クラスターになりましたが、このマシンには構成情報のピンがありません。偽の構成情報を見分けるため、しきい値以上の拠点で一致するピンを設定してください。",
                "this cluster became strict after its genesis, and this machine has no roster pin, so it could be shown a forged roster: set the pin that t sites print alike (runbook legacy-cluster)"
            ));
        }
        warnings
    }

    /// Returns the cluster of the local roster, if that satisfies the pin. Shares are sealed and receipts are counted only
    /// under such a roster.
    pub fn pinned(&self) -> Result<&ClusterRecord, PinError> {
        self.pin.map_or(Ok(()), |pin| self.roster.check_pin(pin)).map(|()| self.roster.cluster())
    }

    /// Compares a chain from somebody else with the local one, and returns the newer if it satisfies the pin. `consents`
    /// came with the chain.
    pub fn newest(&self, orders: Vec<Order>, mut consents: ConsentsFile) -> Result<RosterChain, RosterError> {
        consents.consents.extend_from_slice(self.roster.consents());
        let other = RosterChain::verify(&self.genesis, orders, &consents.consents)?;
        let newest = match (other.goes_through(self.roster.hash()), self.roster.goes_through(other.hash())) {
            (true, _) => other,
            (false, true) => self.roster.clone(),
            (false, false) => return Err(RosterError::Fork),
        };
        self.pin.map_or(Ok(()), |pin| newest.check_pin(pin))?;
        Ok(newest)
    }
}

fn read_roster(path: &Path) -> Result<RosterFile, ClusterFileError> {
    let text = files::read_text(path, "roster", ROSTER_FILE_BYTES_MAX)?;
    RosterFile::parse(&text).map_err(|source| ClusterFileError::Roster { path: path.to_owned(), source })
}

fn verify_roster(genesis: &Genesis, file: RosterFile, path: &Path) -> Result<RosterChain, ClusterFileError> {
    RosterChain::verify(genesis, file.orders, &file.consents)
        .map_err(|error| ClusterFileError::Roster { path: path.to_owned(), source: error.into() })
}

/// Reads and checks a genesis.
///
/// # Errors
/// [`ClusterFileError::File`] or [`ClusterFileError::Genesis`].
pub fn load_genesis(path: &Path) -> Result<Genesis, ClusterFileError> {
    let text = files::read_text(path, "genesis", GENESIS_BYTES_MAX)?;
    Genesis::from_toml(&text).map_err(|source| ClusterFileError::Genesis { path: path.to_owned(), source })
}

/// Follows the orders of a roster file from the genesis; without a file the cluster is as it was founded.
///
/// # Errors
/// [`ClusterFileError::File`] or [`ClusterFileError::Roster`].
pub fn load_cluster(genesis: &Genesis, roster: Option<&Path>) -> Result<ClusterRecord, ClusterFileError> {
    let Some(path) = roster else { return Ok(ClusterRecord::founded(genesis)) };
    let text = files::read_text(path, "roster", ROSTER_FILE_BYTES_MAX)?;
    RosterFile::follow(&text, genesis).map_err(|source| ClusterFileError::Roster { path: path.to_owned(), source })
}

/// Reads a TOML file with a roster entry or a policy; `what` names it in messages.
pub fn read_toml<T: DeserializeOwned>(path: &Path, what: &'static str) -> Result<T, FileError> {
    let text = files::read_text(path, what, ENTRY_BYTES_MAX)?;
    toml::from_str(&text).map_err(|error| files::malformed(path, what, error.to_string().trim_end()))
}

/// Largest entry: a node's has about 2 KiB, most of it its sealing key.
const ENTRY_BYTES_MAX: usize = 64 * 1024;
