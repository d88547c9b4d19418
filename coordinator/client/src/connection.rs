//! The connection to a coordinator.

use std::path::PathBuf;
use std::time::Duration;

use warifu_api::{ApiClient, ApiClientConfig, ApiError, Proxy};

use crate::files::{self, FileError};

/// A coordinator's address and the files for mutual TLS. Officers may work offline, so a missing part is an error only
/// once a client is needed.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Base URL, `https://host:port`.
    pub url: Option<String>,
    /// PEM file of the CA that certified the coordinator.
    pub ca: Option<PathBuf>,
    /// PEM file of the client certificate.
    pub certificate: Option<PathBuf>,
    /// PEM file of the client's private key.
    pub key: Option<PathBuf>,
    /// Overrides the proxy of the environment.
    pub proxy: Option<Proxy>,
    /// Time limit of one request.
    pub timeout: Duration,
}

/// Why there is no client.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// An argument is missing.
    #[error("`--{argument}` or {environment} is needed to reach the coordinator")]
    Missing {
        /// Which argument.
        argument: &'static str,
        /// The environment variable that may stand for it.
        environment: &'static str,
    },
    #[error(transparent)]
    File(#[from] FileError),
    /// URL, certificates or key.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl Connection {
    /// Creates the client; nothing is sent.
    pub fn client(&self) -> Result<ApiClient, ConnectionError> {
        let missing = |argument, environment| ConnectionError::Missing { argument, environment };
        let base = self.url.clone().ok_or_else(|| missing("api", "WARIFU_API"))?;
        let ca = self.ca.as_ref().ok_or_else(|| missing("ca", "WARIFU_CA"))?;
        let certificate = self.certificate.as_ref().ok_or_else(|| missing("cert", "WARIFU_CERT"))?;
        let key = self.key.as_ref().ok_or_else(|| missing("key", "WARIFU_KEY"))?;
        let config = ApiClientConfig {
            base,
            ca_pem: files::read_as_pem(ca, "CA certificate", PEM_BYTES_MAX)?,
            certificate_pem: files::read_as_pem(certificate, "client certificate", PEM_BYTES_MAX)?,
            key_pem: files::read_secret_text(key, "client key", PEM_BYTES_MAX)?.to_vec(),
            deadline: self.timeout,
        };
        Ok(ApiClient::with_proxy(&config, self.proxy.clone())?)
    }
}

/// Largest PEM file; a chain of real certificates has under 10 KiB.
const PEM_BYTES_MAX: usize = 256 * 1024;
