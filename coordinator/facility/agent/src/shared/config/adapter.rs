//! The settings with which an agent answers the national adapter's calls.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use warifu_protocol::Name;

/// The section `[adapter]`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdapterConfig {
    /// The holder of each `secondarycert-id`.
    pub holders: BTreeMap<String, Name>,
    /// The port of the token and the login.
    #[serde(default = "token_port_default")]
    pub token_port: u16,
    #[serde(default = "sign_port_default")]
    pub sign_port: u16,
    /// The directory of the settings, which has the certificate too.
    #[serde(skip)]
    pub(crate) directory: PathBuf,
}

const fn token_port_default() -> u16 {
    3000
}

const fn sign_port_default() -> u16 {
    5000
}
