//! `memory`: searches the memory of running nodes for secrets that must be gone.

mod finds;
mod process;
mod run;
mod search;
mod secrets;
mod seeds;
mod whole_key;

pub(crate) use run::{Options, run};
