//! The replicated state of ceremonies: everything that creates shares or changes their holders.

pub(super) mod ed25519;
pub(super) mod ending;
pub(super) mod orders;
pub(super) mod refreshes_due;
pub(super) mod rsa;
pub(super) mod shares;
