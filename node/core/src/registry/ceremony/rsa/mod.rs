//! The replicated state of the ceremonies of RSA keys. A repair logs only the reports in [`super::shares`].

pub(in crate::registry) mod dealing;
pub(in crate::registry) mod generation;
pub(in crate::registry) mod refresh;
