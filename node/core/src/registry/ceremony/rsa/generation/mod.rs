//! The replicated state of the generation of RSA keys. Orders fill a queue, and up to four attempts are open at a time.

mod attempts;
mod queue;
mod reads;
mod serial;
mod waiting;

pub(in crate::registry) use attempts::apply;
pub(in crate::registry) use queue::{cluster_revised, enqueue, protocol_changed, set_back, withdraw};
pub use reads::GenerationReads;
pub(in crate::registry) use waiting::{redraft, redraft_expired};
