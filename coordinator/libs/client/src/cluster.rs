//! The genesis and roster files, from which a client knows its cluster.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use warifu_protocol::cluster::{ROSTER_FILE_BYTES_MAX, RosterFileError};
use warifu_protocol::genesis::GENESIS_BYTES_MAX;
use warifu_protocol::{
    ClusterRecord, ConsentsFile, Genesis, GenesisError, Order, PinError, RosterChain, RosterChainError, RosterFile,
    Sha256,
};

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
}

/// What an officer, an auditor or the registrar believes before asking anybody.
#[derive(Clone, Debug)]
pub struct Trust {
    pub genesis: Genesis,
    /// The chain of the local roster file, or else the genesis alone. It may be older than the pin.
    pub roster: RosterChain,
    /// The roster pin, which t sites have printed alike.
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
        Self { roster: RosterChain::founded(&genesis), genesis, pin: None }
    }

    /// Reads a genesis, and a roster file with the consents beside it.
    pub fn load(genesis: &Path, roster: Option<&Path>, pin: Option<Sha256>) -> Result<Self, ClusterFileError> {
        Self::of(load_genesis(genesis)?, roster, pin)
    }

    /// As [`Self::load`], with a genesis that was read before.
    pub fn of(genesis: Genesis, roster: Option<&Path>, pin: Option<Sha256>) -> Result<Self, ClusterFileError> {
        let Some(path) = roster else { return Ok(Self { pin, ..Self::founded(genesis) }) };
        let invalid = |source| ClusterFileError::Roster { path: path.to_owned(), source };
        let RosterFile { orders, .. } =
            RosterFile::parse(&files::read_text(path, "roster", ROSTER_FILE_BYTES_MAX)?).map_err(invalid)?;
        let beside = ConsentsFile::beside(path);
        let ConsentsFile { consents } = match pin {
            Some(_) if beside.exists() => files::read_json(&beside, "consents", ROSTER_FILE_BYTES_MAX)?,
            Some(_) | None => ConsentsFile::default(),
        };
        let roster = RosterChain::verify(&genesis, orders, &consents).map_err(|error| invalid(error.into()))?;
        Ok(Self { genesis, roster, pin })
    }

    /// Returns the cluster of the local roster, if that satisfies the pin. Shares are sealed and receipts are counted only
    /// under such a roster.
    pub fn pinned(&self) -> Result<&ClusterRecord, PinError> {
        self.pin.map_or(Ok(()), |pin| self.roster.check_pin(pin)).map(|()| self.roster.cluster())
    }

    /// Checks the chain in evidence, a report or an archive against the pin, if there is one. A beginning of the local
    /// roster passes.
    pub fn check_recorded(&self, orders: &[Order]) -> Result<(), RosterError> {
        self.pin.map_or(Ok(()), |_| self.newest(orders.to_vec(), ConsentsFile::default()).map(drop))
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
