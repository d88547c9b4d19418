//! What every layer uses: threads, clocks, metrics and durable files.

pub mod all_cores;
pub mod blocking;
pub mod bulk;
pub mod clock;
pub(crate) mod durable;
pub(crate) mod last_read;
pub mod metrics;
pub mod vm_clone;
