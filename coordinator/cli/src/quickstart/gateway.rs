//! The gateway that `quickstart --keep` runs beside the cluster, and the files of the example EHR.

use std::path::Path;

use warifu_agent::gateway::{GatewayConfig, Running, start};
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_trial::cluster::TrialGateway;

use super::error::QuickstartError;
use crate::examples;

/// The gateway's directory, in the cluster's.
pub(super) const DIRECTORY: &str = "gateway";

/// Starts the gateway, whose logins lead to the agent at `agent_port`.
pub(super) async fn start_gateway(
    gateway: &TrialGateway,
    directory: &Path,
    agent_port: u16,
) -> Result<Running, QuickstartError> {
    let config = GatewayConfig { agent_port, ..gateway.config.clone() };
    let text = toml::to_string(&config).expect("a configuration is TOML");
    files::write_new(&directory.join("gateway.toml"), text.as_bytes(), MODE_PUBLIC)?;
    let running = start(config).await?;
    examples::write_inputs(directory)?;
    examples::write_cloud_ehr(directory)?;
    Ok(running)
}
