//! The markers which show that a node has run.
//!
//! A node that has voted must never get an empty store under the same keys, because it could vote twice in one term.
//! Each start therefore leaves a marker outside the data directory, where it outlasts the loss of that disk.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{bail, ensure};
use warifu_archive::atomic_file::sync_parent;
use warifu_protocol::ClusterId;

use crate::disk::config::NodeConfig;

pub(crate) const LOST: &str = "the node has run before and its store is missing: mount the data directory; if the disk is lost, \
                    officers must repair the node by order (runbooks/lost-disk.md)";

/// Fails if the data directory or a marker shows that the node has had a store in this cluster.
pub(crate) fn refuse_if_it_has_run(config: &NodeConfig, cluster: ClusterId) -> anyhow::Result<()> {
    let data = &config.node.data;
    ensure!(
        !config.local_store().exists(),
        "{} already has a store; start the node without founding it",
        data.display()
    );
    let remains = ["local.redb.acknowledged", "state.redb", "raft"].map(|name| data.join(name));
    match remains.into_iter().chain(markers(config, cluster)).find(|path| path.exists()) {
        Some(path) => bail!("{} shows that {LOST}", path.display()),
        None => Ok(()),
    }
}

/// Records that the node has a store, beside its keys and beside a file KEK. Either place may be read-only.
pub(crate) fn leave_markers(config: &NodeConfig, cluster: ClusterId) {
    for path in markers(config, cluster).filter(|path| !path.exists()) {
        let written = File::create(&path).and_then(|_| sync_parent(&path));
        if let Err(error) = written {
            tracing::debug!(%error, path = %path.display(), "cannot record here that the node has run");
        }
    }
}

fn markers(config: &NodeConfig, cluster: ClusterId) -> impl Iterator<Item = PathBuf> {
    [config.kek_directory(), config.node.keys.clone()]
        .into_iter()
        .map(move |directory| directory.join(format!("has-run-{cluster}")))
}
