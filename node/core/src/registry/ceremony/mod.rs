//! The replicated state of ceremonies: everything that creates shares or changes their holders.

pub(super) mod accusations;
pub(super) mod dealings;
pub(super) mod generation;
pub(super) mod imports;
pub(super) mod orders;
pub(super) mod refreshes;
pub(super) mod refreshes_due;
pub(super) mod repairs;
pub(super) mod rounds;
pub(super) mod rsa_refresh;
