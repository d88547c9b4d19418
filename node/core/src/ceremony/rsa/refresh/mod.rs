//! This node's part in refreshes of RSA keys. The steps are described at
//! [`RsaRefreshStep`](crate::registry::RsaRefreshStep) and in the registry's `ceremony/rsa/refresh`.

mod due;
mod member;
mod refreshes;

pub use due::{DueRsaRefreshes, RsaRefreshProgress};
pub use refreshes::RsaRefreshes;
