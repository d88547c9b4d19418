//! What one signature costs: the bare arithmetic, and the whole path from an HTTP request to signed XML on a real
//! cluster of processes.
//!
//! Both are measured in one run on one machine, so that their ratio says what the cluster adds: QUIC, TLS, checks,
//! rendering, and the fsync of the audit entry at every site before its share leaves it.

mod agent;
mod away;
mod bare;
mod floor;
mod gauge;
mod goals;
mod idle;
mod logins;
mod options;
mod report;
mod rsa;
mod run;
mod saturated;
mod steady;
mod whole;

pub use agent::ByAgent;
pub use away::Away;
pub use bare::{Bare, bare};
pub use goals::{Bound, Goal};
pub use logins::Logins;
pub use options::Options;
pub use report::{Daemons, Report};
pub use rsa::{Rsa, RsaBare};
pub use run::run;
pub use steady::{Steady, Turn};
pub(crate) use whole::throughput;
pub use whole::{Sequential, Throughput};
