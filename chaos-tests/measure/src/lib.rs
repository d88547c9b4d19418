//! Measurements and reports that the simulator, the fault tests and the benchmarks share.

mod latencies;
mod machine;
mod memory;
pub mod outcome;
pub mod plot;
mod processor;

pub use latencies::{Latencies, Spread, median, optional_seconds};
pub use machine::{LoadAverage, load_average, processors, thread_time, write_load_averages};
pub use memory::Memory;
pub use processor::processor_seconds;
