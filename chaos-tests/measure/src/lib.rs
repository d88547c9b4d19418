//! Measurements and reports that the simulator, the fault tests and the benchmarks share.

mod cost;
mod disk;
mod latencies;
mod machine;
mod memory;
pub mod outcome;
pub mod plot;

pub use cost::{PerDocument, Spent, processor_seconds};
pub use disk::durable_writes;
pub use latencies::{Latencies, Spread, median, optional_seconds};
pub use machine::{LoadAverage, load_average, processors, thread_time, write_load_averages};
pub use memory::{Memory, MemoryError};
