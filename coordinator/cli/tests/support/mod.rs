//! Tools that several groups of tests use.

pub(crate) mod command;
pub(crate) mod independent;
pub(crate) mod softhsm;
