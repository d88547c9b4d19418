//! The HTTPS server of the coordinator and the gateway, without their routes.
//!
//! Read in this order: [`limits`], `validity` and `tls` (certificates), `linger` and `connections` (a connection's life),
//! `drain` (unread bodies), `server`.

mod connections;
mod drain;
pub mod limits;
mod linger;
mod server;
mod tls;
mod validity;

pub use drain::drain_body;
pub use server::serve;
pub use tls::{TlsError, tls_config};
pub use validity::Validity;
