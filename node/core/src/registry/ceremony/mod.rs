//! Ceremonies as the log sees them: everything that makes shares or changes who holds them.

pub(super) mod accusations;
pub(super) mod dealings;
pub(super) mod imports;
pub(super) mod refreshes;
pub(super) mod refreshes_due;
pub(super) mod repairs;
pub(super) mod rounds;
pub(super) mod rsa_refresh;
