//! Measures the cost of many credentials for a node.
//!
//! A cluster is founded and stopped, and the first site's stores are filled with copies of one ceremony's credentials.
//! A process of its own then makes the log of the last ones, and applies it as a node does. Its memory is measured, with
//! the few megabytes of what makes the log. Two further processes open the same stores again and install a snapshot of
//! them. At last real daemons run on them.

mod copies;
mod daemons;
mod dealt;
mod founding;
mod generator;
mod holder;
mod options;
mod report;
mod run;

pub use daemons::Daemons;
pub(crate) use daemons::snapshot;
pub(crate) use holder::{copy_registry, open_local};
pub use options::{Options, Phase};
pub use report::{HolderReport, MEMORY_MAX_BYTES, Reads, Report, StoreSizes};
pub(crate) use run::stop_in_step;
pub use run::{run, run_phase};
