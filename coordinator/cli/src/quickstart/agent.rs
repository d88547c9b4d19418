//! The agent that `quickstart --keep` runs beside the cluster.

use std::net::SocketAddr;
use std::path::PathBuf;

use warifu_agent::{AgentConfig, AgentError, GatewayEntry, RegistrarConfig, Serving, start};
use warifu_client::files::{self, MODE_PUBLIC};

use super::error::QuickstartError;
use super::scenario::Trial;
use crate::examples::{self, DOCTOR, PHARMACIST, PRESCRIPTION_FILE, TOKEN_FILE};

/// A running agent and its files.
pub(super) struct TrialAgent {
    pub(super) serving: Serving,
    pub(super) config_file: PathBuf,
    /// The file with an application's token.
    pub(super) token: PathBuf,
    /// A prescription's data, to be signed.
    pub(super) data: PathBuf,
}

/// Starts the agent at its usual port, or at another one if that is taken, and logs both holders in. Their cards
/// can also log in at `gateway`.
pub(super) async fn start_agent(trial: &Trial, gateway: GatewayEntry) -> Result<TrialAgent, QuickstartError> {
    let cluster = &trial.cluster;
    let directory = cluster.directory().join("agent");
    files::make_directory(&directory)?;
    // A terminal of its own: a login at the doctor's would end the agent's session.
    let terminal_key = directory.join("terminal.key");
    cluster.new_terminal(&trial.doctor.facility, &terminal_key).await?;
    let holders = || {
        vec![
            trial.doctor.at_agent(DOCTOR, Some("試験　医師")),
            trial.pharmacist.at_agent(PHARMACIST, Some("試験　薬剤師")),
        ]
    };
    let registrar = RegistrarConfig { url: trial.registry.files.url.clone(), ca: trial.registry.files.ca_file.clone() };
    let config = |listen: SocketAddr| AgentConfig {
        listen,
        registrar: Some(registrar.clone()),
        cards: vec![trial.doctor.card_file.clone(), trial.pharmacist.card_file.clone()],
        gateways: vec![gateway.clone()],
        ..cluster.agent_config(&directory, &terminal_key, holders())
    };
    let usual = SocketAddr::from(([127, 0, 0, 1], 18750));
    let serving = match start(config(usual)).await {
        Err(AgentError::Listen { .. }) => start(config(SocketAddr::from(([127, 0, 0, 1], 0)))).await?,
        outcome => outcome?,
    };
    for holder in [DOCTOR, PHARMACIST] {
        serving.agent.log_in(&holder.parse().expect("a name"), HOURS, None).await.map_err(Box::new)?;
    }
    let config_file = directory.join("agent.toml");
    let text = toml::to_string(&config(serving.address)).expect("a configuration is TOML");
    files::write_new(&config_file, text.as_bytes(), MODE_PUBLIC)?;
    examples::write_inputs(&directory)?;
    let (token, data) = (directory.join(TOKEN_FILE), directory.join(PRESCRIPTION_FILE));
    Ok(TrialAgent { serving, config_file, token, data })
}

/// The lifetime of the holders' first sessions.
const HOURS: u64 = 10;
