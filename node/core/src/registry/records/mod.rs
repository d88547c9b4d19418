//! The records of the registry. They depend on no rule that changes them.

mod access;
mod ceremony;
mod credential;
mod crl;
mod dealing;
mod due;
mod generation;
mod plan;
mod rsa_refresh;

pub use access::*;
pub use ceremony::*;
pub use credential::*;
pub use crl::*;
pub use dealing::*;
pub(crate) use due::Due;
pub use generation::*;
pub use plan::*;
pub use rsa_refresh::*;
pub use warifu_protocol::ClusterRecord;
