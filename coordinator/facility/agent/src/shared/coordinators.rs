//! The client of the configured coordinators.

use std::time::Duration;

use warifu_agent_core::SILENCE;
use warifu_api::ApiClient;
use warifu_client::connection::Connection;

use crate::shared::config::{CoordinatorsConfig, proxy_of};
use crate::shared::error::AgentError;

impl CoordinatorsConfig {
    /// Reads the TLS files, and creates the client without connecting.
    pub fn client(&self) -> Result<ApiClient, AgentError> {
        let proxy = proxy_of(self.proxy.as_deref())?;
        Ok(Connection { proxy, ..self.connection(REQUEST_DEADLINE) }.client()?.resending_after(SILENCE))
    }

    /// An invalid `proxy` is left out, because [`Self::client`] reports it at the start.
    pub(crate) fn connection(&self, timeout: Duration) -> Connection {
        let Self { urls, ca, certificate, key, proxy } = self.clone();
        let (url, proxy) = (Some(urls.join(",")), proxy.and_then(|proxy| proxy.parse().ok()));
        Connection { url, ca: Some(ca), certificate: Some(certificate), key: Some(key), proxy, timeout }
    }
}

/// Longer than a coordinator's own deadline for signing.
const REQUEST_DEADLINE: Duration = Duration::from_secs(15);
