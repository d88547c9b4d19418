//! The replicated state of ceremonies: everything that creates shares or changes which nodes have them.

pub(super) mod ed25519;
pub(super) mod ending;
pub(super) mod orders;
pub(super) mod refreshes_due;
pub(super) mod rsa;
pub(super) mod shares;
