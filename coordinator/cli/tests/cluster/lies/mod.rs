//! A coordinator or registrar that lies. Each run must end in the true result or in an error, judged at the nodes.

mod applications;
mod desk;
mod office;
mod pinned;
mod registrar;
pub(super) mod relay;
mod tamper;
mod workflows;
