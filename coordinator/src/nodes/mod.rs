//! The nodes as the shell deals with them.

mod background;
mod batches;
mod call;
mod crls;
mod dealings;
mod fleet;
mod imports;
mod outlook;
mod propose;
mod reads;
mod roster;
mod rsa_keys;
mod stops;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use batches::{Answered, Queued};
pub(crate) use call::QuicNodes;
pub use call::{CallFailure, CallNode, NodeRequest};
pub(crate) use fleet::{Nodes, Probe};
pub(crate) use outlook::Outlook;
pub(crate) use reads::ReadError;
pub(crate) use stops::Stops;
