//! `availability`: what a clinic notices of faults that are half present, and of a restart of every process.

mod backups;
mod clinic;
mod faults;
mod goals;
mod idle;
mod options;
mod programs;
mod restarts;
mod rows;
mod run;
mod stage;

pub(crate) use options::Options;
pub(crate) use run::run;
