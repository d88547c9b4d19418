//! The client of the configured coordinators.

use std::time::Duration;

use warifu_agent_core::SILENCE;
use warifu_api::{ApiClient, ApiClientConfig};
use warifu_client::files;

use crate::shared::config::{CoordinatorsConfig, PEM_BYTES_MAX, proxy_of};
use crate::shared::error::AgentError;

impl CoordinatorsConfig {
    /// Reads the TLS files, and creates the client without connecting.
    pub(crate) fn client(&self) -> Result<ApiClient, AgentError> {
        let config = ApiClientConfig {
            base: self.urls.join(","),
            ca_pem: files::read_as_pem(&self.ca, "CA certificate", PEM_BYTES_MAX)?,
            certificate_pem: files::read_as_pem(&self.certificate, "client certificate", PEM_BYTES_MAX)?,
            key_pem: files::read_secret(&self.key, "client key", PEM_BYTES_MAX)?.to_vec(),
            deadline: REQUEST_DEADLINE,
        };
        Ok(ApiClient::with_proxy(&config, proxy_of(self.proxy.as_deref())?)?.resending_after(SILENCE))
    }
}

/// Longer than a coordinator's own deadline for signing.
const REQUEST_DEADLINE: Duration = Duration::from_secs(15);
