//! The gateway that `quickstart --keep` runs beside the cluster, and the files of the example EHR.

use std::path::Path;

use warifu_agent::gateway::{GatewayConfig, Running, start};
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_trial::cluster::TrialGateway;

use super::agent::write_example_inputs;
use super::error::QuickstartError;

/// The gateway's directory, in the cluster's.
pub(super) const DIRECTORY: &str = "gateway";
/// The example's file in that directory.
pub(super) const EXAMPLE_FILE: &str = "cloud_ehr.py";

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
    write_example_inputs(directory)?;
    let example = include_bytes!("../../../facility/agent/examples/cloud_ehr.py");
    files::write_new(&directory.join(EXAMPLE_FILE), example, MODE_PUBLIC)?;
    Ok(running)
}
