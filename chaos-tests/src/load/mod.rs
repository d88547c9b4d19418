//! The signing load of the benchmarks and the fault tests.

mod closed_loop;
mod numbers;
mod open_loop;
pub(crate) mod request;

pub(crate) use closed_loop::{Callers, throughput};
pub(crate) use numbers::Numbers;
pub(crate) use open_loop::{Attempts, Load, NUMBERS_SPENT, NotSigned, Phase};
