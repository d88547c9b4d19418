//! `simulate`: whole clusters of the production cores on virtual time, virtual disks and a virtual network, from one
//! seed.
//!
//! Clusters have 3 to 9 nodes, with real FROST and certificates, and RSA keys in one seed of three. First faults are
//! on: lost, late and doubled messages, processes that die between two effects, disks that fail or are set back, copies
//! of nodes, clocks that jump, up to t − 1 nodes that lie or rewrite their audit logs, a leader that delays, forges
//! and forks the log, an adversary with a coordinator, stolen session keys and lost cards.
//!
//! After every event every promise in `invariants` is checked. Then
//! faults end, and within bounded virtual time every node must sign again and every client must have its answer.
//! Runs about `recovery` first lose the whole cluster once or twice. Runs about `outages` also check the coordinators' lights.
//! Runs about the `agent` first crash its core at every step of a script.

mod agent;
mod attack;
mod byzantine;
mod cards;
mod coordinator;
mod cost;
mod counters;
mod dealings;
mod disk;
mod errands;
mod event;
mod fact;
mod faults;
mod forgery;
mod fork;
mod generation;
pub mod harms;
mod imports;
pub mod invariants;
mod knowledge;
mod log;
mod options;
mod outages;
mod people;
mod pki;
mod plan;
mod recovery;
mod renewal;
mod replay;
mod report;
mod roster;
mod rsa_refresh;
mod run;
#[cfg(test)]
mod scenarios;
mod sealing;
mod site;
#[cfg(test)]
mod tests;
mod timeline;
mod trace;
mod upgrade;
mod volume;
mod workload;
mod world;

pub use cost::Cost;
pub use counters::Counters;
pub use fact::{
    AskedFor, CardLife, Checked, Contribution, Fact, Inherited, Released, RepairOf, SeedsSent, Sent, ShareGiven,
    SignatureOf, Unshown,
};
pub use options::Options;
pub use plan::{FaultPlan, Faults, Focus, Misbehaviour, Origin, SAFETY_MILLIS};
pub use replay::{ReplayError, ReplayOptions, replay};
pub use report::{Report, UnderFault};
pub use run::{Outcome, run, run_seed};
