//! Tools that several groups of tests use.

pub(crate) mod disk;
pub(crate) mod thief;
