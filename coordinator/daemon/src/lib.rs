//! The coordinator's I/O layer: an HTTPS server for platforms and the CA, a QUIC client of the nodes, and metrics.
//!
//! Read in this order: [`config`], `daemon` (startup and shutdown), `http` (routes and access control), `signing` (the
//! path of a document), `nodes` (requests, batches, reads and proposals), `ocsp` (answers about cards), `readiness`.
//! The coordinator holds no secret of a credential, and the nodes check each of its decisions again.

mod clock;
mod command_line;
pub mod config;
mod daemon;
mod dealings;
mod drain;
mod http;
pub mod limits;
mod metrics;
mod nodes;
mod ocsp;
mod readiness;
mod signing;

pub use command_line::{Args, run_daemon};
pub use daemon::{RunError, Running, start};
pub use drain::DrainError;
pub use nodes::{CallFailure, CallNode};
