//! A whole cluster on this machine: real processes on loopback, in a fresh directory, for trials and tests.
//!
//! [`LocalCluster::found`] creates all keys, the genesis and the configuration files. [`LocalCluster::start`] starts
//! the daemons by re-executing the `warifu` binary. Every process exits when the cluster is dropped, and also when this
//! process is killed, because each daemon watches its standard input for end of file.

mod agent;
mod clients;
mod desk;
mod error;
mod gateway;
mod holder;
mod load;
mod load_generator;
mod local;
mod next_key;
mod officers;
mod ports;
mod process;
mod readiness;
mod registrar;
mod second_key;
mod setup;

pub use clients::{ClientFiles, ClientIdentity};
pub use desk::NewHolder;
pub use error::LocalClusterError;
pub use gateway::TrialGateway;
pub use holder::{Holder, OpenSession};
pub use load::{Load, LoadSummary, RATE, SECONDS_MAX, document_id, rounded};
pub use load_generator::{Call, LoadGenerator};
pub use local::{LocalCluster, LocalClusterOptions, OcspCa, Sample, sign_sample, status_at};
pub use officers::Officers;
pub use ports::{check_port, free_addresses};
pub use process::Process;
pub use registrar::TrialRegistrar;
pub use setup::set_up;

/// Hidden command of `warifu` that is the node daemon.
pub const NODE_COMMAND: &str = "__node";
/// Hidden command of `warifu` that is the coordinator daemon.
pub const COORDINATOR_COMMAND: &str = "__coordinator";

/// The flag that makes a daemon exit when its standard input closes. It is removed before the daemon parses its
/// arguments.
pub const EXIT_WITH_STDIN: &str = "--exit-with-stdin";
