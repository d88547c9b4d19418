//! The replicated state of the ceremonies of Ed25519 keys.

pub(in crate::registry) mod accusations;
pub(in crate::registry) mod dealing;
pub(in crate::registry) mod generation;
pub(in crate::registry) mod refresh;
pub(in crate::registry) mod repair;
