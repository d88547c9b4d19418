//! Tools that several groups of tests use.

pub(crate) mod disk;
pub(crate) mod stores;
pub(crate) mod thief;
