//! The copies of a store's identity key and file KEK, in `site-NODE-STORE` beside the archive keys.
//!
//! # Security
//! Whoever reads them can act as this site, and open its backups.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use warifu_protocol::{NodeId, StoreId};
use zeroize::Zeroizing;

use crate::config::{KekSource, NodeConfig};
use crate::durable;
use crate::kek::FileKek;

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
        crate::keys::load_identity_key(&config.node.keys)?;
        durable::copy(&config.node.keys.join(IDENTITY), &self.0.join(IDENTITY))?;
        config.kek_source()?.directory().map_or(Ok(()), |directory| copy_kek(directory, &self.0.join("kek"), oldest))
    }

    /// Deletes the KEK generations below this one.
    pub(crate) fn forget_before(&self, oldest: u64) -> anyhow::Result<()> {
        let directory = self.0.join("kek");
        let files = if directory.exists() { FileKek::files(&directory)? } else { Vec::new() };
        files
            .iter()
            .filter(|(generation, _)| u64::from(generation.0) < oldest)
            .try_for_each(|(_, path)| durable::remove(path))
    }
}

/// Copies the generations that `to` lacks. It overwrites none, so that damage does not spread.
pub(super) fn copy_kek(from: &Path, to: &Path, oldest: u64) -> anyhow::Result<()> {
    durable::create_directory(to)?;
    for (_, path) in FileKek::files(from)?.into_iter().filter(|(generation, _)| u64::from(generation.0) >= oldest) {
        let copy = to.join(path.file_name().unwrap_or_default());
        match fs::read(&path).map(Zeroizing::new) {
            // The node may be destroying it.
            Err(_) if !path.exists() => {}
            Ok(key) if copy.exists() || key.iter().all(|byte| *byte == 0) => {}
            key => durable::write(&copy, &key.with_context(|| format!("cannot read {}", path.display()))?)?,
        }
    }
    Ok(())
}
