//! The rows of the table, and the fault of each.

use clap::ValueEnum;

use crate::half_faults::Store;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Row {
    /// The leader's state store, Raft log and audit log hang together.
    LeaderDataDisk,
    LeaderState,
    LeaderRaftLog,
    LeaderAuditLog,
    LeaderJournal,
    /// The same at a follower.
    FollowerDataDisk,
    FollowerState,
    FollowerRaftLog,
    FollowerAuditLog,
    FollowerJournal,
    /// The agents' first coordinator reaches no node, and still serves HTTPS.
    CoordinatorWithoutNodes,
    /// That coordinator is silent to its clients, and still reaches the nodes.
    CoordinatorWithoutClients,
    /// All nodes and both coordinators are drained and restarted in turn.
    Restarts,
    /// Three clocks, with the leader's, jump a year ahead and return, while their sites back up.
    Clocks,
    /// No fault and no load: a node's processor time, and the growth of its audit log.
    Idle,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    LeaderDisk(Store),
    FollowerDisk(Store),
    CoordinatorWithoutNodes,
    CoordinatorWithoutClients,
    Restarts,
    Clocks,
    /// Nothing is broken, and other work competes for the cores.
    BusyMachine,
}

impl Row {
    /// The idle row has none.
    pub(super) const fn fault(self) -> Option<Fault> {
        Some(match self {
            Self::LeaderDataDisk => Fault::LeaderDisk(Store::DataDisk),
            Self::LeaderState => Fault::LeaderDisk(Store::State),
            Self::LeaderRaftLog => Fault::LeaderDisk(Store::RaftLog),
            Self::LeaderAuditLog => Fault::LeaderDisk(Store::AuditLog),
            Self::LeaderJournal => Fault::LeaderDisk(Store::Journal),
            Self::FollowerDataDisk => Fault::FollowerDisk(Store::DataDisk),
            Self::FollowerState => Fault::FollowerDisk(Store::State),
            Self::FollowerRaftLog => Fault::FollowerDisk(Store::RaftLog),
            Self::FollowerAuditLog => Fault::FollowerDisk(Store::AuditLog),
            Self::FollowerJournal => Fault::FollowerDisk(Store::Journal),
            Self::CoordinatorWithoutNodes => Fault::CoordinatorWithoutNodes,
            Self::CoordinatorWithoutClients => Fault::CoordinatorWithoutClients,
            Self::Restarts => Fault::Restarts,
            Self::Clocks => Fault::Clocks,
            Self::Idle => return None,
        })
    }
}
