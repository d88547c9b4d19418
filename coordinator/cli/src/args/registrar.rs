//! Options for the connection to a registrar.

use std::path::PathBuf;

use warifu_application::RegistrarClient;
use warifu_client::connection::Connection;

use super::connection::ConnectionArgs;
use crate::error::CommandError;

// The registrar's address. The client certificate is the one for the coordinator.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Registrar options")]
pub(crate) struct RegistrarArgs {
    /// Registrar URL, such as https://registrar:8444
    #[arg(long, value_name = "URL", env = "WARIFU_REGISTRAR", global = true)]
    registrar: Option<String>,

    /// CA certificate that verifies the registrar (PEM); the default is that of --ca
    #[arg(long, value_name = "FILE", env = "WARIFU_REGISTRAR_CA", global = true)]
    registrar_ca: Option<PathBuf>,
}

impl RegistrarArgs {
    /// Creates the client if a registrar is named.
    pub(crate) fn optional(&self, shared: &ConnectionArgs) -> Result<Option<RegistrarClient>, CommandError> {
        let ca = self.registrar_ca.clone().or_else(|| shared.ca.clone());
        let connection = Connection { url: self.registrar.clone(), ca, ..shared.connection() };
        Ok(self.registrar.is_some().then(|| RegistrarClient::new(&connection)).transpose()?)
    }

    /// Creates the client without connecting.
    pub(crate) fn client(&self, shared: &ConnectionArgs) -> Result<RegistrarClient, CommandError> {
        let missing =
            || CommandError::Usage("no registrar is named: pass `--registrar` or set WARIFU_REGISTRAR".to_owned());
        self.optional(shared)?.ok_or_else(missing)
    }
}
