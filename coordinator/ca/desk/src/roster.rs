//! Changes to the roster, the policy and the trust anchors. An order contains the complete new state.

use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_core::registry::rsa_misfit;
use warifu_core::{describe, officer_reserve};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{
    AnchorEntry, ClusterRecord, CoordinatorEntry, Name, NodeEntry, NodeId, ObjectVersion, OfficerEntry, OrderCommand,
    Sha256,
};

use crate::orders::{Desk, OrderError, OrderFile, RequestFault, RosterEntry};

/// One change of the roster.
pub enum Change {
    /// Adds a node.
    AddNode(NodeEntry),
    /// Removes a node.
    RemoveNode(NodeId),
    MoveNode {
        id: NodeId,
        address: String,
    },
    /// Adds a coordinator, or replaces its keys.
    PutCoordinator(CoordinatorEntry),
    /// Removes a coordinator.
    RemoveCoordinator(Name),
    /// Adds an officer, or replaces the officer's role or key.
    PutOfficer(OfficerEntry),
    /// Removes an officer.
    RemoveOfficer(Name),
    /// Removes an officer and adds a successor in one order.
    ReplaceOfficer {
        old: Name,
        new: OfficerEntry,
    },
}

/// Returns the command that applies a change to the roster.
pub fn members(cluster: &ClusterRecord, change: Change) -> Result<OrderCommand, OrderError> {
    let (mut nodes, mut coordinators, mut officers) =
        (cluster.nodes.clone(), cluster.coordinators.clone(), cluster.officers.clone());
    match change {
        Change::AddNode(entry) => {
            if cluster.node(entry.id).is_some() {
                return Err(RequestFault::NodeExists { node: entry.id }.into());
            }
            nodes.push(entry);
        }
        Change::MoveNode { id, address } => {
            nodes.iter_mut().find(|node| node.id == id).ok_or(RequestFault::NoEntry(RosterEntry::Node(id)))?.address =
                address;
        }
        Change::RemoveNode(id) => remove(&mut nodes, |node| node.id == id, RosterEntry::Node(id))?,
        Change::PutCoordinator(entry) => {
            if matches!(&coordinators[..], [only] if only.id == entry.id && only.tls_spki != entry.tls_spki) {
                return Err(RequestFault::OnlyCoordinator { coordinator: entry.id }.into());
            }
            coordinators.retain(|other| other.id != entry.id);
            coordinators.push(entry);
        }
        Change::RemoveCoordinator(id) => {
            remove(&mut coordinators, |entry| entry.id == id, RosterEntry::Coordinator(id.clone()))?
        }
        Change::PutOfficer(entry) => {
            officers.retain(|other| other.id != entry.id);
            officers.push(entry);
        }
        Change::RemoveOfficer(id) => remove(&mut officers, |entry| entry.id == id, RosterEntry::Officer(id.clone()))?,
        Change::ReplaceOfficer { old, new } => {
            remove(&mut officers, |entry| entry.id == old, RosterEntry::Officer(old.clone()))?;
            if officers.iter().any(|other| other.id == new.id) {
                return Err(RequestFault::OfficerExists { officer: new.id }.into());
            }
            officers.push(new);
        }
    }
    Ok(OrderCommand::UpdateRoster { nodes, coordinators, officers })
}

/// Returns the command that pins the CAs in `add` and removes those whose certificate hash is in `drop`.
pub fn anchors(cluster: &ClusterRecord, add: Vec<AnchorEntry>, drop: &[Sha256]) -> Result<OrderCommand, OrderError> {
    let mut anchors = cluster.anchors.clone();
    for hash in drop {
        let is_it = |anchor: &AnchorEntry| Sha256::new(sha256(anchor.certificate.as_slice())) == *hash;
        remove(&mut anchors, is_it, RosterEntry::Anchor(*hash))?;
    }
    anchors.extend(add);
    Ok(OrderCommand::UpdateAnchors { anchors })
}

/// The effect of a change, line by line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Preview {
    pub changes: Vec<String>,
    /// Roles that the change leaves without a spare officer.
    pub warnings: Vec<String>,
}

/// Describes a change, or refuses it as every node would, before anybody approves it.
pub async fn preview(desk: &Desk, command: &OrderCommand) -> Result<Preview, OrderError> {
    let cluster = &desk.cluster;
    let version = cluster.version_for(command).unwrap_or(ObjectVersion(0));
    let body = OrderFile::draft(cluster.cluster, command.clone(), version, now(), 0).0.body;
    let revised = cluster.revised(&body).map_err(|refusal| RequestFault::Refused(refusal.into()))?;
    if let Some(refusal) = rsa_misfit(cluster, &revised)
        && has_rsa_keys(&desk.connection).await
    {
        return Err(RequestFault::Refused(refusal.into()).into());
    }
    Ok(Preview {
        changes: describe::change(cluster, &body),
        warnings: officer_reserve::warnings_after(cluster, command),
    })
}

/// Asks the coordinator whether RSA keys exist. If it does not respond, the order's description still has a warning,
/// and no site consents.
async fn has_rsa_keys(connection: &Connection) -> bool {
    let Ok(client) = connection.client() else { return false };
    client.status().await.is_ok_and(|status| status.rsa_keys.is_some_and(|keys| !keys.is_empty()))
}

fn remove<T>(entries: &mut Vec<T>, is_it: impl Fn(&T) -> bool, wanted: RosterEntry) -> Result<(), OrderError> {
    let before = entries.len();
    entries.retain(|entry| !is_it(entry));
    if entries.len() == before { Err(RequestFault::NoEntry(wanted).into()) } else { Ok(()) }
}
