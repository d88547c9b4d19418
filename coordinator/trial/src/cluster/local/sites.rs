//! Nodes that are added or removed after the founding.

use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_client::files;
use warifu_node::daemon::admin::{self, AdminReply, AdminRequest};
use warifu_node::disk::keys::NodeKeys;
use warifu_protocol::NodeId;
use warifu_protocol::wire::NodeStatus;

use super::{Daemon, LocalCluster, NodeProcess, write_node_config, write_toml};
use crate::cluster::error::LocalClusterError;
use crate::cluster::ports::free_addresses;

impl LocalCluster {
    /// Returns the path to which `warifu roster export` should write, and from which added nodes read the roster.
    #[must_use]
    pub fn roster_file(&self) -> PathBuf {
        self.directory().join(ROSTER_FILE)
    }

    /// Directory of a node's configuration, keys and stores.
    #[must_use]
    pub fn node_directory(&self, id: NodeId) -> PathBuf {
        self.directory().join(format!("node-{id}"))
    }

    /// Returns the path of a node's admin socket.
    #[must_use]
    pub fn admin_socket(&self, id: NodeId) -> PathBuf {
        self.node_directory(id).join("data").join("admin.sock")
    }

    /// Returns a node's status from its admin socket, or `None` if it does not respond.
    pub async fn node_status(&self, id: NodeId) -> Option<NodeStatus> {
        status_at(&self.admin_socket(id)).await
    }

    /// Creates the keys and configuration of another node. Returns the file of its entry, for `warifu roster add-node`.
    /// Start the node once the order is applied and the roster is exported to [`Self::roster_file`].
    ///
    /// # Errors
    /// [`LocalClusterError::File`] if the node already exists.
    pub fn add_site(&mut self, id: NodeId) -> Result<PathBuf, LocalClusterError> {
        let directory = self.node_directory(id);
        let &[quic, http] = free_addresses(2)?.as_slice() else { unreachable!("as many addresses as were asked for") };
        files::make_directory(&directory)?;
        let entry = NodeKeys::init(&directory.join("keys"), id, &quic.to_string())
            .map_err(|source| LocalClusterError::NodeKeys { node: id, source })?;
        write_node_config(&directory, id, quic, http, Some(Path::new("..").join(ROSTER_FILE)))?;
        let file = directory.join("entry.toml");
        write_toml(&file, &entry)?;
        self.nodes.insert(id, NodeProcess { daemon: Daemon::at(directory), http, founded: false });
        Ok(file)
    }

    /// Kills a node that an order has removed, and forgets it. Its files are kept.
    pub fn forget_node(&mut self, id: NodeId) {
        self.nodes.remove(&id);
    }
}

/// Returns the status of the node behind an admin socket, or `None` if it does not respond within 2 s.
pub async fn status_at(socket: &Path) -> Option<NodeStatus> {
    let asked = tokio::time::timeout(STATUS_DEADLINE, admin::ask(socket, &AdminRequest::Status)).await;
    match asked.ok()?.ok()? {
        AdminReply::Status(status) => Some(*status),
        _ => None,
    }
}

const ROSTER_FILE: &str = "roster.json";
/// Timeout of one status request.
const STATUS_DEADLINE: Duration = Duration::from_secs(2);
