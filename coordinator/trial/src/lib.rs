//! Trial CAs and cards, and a whole cluster on one machine, for the quickstart and for tests. Nothing that they sign is
//! legally valid.

pub mod card;
#[cfg(feature = "cluster")]
pub mod cluster;
pub mod pki;
