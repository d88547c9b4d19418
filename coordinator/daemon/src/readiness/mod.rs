//! Computes the current readiness for logins and for signing in each suite, as a pure function. `/v1/status`,
//! `/readyz`, the metrics and the log all show this one result.
//!
//! A key signs while t of the nodes that hold its shares can, without a leader. A login needs a majority that keeps up
//! with one leader. Both need fresh CRLs, right clocks, and an HTTPS certificate that clients accept.

mod certificates;
mod crls;
mod decide;
mod ocsp;
mod suites;
#[cfg(test)]
mod tests;

pub(crate) use decide::{Inputs, Local, Readiness};
pub(crate) use ocsp::ResponderFault;
pub(crate) use warifu_coordinator_core::readiness::{Clocks, Probe};
