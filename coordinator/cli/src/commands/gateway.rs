//! `warifu gateway`: the gateway as a process, with its log and signals.

use std::path::PathBuf;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use warifu_agent::gateway::{GatewayConfig, check, check_online, start};
use warifu_daemon::{Log, Process};

use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum GatewayCommand {
    /// Keep holders' sessions and sign for applications over HTTPS
    #[command(after_help = "Holders log in with their card at any machine whose agent names this gateway. SIGHUP \
        reloads the facilities, applications, tokens, trusted CAs, certificates and log filter.\n\n\
        Example:\n  \
        warifu gateway serve --config /etc/warifu/gateway.toml")]
    Serve {
        /// Gateway configuration file (gateway.toml)
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Check the configuration and the files that it names, and exit
        #[arg(long)]
        check: bool,
        /// With --check: also ask the coordinators about each facility, and fetch the CRLs
        #[arg(long, requires = "check")]
        online: bool,
    },
}

/// Runs the gateway until the process is interrupted.
pub(crate) async fn run(command: GatewayCommand, console: Console) -> Result<(), CommandError> {
    let GatewayCommand::Serve { config: file, check: only_checks, online } = command;
    let config = GatewayConfig::load(&file)?;
    if only_checks {
        check(&config)?.iter().for_each(|warning| console.warn(warning));
        let problems = if online { check_online(&config).await? } else { Vec::new() };
        problems.iter().for_each(|problem| console.error(problem));
        if !problems.is_empty() {
            return Err(CommandError::ChecksFailed(problems.len()));
        }
        console.print("the configuration is valid");
        if !online {
            console.hint("only the files were checked; add `--online` to check the facilities and CRLs");
        }
        return Ok(());
    }
    let process = Process::new("gateway", Log::start(&config.log)).map_err(CommandError::Runtime)?;
    crate::hardening::harden_service()?;
    // Each session keeps three files open, so the usual soft limit of 1,024 is too low for a hospital.
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    let url = config.url.clone();
    let running = start(config).await?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), address = %running.address, "the gateway has started");
    console.print(format!("The gateway is at {url} and has its metrics at http://{}/metrics.", running.metrics));
    if running.run(process, &file).await { Ok(()) } else { Err(CommandError::GatewayStopped) }
}
