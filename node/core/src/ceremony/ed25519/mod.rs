//! The ceremonies of Ed25519 keys (FROST).

pub(super) mod dealing;
pub(super) mod generation;
pub(super) mod refresh;
pub(super) mod repair;
