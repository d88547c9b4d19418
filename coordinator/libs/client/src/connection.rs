//! The connection to a coordinator.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use warifu_api::{ApiClient, ApiClientConfig, ApiError, Proxy};

use crate::error::ErrorKind;
use crate::files::{self, FileError};

/// A coordinator's address and the files for mutual TLS. Officers may work offline, so a missing part is an error only
/// once a client is needed.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Base URL, `https://host:port`, or several separated by commas.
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

/// A required part of a [`Connection`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Setting {
    Url,
    Ca,
    Certificate,
    Key,
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Url => "a URL",
            Self::Ca => "a CA certificate",
            Self::Certificate => "a client certificate",
            Self::Key => "a client key",
        })
    }
}

/// A client cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// A setting is missing.
    #[error("{0} is needed to reach the coordinator")]
    Missing(Setting),
    #[error(transparent)]
    File(#[from] FileError),
    /// URL, certificates or key.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl warifu_pages::Explain for ConnectionError {
    fn japanese(&self) -> String {
        match self {
            Self::Missing(_) => {
                "接続の設定（URL、CA 証明書、クライアント証明書と鍵）が足りません。指定して起動し直してください。"
                    .to_owned()
            }
            Self::File(error) => error.japanese(),
            Self::Api(error) => error.japanese(),
        }
    }
}

impl ConnectionError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Missing(_) => ErrorKind::Usage,
            Self::File(_) => ErrorKind::Refused,
            Self::Api(error) => ErrorKind::of_api(error),
        }
    }
}

impl Connection {
    /// Creates the client; nothing is sent.
    pub fn client(&self) -> Result<ApiClient, ConnectionError> {
        let base = self.url.clone().ok_or(ConnectionError::Missing(Setting::Url))?;
        let ca = self.ca.as_ref().ok_or(ConnectionError::Missing(Setting::Ca))?;
        let certificate = self.certificate.as_ref().ok_or(ConnectionError::Missing(Setting::Certificate))?;
        let key = self.key.as_ref().ok_or(ConnectionError::Missing(Setting::Key))?;
        let config = ApiClientConfig {
            base,
            ca_pem: files::read_as_pem(ca, "CA certificate", PEM_BYTES_MAX)?,
            certificate_pem: files::read_as_pem(certificate, "client certificate", PEM_BYTES_MAX)?,
            key_pem: files::read_secret(key, "client key", PEM_BYTES_MAX)?.to_vec(),
            deadline: self.timeout,
        };
        Ok(ApiClient::with_proxy(&config, self.proxy.clone())?)
    }
}

/// Largest PEM file; a chain of real certificates has under 10 KiB.
const PEM_BYTES_MAX: usize = 256 * 1024;
