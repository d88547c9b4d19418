//! `warifu roster show`: the tables, and their JSON.

use serde::Serialize;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{ClusterRecord, RosterNames, Sha256};
use warifu_report::facts::CaKey;

use crate::commands::anchors::{WithCaKeys, key_table};
use crate::console::table;

/// Versions, nodes, coordinators, officers and pinned CAs.
pub(super) fn cluster(cluster: &ClusterRecord) -> String {
    let mut text = format!(
        "Cluster {}: threshold {} of {} nodes\nroster version {}, policy version {}, anchors version {}\n",
        cluster.cluster,
        cluster.threshold.0,
        cluster.nodes.len(),
        cluster.roster_version,
        cluster.policy_version,
        cluster.anchors_version,
    );
    if cluster.is_converted() {
        text.push_str("strict cluster, if the nodes have applied this roster\n");
    } else if cluster.is_strict() {
        text.push_str("strict cluster\n");
    }
    let nodes = cluster.nodes.iter().map(|node| {
        let store = cluster.store_number(node.id).to_string();
        [
            cluster.names.site_label(node.id),
            node.address.clone(),
            node.tls_spki.to_string(),
            node.identity.to_string(),
            store,
        ]
    });
    let nodes = table(["node", "address", "TLS key (SPKI SHA-256)", "identity key", "times replaced"], nodes);
    let coordinators = cluster
        .coordinators
        .iter()
        .map(|entry| [entry.id.to_string(), entry.tls_spki.to_string(), entry.identity.to_string()]);
    let coordinators = table(["coordinator", "TLS key (SPKI SHA-256)", "identity key"], coordinators);
    let officers = cluster.officers.iter().map(|officer| {
        let organization = cluster.names.officer(&officer.id).map(|named| named.organization.to_string());
        let label = cluster.names.officer_label(&officer.id);
        [label, officer.role.to_string(), officer.key.to_string(), organization.unwrap_or_default()]
    });
    let officers = table(["officer", "role", "key", "organization"], officers);
    let anchors = cluster.anchors.iter().map(|anchor| {
        let hash = Sha256::new(sha256(anchor.certificate.as_slice()));
        [format!("{:?}", anchor.kind), hash.to_string(), anchor.policies.join(" ")]
    });
    let anchors = table(["pinned CA", "SHA-256 of the certificate", "policies"], anchors);
    let keys = key_table(&CaKey::of_cluster(cluster));
    format!("{text}\n{nodes}\n\n{coordinators}\n\n{officers}\n\n{anchors}\n\n{keys}")
}

/// The record with the names, for which its own encoding has no room.
#[derive(Serialize)]
pub(super) struct Shown<'a> {
    #[serde(flatten)]
    record: WithCaKeys<'a, ClusterRecord>,
    names: &'a RosterNames,
}

/// The same in JSON.
pub(super) fn data(cluster: &ClusterRecord) -> Shown<'_> {
    Shown { record: WithCaKeys { whole: cluster, ca_keys: CaKey::of_cluster(cluster) }, names: &cluster.names }
}
