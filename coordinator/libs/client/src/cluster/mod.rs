//! The genesis and roster files, from which a client knows its cluster.

mod memory;

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use warifu_pages::Text;
use warifu_protocol::cluster::{ROSTER_FILE_BYTES_MAX, RosterFileError};
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{
    ClusterRecord, Consent, ConsentsFile, Genesis, GenesisError, NodeSigned, Order, PinError, RosterChain,
    RosterChainError, RosterFile, Sha256, UnconsentedReplacement, chain_hash,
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
    /// The roster pin, which t sites have printed alike. Without one, the genesis is the pin.
    pub pin: Sha256,
    /// True if the pin was set, even if it names the genesis.
    pub is_pin_set: bool,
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
        Self { genesis, pin: roster.hash(), is_pin_set: false, roster }
    }

    /// Reads a genesis, and a roster file with the consents in it or beside it.
    pub fn load(genesis: &Path, roster: Option<&Path>, pin: Option<Sha256>) -> Result<Self, ClusterFileError> {
        Self::of(load_genesis(genesis)?, roster, pin)
    }

    /// As [`Self::load`], with a genesis that was read before.
    pub fn of(genesis: Genesis, roster: Option<&Path>, pin: Option<Sha256>) -> Result<Self, ClusterFileError> {
        let mut trust = Self::founded(genesis);
        (trust.pin, trust.is_pin_set) = (pin.unwrap_or(trust.pin), pin.is_some());
        let Some(path) = roster else { return Ok(trust) };
        let mut file = read_roster(path)?;
        let beside = ConsentsFile::beside(path);
        if file.consents.is_empty() && beside.exists() {
            file.consents = files::read_json::<ConsentsFile>(&beside, "consents", ROSTER_FILE_BYTES_MAX)?.consents;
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

    /// Returns true if the pin was set, or is later than the genesis.
    #[must_use]
    pub fn has_own_pin(&self) -> bool {
        self.is_pin_set || self.pin != chain_hash(self.genesis.cluster(), &[])
    }

    /// Returns a warning for each replacement in a chain that neither t sites nor the pin vouch for.
    #[must_use]
    pub fn warnings(&self, chain: &RosterChain) -> Vec<Text> {
        let is_pin = |count: usize| self.pin == chain_hash(self.genesis.cluster(), &chain.orders()[..count]);
        let is_pinned = |one: &UnconsentedReplacement| {
            chain.check_pin(self.pin).is_ok() || (one.revision as usize..=chain.orders().len()).any(is_pin)
        };
        chain.unconsented().iter().filter(|one| !is_pinned(one)).map(UnconsentedReplacement::describe).collect()
    }

    /// Returns the cluster of the local roster, if that satisfies the pin. Shares are sealed and receipts are counted only
    /// under such a roster.
    pub fn pinned(&self) -> Result<&ClusterRecord, PinError> {
        self.roster.check_pin(self.pin).map(|()| self.roster.cluster())
    }

    /// Compares a chain from somebody else with the local one, and returns the newer if it satisfies the pin. `consents`
    /// came with the chain.
    pub fn newest(&self, orders: Vec<Order>, consents: &[NodeSigned<Consent>]) -> Result<RosterChain, RosterError> {
        let newest = self.newer(orders, consents)?;
        newest.check_pin(self.pin)?;
        Ok(newest)
    }

    /// As [`Self::newest`], for the chain of stored evidence, a report or an archive. Those of a legacy cluster may have no
    /// room for consents, so without a pin of its own the caller only warns of a replacement that lacks them.
    pub fn newest_of_stored(
        &self,
        orders: Vec<Order>,
        consents: &[NodeSigned<Consent>],
    ) -> Result<RosterChain, RosterError> {
        if self.has_own_pin() { self.newest(orders, consents) } else { self.newer(orders, consents) }
    }

    fn newer(&self, orders: Vec<Order>, consents: &[NodeSigned<Consent>]) -> Result<RosterChain, RosterError> {
        let other = RosterChain::verify(&self.genesis, orders, &[consents, self.roster.consents()].concat())?;
        match (other.goes_through(self.roster.hash()), self.roster.goes_through(other.hash())) {
            (true, _) => Ok(other),
            (false, true) => Ok(self.roster.clone()),
            (false, false) => Err(RosterError::Fork),
        }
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
