//! `warifu terminal serve`: the agent as a process, with its log.

use std::path::PathBuf;

use warifu_agent::{AgentConfig, AgentError, TOKENS_DIRECTORY, start};

use crate::console::Console;
use crate::log::start_log;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct ServeArgs {
    /// Agent configuration file (agent.toml)
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    pub(crate) config: PathBuf,
}

/// Runs the agent until the process is interrupted.
pub(super) async fn serve(args: &ServeArgs, console: Console) -> Result<(), AgentError> {
    start_log();
    warifu_client::hardening::harden_agent();
    let config = AgentConfig::load(&args.config)?;
    let tokens = config.state.join(TOKENS_DIRECTORY);
    let mut serving = start(config).await?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), address = %serving.address, "the agent has started");
    console.print(format!(
        "The agent is at http://{}/ for browsers, and at http://{}/v1/ for applications with a token from {}.",
        serving.address,
        serving.address,
        tokens.display()
    ));
    tokio::select! {
        () = serving.wait() => {}
        () = warifu_client::interrupt::interrupted() => {}
    }
    Ok(())
}
