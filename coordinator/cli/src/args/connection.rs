//! Options for the connection to a coordinator.

use std::path::PathBuf;
use std::time::Duration;

use warifu_api::{ApiClient, Proxy};
use warifu_client::connection::{Connection, ConnectionError};

// The coordinator's address and the client's TLS identity.
#[derive(clap::Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection options")]
pub(crate) struct ConnectionArgs {
    /// Coordinator URL, such as https://coordinator:8443; several, separated by commas, are tried in turn
    #[arg(long, value_name = "URL", env = "WARIFU_API")]
    pub(crate) api: Option<String>,

    /// CA certificate that verifies the coordinator (PEM)
    #[arg(long, value_name = "FILE", env = "WARIFU_CA")]
    pub(crate) ca: Option<PathBuf>,

    /// Client certificate (PEM)
    #[arg(long, value_name = "FILE", env = "WARIFU_CERT")]
    pub(crate) cert: Option<PathBuf>,

    /// Client private key (PEM); only its owner may have access
    #[arg(long, value_name = "FILE", env = "WARIFU_KEY")]
    pub(crate) key: Option<PathBuf>,

    /// HTTP proxy for the coordinator, or `none` [default: HTTPS_PROXY, unless NO_PROXY lists the host]
    #[arg(long, value_name = "URL", env = "WARIFU_PROXY", hide_env_values = true)]
    pub(crate) proxy: Option<Proxy>,

    /// Request timeout in seconds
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

    /// Creates the client without connecting.
    pub(crate) fn client(&self) -> Result<ApiClient, ConnectionError> {
        self.connection().client()
    }
}

/// As [`ConnectionArgs`], for commands whose `--key` is the officer's key.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct OfficerConnectionArgs {
    /// Coordinator URL, such as https://coordinator:8443
    #[arg(long, value_name = "URL", env = "WARIFU_API", global = true)]
    api: Option<String>,

    /// CA certificate that verifies the coordinator (PEM)
    #[arg(long, value_name = "FILE", env = "WARIFU_CA", global = true)]
    ca: Option<PathBuf>,

    /// Client certificate (PEM)
    #[arg(long, value_name = "FILE", env = "WARIFU_CERT", global = true)]
    cert: Option<PathBuf>,

    /// Client private key (PEM); not the officer key, which is --key
    #[arg(long, value_name = "FILE", env = "WARIFU_KEY", global = true)]
    client_key: Option<PathBuf>,

    /// HTTP proxy for the coordinator, or `none` [default: HTTPS_PROXY, unless NO_PROXY lists the host]
    #[arg(long, value_name = "URL", env = "WARIFU_PROXY", hide_env_values = true, global = true)]
    proxy: Option<Proxy>,
}

impl OfficerConnectionArgs {
    /// The connection options, with the default timeout.
    #[must_use]
    pub(crate) fn connection(&self) -> ConnectionArgs {
        let Self { api, ca, cert, client_key, proxy } = self.clone();
        ConnectionArgs { api, ca, cert, key: client_key, proxy, timeout: DEADLINE_SECONDS }
    }
}

/// Long enough for a request that must wait for a leader election.
const DEADLINE_SECONDS: u64 = 15;
