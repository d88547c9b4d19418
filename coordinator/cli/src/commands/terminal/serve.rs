//! `warifu terminal serve`: the agent as a process, with its log.

use std::path::PathBuf;

use warifu_agent::{AnyAgentConfig, TOKENS_DIRECTORY, check, start, start_card_agent};
use warifu_daemon::{Log, LogSettings};

use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct ServeArgs {
    /// Agent configuration file (agent.toml)
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    pub(crate) config: PathBuf,
    /// Check the configuration and the files that it names, and exit
    #[arg(long)]
    pub(crate) check: bool,
}

/// Runs the agent until the process is interrupted.
pub(super) async fn serve(args: &ServeArgs, console: Console) -> Result<(), CommandError> {
    let config = AnyAgentConfig::load(&args.config)?;
    if args.check {
        check(&config)?.iter().for_each(|warning| console.warn(warning));
        console.print("the configuration is valid");
        return Ok(());
    }
    Log::start(&LogSettings::default());
    crate::hardening::harden_service()?;
    let config = match config {
        AnyAgentConfig::Terminal(config) => config,
        AnyAgentConfig::Card(config) => {
            let agent = start_card_agent(config).await?;
            tracing::info!(version = env!("CARGO_PKG_VERSION"), address = %agent.address, "the agent has started");
            console.print(format!("The agent is at http://{}/ for logins at its gateways.", agent.address));
            warifu_client::interrupt::interrupted().await;
            return Ok(());
        }
    };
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
