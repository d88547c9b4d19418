//! How commands reach a coordinator.

use std::path::PathBuf;
use std::time::Duration;

use warifu_api::{ApiClient, ApiClientConfig, ApiError, Proxy};

use crate::files::{self, FileError};

/// Which coordinator to call, and as whom.
#[derive(clap::Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionArgs {
    /// Base URL of the coordinator, https://host:port
    #[arg(long, value_name = "URL", env = "WARIFU_API")]
    pub api: Option<String>,

    /// PEM file of the CA that certified the coordinator
    #[arg(long, value_name = "FILE", env = "WARIFU_CA")]
    pub ca: Option<PathBuf>,

    /// PEM file of the client certificate
    #[arg(long, value_name = "FILE", env = "WARIFU_CERT")]
    pub cert: Option<PathBuf>,

    /// PEM file of the client's private key, readable by its owner only
    #[arg(long, value_name = "FILE", env = "WARIFU_KEY")]
    pub key: Option<PathBuf>,

    /// HTTP proxy for the coordinator, or `none` [default: HTTPS_PROXY, unless NO_PROXY names the host]
    #[arg(long, value_name = "URL", env = "WARIFU_PROXY", hide_env_values = true)]
    pub proxy: Option<Proxy>,

    /// Seconds to wait for an answer
    #[arg(long, value_name = "SECONDS", default_value_t = DEADLINE_SECONDS, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub timeout: u64,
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

impl ConnectionArgs {
    /// Makes the client; nothing is sent.
    ///
    /// # Errors
    /// See [`ConnectionError`].
    pub fn client(&self) -> Result<ApiClient, ConnectionError> {
        let missing = |argument, environment| ConnectionError::Missing { argument, environment };
        let base = self.api.clone().ok_or_else(|| missing("api", "WARIFU_API"))?;
        let ca = self.ca.as_ref().ok_or_else(|| missing("ca", "WARIFU_CA"))?;
        let certificate = self.cert.as_ref().ok_or_else(|| missing("cert", "WARIFU_CERT"))?;
        let key = self.key.as_ref().ok_or_else(|| missing("key", "WARIFU_KEY"))?;
        let config = ApiClientConfig {
            base,
            ca_pem: files::read_as_pem(ca, "CA certificate", PEM_BYTES_MAX)?,
            certificate_pem: files::read_as_pem(certificate, "client certificate", PEM_BYTES_MAX)?,
            key_pem: files::read_secret_text(key, "client key", PEM_BYTES_MAX)?.to_vec(),
            deadline: Duration::from_secs(self.timeout),
        };
        Ok(ApiClient::with_proxy(&config, self.proxy.clone())?)
    }
}

/// Long enough for a call that has to wait for an election.
const DEADLINE_SECONDS: u64 = 15;

/// Largest PEM file; a chain of real certificates has under 10 KiB.
const PEM_BYTES_MAX: usize = 256 * 1024;
