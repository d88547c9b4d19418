//! Communication with the nodes.

mod background;
mod batches;
mod call;
mod clients;
mod crls;
mod dealing_reads;
mod evidence;
mod facts;
mod fleet;
mod generation;
mod imports;
mod intermediates;
mod key_receipts;
mod log_version;
mod missed_stops;
mod plans;
mod probe;
mod propose;
mod reach;
mod reads;
mod roster;
mod rsa_cores;
mod rsa_keys;
mod rsa_turns;
mod stops;
mod storage;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use batches::{Answered, Queued};
pub(crate) use call::QuicNodes;
pub use call::{CallFailure, CallNode};
pub(crate) use fleet::Nodes;
pub(crate) use intermediates::Intermediates;
pub(crate) use roster::Roster;
pub(crate) use stops::Stops;
