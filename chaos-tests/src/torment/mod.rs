//! `torment`: the real daemons run as processes behind proxies, under combined faults and signing load.
//! Afterwards every disk is read and the invariants are checked across all of them.

mod checker;
mod cluster;
mod faulted_sites;
mod links;
pub(crate) mod namespaces;
mod nemesis;
mod options;
mod oracle;
mod plan;
mod platform;
mod renewals;
mod report;
mod run;
mod sessions;
mod writers;

pub use checker::Checked;
pub(crate) use cluster::signal_process;
pub(crate) use links::{lay, set_faults};
pub use nemesis::Nemesis;
pub use options::Options;
pub(crate) use plan::{Planned, plan};
pub use report::{Report, Round};
pub(crate) use run::Course;
pub use run::run;
