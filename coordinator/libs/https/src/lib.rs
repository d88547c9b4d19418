//! The HTTPS server of the coordinator, the gateway and the registrar, without their routes.
//!
//! Read in this order: [`limits`], `validity` and `tls` (certificates), `linger` (a connection's end),
//! `drain` (unread bodies), `server`. [`ocsp`] is the client with which they ask OCSP responders.

mod drain;
pub mod limits;
mod linger;
pub mod ocsp;
mod server;
mod tls;
mod validity;

pub use drain::drain_body;
pub use server::{IsFavoured, serve};
pub use tls::{TlsError, log_renewal, names_host, require_alt_name, tls_config, tls_config_for};
pub use validity::Validity;
