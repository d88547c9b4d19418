//! Tools that several groups of tests use.

pub(crate) mod thief;
