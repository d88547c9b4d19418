//! The end of a surviving store's audit log, which a recovery would otherwise set aside unread.

use std::sync::Arc;

use anyhow::Context as _;
use warifu_archive::{Archive, AuditLog as _, StoreInfo};
use warifu_core::registry::Registry as _;
use warifu_protocol::Genesis;

use crate::background::archive::describe;
use crate::disk::config::NodeConfig;
use crate::disk::local::{LocalStore, Mark};
use crate::disk::store::{Database, DatabaseOptions};
use crate::replicated::state::StateDatabase;

/// Moves the audit log of a stopped node into its archive, and returns the number of entries that were not there yet.
pub(super) fn close_archive(config: &NodeConfig, genesis: &Arc<Genesis>) -> anyhow::Result<u64> {
    let (node, cluster, state_file) = (config.node.id, genesis.cluster(), config.node.data.join("state.redb"));
    for path in [config.local_store(), state_file.clone()] {
        anyhow::ensure!(path.exists(), "{} does not exist", path.display());
    }
    let options = DatabaseOptions::default();
    let database = Database::open(&config.local_store(), options).context("is the node stopped?")?;
    let local = LocalStore::open_locked(database, node, cluster)?;
    let state = StateDatabase::open(&state_file, options, Arc::clone(genesis))?;
    let view = state.view()?;
    let info = StoreInfo { cluster, node, store: local.meta().store, number: view.cluster()?.store_number(node) };
    local.attach_archive(Archive::new(&config.archive_directory(), Some(&config.archive_keys())).store(info));
    let (end, archived) = (local.positions()?.end, local.mark(Mark::Archived)?);
    local.close_segments(end, config.archive.segment_entries, &describe(&local, &view, genesis)?)?;
    Ok(end - archived)
}

/// As [`close_archive`], before a step of a recovery. That must go on with a store that is lost or damaged.
pub(super) fn save_evidence(config: &NodeConfig, genesis: &Arc<Genesis>, say: impl Fn(String)) {
    if !config.local_store().exists() {
        return;
    }
    match close_archive(config, genesis) {
        Ok(0) => {}
        Ok(count) => say(format!("archived the last {count} audit entries of this site's store")),
        Err(error) => say(format!(
            "warning: the last audit entries of this site's store are NOT ARCHIVED, so keep its files: {error:#}"
        )),
    }
}
