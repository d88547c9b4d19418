//! A cut between one node and all other processes. Whoever knows the node's own address still reaches it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::Context as _;
use warifu_protocol::NodeId;
use warifu_testkit::proxy::{Faults, Mesh, Party};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::edit_toml;

/// The proxies around one node.
pub(crate) struct Partition {
    mesh: Mesh,
    node: Party,
}

impl Partition {
    /// Puts proxies around `node` into the configurations of a cluster that has not been started.
    pub(crate) async fn around(cluster: &LocalCluster, node: NodeId, coordinators: usize) -> anyhow::Result<Self> {
        let nodes = cluster.genesis().body().nodes.iter().map(|entry| Ok((entry.id, entry.address.parse()?)));
        let mesh = Mesh::open(&nodes.collect::<anyhow::Result<_>>()?, coordinators.try_into()?, Ipv4Addr::LOCALHOST, 0)
            .await?;
        for party in mesh.parties() {
            let mut addresses = mesh.addresses_for(party);
            addresses.retain(|to, _| *to == node || party == Party::Node(node));
            match party {
                Party::Node(id) => override_addresses(&cluster.node_directory(id), "peers", addresses)?,
                Party::Coordinator(place) => {
                    let directory = cluster.coordinator_directory(place.into()).context("a coordinator")?;
                    override_addresses(directory, "node_addresses", addresses)?;
                }
            }
        }
        Ok(Self { mesh, node: Party::Node(node) })
    }

    /// From now on nothing passes.
    pub(crate) fn cut(&self) {
        self.mesh
            .parties()
            .into_iter()
            .for_each(|other| self.mesh.link_faults().set_both(self.node, other, Faults::CUT));
    }

    /// Everything passes again.
    pub(crate) fn heal(&self) {
        self.mesh.link_faults().clear();
    }
}

fn override_addresses(directory: &Path, table: &str, addresses: BTreeMap<NodeId, SocketAddr>) -> anyhow::Result<()> {
    let addresses = addresses.iter().map(|(id, address)| (id.to_string(), address.to_string().into()));
    let addresses = toml::Value::Table(addresses.collect());
    edit_toml(&directory.join("config.toml"), |config| drop(config.insert(table.to_owned(), addresses)))
}
