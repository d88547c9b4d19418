//! The copies of a store's identity key and file KEK, in `site-NODE-STORE` beside the archive keys.
//!
//! # Security
//! Whoever reads them can act as this site, and open its backups.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use warifu_protocol::{ClusterId, NodeId, StoreId};
use zeroize::Zeroizing;

use crate::base::durable;
use crate::disk::config::{KekSource, NodeConfig};
use crate::disk::kek::{FileKek, KekGeneration, RECORD_KEY_LEN};
use crate::disk::keys;
use crate::disk::local::{BackupError, check_backup};

const IDENTITY: &str = "identity.key";

#[derive(PartialEq, Eq)]
pub(crate) struct SavedKeys(pub(crate) PathBuf);

impl SavedKeys {
    pub(crate) fn new(directory: &Path, node: NodeId, store: StoreId) -> Self {
        Self(directory.join(format!("site-{node}-{store}")))
    }

    /// Lists the saved keys of all stores of a node.
    pub(crate) fn list(directory: &Path, node: NodeId) -> anyhow::Result<Vec<Self>> {
        let store = |name: &String| name.strip_prefix(&format!("site-{node}-"))?.parse().ok();
        Ok(durable::names(directory)?.iter().filter_map(store).map(|store| Self::new(directory, node, store)).collect())
    }

    /// Returns the KEK that opens this store's backups without its disk.
    pub(crate) fn kek(&self, config: &NodeConfig) -> anyhow::Result<KekSource> {
        Ok(match config.kek_source()? {
            KekSource::File(_) => KekSource::File(self.0.join("kek")),
            KekSource::Moving(_, token) => KekSource::Moving(self.0.join("kek"), token),
            token @ KekSource::Pkcs11(_) => token,
        })
    }

    /// Adds the node's present keys, from this KEK generation on.
    pub(crate) fn save(&self, config: &NodeConfig, oldest: u64) -> anyhow::Result<()> {
        durable::create_directory(&self.0)?;
        keys::load_identity_key(&config.node.keys)?;
        durable::copy(&config.node.keys.join(IDENTITY), &self.identity_file())?;
        config.kek_source()?.directory().map_or(Ok(()), |directory| copy_kek(directory, &self.0.join("kek"), oldest))
    }

    /// Opens every share of a backup with the saved KEK. Only the node logs in to a token.
    ///
    /// A copy that fails is replaced by the node's own file, but only if that opens the backup, so that damage does not
    /// spread.
    pub(crate) fn open_or_mend(&self, config: &NodeConfig, cluster: ClusterId, shares: &Path) -> anyhow::Result<()> {
        let KekSource::File(saved) = self.kek(config)? else { return Ok(()) };
        let open = |keys: &Path| {
            anyhow::Ok(check_backup(&durable::open(shares)?, cluster, config.node.id, &FileKek::open(keys)?, |_| {})?.0)
        };
        let failure = || format!("{} does not open with the keys in {}", shares.display(), saved.display());
        match open(&saved) {
            Err(error) if matches!(error.downcast_ref::<BackupError>(), Some(BackupError::Store(_))) => {}
            opened => return opened.map(drop).with_context(failure),
        }
        let own = config.kek_directory();
        let header = open(&own).with_context(|| {
            format!("{}, nor with those in {}; rotate the KEK before the node stops", failure(), own.display())
        })?;
        for (generation, path) in FileKek::files(&own)? {
            if header.record_keys.iter().any(|(used, _)| *used == generation) {
                durable::copy(&path, &saved.join(path.file_name().unwrap_or_default()))?;
            }
        }
        open(&saved).map(drop).with_context(failure)
    }

    pub(super) fn identity_file(&self) -> PathBuf {
        self.0.join(IDENTITY)
    }

    pub(super) fn kek_files(&self) -> anyhow::Result<Vec<(KekGeneration, PathBuf)>> {
        let directory = self.0.join("kek");
        Ok(if directory.exists() { FileKek::files(&directory)? } else { Vec::new() })
    }

    /// Deletes the KEK generations below this one.
    pub(crate) fn forget_before(&self, oldest: u64) -> anyhow::Result<()> {
        self.kek_files()?
            .iter()
            .filter(|(generation, _)| u64::from(generation.0) < oldest)
            .try_for_each(|(_, path)| durable::remove(path))
    }
}

/// Copies the generations that `to` lacks. It overwrites only a file that cannot be a key, so that damage does not spread.
pub(crate) fn copy_kek(from: &Path, to: &Path, oldest: u64) -> anyhow::Result<()> {
    durable::create_directory(to)?;
    for (_, path) in FileKek::files(from)?.into_iter().filter(|(generation, _)| u64::from(generation.0) >= oldest) {
        let copy = to.join(path.file_name().unwrap_or_default());
        let is_whole = copy.exists() && fs::metadata(&copy)?.len() == RECORD_KEY_LEN as u64;
        match fs::read(&path).map(Zeroizing::new) {
            // The node may be destroying it.
            Err(_) if !path.exists() => {}
            Ok(key) if is_whole || key.iter().all(|byte| *byte == 0) => {}
            key => durable::write(&copy, &key.with_context(|| format!("cannot read {}", path.display()))?)?,
        }
    }
    Ok(())
}
