//! Measures the cost of thousands of CRLs: login latency, node memory, and the time to upload a day's CRLs while
//! documents are signed.
//!
//! Two clusters have the same day, one with the two lists that a small CA has, the other with those of a CA that has one
//! for each municipality. All figures are ratios within the run, or seconds.

mod options;
mod report;
mod run;

pub use options::Options;
pub use report::{Day, LOGIN_RATIO_MAX, Logins, MEMORY_RATIO_MAX, Report, SECONDS_MAX};
pub use run::run;
