//! The newest roster chain that a machine knows to be applied, so that nobody can lead it back to retired keys, and the
//! finished recovery plans, which stop retired machines.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, io};

use warifu_protocol::cluster::ROSTER_FILE_BYTES_MAX;
use warifu_protocol::{ClusterId, FinishedPlan, Genesis, RosterChain, RosterFile, chain_hash};

use super::{ClusterFileError, read_roster, verify_roster};
use crate::files::{self, FileError, FileLock, MODE_PUBLIC};

/// The wait for another process that is writing the memory. After it, the change fails.
const LOCK_DEADLINE: Duration = Duration::from_secs(5);

/// One cluster's remembered chain: a roster file with its consents, which several processes may share.
#[derive(Clone, Debug)]
pub struct ChainMemory {
    directory: PathBuf,
    path: PathBuf,
}

/// Returns `warifu` in the user's directory for state, if the user has one.
#[must_use]
pub fn user_state_directory() -> Option<PathBuf> {
    let given = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = given("XDG_STATE_HOME").or_else(|| given("LOCALAPPDATA"));
    Some(state.or_else(|| Some(env::home_dir()?.join(".local/state")))?.join("warifu"))
}

impl ChainMemory {
    /// Names the memory in a directory, which need not exist.
    #[must_use]
    pub fn new(directory: &Path, cluster: ClusterId) -> Self {
        Self { directory: directory.to_owned(), path: directory.join(format!("roster-{cluster}.json")) }
    }

    /// Returns the memory of this user's commands and console.
    #[must_use]
    pub fn of_user(cluster: ClusterId) -> Option<Self> {
        Some(Self::new(&user_state_directory()?, cluster))
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads and verifies the chain, if there is one.
    pub fn load(&self, genesis: &Genesis) -> Result<Option<RosterChain>, ClusterFileError> {
        self.read()?.map(|file| self.verify(genesis, file)).transpose()
    }

    /// Returns the remembered chain if it continues `known`, and `None` if `known` contains it.
    ///
    /// # Errors
    /// [`ClusterFileError::MemoryDamaged`] or [`ClusterFileError::MemoryDiverges`].
    pub fn newer_than(&self, genesis: &Genesis, known: &RosterChain) -> Result<Option<RosterChain>, ClusterFileError> {
        let is_new = |file: &RosterFile| !known.goes_through(chain_hash(genesis.cluster(), &file.orders));
        let Some(mut file) = self.read()?.filter(is_new) else { return Ok(None) };
        file.consents.extend_from_slice(known.consents());
        let remembered = self.verify(genesis, file)?;
        if !remembered.goes_through(known.hash()) {
            return Err(ClusterFileError::MemoryDiverges { path: self.path.clone() });
        }
        Ok(Some(remembered))
    }

    /// Remembers a chain that is known to be applied. A beginning of the remembered one changes nothing.
    ///
    /// # Errors
    /// As [`Self::newer_than`], and [`ClusterFileError::File`] if it cannot be written.
    pub fn advance(&self, genesis: &Genesis, chain: &RosterChain) -> Result<(), ClusterFileError> {
        let remembered = self.read()?.map(|file| file.orders).unwrap_or_default();
        if chain_hash(genesis.cluster(), &remembered) == chain.hash() {
            return Ok(());
        }
        files::make_directory(&self.directory)?;
        let _lock = self.lock()?;
        if self.newer_than(genesis, chain)?.is_none() {
            let file = RosterFile { orders: chain.orders().to_vec(), consents: chain.consents().to_vec() };
            files::replace(&self.path, &files::json_bytes(&file), MODE_PUBLIC)?;
        }
        Ok(())
    }

    /// Reads the finished plans, oldest first. They were verified before they were kept, and each node does so again.
    pub fn plans(&self) -> Result<Vec<FinishedPlan>, ClusterFileError> {
        let path = self.plans_path();
        if !path.exists() {
            return Ok(Vec::new());
        }
        files::read_json(&path, "recovery plans", ROSTER_FILE_BYTES_MAX)
            .map_err(|error| ClusterFileError::MemoryDamaged { path, source: Box::new(error.into()) })
    }

    /// Keeps a verified plan. It takes the place of any that it contradicts, which the sites have given up.
    pub fn keep_plan(&self, plan: &FinishedPlan) -> Result<(), ClusterFileError> {
        files::make_directory(&self.directory)?;
        let _lock = self.lock()?;
        let mut plans = self.plans()?;
        if plans.iter().any(|kept| kept.proof.plan == plan.proof.plan) {
            return Ok(());
        }
        plans.retain(|kept| kept.is_in(&plan.orders) || plan.is_in(&kept.orders));
        plans.push(plan.clone());
        plans.sort_by_key(|kept| kept.proof.revision);
        Ok(files::replace(&self.plans_path(), &files::json_bytes(&plans), MODE_PUBLIC)?)
    }

    /// Returns those of the memory's files that exist.
    #[must_use]
    pub fn files(&self) -> Vec<PathBuf> {
        [self.path.clone(), self.plans_path()].into_iter().filter(|path| path.exists()).collect()
    }

    /// Forgets the chain and the plans, even damaged ones. Returns false if there were none.
    pub fn forget(&self) -> Result<bool, FileError> {
        if self.files().is_empty() {
            return Ok(false);
        }
        let _lock = self.lock()?;
        self.files().iter().try_for_each(|path| files::remove(path)).map(|()| true)
    }

    fn plans_path(&self) -> PathBuf {
        self.path.with_extension("plans.json")
    }

    fn read(&self) -> Result<Option<RosterFile>, ClusterFileError> {
        // A service's account may be shut out of its home directory, and has then never remembered anything.
        self.path.exists().then(|| read_roster(&self.path).map_err(|error| self.damaged(error))).transpose()
    }

    fn verify(&self, genesis: &Genesis, file: RosterFile) -> Result<RosterChain, ClusterFileError> {
        verify_roster(genesis, file, &self.path).map_err(|error| self.damaged(error))
    }

    fn damaged(&self, error: ClusterFileError) -> ClusterFileError {
        ClusterFileError::MemoryDamaged { path: self.path.clone(), source: Box::new(error) }
    }

    fn lock(&self) -> Result<FileLock, FileError> {
        files::lock_beside(&self.path, LOCK_DEADLINE)?
            .ok_or_else(|| files::system("lock", &self.path, io::ErrorKind::TimedOut.into()))
    }
}
