//! Collects the other nodes' records of this node before it joins Raft; [`Admission`] evaluates them.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use warifu_core::site::gate::Gate;
use warifu_core::site::{ANSWER_MILLIS, Admission, AdmissionError};
use warifu_protocol::NodeId;
use warifu_protocol::transport::{CallError, PeerClient, Role};
use warifu_protocol::wire::CeremonyCall;

use super::current::CurrentCluster;
use crate::disk::local::StartRecord;

/// Asks all others, and returns those that do not let this node call them, if they are so many. If all are down, the
/// whole cluster is starting, and every start is checked again when it is logged.
pub async fn check(
    node: NodeId,
    gate: &Gate,
    current: &CurrentCluster,
    starts: &StartRecord,
    peers: &PeerClient,
) -> Result<Vec<NodeId>, AdmissionError> {
    let call = CeremonyCall::Starting { boot: gate.boot(), earlier: starts.earlier() };
    let request = postcard::to_vec(&call).expect("a call of boot ids serializes");
    let mut admission = Admission::new(node, &current.cluster());
    let ask = |other: &NodeId| {
        let (request, other) = (&request, *other);
        async move { (other, peers.call(other, Role::Ceremony, request, Duration::from_millis(ANSWER_MILLIS)).await) }
    };
    let mut answers: FuturesUnordered<_> = admission.silent().iter().map(ask).collect();
    while let Some((from, answer)) = answers.next().await {
        match &answer {
            Err(error) if shuts_out(error) => admission.shut_out(from),
            Err(error @ CallError::OtherCluster { .. }) => tracing::warn!("{error}"),
            Err(CallError::OtherKey { .. }) => gate.note_other_key(from),
            _ => {}
        }
        let reply = answer.ok().and_then(|reply| postcard::from_bytes(&reply).ok());
        admission.hear(from, reply.as_ref(), starts.store, &starts.boots);
    }
    admission.verdict()
}

/// Whether the answer comes from a node that knows its cluster's roster and does not have this node's keys in it. The
/// word of another cluster is none: it means another genesis file, can be made up by anybody on the way, and must not
/// have an operator erase a disk.
const fn shuts_out(error: &CallError) -> bool {
    matches!(error, CallError::NotAdmitted { .. })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_is_turned_away_by_its_own_cluster_is_shut_out() {
        let node = NodeId::new(2).expect("a node id");
        assert!(shuts_out(&CallError::NotAdmitted {
            node,
            role: Role::Ceremony,
            reason: "certificate unknown".to_owned()
        }));
        let elsewhere = CallError::OtherCluster { node };
        assert!(!shuts_out(&elsewhere));
        assert!(elsewhere.to_string().contains("genesis"), "{elsewhere}");
        assert!(!shuts_out(&CallError::Unreachable { node, reason: "it is down".to_owned() }));
    }
}
