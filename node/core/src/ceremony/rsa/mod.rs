//! The ceremonies of RSA keys.

pub(super) mod dealing;
pub(super) mod generation;
pub(super) mod refresh;
pub(super) mod repair;
