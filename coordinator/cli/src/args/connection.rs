//! How commands reach a coordinator.

use std::path::PathBuf;
use std::time::Duration;

use warifu_api::{ApiClient, Proxy};
use warifu_client::connection::{Connection, ConnectionError};

/// Which coordinator to call, and as whom.
#[derive(clap::Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection")]
pub(crate) struct ConnectionArgs {
    /// Base URL of the coordinator, https://host:port
    #[arg(long, value_name = "URL", env = "WARIFU_API")]
    pub(crate) api: Option<String>,

    /// PEM file of the CA that certified the coordinator
    #[arg(long, value_name = "FILE", env = "WARIFU_CA")]
    pub(crate) ca: Option<PathBuf>,

    /// PEM file of the client certificate
    #[arg(long, value_name = "FILE", env = "WARIFU_CERT")]
    pub(crate) cert: Option<PathBuf>,

    /// PEM file of the client's private key, readable by its owner only
    #[arg(long, value_name = "FILE", env = "WARIFU_KEY")]
    pub(crate) key: Option<PathBuf>,

    /// HTTP proxy for the coordinator, or `none` [default: HTTPS_PROXY, unless NO_PROXY names the host]
    #[arg(long, value_name = "URL", env = "WARIFU_PROXY", hide_env_values = true)]
    pub(crate) proxy: Option<Proxy>,

    /// Seconds to wait for an answer
    #[arg(long, value_name = "SECONDS", default_value_t = DEADLINE_SECONDS, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub(crate) timeout: u64,
}

impl ConnectionArgs {
    /// The connection that the arguments describe.
    #[must_use]
    pub(crate) fn connection(&self) -> Connection {
        let Self { api, ca, cert, key, proxy, timeout } = self.clone();
        Connection { url: api, ca, certificate: cert, key, proxy, timeout: Duration::from_secs(timeout) }
    }

    /// Makes the client; nothing is sent.
    ///
    /// # Errors
    /// See [`ConnectionError`].
    pub(crate) fn client(&self) -> Result<ApiClient, ConnectionError> {
        self.connection().client()
    }
}

/// Long enough for a call that has to wait for an election.
const DEADLINE_SECONDS: u64 = 15;
