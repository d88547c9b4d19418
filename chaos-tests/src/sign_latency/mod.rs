//! Measures the cost of one signature: the arithmetic alone, and end to end from an HTTP request to signed XML on a
//! cluster of real processes.
//!
//! Both are measured in one run on one machine, so that their ratio says what the cluster adds: QUIC, TLS, checks,
//! rendering, and the fsync of the audit entry at every site before its share leaves it.

mod agent;
mod bare;
mod end_to_end;
mod floor;
mod gauge;
mod goals;
mod idle;
mod logins;
mod nodes_down;
mod options;
mod report;
mod round_trip;
mod rsa;
mod run;
mod saturated;
mod steady;

pub use agent::ByAgent;
pub use bare::{Bare, bare};
pub use end_to_end::{Sequential, Throughput};
pub(crate) use end_to_end::{sign, throughput};
pub(crate) use floor::floor;
pub use goals::{Bound, Goal};
pub use logins::Logins;
pub(crate) use logins::Physician;
pub use nodes_down::NodesDown;
pub use options::Options;
pub use report::{Daemons, Measured, Report};
pub use round_trip::{RoundTrip, Suite};
pub(crate) use rsa::Trial as RsaTrial;
pub use rsa::{Rsa, RsaBare};
pub use run::run;
pub use steady::{Steady, Turn};
