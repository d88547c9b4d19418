//! Measurements shared by all benchmarks: latencies, memory, disk and load average.

mod cost;
mod disk;
mod latencies;
mod machine;
mod memory;

pub use cost::PerDocument;
pub(crate) use cost::{Spent, processor_seconds};
pub use disk::durable_writes;
pub use latencies::{Latencies, Spread};
pub(crate) use latencies::{median, optional_seconds};
pub use machine::{LoadAverage, load_average, processors};
pub(crate) use machine::{thread_time, write_load_averages};
pub use memory::{Memory, MemoryError};
