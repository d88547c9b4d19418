//! A console's settings, and the errors of its start.

use std::io;
use std::path::PathBuf;

use warifu_application::RegistrarClient;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKeyError;
use warifu_desk::Desk;

/// The settings of one officer's console.
#[derive(Clone, Debug)]
pub struct ConsoleConfig {
    /// The port on 127.0.0.1; 0 takes any free one.
    pub port: u16,
    /// The cluster. The console fetches later changes of the roster itself, and verifies them from the genesis.
    pub desk: Desk,
    /// The officer's key file.
    pub officer_key: PathBuf,
    /// The registrar whose applications the console shows.
    pub registrar: Option<RegistrarClient>,
}

/// The console cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ConsoleError {
    #[error("cannot listen on port {port} of 127.0.0.1; if another console runs there, choose another port")]
    Listen {
        port: u16,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Key(#[from] OfficerKeyError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
}

impl ConsoleError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Connection(error) => error.kind(),
            Self::Listen { .. } | Self::Key(_) => ErrorKind::Refused,
        }
    }
}
