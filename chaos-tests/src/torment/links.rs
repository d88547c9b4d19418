//! Every call between the cluster's processes goes over a proxy.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Context as _;
use warifu_protocol::NodeEntry;
use warifu_testkit::proxy::{Faults, Mesh, Party};
use warifu_trial::cluster::LocalCluster;

use super::namespaces::Namespaces;
use crate::fixture::append;

/// Opens the proxies of a founded cluster and names them in the configurations, before anything is started; with
/// namespaces, each node listens in its own and nowhere else.
pub(crate) async fn lay(
    cluster: &mut LocalCluster,
    coordinators: u8,
    namespaces: Option<&Namespaces>,
    seed: u64,
) -> anyhow::Result<Mesh> {
    let entries = cluster.genesis().body().nodes.clone();
    let mut nodes = BTreeMap::new();
    for NodeEntry { id, address, .. } in &entries {
        let mut listens: SocketAddr = address.parse().context("a local cluster's addresses are of sockets")?;
        if let Some(namespaces) = namespaces {
            listens.set_ip(namespaces.address(*id).into());
        }
        nodes.insert(*id, listens);
    }
    let own = namespaces.map_or(Ipv4Addr::LOCALHOST, Namespaces::own);
    let mesh = Mesh::open(&nodes, coordinators, own, seed).await?;
    for (node, listens) in nodes {
        let peers = mesh.addresses_for(Party::Node(node));
        let http = SocketAddr::new(listens.ip(), cluster.node_http(node).context("a node has an address")?.port());
        cluster.configure_node(node, |config| {
            config.peers = peers.iter().map(|(node, address)| (node.to_string(), address.to_string())).collect();
            (config.listen.quic, config.listen.http) = (listens, http);
        })?;
        let launcher = namespaces.map(|namespaces| namespaces.launcher(node)).unwrap_or_default();
        cluster.move_node(node, http, launcher);
    }
    for place in 0..coordinators {
        let directory = cluster.coordinator_directory(place.into()).context("as many coordinators as were founded")?;
        let mut text = "\n[node_addresses]\n".to_owned();
        for (node, address) in mesh.addresses_for(Party::Coordinator(place)) {
            writeln!(text, "{node} = \"{address}\"")?;
        }
        append(&directory.join("config.toml"), &text)?;
    }
    Ok(mesh)
}

/// Puts these faults on all that one of `senders` sends to one of `receivers`.
pub(crate) fn set_faults(mesh: &Mesh, senders: &[Party], receivers: &[Party], faults: Faults) {
    for sender in senders {
        for receiver in receivers.iter().filter(|receiver| *receiver != sender) {
            mesh.link_faults().set(*sender, *receiver, faults);
        }
    }
}
