//! A client of the coordinator over HTTPS, with a TLS client certificate.

mod calls;
mod error;
mod failover;
mod proxy;
pub mod retry;
mod tls;
mod transport;

pub use error::{ApiError, describe_failure};
pub use proxy::{Proxy, ProxyError};
pub use transport::{ApiClient, ApiClientConfig};
