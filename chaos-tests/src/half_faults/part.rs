//! The parts that a fault can be in, and the words by which a light names each.

use std::fmt;

use warifu_protocol::NodeId;

use super::{Light, Reading};

/// How a coordinator says that it lacks nodes.
const FEW_NODES: &str = "this coordinator reaches only";

/// What a node writes durably.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Store {
    State,
    RaftLog,
    AuditLog,
    /// The three above together.
    DataDisk,
    Journal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// A node that is down.
    Node(NodeId),
    Disk(NodeId, Store),
    Clock(NodeId),
    /// The links from the coordinator at this place to the nodes.
    LinksOfCoordinator(usize),
}

impl Store {
    const fn name(self) -> &'static str {
        match self {
            Self::State => "the state store",
            Self::RaftLog => "the Raft log",
            Self::AuditLog => "the audit log",
            Self::DataDisk => "the data disk",
            Self::Journal => "the journal",
        }
    }

    fn is_named_in(self, text: &str) -> bool {
        match self {
            Self::DataDisk => [Self::State, Self::RaftLog, Self::AuditLog].iter().any(|store| store.is_named_in(text)),
            _ => text.contains(&format!("a write to {} has waited", self.name())),
        }
    }
}

impl Part {
    pub(crate) fn is_named_in(self, reading: &Reading) -> bool {
        let own_page = |node| reading.nodes.get(&node).map_or("", Light::text);
        let a_coordinator_says = |words: &str| reading.coordinators.iter().any(|light| light.text().contains(words));
        match self {
            Self::Node(node) => a_coordinator_says(&format!("node {node} ")) || a_coordinator_says(FEW_NODES),
            Self::Disk(node, store) => store.is_named_in(own_page(node)),
            Self::Clock(node) => {
                own_page(node).contains("doubts its clock") || a_coordinator_says(&format!("node {node} has a clock"))
            }
            Self::LinksOfCoordinator(place) => {
                reading.coordinators.get(place).is_some_and(|light| light.text().contains(FEW_NODES))
            }
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "node {node}"),
            Self::Disk(node, store) => write!(f, "{} of node {node}", store.name()),
            Self::Clock(node) => write!(f, "the clock of node {node}"),
            Self::LinksOfCoordinator(place) => write!(f, "the links of coordinator {} to the nodes", place + 1),
        }
    }
}
